//! Stores an outgoing message in the handler's transaction.

use super::scope::{NextId, Scope};
use super::{Outgoing, PublishError};
use crate::handler::RetryAdvice;
use crate::key::OUTBOX_ID_ATTRIBUTE;
use lambda_inbox_connect::sqlstate;
use lambda_inbox_store::outbox::{
    OutboxRow, publish as insert_row, publish_again, publish_lasting,
};
use serde_json::{Map, Value};
use sqlx::PgConnection;
use uuid::Uuid;

/// Stores a message in the transaction that is open on `connection`, to be sent if and only if that
/// transaction commits. Outside of a transaction, the message is stored immediately. Returns the
/// message's id, which the receiver sees in the `inbox-id` attribute.
///
/// If you call this outside of a handler, the role needs [these privileges](PublishError::Privilege), the tables must
/// be in the schema set by `LAMBDA_INBOX_SCHEMA`, and the message is sent by the next scheduled
/// relay run. In a test, check the result with `SELECT destination, body FROM lambda_inbox.outbox`.
///
/// The X-Ray trace header is forwarded to queues, but not to topics. Lambda uses it to stop a
/// recursive loop after about 16 invocations, but may miss a loop whose batches have several
/// messages.
///
/// With the `otel` feature, the active span is added as the attribute `traceparent`, unless you set
/// that attribute or the message has no room for it. It does not affect the message's id.
///
/// Control characters are accepted, so that a customer's data cannot make your transaction fail.
/// SQS rejects such a message later, and it is then parked (set aside for an operator).
///
/// # Message ids
/// If a handler runs again because its database was restored or the incoming message's key was
/// deleted, the outgoing message gets the same id as before. [`OutboxIds`](crate::OutboxIds)
/// describes how the id is derived, and when it changes. It depends on a counter of the messages
/// that the handler has published to the same destination, including any that a nested transaction
/// has rolled back.
///
/// The id is random if you publish outside of a handler, on another connection, with
/// [`Outgoing::fresh_id`], or in a bulk handler without [`Outgoing::caused_by`]. However, with
/// `OutboxIds::Dated`, if a bulk transaction covers only one incoming message (not counting
/// duplicates), the id is derived from that message even without `caused_by`.
///
/// # Errors
/// Returns a [`PublishError`] if the message was not stored. In a handler, propagate it with `?`.
pub async fn publish(
    connection: &mut PgConnection,
    message: Outgoing,
) -> Result<Uuid, PublishError> {
    let scope = Scope::current();
    let cause = message.cause.clone();
    let needs_fresh_id = message.needs_fresh_id;
    let mut row = message.into_row(scope.trace())?;
    let next_id = match needs_fresh_id {
        true => None,
        false => scope.next_id(connection, cause, &row.destination),
    };
    let next_id = next_id.unwrap_or_else(|| NextId::Known(Uuid::now_v7()));
    let stored = store_or_resend(connection, &scope, next_id, &mut row).await;
    let id = stored.map_err(|error| match sqlstate(&error).as_deref() {
        Some("55P03") => PublishError::GroupInUse {
            advice: Box::new(RetryAdvice::AtOnce),
        },
        Some("42501") => PublishError::Privilege(error),
        _ => PublishError::Database(error),
    })?;
    scope.record_published(row.id);
    Ok(id)
}

/// Stores the row and sets its id. Returns the message's id, which the receiver sees.
///
/// If the handler runs again because the incoming message's key was deleted, the row from its first
/// run may still exist. A row with the same content is reused, and is queued again if it was
/// already sent. If the content differs, a second row is stored under a new row id but with the
/// same message id, so that the receiving inbox reports a mismatch instead of processing both.
async fn store_or_resend(
    connection: &mut PgConnection,
    scope: &Scope,
    next_id: NextId,
    row: &mut OutboxRow,
) -> Result<Uuid, sqlx::Error> {
    let schema = scope.schema();
    let may_prepare = scope.may_prepare();
    let (message_id, is_stored) = match next_id {
        NextId::Known(id) => {
            row.id = id.to_string();
            (id, insert_row(connection, schema, row, may_prepare).await?)
        }
        NextId::Lasting(cause, number) => {
            publish_lasting(connection, schema, row, &cause, number, may_prepare).await?
        }
    };
    row.id = message_id.to_string();
    if is_stored || publish_again(connection, schema, row).await? {
        return Ok(message_id);
    }
    row.id = Uuid::now_v7().to_string();
    let mut attributes: Map<String, Value> =
        serde_json::from_str(&row.attributes).unwrap_or_default();
    attributes.insert(
        OUTBOX_ID_ATTRIBUTE.to_owned(),
        message_id.to_string().into(),
    );
    row.attributes = Value::Object(attributes).to_string();
    insert_row(connection, schema, row, may_prepare).await?;
    Ok(message_id)
}
