//! The queries behind the operator commands: what happened to a message, the inbox's current
//! status, and what is wrong with the database.
//!
//! None of this runs while a message is processed. Queries on the inbox's tables run in short
//! transactions, generally with a statement timeout. To stay fast on large tables, they use an
//! index or read a bounded number of rows. The exception is [`unprocessed()`].
//!
//! Only [`forget()`], [`change_parked`], [`resolve_call`], [`replace_result`], [`undo_call`] and [`accept_calls`]
//! change data. Only [`examine()`] reads every schema version. Call [`start_session`] before the
//! other queries.

mod activity;
pub(crate) mod by_id;
mod calls;
mod consumer;
mod examine;
mod explain;
mod failures;
mod forget;
mod isolation;
mod load;
mod newest;
mod outbox;
mod owners;
mod parked;
mod privileges;
mod row_security;
mod search;
mod sequences;
mod session;
mod sql;
mod status;
mod unprocessed;

pub use by_id::ProcessedKey;
pub use calls::{
    NewResult, UnknownCall, accept_calls, blocking_calls, replace_result, resolve_call, undo_call,
    unknown_calls,
};
pub use consumer::{readers_of, safe_age};
pub use examine::{
    CollationChange, Connections, DatabaseFacts, KeyAge, OpenTransaction, TableFacts, examine,
};
pub use explain::{Explanation, FailedAttempt, MessageCall, OutboxMessageStatus, explain};
pub use failures::{
    FAILURE_ROWS_MAX, FailedMessages, Failures, LastFailure, failures, last_failures,
};
pub use forget::{Forgotten, forget};
pub use isolation::{IsolationDefaults, RoleIsolation};
pub use load::Load;
pub use owners::{PARTITION_OWNERS, WRONG_OWNERS};
pub use parked::change::{Changed, change_parked};
pub use parked::list::{
    Change, ParkedCount, ParkedFilter, ParkedRecord, count_parked, last_commit, parked,
};
pub use privileges::MissingPrivileges;
pub use row_security::{CONDITIONAL_PRUNE_POLICY, NO_PRUNE_POLICY};
pub use session::start_session;
pub use status::{ConsumerStatus, Count, FailureCount, OutboxStatus, Status, status};
pub use unprocessed::{Unprocessed, UnprocessedFilter, UnprocessedMessage, unprocessed};
// These exist for `inboxctl ui`, and are not stable.
#[doc(hidden)]
pub use {
    activity::{Activity, Bars, Series, activity},
    newest::{known_keys, newest_keys},
    outbox::{Destination, Published, Waiting, published, waiting},
};

use crate::schema::Schema;
use crate::sql::INDEX_ORDER_SETTINGS;
use crate::sql::literal::Arguments;
use crate::sql::milliseconds;
use crate::sql::template::Template;
use serde::de::DeserializeOwned;
use sqlx::postgres::PgRow;
use sqlx::{AssertSqlSafe, PgConnection, Row};
use std::collections::HashMap;
use std::time::Duration;

/// Runs read-only queries on one schema, with a timeout.
pub(crate) struct Inspector<'a> {
    connection: &'a mut PgConnection,
    schema: &'a Schema,
    /// If set, searches for keys and failures cover only this consumer.
    consumer: Option<&'a str>,
    /// The time limit for each statement, and for the whole search of each table.
    timeout: Duration,
}

impl<'a> Inspector<'a> {
    pub(crate) fn new(
        connection: &'a mut PgConnection,
        schema: &'a Schema,
        timeout: Duration,
    ) -> Self {
        Self {
            connection,
            schema,
            consumer: None,
            timeout,
        }
    }

    /// Runs a query without arguments, and returns its rows.
    async fn fetch_all_rows<T: DeserializeOwned>(&mut self, sql: String) -> sqlx::Result<Vec<T>> {
        query_rows(self.connection, self.timeout, sql, &Arguments::default()).await
    }

    /// Runs a query with one column and at most one row, and returns the value, or `None` if there
    /// is no row or the value is null.
    pub(crate) async fn fetch_value<T: DeserializeOwned>(
        &mut self,
        sql: String,
    ) -> sqlx::Result<Option<T>> {
        let row: Option<HashMap<String, Option<T>>> = self.fetch_all_rows(sql).await?.pop();
        Ok(row.and_then(|row| row.into_values().next()?))
    }

    /// Returns whether the function exists and the role has permission to execute it. `function` is
    /// a schema-qualified signature.
    async fn can_execute(&mut self, function: &str) -> sqlx::Result<bool> {
        let sql =
            format!("SELECT has_function_privilege(to_regprocedure('{function}'), 'EXECUTE')");
        Ok(self.fetch_value(sql).await?.unwrap_or(false))
    }

    /// Returns whether this table or sequence exists and the role has permission to read it.
    async fn can_read(&mut self, name: &str) -> sqlx::Result<bool> {
        let table = self.schema.table(name);
        let sql = format!("SELECT has_table_privilege(to_regclass('{table}'), 'SELECT')");
        Ok(self.fetch_value(sql).await?.unwrap_or(false))
    }
}

/// Runs a query with a statement timeout, and deserializes each row into a `T`, whose field names
/// must match the column names.
///
/// This takes one round trip. The statements of a simple query form one transaction, so the SET
/// LOCAL commands apply to this query only.
pub(crate) async fn query_rows<T: DeserializeOwned>(
    connection: &mut PgConnection,
    timeout: Duration,
    sql: String,
    arguments: &Arguments,
) -> sqlx::Result<Vec<T>> {
    query_rows_with_settings(connection, timeout, INDEX_ORDER_SETTINGS, sql, arguments).await
}

/// Like [`query_rows`], but with other SET LOCAL commands for the planner.
async fn query_rows_with_settings<T: DeserializeOwned>(
    connection: &mut PgConnection,
    timeout: Duration,
    settings: &str,
    sql: String,
    arguments: &Arguments,
) -> sqlx::Result<Vec<T>> {
    let sql = format!(
        "SET LOCAL statement_timeout = {}; SET LOCAL timezone = 'UTC'; SET LOCAL datestyle = 'ISO, YMD'; \
         {settings}; SELECT to_json(r)::text FROM ({}) AS r",
        milliseconds(timeout),
        Template(sql).render(arguments)
    );
    let rows = sqlx::raw_sql(AssertSqlSafe(sql))
        .fetch_all(connection)
        .await?;
    rows.iter().map(parse_row).collect()
}

/// Deserializes the JSON text in a row's first column.
fn parse_row<T: DeserializeOwned>(row: &PgRow) -> sqlx::Result<T> {
    serde_json::from_str(row.try_get(0)?).map_err(|error| sqlx::Error::Decode(error.into()))
}

/// Like [`query_rows`], but for a query that always returns one row.
pub(crate) async fn query_one<T: DeserializeOwned>(
    connection: &mut PgConnection,
    timeout: Duration,
    sql: String,
    arguments: &Arguments,
) -> sqlx::Result<T> {
    let rows = query_rows(connection, timeout, sql, arguments).await?;
    rows.into_iter().next().ok_or(sqlx::Error::RowNotFound)
}

/// Returns SQL that formats a timestamp in UTC, such as `2026-12-19T10:04:05.123Z`.
pub(crate) fn format_utc_sql(time: &str) -> String {
    format!("to_char({time} AT TIME ZONE 'UTC', 'YYYY-MM-DD\"T\"HH24:MI:SS.MS\"Z\"')")
}
