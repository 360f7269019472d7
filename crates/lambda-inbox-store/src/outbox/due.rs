//! Finds and locks the messages that are due to be sent.
//!
//! A sender holds its row locks until it has recorded the results. So two senders never hold the
//! same row, and a sender that crashes leaves nothing to clean up.
//!
//! The SQL function `lock_unsent`, which the Node and Python packages also call, reads the messages.
//! The search for their ids is in this file, because the SQL function `find_unsent` needs a round
//! trip for each destination, and cannot skip the messages that have failed recently.
//!
//! In exchange, a transaction stays open during the call to SQS. Leases would expire while a
//! function is frozen, logical replication needs a long-running process, and a cursor misses late
//! commits.

use super::{DueMessage, FORCE_INDEX_SCAN};
use crate::schema::{Profile, Schema, Table};
use crate::sql::literal::Arguments;
use crate::sql::milliseconds;
use crate::sql::template::Template;
use serde::Deserialize;
use sqlx::{AssertSqlSafe, PgConnection, Row};
use std::time::Duration;

/// One query considers at most this many ordered (FIFO) groups, and this many unordered rows.
const ROWS_MAX: usize = 100;

/// How long a search may continue after the time for sending is over.
const SEARCH_GRACE_PERIOD: Duration = Duration::from_secs(10);

/// Longer times are shortened to this, because Postgres limits its timeouts to 24 days.
const TIME_LEFT_MAX: Duration = Duration::from_secs(24 * 60 * 60);

/// A message group: its destination and its name.
pub type Group = (String, String);

/// The messages to send now. They stay locked until the open transaction ends.
#[derive(Clone, Debug, Default, Deserialize)]
pub struct Due {
    /// Lists of messages, each of which must be sent in order and only up to its first failure. An
    /// unordered message has a list of its own.
    pub groups: Vec<Vec<DueMessage>>,
    /// Whether the same search may find more messages after these are sent.
    pub has_more: bool,
    /// The last group that the search considered, if more groups may follow it.
    #[serde(skip)]
    pub last: Option<Group>,
}

/// The filter for [`due`].
#[derive(Clone, Copy, Debug, Default)]
pub struct Search<'a> {
    /// Restricts the search to these ids and the other messages of their ordered groups. `None`
    /// searches all messages.
    pub only: Option<&'a [String]>,
    /// The destinations to exclude.
    pub except: &'a [String],
    /// Restricts the search to the groups after this one, which is the previous search's
    /// [`Due::last`].
    pub after: Option<&'a Group>,
    /// Skips a previously failed message until it has been due for this long, so that other senders
    /// can retry it first.
    pub leaves_failed: Duration,
}

/// Opens a transaction, and locks and returns the messages to send, in one round trip.
///
/// End the transaction with [`note`](super::note()), or close the connection. `time_left` is the time
/// for sending. The server ends the transaction if it is idle for ten seconds longer than that.
///
/// # Errors
/// The database error if the query fails, after which the connection must be closed.
pub async fn due(
    connection: &mut PgConnection,
    table: &Table,
    search: Search<'_>,
    time_left: Duration,
) -> sqlx::Result<Due> {
    const BEGIN: &str = "BEGIN ISOLATION LEVEL READ COMMITTED";
    let time_left = time_left.min(TIME_LEFT_MAX);
    let begin = match table.profile {
        // A handler may have switched the session to another role.
        Profile::Direct => format!(
            "RESET SESSION AUTHORIZATION; RESET ROLE; {BEGIN}; SET LOCAL statement_timeout = {}; \
             {FORCE_INDEX_SCAN}",
            milliseconds(time_left + SEARCH_GRACE_PERIOD)
        ),
        // A search by id usually runs on a consumer's reused connection, where a SET would make RDS
        // Proxy pin the session. So the planner settings are omitted, and until the next ANALYZE
        // the search may scan the whole backlog. The consumer gives up on such a scan after two
        // seconds, and leaves the messages to the relay (the scheduled sender). `lock_unsent` sets
        // its timeouts inside the function, which pins nothing.
        Profile::Pooled if search.only.is_some() => BEGIN.to_owned(),
        Profile::Pooled => format!("{BEGIN}; {FORCE_INDEX_SCAN}"),
    };
    let sql = format!("{begin}; {}", due_sql(&table.schema, search, time_left));
    let rows = sqlx::raw_sql(AssertSqlSafe(sql))
        .fetch_all(connection)
        .await?;
    let row = rows.first().ok_or(sqlx::Error::RowNotFound)?;
    let mut due: Due = serde_json::from_str(row.try_get("due")?)
        .map_err(|error| sqlx::Error::Decode(error.into()))?;
    let last_destination: Option<String> = row.try_get("last_destination")?;
    due.last = last_destination.zip(row.try_get("last_group")?);
    due.has_more |= due.groups.len() >= ROWS_MAX;
    Ok(due)
}

/// Returns the query that finds and locks the due rows, and passes them to `lock_unsent`.
///
/// In an ordered group, the query locks only the first unsent row, and the sender that holds this
/// lock may send the group's later rows too. Other rows are locked individually. A row that another
/// sender has just sent is excluded, because Postgres rechecks the conditions after acquiring the
/// lock.
fn due_sql(schema: &Schema, search: Search<'_>, time_left: Duration) -> String {
    let outbox = schema.table("outbox");
    let (destination, group) = search.after.cloned().unwrap_or_default();
    let arguments = Arguments::default()
        .texts(search.only.unwrap_or_default().iter().map(|id| Some(&**id)))
        .texts(search.except.iter().map(|arn| Some(&**arn)))
        .text(Some(&destination))
        .text(Some(&group));
    let due_condition = format!(
        "o.status = 'waiting' AND o.due_at <= now() AND (o.error IS NULL OR o.due_at <= now() - interval '{} seconds')",
        search.leaves_failed.as_secs()
    );
    let (first_rows_sql, unordered_sql) = match search.only {
        None => (
            first_of_each_group_sql(&outbox),
            format!(
                "UNION ALL ({})",
                lock_unordered_sql(&outbox, &due_condition)
            ),
        ),
        Some(_) => (first_for_each_id_sql(&outbox), String::new()),
    };
    let version_check = schema.require_supported_sql();
    let schema = schema.quoted();
    let time_left_ms = milliseconds(time_left);
    let sql = format!(
        "WITH RECURSIVE first (id, destination, group_id, step) AS ({first_rows_sql}), \
         head AS MATERIALIZED ((\
           SELECT locked.* FROM first CROSS JOIN LATERAL (\
             SELECT o.id, o.due_at FROM {outbox} AS o WHERE o.id = first.id AND {due_condition} FOR UPDATE SKIP LOCKED) AS locked \
           WHERE first.destination <> ALL (?2::text[]) LIMIT {ROWS_MAX}) {unordered_sql}) \
         SELECT max(destination) AS last_destination, max(group_id) AS last_group, {schema}.lock_unsent(\
           ARRAY(SELECT id FROM head ORDER BY due_at, id), '{{}}', '{time_left_ms} ms') AS due \
         FROM first WHERE step = {ROWS_MAX} HAVING {version_check}"
    );
    Template(sql).render(&arguments)
}

/// Returns a recursive query for the first unsent row of each group. It skips through the index
/// from one group to the next, however long the groups are.
///
/// To skip an excluded destination in a single step, the query jumps to the group id `chr(127)`.
/// Real group ids are printable ASCII, so they all sort before it.
fn first_of_each_group_sql(outbox: &str) -> String {
    format!(
        "SELECT NULL::uuid, ?3::text COLLATE \"C\", ?4::text COLLATE \"C\", 0 \
         UNION ALL SELECT next.*, step + 1 FROM first CROSS JOIN LATERAL (\
           SELECT o.id, o.destination, o.group_id FROM {outbox} AS o WHERE o.done_at IS NULL AND o.position IS NOT NULL \
           AND (o.destination, o.group_id) > (first.destination, \
             greatest(first.group_id, CASE WHEN first.destination = ANY (?2::text[]) THEN chr(127) END, '')) \
           ORDER BY o.destination, o.group_id, o.position LIMIT 1) AS next \
         WHERE step < {ROWS_MAX}"
    )
}

/// Returns a query that maps each requested id to the first unsent row of its group, or to the row
/// itself if it is unordered.
fn first_for_each_id_sql(outbox: &str) -> String {
    format!(
        "SELECT DISTINCT coalesce((\
             SELECT e.id FROM {outbox} AS e WHERE e.destination = mine.destination AND e.group_id = mine.group_id \
             AND e.position <= mine.position AND e.done_at IS NULL ORDER BY e.position LIMIT 1), mine.id), \
           mine.destination, mine.group_id, 0 \
         FROM {outbox} AS mine WHERE mine.id = ANY (?1::uuid[])"
    )
}

/// Returns a query that locks due rows that are not in an ordered group. It visits the destinations
/// in random order, so that one destination's backlog does not delay the others.
///
/// The destination is compared with `= ANY`, because with a plain `=` the planner could also
/// satisfy the ORDER BY with the `due_at` index, which covers all destinations.
fn lock_unordered_sql(outbox: &str, due_condition: &str) -> String {
    let waiting_rows_sql = format!(
        "{outbox} AS o WHERE o.done_at IS NULL AND o.status = 'waiting' AND o.position IS NULL"
    );
    format!(
        "WITH RECURSIVE known (destination) AS (\
           SELECT '' COLLATE \"C\" UNION ALL SELECT next.* FROM known CROSS JOIN LATERAL (\
             SELECT o.destination FROM {waiting_rows_sql} AND o.destination > known.destination ORDER BY o.destination LIMIT 1) AS next) \
         SELECT locked.* FROM (SELECT * FROM known WHERE destination <> ALL (?2::text[]) ORDER BY random()) AS turn \
         CROSS JOIN LATERAL (\
           SELECT o.id, o.due_at FROM {waiting_rows_sql} AND o.destination = ANY (ARRAY[turn.destination]) AND {due_condition} \
           ORDER BY o.destination, o.due_at LIMIT {ROWS_MAX} FOR UPDATE SKIP LOCKED) AS locked \
         LIMIT {ROWS_MAX}"
    )
}
