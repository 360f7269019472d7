"""Runs MiniStack over HTTPS with the database's secret and Powertools' table, until its standard input closes."""

import os
import sys

import boto3
from serve import ministack

identity = os.environ["IDENTITY_FILE"]
with ministack(USE_SSL="1", MINISTACK_SSL_CERT=identity, MINISTACK_SSL_KEY=identity) as port:
    url = f"https://127.0.0.1:{port}"
    boto3.client("dynamodb", endpoint_url=url).create_table(
        TableName="keys",
        BillingMode="PAY_PER_REQUEST",
        KeySchema=[{"AttributeName": "id", "KeyType": "HASH"}],
        AttributeDefinitions=[{"AttributeName": "id", "AttributeType": "S"}],
    )
    secret = boto3.client("secretsmanager", endpoint_url=url).create_secret(Name="database", SecretString=os.environ["SECRET"])
    print(port, secret["ARN"], flush=True)
    sys.stdin.read()
