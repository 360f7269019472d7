"""Each name that an entry point exports."""

import lambda_inbox
from lambda_inbox import (
    Adapter,
    AsyncAdapter,
    Attribute,
    BulkError,
    Claim,
    Custom,
    DeduplicationId,
    Duplicate,
    EventBridgeId,
    Function,
    Handler,
    Inbox,
    InboxMessage,
    Incomplete,
    JsonPointer,
    KeyContent,
    Message,
    MessageId,
    OUTSIDE_OF_LAMBDA,
    OutboxError,
    Permanent,
    RESERVE,
    RetryAfter,
    SnsId,
    Stopped,
    create_inbox,
    exactly_once,
    log,
    once_on_redis,
)
from lambda_inbox.connect import connect, connect_async
from lambda_inbox.dynamodb import DynamoDBInbox, Writes, create_dynamodb_inbox
from lambda_inbox.functions import migrate_handler, prune_handler
from lambda_inbox.migrate import Versions, migrate, migration_script, migration_statement
from lambda_inbox.testing import (
    Database,
    LambdaContext,
    Published,
    Result,
    batch_of,
    create_database,
    deliver,
    deliver_twice,
    deliver_with_failure,
    event_bridge_envelope,
    kinesis_event,
    sns_envelope,
    sqs_event,
)

# These are in no `__all__`, so only their names are held.
UNLISTED = """
FIX Invocation Item Key Parking Record TURNS_FAIR TURNS_MAX check_consumer check_name claim_sql committed_sql first_line
is_hopeless is_plain items_of key_of name_the_fix record_of system_attribute
"""
for name in UNLISTED.split():
    getattr(lambda_inbox, name)
