//! The limit, and of our promises only what no design can avoid: the inbox's own table with its second index and its trigger, and
//! empty round trips in place of claim and COMMIT. It reads no event, hashes no body, proves nothing and cleans nothing up.

use sqlx::{Connection, PgConnection};

use super::delivery::Message;
use super::limit::FINGERPRINT;

/// A handler for each message, with one flush. Each COMMIT but the last travels with the next claim.
pub(super) async fn each(connection: &mut PgConnection, messages: &[Message]) -> sqlx::Result<()> {
    for (index, message) in messages.iter().enumerate() {
        connection.ping().await?;
        sqlx::query(
            "WITH key AS (INSERT INTO lambda_inbox.inbox (consumer, source, message_id, sent_at, fingerprint) \
               VALUES ('bench', 'sqs', $1, now(), $2)) \
             UPDATE account SET balance = balance + 1 WHERE id = $3 RETURNING set_config('synchronous_commit', $4, true)",
        )
        .bind(&message.id)
        .bind(FINGERPRINT)
        .bind(message.account)
        .bind(if index + 1 == messages.len() { "on" } else { "off" })
        .execute(&mut *connection)
        .await?;
    }
    connection.ping().await
}

/// A bulk handler.
pub(super) async fn all(connection: &mut PgConnection, messages: &[Message]) -> sqlx::Result<()> {
    connection.ping().await?;
    super::limit::all(connection, "lambda_inbox.inbox", messages).await?;
    connection.ping().await
}
