//! Summarizes the inbox's current state. Operators refresh the summary every few seconds, so the
//! cost of each query is independent of the number of keys.

use super::failures::is_log_used_sql;
use super::sql::oldest_key_per_consumer_sql;
use super::{Inspector, format_utc_sql, query_one};
use crate::outbox::oldest_published_at_sql;
use crate::schema::{Layout, Schema, time_ordered_table};
use crate::sql::fetch;
use crate::sql::literal::Arguments;
use crate::sql::template::Template;
use crate::tables::time_ordered;
use serde::{Deserialize, Serialize};
use sqlx::PgConnection;
use std::time::Duration;

/// Counting stops at this many rows.
pub(crate) const COUNT_MAX: i64 = 10_000;

/// A count, which may be exact, a lower bound or an estimate.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Count {
    /// The exact number.
    Exactly(i64),
    /// A lower bound, because counting stopped at a limit.
    AtLeast(i64),
    /// The query planner's estimate.
    About(i64),
}

impl Count {
    fn capped(counted: i64) -> Self {
        match counted > COUNT_MAX {
            true => Self::AtLeast(COUNT_MAX),
            false => Self::Exactly(counted),
        }
    }
}

/// The status of a consumer that has keys.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ConsumerStatus {
    /// The consumer's name.
    pub consumer: String,
    /// The layout of the table that contains the keys: `keyed` or `time-ordered`.
    pub layout: String,
    /// The number of stored keys.
    pub keys: Count,
    /// The number of messages that committed within the last minute.
    pub last_minute: Count,
    /// The number of messages that committed within the last hour.
    pub last_hour: Count,
    /// When the newest key was processed.
    pub newest_at: String,
    /// When the oldest key was processed. This is `None` for the time-ordered table, which has no
    /// index on that time.
    pub oldest_at: Option<String>,
}

/// The last hour's failure count for one consumer and outcome.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct FailureCount {
    /// The consumer's name.
    pub consumer: String,
    /// `failed`, `poison`, `mismatch` or `unknown`.
    pub outcome: String,
    /// The number of failed attempts. It is a lower bound if the query reached its row limit.
    pub count: i64,
}

/// The outbox's backlog.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct OutboxStatus {
    /// The number of messages that are waiting to be sent.
    pub waiting: Count,
    /// The number of parked messages, which wait for an operator to retry or skip them.
    pub parked: Count,
    /// When the oldest waiting or parked message was published.
    pub oldest_at: Option<String>,
}

/// The inbox's current state.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Status {
    /// The database's current time.
    pub now: String,
    /// The version of the schema.
    pub schema_version: i64,
    /// The consumers, sorted by name.
    pub consumers: Vec<ConsumerStatus>,
    /// The failures of the last hour, if the failure log is enabled. Only the newest 10,001 are
    /// counted.
    pub failures: Vec<FailureCount>,
    /// Whether the failure log has any rows. If not, it is probably disabled, so an empty
    /// `failures` proves nothing.
    pub is_failure_log_used: bool,
    /// The outbox's backlog.
    pub outbox: OutboxStatus,
}

/// Returns the inbox's current state. `timeout` applies to each statement.
pub async fn status(
    connection: &mut PgConnection,
    schema: &Schema,
    timeout: Duration,
) -> sqlx::Result<Status> {
    let has_time_ordered = time_ordered::exists(connection, schema).await?;
    let mut inspector = Inspector::new(connection, schema, timeout);
    let mut counts: Vec<ConsumerCounts> =
        inspector.fetch_all_rows(keyed_counts_sql(schema)).await?;
    if has_time_ordered {
        counts.extend(
            inspector
                .fetch_all_rows(time_ordered_counts_sql(schema))
                .await?,
        );
    }
    let mut consumers = Vec::with_capacity(counts.len());
    for row in counts {
        consumers.push(row.into_status(&mut inspector).await?);
    }
    consumers.sort_by(|a, b| (&a.consumer, &a.layout).cmp(&(&b.consumer, &b.layout)));
    let sql = summary_sql(schema);
    let summary: Summary = query_one(connection, timeout, sql, &Arguments::default()).await?;
    // Waiting and parked messages share one row limit, so if it was reached, both counts are lower
    // bounds.
    let unsent_count = |counted: i64| match summary.waiting + summary.parked > COUNT_MAX {
        true => Count::AtLeast(counted.min(COUNT_MAX)),
        false => Count::Exactly(counted),
    };
    Ok(Status {
        now: summary.now,
        schema_version: summary.schema_version,
        consumers,
        failures: summary.failures,
        is_failure_log_used: summary.is_failure_log_used,
        outbox: OutboxStatus {
            waiting: unsent_count(summary.waiting),
            parked: unsent_count(summary.parked),
            oldest_at: summary.oldest_at,
        },
    })
}

/// The parts of the status that come from [`summary_sql`].
#[derive(Deserialize)]
struct Summary {
    now: String,
    schema_version: i64,
    failures: Vec<FailureCount>,
    is_failure_log_used: bool,
    waiting: i64,
    parked: i64,
    oldest_at: Option<String>,
}

/// Returns a query for the current time, the schema's version, the recent failures and the outbox's
/// backlog.
fn summary_sql(schema: &Schema) -> String {
    let outbox = schema.table("outbox");
    let log_used_condition = is_log_used_sql(schema);
    let schema = schema.quoted();
    let row_limit = COUNT_MAX + 1;
    // The row limit rarely cuts off parked messages. Their `due_at` no longer advances, so they
    // come first in `due_at` order.
    format!(
        "SELECT {} AS now, (SELECT coalesce(max(version), 0) FROM {schema}.migration) AS schema_version, \
           (SELECT coalesce(json_agg(f), '[]') FROM (\
             SELECT consumer, outcome, count(*) FROM (\
               SELECT consumer, outcome FROM {schema}.inbox_failure WHERE failed_at > now() - interval '1 hour' \
               ORDER BY failed_at DESC LIMIT {row_limit}) AS newest GROUP BY 1, 2 ORDER BY 1, 2) AS f) AS failures, \
           {log_used_condition} AS is_failure_log_used, \
           outbox.* \
         FROM (SELECT count(*) FILTER (WHERE status = 'waiting') AS waiting, \
             count(*) FILTER (WHERE status = 'parked') AS parked, {} AS oldest_at \
           FROM (SELECT status FROM {outbox} WHERE done_at IS NULL \
             ORDER BY due_at LIMIT {row_limit}) AS due) AS outbox",
        format_utc_sql("now()"),
        format_utc_sql(&oldest_published_at_sql(&outbox))
    )
}

/// A consumer's raw counts, as the queries return them.
#[derive(Deserialize)]
struct ConsumerCounts {
    consumer: String,
    layout: String,
    keys: i64,
    last_minute: i64,
    last_hour: i64,
    newest_at: String,
    oldest_at: Option<String>,
    /// Whether the query on the time-ordered table reached its row limit before it had covered the
    /// last hour. If so, `last_minute` and `last_hour` are lower bounds.
    is_truncated: bool,
}

impl ConsumerCounts {
    async fn into_status(self, inspector: &mut Inspector<'_>) -> sqlx::Result<ConsumerStatus> {
        let count = |counted| match self.is_truncated {
            true => Count::AtLeast(counted),
            false => Count::capped(counted),
        };
        Ok(ConsumerStatus {
            keys: match Count::capped(self.keys) {
                Count::AtLeast(_) => Count::About(estimate_keys(inspector, &self).await?),
                count @ (Count::Exactly(_) | Count::About(_)) => count,
            },
            last_minute: count(self.last_minute),
            last_hour: count(self.last_hour),
            consumer: self.consumer,
            layout: self.layout,
            newest_at: self.newest_at,
            oldest_at: self.oldest_at,
        })
    }
}

/// Returns the planner's estimate of how many keys the consumer has, but at least [`COUNT_MAX`].
/// This reads no keys.
async fn estimate_keys(
    inspector: &mut Inspector<'_>,
    counts: &ConsumerCounts,
) -> sqlx::Result<i64> {
    let layout = Layout::named(&counts.layout).unwrap_or_default();
    let table = inspector.schema.table(layout.table_name());
    let sql = Template(format!("EXPLAIN SELECT FROM {table} WHERE consumer = ?1"));
    let sql = sql.render(&Arguments::default().text(Some(&counts.consumer)));
    let (plan,): (String,) = fetch(inspector.connection, &sql).await?;
    let rows = plan.split("rows=").nth(1).unwrap_or_default();
    let rows = rows.split(' ').next().unwrap_or_default().parse();
    Ok(rows.unwrap_or(COUNT_MAX).max(COUNT_MAX))
}

/// Returns a query for the [`ConsumerCounts`] of each consumer in the keyed table.
fn keyed_counts_sql(schema: &Schema) -> String {
    let inbox = schema.table("inbox");
    let count_sql = |condition: &str| {
        format!(
            "(SELECT count(*) FROM (SELECT FROM {inbox} AS i WHERE i.consumer = present.consumer {condition} \
             ORDER BY i.processed_at DESC LIMIT {}) AS counted)",
            COUNT_MAX + 1
        )
    };
    let processed_at_sql = |order: &str| {
        let time = format_utc_sql("i.processed_at");
        format!(
            "(SELECT {time} FROM {inbox} AS i WHERE i.consumer = present.consumer ORDER BY i.processed_at {order} LIMIT 1)"
        )
    };
    format!(
        "SELECT consumer, '{}' AS layout, {} AS keys, {} AS last_minute, {} AS last_hour, {} AS newest_at, \
           {} AS oldest_at, false AS is_truncated FROM ({}) AS present",
        Layout::Keyed.name(),
        count_sql(""),
        count_sql("AND i.processed_at > now() - interval '1 minute'"),
        count_sql("AND i.processed_at > now() - interval '1 hour'"),
        processed_at_sql("DESC"),
        processed_at_sql("ASC"),
        oldest_key_per_consumer_sql(schema)
    )
}

/// Returns a query for the [`ConsumerCounts`] in the time-ordered table. No index of that table
/// begins with the consumer, so the query reads the newest keys across all consumers.
fn time_ordered_counts_sql(schema: &Schema) -> String {
    format!(
        "SELECT consumer, '{}' AS layout, \
           CASE WHEN sum(count(*)) OVER () > {COUNT_MAX} THEN {row_limit} ELSE count(*) END AS keys, \
           count(*) FILTER (WHERE processed_at > now() - interval '1 minute') AS last_minute, \
           count(*) FILTER (WHERE processed_at > now() - interval '1 hour') AS last_hour, \
           {} AS newest_at, NULL AS oldest_at, \
           sum(count(*)) OVER () > {COUNT_MAX} AND min(min(sent_at)) OVER () > now() - interval '1 hour' AS is_truncated \
         FROM (SELECT consumer, sent_at, processed_at FROM {} ORDER BY sent_at DESC LIMIT {row_limit}) AS newest \
         GROUP BY consumer",
        Layout::TimeOrdered.name(),
        format_utc_sql("max(processed_at)"),
        time_ordered_table(schema),
        row_limit = COUNT_MAX + 1,
    )
}
