import json
import os

from aws_lambda_powertools.utilities.batch import BatchProcessor, EventType, process_partial_response
from aws_lambda_powertools.utilities.idempotency import DynamoDBPersistenceLayer, IdempotencyConfig, idempotent_function
from lambda_inbox import create_inbox
from lambda_inbox.connect import connect
from payments import pay

store = DynamoDBPersistenceLayer(table_name=os.environ["IDEMPOTENCY_TABLE"])
config = IdempotencyConfig(event_key_jmespath="powertools_json(body).id")
processor = BatchProcessor(EventType.SQS)

inbox = create_inbox("payments", connect, key="/id")


@inbox.handler
def inbox_handler(message, tx):
    pay(message.body, tx)


@idempotent_function(data_keyword_argument="record", persistence_store=store, config=config)
def process_record(record, lambda_context):
    if inbox_handler({"Records": [record.raw_event]}, lambda_context)["batchItemFailures"]:
        raise RuntimeError("the message has not committed")


def handler(event, context):
    config.register_lambda_context(context)
    return process_partial_response(event, process_record, processor, context)


# The prefix is the one that Powertools gives a function with the name and the module of process_record.
@idempotent_function(data_keyword_argument="record", persistence_store=store, config=config, key_prefix=f"pay.{__name__}.process_record")
def pay_once(record, tx):
    pay(json.loads(record["body"]), tx)


def old(event, context):
    """The function before the switch."""
    config.register_lambda_context(context)
    with connect(autocommit=True) as db:
        return process_partial_response(event, lambda record: pay_once(record=record, tx=db), processor, context)


@inbox.handler
def inside(message, tx):
    """This one loses messages."""
    pay_once(record={"body": message.text}, tx=tx)
