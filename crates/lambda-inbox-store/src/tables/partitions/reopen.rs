//! Recreates one day's partition, for messages that arrive after the partition for their send time
//! has been pruned.
//!
//! This happens only at an operator's request. The day's keys were dropped with its partition, so
//! the inbox cannot tell which of its messages were already processed. Giving such a message a
//! newer send time is not an option, because the same key with two send times would be two rows.

use super::existing::{State, list_partitions, partitions_sql};
use super::partition_fix_hint;
use super::upcoming::create_sql;
use crate::schema::{Schema, TIME_ORDERED_TABLE, time_ordered_table};
use crate::sql::execute;
use crate::tables::ddl::{DdlLockTimeouts, begin_ddl, commit_or_roll_back};
use lambda_inbox_connect::sqlstate;
use sqlx::{AssertSqlSafe, PgConnection};

/// The reason why a day's partition could not be recreated.
#[derive(thiserror::Error)]
#[non_exhaustive]
pub enum ReopenError {
    /// The argument is not a valid date.
    #[error("{0:?} is not a valid day; use the format 2026-03-31")]
    Day(String),
    /// The day is in the future, so it cannot have been pruned.
    #[error(
        "{0} is in the future; pass the day shown in the consumer's error (the prune creates \
         future partitions)"
    )]
    Future(String),
    /// The schema has no time-ordered table.
    #[error(
        "schema {0} has no time-ordered table, so there are no daily partitions to reopen; check \
         LAMBDA_INBOX_SCHEMA"
    )]
    NoTable(Schema),
    /// A prune is dropping the day's partition, or was interrupted while doing so.
    #[error("a prune has begun to drop this day: run the prune to its end, then run this again")]
    BeingDropped,
    /// A statement failed.
    #[error("could not create the day's partition{}", partition_fix_hint(.0))]
    Database(#[from] sqlx::Error),
}

lambda_inbox_connect::debug_is_text!(ReopenError);

/// Creates the partition for `day` (a UTC date such as `2026-03-31`) if it is missing, and returns
/// whether it did. This does not block claims.
///
/// The prune treats the new partition like any other. If it has expired, the next prune drops it
/// again unless it contains a key that must be kept.
///
/// # Errors
/// [`ReopenError`], in which case nothing has changed.
pub async fn reopen_day(
    connection: &mut PgConnection,
    schema: &Schema,
    day: &str,
) -> Result<bool, ReopenError> {
    begin_ddl(connection, schema, DdlLockTimeouts::DEFAULT).await?;
    let created = create_if_missing(connection, schema, day).await;
    // It is safe to send COMMIT even after an error. Either nothing has changed yet, or a statement
    // has failed and the server rolls back instead of committing.
    let finished = commit_or_roll_back(connection, Ok(())).await;
    let created = created?;
    finished?;
    Ok(created)
}

async fn create_if_missing(
    connection: &mut PgConnection,
    schema: &Schema,
    day: &str,
) -> Result<bool, ReopenError> {
    let next_day = day_after(connection, day).await?;
    let owner = quoted_owner(connection, schema).await?;
    match partition_state(connection, schema, day).await? {
        Some(State::Attached) => return Ok(false),
        // If the partition were reattached, the prune might drop it together with new keys.
        Some(State::HalfDetached | State::Detached) => return Err(ReopenError::BeingDropped),
        None => {}
    }
    let is_future_query = sqlx::query_scalar::<_, bool>("SELECT $1::date > current_date")
        .persistent(false)
        .bind(day);
    if is_future_query.fetch_one(&mut *connection).await? {
        return Err(ReopenError::Future(day.to_owned()));
    }
    let name = format!("{TIME_ORDERED_TABLE}_{}", day.replace('-', ""));
    // Give the partition the same owner as the parent table. Otherwise, if an administrator runs
    // this, the prune could not drop the partition.
    let sql = format!(
        "{}; ALTER TABLE {}.{name} OWNER TO {owner}",
        create_sql(schema, &name, day, &next_day),
        schema.quoted(),
    );
    execute(connection, &sql).await?;
    Ok(true)
}

/// Returns the state of the partition that covers `day`, if there is one. That partition may span
/// several days, or be unbounded at one end.
async fn partition_state(
    connection: &mut PgConnection,
    schema: &Schema,
    day: &str,
) -> sqlx::Result<Option<State>> {
    let sql = format!(
        "SELECT is_half_detached FROM ({}) AS p WHERE tstzrange(lower, upper) @> tstzrange($1::date, $1::date + 1) \
         AND coalesce(lower, upper) IS NOT NULL",
        partitions_sql(schema)
    );
    let query = sqlx::query_scalar(AssertSqlSafe(sql))
        .persistent(false)
        .bind(day);
    Ok(match query.fetch_optional(&mut *connection).await? {
        Some(false) => Some(State::Attached),
        Some(true) => Some(State::HalfDetached),
        None => {
            let all = list_partitions(connection, schema, 0.0).await?;
            let detached = all
                .iter()
                .find(|partition| partition.lower.starts_with(day));
            detached.map(|partition| partition.state)
        }
    })
}

/// Returns the day after `day`. Fails unless `day` is a valid date in exactly the format
/// YYYY-MM-DD, which makes it safe to interpolate into SQL.
async fn day_after(connection: &mut PgConnection, day: &str) -> Result<String, ReopenError> {
    let sql = "SELECT to_char(day + 1, 'YYYY-MM-DD') FROM to_date($1, 'YYYY-MM-DD') AS day \
               WHERE to_char(day, 'YYYY-MM-DD') = $1";
    let query = sqlx::query_scalar(sql).persistent(false).bind(day);
    let next_day = match query.fetch_optional(connection).await {
        // Class 22 is "data exception", which here means an invalid date.
        Err(error) if sqlstate(&error).is_some_and(|code| code.starts_with("22")) => None,
        next_day => next_day?,
    };
    next_day.ok_or_else(|| ReopenError::Day(day.to_owned()))
}

async fn quoted_owner(
    connection: &mut PgConnection,
    schema: &Schema,
) -> Result<String, ReopenError> {
    let sql = "SELECT relowner::regrole::text FROM pg_class WHERE oid = to_regclass($1)";
    let query = sqlx::query_scalar(sql)
        .persistent(false)
        .bind(time_ordered_table(schema));
    let owner = query.fetch_optional(connection).await?;
    owner.ok_or_else(|| ReopenError::NoTable(schema.clone()))
}
