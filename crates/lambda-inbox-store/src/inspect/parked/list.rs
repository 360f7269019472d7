//! Lists and counts the rows of `inbox_parked` for operators. That table holds the failed records
//! of streams and brokers, and `ParkedRecord::status` explains their statuses.

use crate::inspect::by_id::id_variants;
use crate::inspect::status::{COUNT_MAX, Count};
use crate::inspect::{format_utc_sql, query_one, query_rows};
use crate::schema::Schema;
use crate::sql::literal::Arguments;
use serde::{Deserialize, Serialize};
use sqlx::PgConnection;
use std::time::Duration;

/// An SQL expression for the status that is shown to operators.
const DISPLAYED_STATUS_SQL: &str = "CASE WHEN running_until > now() THEN 'running' ELSE status END";

/// If an operator skips a record that has never failed, its `reason` is set to this SQL literal.
/// Checking `failures = 0` is not enough to recognize such a record, because that column may also
/// count deliveries during an outage.
pub(super) const SKIPPED_REASON: &str = "'a person has skipped it'";

/// A change that an operator can make to records.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Change {
    /// Queues the records for a retry, by setting their status to `due`. A `stored` record is
    /// already retried automatically, so it keeps its status and only its retry delay is cleared.
    Retry,
    /// Deletes the records.
    Drop,
    /// Parks records that are `failing` or `stored`, so that they are no longer retried.
    Skip,
}

/// A filter for records. A record must match every field that is set.
#[derive(Clone, Copy, Debug, Default)]
pub struct ParkedFilter<'a> {
    /// Selects the records of this consumer.
    pub consumer: Option<&'a str>,
    /// Selects records by id, which may be the row's id, the id that the source assigned, or the id
    /// in the inbox key. An empty list selects all records.
    pub ids: &'a [String],
    /// Selects the records with this status.
    pub status: Option<&'a str>,
    /// Whether `ids` are matched against row ids only.
    pub is_by_row: bool,
    /// Selects the records that are eligible for this change. The rules are stricter if `ids` is
    /// empty, because the change then applies to all of a consumer's records.
    pub open_to: Option<Change>,
    /// Selects the records whose inbox key may already have been pruned. Since schema version 16,
    /// pruning keeps any key that a row of `inbox_parked` refers to, so this matches only older
    /// rows and rows without a `key`. Stored records are excluded, because they are retried
    /// automatically.
    pub may_lack_key: bool,
    /// Selects the records whose last failure was at or before this time. Stored records, and
    /// records selected for [`Change::Skip`], are expected to keep failing, so for them the time of
    /// the first failure is compared instead.
    pub failed_by: Option<&'a str>,
}

/// The record count for one consumer and status.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct ParkedCount {
    /// The consumer's name.
    pub consumer: String,
    /// The status, as in [`ParkedRecord::status`].
    pub status: String,
    /// The number of records.
    pub count: Count,
    /// When the oldest of these records first failed.
    pub oldest_at: String,
}

/// A stream or broker record in the table `inbox_parked`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct ParkedRecord {
    /// The row's id.
    pub id: String,
    /// The consumer's name.
    pub consumer: String,
    /// The record's status:
    ///
    /// - `failing`: the source still delivers the record.
    /// - `stored`: the record is retried automatically.
    /// - `parked`: the record waits for an operator.
    /// - `due`: an operator has queued the record for a retry.
    /// - `running`: an invocation has reserved the stored or due record.
    pub status: String,
    /// Whether the record is `failing`, but has not been delivered for an hour. If the source has
    /// discarded the record, this row is its only copy.
    #[serde(default)]
    pub is_abandoned: bool,
    /// The record's source, such as `kafka:payments`.
    pub source: String,
    /// The record's id within its source, if it has one.
    pub message_id: Option<String>,
    /// The id part of the record's inbox key, if it has one.
    pub key: Option<String>,
    /// The record's ordering group.
    pub group_id: Option<String>,
    /// The reason for the last failure.
    pub reason: String,
    /// The number of times that the record has failed.
    pub failures: u32,
    /// When the record first failed.
    pub first_failed_at: String,
    /// When the record last failed.
    pub last_failed_at: String,
    /// The record itself, with its body and headers in base64, or `None` unless it was requested.
    pub record: Option<serde_json::Value>,
}

/// Returns the first `count` matching records, ordered by consumer and then by their first failure.
///
/// # Errors
/// The database error if the query fails.
pub async fn parked(
    connection: &mut PgConnection,
    schema: &Schema,
    filter: ParkedFilter<'_>,
    count: u32,
    include_payload: bool,
    timeout: Duration,
) -> sqlx::Result<Vec<ParkedRecord>> {
    let (condition, arguments) = filter.condition(schema);
    let order = filter.order_by_sql("consumer, position");
    let sql = format!(
        "SELECT id, consumer, {DISPLAYED_STATUS_SQL} AS status, source, message_id, key, \
           status = 'failing' AND last_failed_at < now() - interval '1 hour' AS is_abandoned, \
           group_id, reason, failures, {} AS first_failed_at, {} AS last_failed_at, \
           CASE WHEN {include_payload} THEN encode(record, 'hex') END AS record \
         FROM {} WHERE {condition} ORDER BY {order} LIMIT {count}",
        format_utc_sql("first_failed_at"),
        format_utc_sql("last_failed_at"),
        schema.table("inbox_parked"),
    );
    let mut found: Vec<ParkedRecord> = query_rows(connection, timeout, sql, &arguments).await?;
    for row in &mut found {
        let bytes = row
            .record
            .take()
            .and_then(|encoded| hex::decode(encoded.as_str()?).ok());
        row.record = bytes.and_then(|bytes| serde_json::from_slice(&bytes).ok());
    }
    Ok(found)
}

/// Returns when the consumer last committed a key, or `None` if it has no keys. In the time-ordered
/// table, only the newest 5,000 keys of all consumers are searched.
///
/// # Errors
/// The database error if the query fails.
pub async fn last_commit(
    connection: &mut PgConnection,
    schema: &Schema,
    consumer: &str,
    timeout: Duration,
) -> sqlx::Result<Option<String>> {
    #[derive(Deserialize)]
    struct Commit {
        at: Option<String>,
    }
    let at = format_utc_sql(&format!(
        "nullif({}.last_commit(?1), '-infinity')",
        schema.quoted()
    ));
    let arguments = Arguments::default().text(Some(consumer));
    let commit: Commit = query_one(
        connection,
        timeout,
        format!("SELECT {at} AS at"),
        &arguments,
    )
    .await?;
    Ok(commit.at)
}

/// Returns the database's current time, and the number of matching records by consumer and status.
/// For each consumer, it counts at most about 10,000 parked records and 10,000 others.
///
/// # Errors
/// The database error if the query fails.
pub async fn count_parked(
    connection: &mut PgConnection,
    schema: &Schema,
    filter: ParkedFilter<'_>,
    timeout: Duration,
) -> sqlx::Result<(String, Vec<ParkedCount>)> {
    #[derive(Deserialize)]
    struct Counted {
        now: String,
        counts: Vec<ParkedCount>,
    }
    let (condition, arguments) = filter.condition(schema);
    let table = schema.table("inbox_parked");
    let oldest_rows_sql = |status_condition: &str, order: &'static str| {
        format!(
            "(SELECT {DISPLAYED_STATUS_SQL} AS status, first_failed_at FROM {table} \
             WHERE (consumer = name AND {status_condition}) {} AND {condition} ORDER BY {} LIMIT {COUNT_MAX} + 1)",
            filter.index_bypass_sql(),
            filter.order_by_sql(order)
        )
    };
    // Each of these two queries matches the condition and order of an index.
    let parked = oldest_rows_sql("status = 'parked'", "position");
    let others = oldest_rows_sql("(status <> 'parked') IS TRUE", "first_failed_at");
    // The query skips through the index from one consumer to the next, so that a consumer with many
    // records does not hide the others.
    let sql = format!(
        "WITH RECURSIVE present (name) AS (SELECT min(consumer) FROM {table} \
           UNION ALL SELECT (SELECT min(consumer) FROM {table} WHERE consumer > name) FROM present WHERE name IS NOT NULL) \
         SELECT {} AS now, coalesce(json_agg(c ORDER BY consumer, status), '[]') AS counts FROM (\
           SELECT name AS consumer, status, {} AS oldest_at, json_build_object(\
             CASE WHEN sum(count(*)) OVER (PARTITION BY name, status = 'parked') > {COUNT_MAX} THEN 'at_least' ELSE 'exactly' END, \
             least(count(*), {COUNT_MAX})) AS count \
           FROM present, LATERAL ({parked} UNION ALL {others}) AS oldest \
           GROUP BY name, status) AS c",
        format_utc_sql("now()"),
        format_utc_sql("min(first_failed_at)"),
    );
    let counted: Counted = query_one(connection, timeout, sql, &arguments).await?;
    Ok((counted.now, counted.counts))
}

impl ParkedFilter<'_> {
    /// Returns the ORDER BY list. If the filter has ids, the list deliberately matches no index,
    /// because Postgres would otherwise read the whole table in index order to avoid a sort.
    fn order_by_sql(self, index_order: &'static str) -> &'static str {
        match self.ids {
            [] => index_order,
            _ => "consumer || '', position",
        }
    }

    /// Returns `IS TRUE` if the filter has ids, and otherwise an empty string. Appending `IS TRUE`
    /// to a condition stops Postgres from using the condition's index, which may match a million
    /// rows.
    fn index_bypass_sql(self) -> &'static str {
        if self.ids.is_empty() { "" } else { "IS TRUE" }
    }

    /// Returns the filter as a WHERE condition with its arguments, the first of which is the
    /// consumer.
    pub(super) fn condition(self, schema: &Schema) -> (String, Arguments) {
        let row_ids = self.ids.iter().map(|id| uuid::Uuid::try_parse(id.trim()));
        let row_ids: Vec<String> = row_ids.flatten().map(|id| id.to_string()).collect();
        let ids: Vec<String> = self.ids.iter().flat_map(|id| id_variants(id)).collect();
        let arguments = Arguments::default()
            .text(self.consumer)
            .text(self.status)
            .texts(ids.iter().map(|id| Some(id.as_str())))
            .texts(row_ids.iter().map(|id| Some(id.as_str())))
            .text(self.failed_by);
        let is_by_row = self.is_by_row;
        let index_bypass = self.index_bypass_sql();
        let status_predicate = match (self.open_to, self.ids) {
            (None, _) => "IS NOT NULL",
            (Some(Change::Retry), []) => "IN ('parked', 'due', 'stored')",
            // Without ids, `Drop` keeps the stored records, because most of them are only waiting
            // behind another record. It also keeps records that have never failed, such as skipped
            // ones.
            (Some(Change::Drop), []) => {
                &format!("IN ('parked', 'due') AND failures > 0 AND reason <> {SKIPPED_REASON}")
            }
            (Some(Change::Retry | Change::Drop), _) => "<> 'running'",
            // Without ids, `Skip` excludes `failing` rows that have no `last_commit`. Only a
            // failure sets that column, so such a row may just be the marker that is written at the
            // start of a batch to detect crashes.
            (Some(Change::Skip), []) => {
                "IN ('failing', 'stored') AND (status = 'stored' OR last_commit IS NOT NULL)"
            }
            (Some(Change::Skip), _) => "IN ('failing', 'stored')",
        };
        let is_skip = self.open_to == Some(Change::Skip);
        let mut condition = format!(
            "(?1 IS NULL OR consumer = ?1) {index_bypass} AND (?2 IS NULL OR {DISPLAYED_STATUS_SQL} = ?2) \
             AND (cardinality(?3::text[]) = 0 OR id = ANY (?4::uuid[]) \
               OR NOT {is_by_row} AND (message_id = ANY (?3::text[]) OR key = ANY (?3::text[]))) \
             AND {DISPLAYED_STATUS_SQL} {status_predicate} \
             AND (?5 IS NULL OR CASE WHEN {is_skip} OR status = 'stored' THEN first_failed_at ELSE last_failed_at END <= ?5::timestamptz)"
        );
        if self.may_lack_key {
            condition += &format!(
                " AND status <> 'stored' AND (key IS NULL \
                   OR first_failed_at < coalesce((SELECT min(installed_on) FROM {} WHERE version >= 16), 'infinity'))",
                schema.table("migration")
            );
        }
        (condition, arguments)
    }
}
