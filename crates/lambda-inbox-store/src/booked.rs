//! Which messages a consumer has booked: for people and tools, never for a consumer itself, which claims.

use crate::key::{Consumer, StoredFingerprint};
use crate::tables::Schema;
use sqlx::{AssertSqlSafe, PgConnection};
use std::collections::HashMap;

/// Looks for messages whose key is their SQS MessageId, or the id that an outbox has given them, and returns the fingerprints of
/// those that were booked. Looks in the table `inbox` only, not in a time-ordered one.
///
/// # Errors
/// Those of the statement.
pub async fn booked(
    connection: &mut PgConnection,
    schema: &Schema,
    consumer: &Consumer,
    message_ids: &[&str],
) -> Result<HashMap<String, StoredFingerprint>, sqlx::Error> {
    // One look-up for each whole key, and the name in a sub-select: otherwise the planner may read all keys of a new consumer.
    let sql = format!(
        "SELECT id, fingerprint FROM unnest($1) AS id, unnest(ARRAY['sqs', 'outbox']) AS known, LATERAL (\
           SELECT fingerprint FROM {}.inbox \
           WHERE message_id = id AND source = known AND consumer = (SELECT $2) LIMIT 1) AS found",
        schema.quoted()
    );
    let rows: Vec<(String, Vec<u8>)> = sqlx::query_as(AssertSqlSafe(sql))
        .bind(message_ids)
        .bind(consumer.as_str())
        .fetch_all(connection)
        .await?;
    let rows = rows.into_iter();
    Ok(rows
        .map(|(id, fingerprint)| (id, StoredFingerprint(fingerprint)))
        .collect())
}
