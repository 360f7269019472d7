//! Lists and resolves the calls of `once`. The rules are in the SQL functions of
//! `migrations/07_calls.sql`, which the prune's role may use.

use super::status::COUNT_MAX;
use super::{format_utc_sql, parse_row, query_rows};
use crate::calls::CallResult;
use crate::schema::Schema;
use crate::sql::execute;
use crate::sql::literal::Arguments;
use crate::tables::ddl::{Timeouts, begin, commit_or_roll_back};
use serde::{Deserialize, Serialize};
use sqlx::postgres::{PgArguments, Postgres};
use sqlx::query::Query;
use sqlx::{AssertSqlSafe, PgConnection};
use std::time::Duration;

/// A call that needs an operator, usually because it has no result.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct UnknownCall {
    /// The UUID of the attempt, which identifies the call when it is resolved.
    pub attempt: String,
    /// The consumer's name.
    pub consumer: String,
    /// What the call does, such as `charge`.
    pub name: String,
    /// What the call is for, such as a payment attempt's ID.
    pub id: String,
    /// When the attempt was recorded.
    pub started_at: String,
    /// Until when the call may be running, or `None` if that time has passed.
    pub running_until: Option<String>,
    /// The scope of the key of the message that made the call.
    pub message_source: Option<String>,
    /// The ID in that key, or `None` if the record doesn't name its message.
    pub message_id: Option<String>,
    /// Why the call blocks its message: `unknown`, `changed`, `wrote` or `skipped`. It is `None` if
    /// the call doesn't, or if an older operate function has answered.
    pub reason: Option<String>,
}

impl UnknownCall {
    /// Returns whether a listed call has no result.
    pub fn is_unknown(&self) -> bool {
        matches!(self.reason.as_deref(), None | Some("unknown"))
    }
}

/// Returns up to `limit` calls that block a message, and whether there are more. Those with an
/// unknown outcome come first, and those that may still be running come last.
pub async fn blocking_calls(
    connection: &mut PgConnection,
    schema: &Schema,
    consumer: Option<&str>,
    limit: u32,
    timeout: Duration,
) -> sqlx::Result<(Vec<UnknownCall>, bool)> {
    let mut calls = unknown_calls(connection, schema, consumer, None, timeout).await?;
    let sql = format!(
        "SELECT attempt, consumer, name, id, message_source, message_id, {} AS started_at, reason \
         FROM {}.blocking_calls(?1, {COUNT_MAX} + 1)",
        format_utc_sql("started_at"),
        schema.quoted()
    );
    let arguments = Arguments::default().text(consumer);
    let finished: Vec<UnknownCall> = query_rows(connection, timeout, sql, &arguments).await?;
    calls.extend(finished);
    // A busy consumer's running calls must not push another consumer's calls off the list.
    calls.sort_by_key(|call| call.running_until.is_some());
    let total = calls.len();
    calls.truncate(limit.clamp(1, COUNT_MAX as u32) as usize);
    let has_more = total > calls.len();
    Ok((calls, has_more))
}

/// Returns the calls that have no result. `consumer` and `attempt` are filters.
pub async fn unknown_calls(
    connection: &mut PgConnection,
    schema: &Schema,
    consumer: Option<&str>,
    attempt: Option<&str>,
    timeout: Duration,
) -> sqlx::Result<Vec<UnknownCall>> {
    let sql = format!(
        "SELECT attempt, consumer, name, id, message_source, message_id, {} AS started_at, \
           CASE WHEN running_until > clock_timestamp() THEN {} END AS running_until, 'unknown' AS reason \
         FROM {}.unknown_calls(?1, ?2, {COUNT_MAX} + 1)",
        format_utc_sql("started_at"),
        format_utc_sql("running_until"),
        schema.quoted()
    );
    let arguments = Arguments::default().text(consumer).text(attempt);
    query_rows(connection, timeout, sql, &arguments).await
}

/// Stores an attempt's result, or deletes the attempt if `result` is `None`. A dry run fails for
/// the same reasons as a real one, but is rolled back.
pub async fn resolve_call(
    connection: &mut PgConnection,
    schema: &Schema,
    attempt: &str,
    result: Option<&CallResult>,
    is_dry_run: bool,
    timeout: Duration,
) -> sqlx::Result<()> {
    let timeouts = Timeouts {
        lock: timeout,
        statement: timeout,
    };
    begin(connection, timeouts).await?;
    // The result is a parameter, because the server logs the text of a statement that fails.
    let sql = format!(
        "SELECT {}.resolve_call($1::uuid, $2, $3, $4)",
        schema.quoted()
    );
    let resolved = sqlx::query(AssertSqlSafe(sql))
        .persistent(false)
        .bind(attempt)
        .bind(result.is_some())
        .bind(result.map_or("", |result| &result.text))
        .bind(result.and_then(CallResult::kind_name))
        .execute(&mut *connection)
        .await;
    if is_dry_run && resolved.is_ok() {
        return execute(connection, "ROLLBACK").await;
    }
    commit_or_roll_back(connection, resolved.map(drop)).await
}

/// A result for a call that is already done.
#[derive(Clone, Copy, Debug)]
pub struct NewResult<'a> {
    /// The UUID of the call's attempt.
    pub attempt: &'a str,
    /// If set, only this consumer's call is changed.
    pub consumer: Option<&'a str>,
    /// The result. Only text can be empty.
    pub result: &'a CallResult,
    /// Whether to also replace a stored result that is not empty.
    pub may_overwrite: bool,
}

/// Replaces a result, and returns the calls that were changed. This scans the whole table. A dry
/// run is rolled back.
pub async fn replace_result(
    connection: &mut PgConnection,
    schema: &Schema,
    new: NewResult<'_>,
    is_dry_run: bool,
    timeout: Duration,
) -> sqlx::Result<Vec<UnknownCall>> {
    let query = changed_calls_query(schema, "replace_result($1::uuid, $2, $3, $4, $5)")
        .bind(new.attempt)
        .bind(&new.result.text)
        .bind(new.may_overwrite)
        .bind(new.consumer)
        .bind(new.result.kind_name());
    change_calls(connection, query, is_dry_run, timeout).await
}

/// Deletes a call that has a result, and returns it. This scans the whole table. A dry run is
/// rolled back.
pub async fn undo_call(
    connection: &mut PgConnection,
    schema: &Schema,
    attempt: &str,
    consumer: Option<&str>,
    is_dry_run: bool,
    timeout: Duration,
) -> sqlx::Result<Vec<UnknownCall>> {
    let query = changed_calls_query(schema, "undo_call($1::uuid, $2)");
    let query = query.bind(attempt).bind(consumer);
    change_calls(connection, query, is_dry_run, timeout).await
}

/// Unblocks the messages of calls that were skipped, have changed or have written, and returns those
/// calls. Attempts without a result are left out. This scans the whole table once. A dry run is
/// rolled back.
pub async fn accept_calls(
    connection: &mut PgConnection,
    schema: &Schema,
    attempts: &[&str],
    consumer: Option<&str>,
    is_dry_run: bool,
    timeout: Duration,
) -> sqlx::Result<Vec<UnknownCall>> {
    let query = changed_calls_query(schema, "accept_calls($1::uuid[], $2)");
    let query = query.bind(attempts).bind(consumer);
    change_calls(connection, query, is_dry_run, timeout).await
}

/// Returns a query for the rows of `function`, each as the JSON of an [`UnknownCall`].
fn changed_calls_query<'q>(schema: &Schema, function: &str) -> Query<'q, Postgres, PgArguments> {
    let sql = format!(
        "SELECT (to_jsonb(c) || jsonb_build_object('started_at', {}))::text FROM {}.{function} AS c",
        format_utc_sql("started_at"),
        schema.quoted()
    );
    sqlx::query(AssertSqlSafe(sql)).persistent(false)
}

async fn change_calls(
    connection: &mut PgConnection,
    query: Query<'_, Postgres, PgArguments>,
    is_dry_run: bool,
    timeout: Duration,
) -> sqlx::Result<Vec<UnknownCall>> {
    let timeouts = Timeouts {
        lock: timeout,
        statement: timeout,
    };
    begin(connection, timeouts).await?;
    let rows = query.fetch_all(&mut *connection).await;
    let calls = rows.and_then(|rows| rows.iter().map(parse_row).collect());
    if is_dry_run && calls.is_ok() {
        return execute(connection, "ROLLBACK").await.and(calls);
    }
    commit_or_roll_back(connection, calls).await
}
