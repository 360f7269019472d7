//! Queries that check whether a redrive is safe: which consumers read a queue, and how far back
//! their keys go.

use super::{Inspector, query_rows};
use crate::key::Consumer;
use crate::schema::{Schema, TIME_ORDERED_TABLE};
use crate::sql::literal::Arguments;
use serde::Deserialize;
use sqlx::PgConnection;
use std::time::Duration;

/// Returns the consumers that have read the queue with this ARN, most recent first. The list is
/// empty if the role lacks permission to read the table `inbox_reader`.
///
/// # Errors
/// The database error if a query fails.
pub async fn readers_of(
    connection: &mut PgConnection,
    schema: &Schema,
    queue: &str,
    timeout: Duration,
) -> sqlx::Result<Vec<Consumer>> {
    #[derive(Deserialize)]
    struct Reader {
        consumer: String,
    }
    let mut inspector = Inspector::new(connection, schema, timeout);
    if !inspector.can_read("inbox_reader").await? {
        return Ok(Vec::new());
    }
    let table = schema.table("inbox_reader");
    // Compare the ARNs without their partition. An ARN that was derived from a queue URL begins
    // with `arn:aws:` even if the queue is in `aws-eusc` (the European Sovereign Cloud).
    let sql = format!(
        "SELECT consumer FROM {table} \
         WHERE regexp_replace(queue, '^arn:[^:]*', '') = regexp_replace(?1, '^arn:[^:]*', '') \
         GROUP BY 1 ORDER BY max(last_seen) DESC"
    );
    let arguments = Arguments::default().text(Some(queue));
    let found: Vec<Reader> = query_rows(connection, timeout, sql, &arguments).await?;
    let found = found
        .iter()
        .flat_map(|reader| Consumer::new(&reader.consumer));
    Ok(found.collect())
}

/// Returns the maximum message age for a safe redrive. The key of an older message may already have
/// been pruned. The result is the smaller of two values: the consumer's retention, as recorded by
/// the prune, and the age of the newest pruned key minus one hour.
///
/// Returns `None` if neither is recorded or the role lacks permission to read them. Returns
/// [`Duration::MAX`] if the consumer uses the time-ordered table, because that table rejects
/// messages that are too old. This is detected by looking for the consumer in the table's newest
/// 5,000 rows.
///
/// # Errors
/// The database error if a query fails.
pub async fn safe_age(
    connection: &mut PgConnection,
    schema: &Schema,
    consumer: &Consumer,
    timeout: Duration,
) -> sqlx::Result<Option<Duration>> {
    let mut inspector = Inspector::new(connection, schema, timeout);
    // A consumer name cannot contain quotes, so it is safe to interpolate.
    let schema = schema.quoted();
    let consumer_condition = format!("consumer = '{consumer}'");
    let is_time_ordered_sql = format!(
        "SELECT bool_or({consumer_condition}) FROM (SELECT consumer FROM {schema}.{TIME_ORDERED_TABLE} ORDER BY sent_at DESC LIMIT 5000) AS newest"
    );
    if inspector.can_read(TIME_ORDERED_TABLE).await?
        && inspector.fetch_value(is_time_ordered_sql).await? == Some(true)
    {
        return Ok(Some(Duration::MAX));
    }
    if !inspector.can_read("inbox_retention").await? {
        return Ok(None);
    }
    // One hour is subtracted to allow for clock skew.
    let pruned_age_sql = "extract(epoch FROM now() - pruned_until) - 3600";
    let sql = format!(
        "SELECT least(seconds, {pruned_age_sql}) FROM {schema}.inbox_retention WHERE {consumer_condition}"
    );
    let seconds = inspector.fetch_value(sql).await?;
    Ok(seconds.and_then(|seconds| Duration::try_from_secs_f64(seconds).ok()))
}
