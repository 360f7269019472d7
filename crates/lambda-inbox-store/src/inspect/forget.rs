//! Deletes one message's key, so that the message can be processed again.

use super::Inspector;
use super::by_id::{ProcessedKey, id_variants};
use crate::schema::{Layout, Schema, time_ordered_table};
use crate::sql::execute;
use crate::tables::ddl::{Timeouts, begin, commit_or_roll_back};
use serde::{Deserialize, Serialize};
use sqlx::{AssertSqlSafe, PgConnection};
use std::time::Duration;

/// The result of [`forget`].
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Forgotten {
    /// The rows with this key. If they have different sources, the key is ambiguous and nothing is
    /// deleted.
    pub keys: Vec<ProcessedKey>,
    /// The number of rows deleted.
    pub deleted: u64,
    /// If the search of the time-ordered table timed out, how far back in time it got.
    pub searched_back_to: Option<String>,
}

/// Deletes a consumer's committed key, or only finds it in a dry run. If the id exists in several
/// sources, `source` must select one.
///
/// # Errors
/// The database error if a statement fails, in which case nothing is deleted.
pub async fn forget(
    connection: &mut PgConnection,
    schema: &Schema,
    consumer: &str,
    key: &str,
    source: Option<&str>,
    is_dry_run: bool,
    timeout: Duration,
) -> sqlx::Result<Forgotten> {
    let ids = id_variants(key);
    let mut inspector = Inspector::new(connection, schema, timeout);
    inspector.consumer = Some(consumer);
    let mut keys = inspector.find_keys(&ids).await?;
    let mut searched_back_to = None;
    if keys.is_empty() {
        let found = inspector.search_time_ordered(&ids).await?;
        keys = found.rows;
        searched_back_to = found.searched_back_to;
    }
    // The search also matches on the SQS MessageId, but only rows whose key matches may be deleted.
    keys.retain(|found| {
        ids.contains(&found.message_id) && source.is_none_or(|wanted| wanted == found.source)
    });
    let is_unambiguous = keys.iter().all(|found| found.source == keys[0].source);
    let mut deleted = 0;
    if !is_dry_run && is_unambiguous && !keys.is_empty() {
        let timeouts = Timeouts {
            lock: timeout,
            statement: timeout,
        };
        begin(connection, timeouts).await?;
        let result = delete(connection, schema, &keys).await;
        deleted = commit_or_roll_back(connection, result).await?;
    }
    Ok(Forgotten {
        keys,
        deleted,
        searched_back_to,
    })
}

async fn delete(
    connection: &mut PgConnection,
    schema: &Schema,
    keys: &[ProcessedKey],
) -> sqlx::Result<u64> {
    // The operator is told that the key is deleted, so a crash must not restore it.
    execute(connection, "SET LOCAL synchronous_commit = on").await?;
    let mut deleted = 0;
    for key in keys {
        let (table, time_column, timestamp) = match key.layout == Layout::TimeOrdered.name() {
            true => (time_ordered_table(schema), "sent_at", key.sent_at.as_ref()),
            false => (
                schema.table("inbox"),
                "processed_at",
                Some(&key.processed_at),
            ),
        };
        // Matching the time avoids deleting a key that has been committed again since the search.
        // The condition is a range, because the search truncated the time to milliseconds.
        let sql = format!(
            "DELETE FROM {table} WHERE message_id = $1 AND source = $2 AND consumer = $3 \
             AND {time_column} >= $4::timestamptz AND {time_column} < $4::timestamptz + interval '1 millisecond'"
        );
        let result = sqlx::query(AssertSqlSafe(sql))
            .persistent(false)
            .bind(&key.message_id)
            .bind(&key.source)
            .bind(&key.consumer)
            .bind(timestamp)
            .execute(&mut *connection)
            .await?;
        deleted += result.rows_affected();
    }
    Ok(deleted)
}
