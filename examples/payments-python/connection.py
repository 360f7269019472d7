"""DATABASE_URL, or else what the template sets: an RDS database, to which the function logs in by IAM."""

import os
from pathlib import Path

import psycopg


def connect():
    """The inbox calls this for each new connection. A token is valid for 15 minutes, so each connection gets its own."""
    return psycopg.connect(**settings())


def settings():
    if url := os.environ.get("DATABASE_URL"):
        return {"conninfo": url}
    # Lambda has it.
    import boto3
    import certifi

    # RDS has authorities of its own, which scripts/package adds. RDS Proxy has a public one.
    is_proxy = os.environ.get("LAMBDA_INBOX_DB_POOLED") == "on"
    authorities = certifi.where() if is_proxy else str(Path(__file__).parent / "rds-ca-bundle.pem")
    host, port, user = (os.environ[f"LAMBDA_INBOX_DB_{name}"] for name in ("HOST", "PORT", "USER"))
    return {
        "host": host,
        "port": port,
        "dbname": os.environ["LAMBDA_INBOX_DB_NAME"],
        "user": user,
        "password": boto3.client("rds").generate_db_auth_token(DBHostname=host, Port=int(port), DBUsername=user),
        "sslmode": "verify-full",
        "sslrootcert": authorities,
    }
