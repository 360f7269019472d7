//! Finds and locks the messages that are due to be sent.
//!
//! A sender holds its row locks until it has recorded the results. So two senders never hold the
//! same row, and a sender that crashes leaves nothing to clean up.

use super::{FORCE_INDEX_SCAN, OutboxRow};
use crate::schema::{Profile, Schema, Table};
use crate::sql::literal::Arguments;
use crate::sql::milliseconds;
use crate::sql::template::Template;
use sqlx::postgres::PgRow;
use sqlx::{AssertSqlSafe, PgConnection, Row};
use std::time::Duration;

/// One query considers at most this many ordered (FIFO) groups, and this many unordered rows.
const ROWS_MAX: usize = 100;

/// The maximum number of rows that one query returns for each group.
const GROUP_ROWS_MAX: usize = 10;

/// A query stops adding rows once their bodies reach this total size, so that the result fits in a
/// small function's memory.
const BYTES_MAX: usize = 16 * 1024 * 1024;

/// A message group: its destination and its name.
pub type Group = (String, String);

/// The messages to send now. They stay locked until the open transaction ends.
#[derive(Clone, Debug, Default)]
pub struct Due {
    /// The messages. Those of the same group are adjacent and in order.
    pub rows: Vec<OutboxRow>,
    /// Whether the same search may find more messages after these are sent.
    pub has_more: bool,
    /// The last group that the search considered, if more groups may follow it.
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
/// End the transaction with [`note`](super::note()), or close the connection. `timeout` applies to
/// each statement and to idle time in the transaction, except behind a pooler, where the role's
/// timeouts apply.
///
/// # Errors
/// The database error if the query fails, after which the connection must be closed.
pub async fn due(
    connection: &mut PgConnection,
    table: &Table,
    search: Search<'_>,
    timeout: Duration,
) -> sqlx::Result<Due> {
    const BEGIN: &str = "BEGIN ISOLATION LEVEL READ COMMITTED READ WRITE";
    let begin = match table.profile {
        // A handler may have switched the session to another role.
        Profile::Direct => format!(
            "RESET SESSION AUTHORIZATION; RESET ROLE; {BEGIN}; SET LOCAL statement_timeout = {limit}; \
             SET LOCAL idle_in_transaction_session_timeout = {limit}; {FORCE_INDEX_SCAN}",
            limit = milliseconds(timeout)
        ),
        // A search by id usually runs on a consumer's reused connection, where a SET would make RDS
        // Proxy pin the session. So the planner settings are omitted, and until the next ANALYZE
        // the search may scan the whole backlog. The consumer gives up on such a scan after two
        // seconds, and leaves the messages to the relay (the scheduled sender).
        Profile::Pooled if search.only.is_some() => BEGIN.to_owned(),
        Profile::Pooled => format!("{BEGIN}; {FORCE_INDEX_SCAN}"),
    };
    let sql = format!("{begin}; {}", due_rows_sql(&table.schema, search));
    let result_rows = sqlx::raw_sql(AssertSqlSafe(sql))
        .fetch_all(connection)
        .await?;
    let mut last = None;
    let mut rows = Vec::new();
    for row in &result_rows {
        let destination: Option<String> = row.try_get("last_destination")?;
        last = destination.zip(row.try_get("last_group")?);
        if row.try_get::<Option<&str>, _>("id")?.is_some() {
            rows.push(parse_row(row)?);
        }
    }
    let bytes: usize = rows.iter().map(|row| row.body.len()).sum();
    let has_full_group = rows
        .chunk_by(OutboxRow::goes_before)
        .any(|group| group.len() >= GROUP_ROWS_MAX);
    Ok(Due {
        has_more: rows.len() >= ROWS_MAX || bytes >= BYTES_MAX || has_full_group,
        rows,
        last,
    })
}

/// Returns the query that locks and reads the due rows.
///
/// In an ordered group, the query locks only the first unsent row, and the sender that holds this
/// lock may send the group's later rows too. Other rows are locked individually. A row that another
/// sender has just sent is excluded, because Postgres rechecks the conditions after acquiring the
/// lock.
fn due_rows_sql(schema: &Schema, search: Search<'_>) -> String {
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
    let columns = "n.id::text, n.destination, n.group_id, n.position, n.body, n.attributes::text, n.delay_seconds, \
         n.trace, n.refusals";
    let followers_max = GROUP_ROWS_MAX - 1;
    let sql = format!(
        "WITH RECURSIVE first (id, destination, group_id, step) AS ({first_rows_sql}), \
         head AS MATERIALIZED ((\
           SELECT locked.* FROM first CROSS JOIN LATERAL (\
             SELECT {HEAD_COLUMNS} FROM {outbox} AS o WHERE o.id = first.id AND {due_condition} FOR UPDATE SKIP LOCKED) AS locked \
           WHERE first.destination <> ALL (?2::text[]) LIMIT {ROWS_MAX}) {unordered_sql}), \
         found AS (\
           SELECT head.due_at, head.id AS head_id, next.*, sum(octet_length(next.body)) OVER (\
             ORDER BY head.due_at, head.id, next.position) AS bytes \
           FROM head CROSS JOIN LATERAL (\
             SELECT {columns} FROM {outbox} AS n WHERE n.id = head.id \
             UNION ALL (\
             SELECT {columns} FROM {outbox} AS n WHERE n.destination = head.destination \
               AND n.group_id = head.group_id AND n.position > head.position AND n.done_at IS NULL \
             ORDER BY n.position LIMIT {followers_max})) AS next) \
         SELECT * FROM (\
           SELECT max(destination) AS last_destination, max(group_id) AS last_group FROM first WHERE step = {ROWS_MAX}) AS last \
         LEFT JOIN found ON bytes - octet_length(body) < {BYTES_MAX} \
         ORDER BY due_at, head_id, position"
    );
    Template(sql).render(&arguments)
}

/// The columns that the query needs from each row that it locks.
const HEAD_COLUMNS: &str = "o.id, o.destination, o.group_id, o.position, o.due_at";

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
           SELECT {HEAD_COLUMNS} FROM {waiting_rows_sql} AND o.destination = ANY (ARRAY[turn.destination]) AND {due_condition} \
           ORDER BY o.destination, o.due_at LIMIT {ROWS_MAX} FOR UPDATE SKIP LOCKED) AS locked \
         LIMIT {ROWS_MAX}"
    )
}

fn parse_row(row: &PgRow) -> sqlx::Result<OutboxRow> {
    Ok(OutboxRow {
        id: row.try_get("id")?,
        destination: row.try_get("destination")?,
        group_id: row.try_get("group_id")?,
        is_ordered: row.try_get::<Option<i64>, _>("position")?.is_some(),
        body: row.try_get("body")?,
        attributes: row.try_get("attributes")?,
        delay_seconds: row.try_get("delay_seconds")?,
        trace: row.try_get("trace")?,
        refusals: row.try_get("refusals")?,
    })
}
