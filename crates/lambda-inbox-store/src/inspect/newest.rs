//! Finds existing keys, so that operators can see what a consumer's keys look like.

use super::by_id::{ProcessedKey, key_columns};
use super::sql::oldest_key_per_consumer_sql;
use super::status::COUNT_MAX;
use super::{Inspector, query_rows};
use crate::schema::{Layout, Schema, time_ordered_table};
use crate::sql::literal::Arguments;
use crate::tables::time_ordered;
use sqlx::PgConnection;
use std::collections::{BTreeSet, HashMap};
use std::time::Duration;

/// How many recent keys to read from the time-ordered table, across all consumers.
const ROWS_MAX: u32 = 500;

/// Returns each consumer's five newest keys from the keyed table, newest first. These are followed
/// by keys from the time-ordered table: the newest one for each recently active consumer. `timeout`
/// applies to each statement.
pub async fn newest_keys(
    connection: &mut PgConnection,
    schema: &Schema,
    timeout: Duration,
) -> sqlx::Result<Vec<ProcessedKey>> {
    let has_time_ordered = time_ordered::exists(connection, schema).await?;
    let mut inspector = Inspector::new(connection, schema, timeout);
    let sql = format!(
        "SELECT newest.* FROM ({}) AS present, LATERAL (SELECT {} FROM {} AS i \
           WHERE i.consumer = present.consumer ORDER BY i.processed_at DESC LIMIT 5) AS newest",
        oldest_key_per_consumer_sql(schema),
        key_columns(Layout::Keyed),
        schema.table("inbox"),
    );
    let mut keys: Vec<ProcessedKey> = inspector.fetch_all_rows(sql).await?;
    if has_time_ordered {
        let sql = format!(
            "SELECT DISTINCT ON (consumer) {} FROM (SELECT * FROM {} ORDER BY sent_at DESC LIMIT {ROWS_MAX}) AS i \
             ORDER BY consumer, i.sent_at DESC",
            key_columns(Layout::TimeOrdered),
            time_ordered_table(schema),
        );
        keys.extend(inspector.fetch_all_rows(sql).await?);
    }
    Ok(keys)
}

/// Returns the `ids` that appear as a key, either in the keyed table or in the newest 10,000 rows
/// of the failure log.
pub async fn known_keys(
    connection: &mut PgConnection,
    schema: &Schema,
    ids: &[String],
    timeout: Duration,
) -> sqlx::Result<BTreeSet<String>> {
    let committed = Inspector::new(connection, schema, timeout)
        .find_keys(ids)
        .await?;
    let sql = format!(
        "SELECT message_id FROM (SELECT message_id FROM {} ORDER BY failed_at DESC LIMIT {COUNT_MAX}) AS newest \
         WHERE message_id = ANY (?1::text[])",
        schema.table("inbox_failure")
    );
    let ids = Arguments::default().texts(ids.iter().map(|id| Some(id.as_str())));
    let failed: Vec<HashMap<String, String>> = query_rows(connection, timeout, sql, &ids).await?;
    let failed = failed.into_iter().flat_map(HashMap::into_values);
    Ok(failed
        .chain(committed.into_iter().map(|key| key.message_id))
        .collect())
}
