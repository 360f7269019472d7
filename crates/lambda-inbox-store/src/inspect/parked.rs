//! What people do with parked records: list them, have them run again, or drop them.

use super::by_id::spellings;
use super::status::{COUNT_MAX, Count};
use super::{Look, one, rows, utc};
use crate::schema::Schema;
use crate::sql::literal::Arguments;
use crate::sql::template::Template;
use crate::sql::{fetch, milliseconds};
use serde::{Deserialize, Serialize};
use sqlx::PgConnection;
use std::time::Duration;

/// SQL for the status that people see.
const STATUS: &str = "CASE WHEN running_until > now() THEN 'running' ELSE status END";

/// Which records are meant. Each field that is set narrows them.
#[derive(Clone, Copy, Debug, Default)]
pub struct Which<'a> {
    /// Those of this consumer.
    pub consumer: Option<&'a str>,
    /// Those that one of these names: a row's id, the source's own id, or the id of the inbox's key. All if it is empty.
    pub ids: &'a [String],
    /// Those with this status.
    pub status: Option<&'a str>,
    /// Whether `ids` are only taken as ids of rows.
    pub is_by_row: bool,
    /// Only those that are parked or due, and not running.
    pub is_waiting: bool,
    /// Those that have not failed since this time.
    pub failed_by: Option<&'a str>,
}

/// How many records of a consumer have one status.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct ParkedCount {
    /// The consumer.
    pub consumer: String,
    /// As in [`ParkedRecord`].
    pub status: String,
    /// How many.
    pub count: Count,
    /// When the oldest of them failed first.
    pub oldest_at: String,
}

/// A record that has failed, of a source other than SQS.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct ParkedRecord {
    /// The id of its row.
    pub id: String,
    /// The consumer.
    pub consumer: String,
    /// `failing` while the source still delivers it, `parked` while it waits for a person, `due` if it runs again after the
    /// consumer's next batch, and `running` while it does.
    pub status: String,
    /// Where it came from, such as `kafka:payments`.
    pub source: String,
    /// Its id there, if it has one.
    pub message_id: Option<String>,
    /// The id of the inbox's key, if it has one.
    pub key: Option<String>,
    /// Its group.
    pub group_id: Option<String>,
    /// Why it failed last.
    pub reason: String,
    /// How often it has failed.
    pub failures: u32,
    /// When it failed first.
    pub first_failed_at: String,
    /// When it failed last.
    pub last_failed_at: String,
    /// The record, with its body and its headers in base64. `None` unless it was asked for.
    pub record: Option<serde_json::Value>,
}

/// The first `count` records, by consumer and in the order in which they failed first.
///
/// # Errors
/// Those of the statement.
pub async fn parked(
    connection: &mut PgConnection,
    schema: &Schema,
    which: Which<'_>,
    count: u32,
    with_record: bool,
    limit: Duration,
) -> sqlx::Result<Vec<ParkedRecord>> {
    let (condition, arguments) = which.condition();
    let sql = format!(
        "SELECT id, consumer, {STATUS} AS status, source, message_id, key, \
           group_id, reason, failures, {} AS first_failed_at, {} AS last_failed_at, \
           CASE WHEN {with_record} THEN encode(record, 'hex') END AS record \
         FROM {} WHERE {condition} ORDER BY consumer, position LIMIT {count}",
        utc("first_failed_at"),
        utc("last_failed_at"),
        schema.table("inbox_parked"),
    );
    let mut found: Vec<ParkedRecord> = rows(connection, limit, sql, &arguments).await?;
    for it in &mut found {
        let bytes = it
            .record
            .take()
            .and_then(|it| hex::decode(it.as_str()?).ok());
        it.record = bytes.and_then(|bytes| serde_json::from_slice(&bytes).ok());
    }
    Ok(found)
}

/// Whether the table exists. Tables before version 10 have none.
///
/// # Errors
/// Those of the statement.
pub async fn has_parked_table(
    connection: &mut PgConnection,
    schema: &Schema,
    limit: Duration,
) -> sqlx::Result<bool> {
    let table = schema.table("inbox_parked");
    let sql = format!("SELECT to_regclass('{table}') IS NOT NULL");
    let exists = Look::new(connection, schema, limit).value(sql).await?;
    Ok(exists.unwrap_or(false))
}

/// The database's clock, and the counts by consumer and status. It counts about 10,000 records of each consumer at most.
///
/// # Errors
/// Those of the statement.
pub async fn count_parked(
    connection: &mut PgConnection,
    schema: &Schema,
    which: Which<'_>,
    limit: Duration,
) -> sqlx::Result<(String, Vec<ParkedCount>)> {
    #[derive(Deserialize)]
    struct Counted {
        now: String,
        counts: Vec<ParkedCount>,
    }
    let (condition, arguments) = which.condition();
    let table = schema.table("inbox_parked");
    // It jumps from one consumer to the next in the index, so one with many records hides no other.
    let sql = format!(
        "WITH RECURSIVE present (name) AS (SELECT min(consumer) FROM {table} \
           UNION ALL SELECT (SELECT min(consumer) FROM {table} WHERE consumer > name) FROM present WHERE name IS NOT NULL) \
         SELECT {} AS now, coalesce(json_agg(c ORDER BY consumer, status), '[]') AS counts FROM (\
           SELECT name AS consumer, status, {} AS oldest_at, json_build_object(\
             CASE WHEN sum(count(*)) OVER (PARTITION BY name) > {COUNT_MAX} THEN 'at_least' ELSE 'exactly' END, \
             least(count(*), {COUNT_MAX})) AS count \
           FROM present, LATERAL (SELECT {STATUS} AS status, first_failed_at FROM {table} \
             WHERE consumer = name AND {condition} ORDER BY position LIMIT {COUNT_MAX} + 1) AS oldest \
           GROUP BY name, status) AS c",
        utc("now()"),
        utc("min(first_failed_at)"),
    );
    let counted: Counted = one(connection, limit, sql, &arguments).await?;
    Ok((counted.now, counted.counts))
}

/// Makes records due: their consumer runs them after its next batch. Returns how many.
///
/// # Errors
/// Those of the statement; nothing is changed then.
pub async fn retry_parked(
    connection: &mut PgConnection,
    schema: &Schema,
    which: Which<'_>,
    limit: Duration,
) -> sqlx::Result<i64> {
    let change = format!("UPDATE {} SET status = 'due'", schema.table("inbox_parked"));
    count(connection, &change, which, limit).await
}

/// Deletes records for good. Returns how many.
///
/// # Errors
/// Those of the statement; nothing is changed then.
pub async fn drop_parked(
    connection: &mut PgConnection,
    schema: &Schema,
    which: Which<'_>,
    limit: Duration,
) -> sqlx::Result<i64> {
    let change = format!("DELETE FROM {}", schema.table("inbox_parked"));
    count(connection, &change, which, limit).await
}

async fn count(
    connection: &mut PgConnection,
    change: &str,
    which: Which<'_>,
    limit: Duration,
) -> sqlx::Result<i64> {
    let (condition, arguments) = which.condition();
    let sql = Template(format!(
        "SET LOCAL statement_timeout = {}; SET LOCAL synchronous_commit = on; \
         WITH changed AS ({change} WHERE {condition} RETURNING 1) SELECT count(*) FROM changed",
        milliseconds(limit)
    ));
    let (count,) = fetch(connection, &sql.with(&arguments)).await?;
    Ok(count)
}

impl Which<'_> {
    fn condition(self) -> (String, Arguments) {
        let row_ids = self.ids.iter().map(|id| uuid::Uuid::try_parse(id.trim()));
        let row_ids: Vec<String> = row_ids.flatten().map(|id| id.to_string()).collect();
        let ids: Vec<String> = self.ids.iter().flat_map(|id| spellings(id)).collect();
        let arguments = Arguments::default()
            .text(self.consumer)
            .text(self.status)
            .texts(ids.iter().map(|id| Some(id.as_str())))
            .texts(row_ids.iter().map(|id| Some(id.as_str())))
            .text(self.failed_by);
        let (is_by_row, is_waiting) = (self.is_by_row, self.is_waiting);
        let condition = format!(
            "(?1 IS NULL OR consumer = ?1) AND (?2 IS NULL OR {STATUS} = ?2) \
             AND (cardinality(?3::text[]) = 0 OR id = ANY (?4::uuid[]) \
               OR NOT {is_by_row} AND (message_id = ANY (?3::text[]) OR key = ANY (?3::text[]))) \
             AND (NOT {is_waiting} OR {STATUS} IN ('parked', 'due')) \
             AND (?5 IS NULL OR last_failed_at <= ?5::timestamptz)"
        );
        (condition, arguments)
    }
}
