"""The function that `init` generates, written with Powertools' batch processor and idempotency utility."""

from typing import Any

from aws_lambda_powertools.utilities.batch import BatchProcessor, EventType, process_partial_response
from aws_lambda_powertools.utilities.idempotency import DynamoDBPersistenceLayer, IdempotencyConfig, idempotent_function
from payments_base import Payment, save

processor = BatchProcessor(EventType.SQS)
config = IdempotencyConfig(event_key_jmespath="id")
store = DynamoDBPersistenceLayer(table_name="keys")
save_once = idempotent_function(save, data_keyword_argument="payment", config=config, persistence_store=store)


def handle_record(record: Any) -> None:
    save_once(payment=Payment.model_validate_json(record.body))


def handler(event: dict[str, Any], context: Any) -> Any:
    config.register_lambda_context(context)
    return process_partial_response(event, handle_record, processor, context)
