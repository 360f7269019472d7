"""A stack test that uses only an AWS SDK, for a stack that you have deployed to LocalStack's container yourself.

Set AWS_ENDPOINT_URL, a Region, dummy credentials, MigrateFunctionName, QueueUrl and DATABASE_URL, and adapt the body
and the query. Start with an empty table that allows duplicates.

We run this script against LocalStack without Docker, and have not tested Docker, `cdk deploy` or Terraform. In a
container, Postgres is not on loopback, so give the functions a reachable host and LAMBDA_INBOX_DB_TLS=disable, and
build them for your architecture. LocalStack's images since March 2026 need an auth token, and their free plan is
non-commercial.
"""

import json
import os
import time

import boto3
import psycopg

endpoint = os.environ["AWS_ENDPOINT_URL"]
# Only paid editions invoke custom resources, so run the migration.
migration = boto3.client("lambda", endpoint_url=endpoint).invoke(FunctionName=os.environ["MigrateFunctionName"], Payload="{}")
assert "FunctionError" not in migration, migration["Payload"].read()

# LocalStack delivers in order, so the last row follows the duplicate.
sqs = boto3.client("sqs", endpoint_url=endpoint)
for key in "p-1", "p-1", "p-2":
    sqs.send_message(QueueUrl=os.environ["QueueUrl"], MessageBody=json.dumps({"id": key, "account": "ann", "amount": 30}))

with psycopg.connect(os.environ["DATABASE_URL"], autocommit=True) as database:
    for _ in range(120):
        time.sleep(1)
        rows = [key for (key,) in database.execute("SELECT id FROM payment ORDER BY id")]
        if "p-2" in rows:
            break
assert rows == ["p-1", "p-2"], rows
