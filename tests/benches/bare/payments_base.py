"""The login and the work of a generated function, without lambda-inbox."""

import json
from functools import cache
from os import environ
from typing import Any

import boto3
import psycopg
from pydantic import BaseModel, PositiveInt

secrets = boto3.client("secretsmanager")


class Payment(BaseModel):
    id: str
    account: str
    amount: PositiveInt


@cache
def connect() -> psycopg.Connection[Any]:
    secret = json.loads(secrets.get_secret_value(SecretId=environ["LAMBDA_INBOX_DB_SECRET_ARN"])["SecretString"])
    return psycopg.connect(
        host=environ["LAMBDA_INBOX_DB_HOST"],
        port=environ["LAMBDA_INBOX_DB_PORT"],
        dbname=environ["LAMBDA_INBOX_DB_NAME"],
        user=secret["username"],
        password=secret["password"],
        sslmode="verify-full",
        sslrootcert=environ["SSL_CERT_FILE"],
        autocommit=True,
    )


def save(payment: Payment) -> None:
    connect().execute("INSERT INTO payment (id, account, amount) VALUES (%s, %s, %s)", [payment.id, payment.account, payment.amount])
