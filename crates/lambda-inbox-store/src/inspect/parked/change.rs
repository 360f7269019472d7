//! Retries, drops or skips rows of `inbox_parked` at an operator's request.

use super::list::{Change, ParkedFilter, SKIPPED_REASON};
use crate::schema::Schema;
use crate::sql::INDEX_ORDER_SETTINGS;
use crate::sql::template::Template;
use crate::sql::{fetch, milliseconds};
use sqlx::PgConnection;
use std::time::Duration;

/// A large change is split into *chunks* of this many rows, each in its own transaction. Chunks are
/// small because the consumer cannot record a failure while the chunk's transaction runs.
const CHUNK_ROWS: i64 = 1_000;

/// The result of one call to [`change_parked`].
#[derive(Clone, Copy, Debug)]
pub struct Changed {
    /// The number of records that were queued for a retry (status `due`), dropped or parked.
    pub count: i64,
    /// The number of records that keep the status `stored`, and so are still retried automatically.
    pub stored: i64,
    /// The number of parked or due records that were not dropped, because they have never failed.
    /// They are counted only when dropping all records (the filter has no ids) with `after` set.
    pub never_failed: i64,
    /// The number of failed records that stopped blocking retries because of this change. A record
    /// that fails its retry blocks the retries of the later parked records in its group, until an
    /// operator retries those later records by id.
    pub overtaken: i64,
    /// The `after` argument for the next chunk, or `None` if this was the last.
    pub next: Option<i64>,
}

/// Applies `change` to the matching records in one transaction.
///
/// If `after` is set, this reads only one chunk of the consumer's rows, starting after that
/// position. Pass 0 for the first chunk.
///
/// # Errors
/// The database error if the statement fails, in which case nothing has changed.
pub async fn change_parked(
    connection: &mut PgConnection,
    schema: &Schema,
    change: Change,
    filter: ParkedFilter<'_>,
    after: Option<i64>,
    timeout: Duration,
) -> sqlx::Result<Changed> {
    let table = schema.table("inbox_parked");
    let (condition, arguments) = filter.condition(schema);
    let chunk_filter = match after {
        Some(after) => {
            format!("consumer = ?1 AND position > {after} ORDER BY position LIMIT {CHUNK_ROWS}")
        }
        None => condition.clone(),
    };
    // `IS TRUE` stops the planner from using an index for the filter, so that each statement looks
    // up the chunk's rows by id.
    let where_clause = |extra_condition: &str| {
        format!(
            "WHERE id = ANY (ARRAY(SELECT id FROM chunk WHERE {extra_condition})) AND ({condition} AND {extra_condition}) IS TRUE"
        )
    };
    let no_op = || "SELECT WHERE false".to_owned();
    let mut end_retry_delay_sql = no_op();
    let mut overtaken_sql = no_op();
    let change_sql = match change {
        Change::Drop => format!("DELETE FROM {table} {}", where_clause("true")),
        // A consumer that commits nothing may itself be broken, so automatic parking is limited to
        // five records since the consumer's last commit. Clear `last_commit`, so that a skipped
        // record does not count towards that limit.
        Change::Skip => format!(
            "UPDATE {table} SET status = 'parked', last_commit = NULL, running_until = NULL, runs_alone = false, \
               reason = CASE WHEN failures = 0 OR status = 'stored' AND last_commit IS NULL THEN {SKIPPED_REASON} ELSE reason END {}",
            where_clause("true")
        ),
        Change::Retry => {
            end_retry_delay_sql = format!(
                "UPDATE {table} SET strikes = 0, runs_alone = false {} AND (strikes > 0 OR runs_alone)",
                where_clause("status = 'stored'")
            );
            if !filter.ids.is_empty() {
                overtaken_sql = overtake_sql(schema);
            }
            format!(
                "UPDATE {table} SET status = 'due', stops_retry = false, runs_alone = false, running_until = NULL {}",
                where_clause("status <> 'stored'")
            )
        }
    };
    let drops_all = change == Change::Drop && filter.ids.is_empty();
    // Take the same advisory lock as the SQL function `take_records`, which reserves records for
    // the consumer. That function first checks whether a failed retry blocks a group, and then
    // chooses records. Without the lock, a chunk could become due between those two steps.
    let sql = Template(format!(
        "SET LOCAL statement_timeout = {}; SET LOCAL synchronous_commit = on; SET LOCAL enable_seqscan = off; {INDEX_ORDER_SETTINGS}; \
         SELECT FROM unnest(?6::text[]) AS name WHERE pg_advisory_xact_lock(hashtextextended(name || ' ' || ?1, 0))::text <> ''; \
         WITH chunk AS MATERIALIZED (SELECT id, position, status, failures = 0 OR reason = {SKIPPED_REASON} AS is_good FROM {table} WHERE {chunk_filter}), \
           changed AS ({change_sql} RETURNING id, consumer, source, group_id, position), \
           rested AS ({end_retry_delay_sql}), overtaken AS ({overtaken_sql}) \
         SELECT (SELECT count(*) FROM changed), count(*) FILTER (WHERE status = 'stored' AND id NOT IN (SELECT id FROM changed)), \
           count(*) FILTER (WHERE {drops_all} AND is_good AND status IN ('parked', 'due')), \
           (SELECT count(*) FROM overtaken), CASE count(*) WHEN {CHUNK_ROWS} THEN max(position) END FROM chunk",
        milliseconds(timeout)
    ));
    // The lock's key contains the table's name, which is unquoted if the migration file was run
    // directly. So take the lock for both the quoted and the unquoted name.
    let unquoted = table.replace('"', "");
    let arguments = arguments.texts([Some(table.as_str()), Some(unquoted.as_str())].into_iter());
    let (count, stored, never_failed, overtaken, next) =
        fetch(connection, &sql.render(&arguments)).await?;
    Ok(Changed {
        count,
        stored,
        never_failed,
        overtaken,
        next: after.and(next),
    })
}

/// Returns an UPDATE that unblocks the retried rows in the CTE `changed`. An earlier record in the
/// same group may have failed its own retry, and would otherwise stop them from running.
fn overtake_sql(schema: &Schema) -> String {
    let table = schema.table("inbox_parked");
    let schema = schema.quoted();
    format!(
        "UPDATE {table} SET stops_retry = false WHERE id = ANY (ARRAY(\
           SELECT earlier.id FROM changed AS c, LATERAL (\
             SELECT p.id FROM {table} AS p WHERE p.consumer = c.consumer AND p.stops_retry AND p.status = 'parked' \
               AND {schema}.lane_of(p.source, p.group_id) = {schema}.lane_of(c.source, c.group_id) \
               AND (p.position < c.position) IS TRUE OFFSET 0) AS earlier \
           WHERE earlier.id NOT IN (SELECT id FROM changed))) RETURNING 1"
    )
}
