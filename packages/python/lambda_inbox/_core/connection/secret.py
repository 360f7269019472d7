"""Reads a database's login from Secrets Manager, in the JSON that RDS and the rotation write."""

from __future__ import annotations

import json
import re
from contextlib import suppress

from ..ground.aws import client_of, response_of, text_of

ARN = r"arn:[^:]+:secretsmanager:([^:]+):[^:]*:secret:.+"


def read_secret(arn: str, stage: str | None) -> dict[str, str]:
    """The secret's values that are not empty. We keep no copy, because they change."""
    if not (found := re.fullmatch(ARN, arn)):
        raise RuntimeError("LAMBDA_INBOX_DB_SECRET_ARN is not the ARN of a secret, like arn:aws:secretsmanager:REGION:ACCOUNT:secret:NAME")
    client = client_of("secretsmanager", found[1])
    version = {"VersionStage": stage} if stage else {}
    try:
        text = client.get_secret_value(SecretId=arn, **version).get("SecretString", "")
    except Exception as error:  # noqa: BLE001 - botocore has many errors
        raise RuntimeError(f"{_advice(arn, error)}: {text_of(error)}") from None
    # The parser's error holds the secret.
    with suppress(ValueError):
        secret = json.loads(text)
        if isinstance(secret, dict) and isinstance(secret.get("password"), str):
            values = {name: str(value) for name, value in secret.items() if value not in (None, "")}
            if re.fullmatch(" *[0-9]{1,5} *", values.get("port", "5432")):
                return values
    raise RuntimeError(f'there is no JSON object with a password in the secret {arn}; use the format {{"username":"app","password":"..."}}')


def _advice(arn: str, error: Exception) -> str:
    status, code = response_of(error)
    if status >= 500 or "Throttl" in code:
        return f"Secrets Manager is temporarily unable to return the secret {arn}"
    if status:
        return (
            f"Secrets Manager refused to return the secret {arn}; grant the function's role secretsmanager:GetSecretValue on it and "
            "kms:Decrypt on its key, and check that it exists"
        )
    if "Credentials" in type(error).__name__:
        return "no AWS credentials; check the function's role, or AWS_ACCESS_KEY_ID and the related variables"
    return (
        "Secrets Manager did not answer; a function in a private subnet needs a VPC endpoint for secretsmanager (or a NAT gateway), "
        "and security groups that allow traffic to it on port 443"
    )
