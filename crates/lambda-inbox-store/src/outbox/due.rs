//! Which messages may be sent now, and by whom.
//!
//! Whoever sends rows holds locks on them until it has noted what became of them. So a sender that dies leaves nothing to
//! clean up, and two senders never have the same row.

use super::{BY_INDEX, OutboxRow};
use crate::schema::{Profile, Schema, Table};
use crate::sql::literal::Arguments;
use crate::sql::milliseconds;
use crate::sql::template::Template;
use sqlx::postgres::PgRow;
use sqlx::{AssertSqlSafe, PgConnection, Row};
use std::time::Duration;

/// How many rows without an order, and how many groups, one query looks at.
const ROWS_MAX: usize = 100;

/// How many rows of one group a query returns.
const GROUP_ROWS_MAX: usize = 10;

/// When a query returns no more rows, because their bodies must fit a small function's memory.
const BYTES_MAX: usize = 16 * 1024 * 1024;

/// A message group: its destination and its name.
pub type Group = (String, String);

/// Rows that are to be sent now. A transaction is open that has locked them.
#[derive(Clone, Debug, Default)]
pub struct Due {
    /// Those of one group are in their order.
    pub rows: Vec<OutboxRow>,
    /// Whether the same search may find more, once these are sent.
    pub has_more: bool,
    /// The last group that was looked at, if there may be others after it.
    pub last: Option<Group>,
}

/// Which rows to look for.
#[derive(Clone, Copy, Debug, Default)]
pub struct Search<'a> {
    /// These ids alone, and what must go before them; `None` for all.
    pub only: Option<&'a [String]>,
    /// Nothing for these destinations.
    pub except: &'a [String],
    /// Only groups after this one: the [`Due::last`] of the search before.
    pub after: Option<&'a Group>,
    /// How long a row that has failed before is left to other senders, once it is due.
    pub leaves_failed: Duration,
}

/// Opens a transaction and returns what is to be sent in it. One round trip. End the transaction with [`note`](super::note()), or close the
/// connection. The server ends it after `limit`; behind a pooler the role's timeouts do.
///
/// # Errors
/// Those of the statement. Close the connection then.
pub async fn due(
    connection: &mut PgConnection,
    table: &Table,
    search: Search<'_>,
    limit: Duration,
) -> sqlx::Result<Due> {
    const BEGIN: &str = "BEGIN ISOLATION LEVEL READ COMMITTED READ WRITE";
    let begin = match table.profile {
        // A handler may have left another role in the session.
        Profile::Direct => format!(
            "RESET SESSION AUTHORIZATION; RESET ROLE; {BEGIN}; SET LOCAL statement_timeout = {limit}; \
             SET LOCAL idle_in_transaction_session_timeout = {limit}; {BY_INDEX}",
            limit = milliseconds(limit)
        ),
        // RDS Proxy shares no session in which somebody has said SET. That matters for a consumer's kept connection only. Until the
        // next ANALYZE, its search may read what waits. It gives up after two seconds, and the relay goes on.
        Profile::Pooled if search.only.is_some() => BEGIN.to_owned(),
        Profile::Pooled => format!("{BEGIN}; {BY_INDEX}"),
    };
    let sql = format!("{begin}; {}", due_rows(&table.schema, search));
    let answer = sqlx::raw_sql(AssertSqlSafe(sql))
        .fetch_all(connection)
        .await?;
    let (mut last, mut rows) = (None, Vec::new());
    for row in &answer {
        let destination: Option<String> = row.try_get("last_destination")?;
        last = destination.zip(row.try_get("last_group")?);
        if row.try_get::<Option<&str>, _>("id")?.is_some() {
            rows.push(read(row)?);
        }
    }
    let bytes: usize = rows.iter().map(|row| row.body.len()).sum();
    let has_long_group = rows
        .chunk_by(OutboxRow::goes_before)
        .any(|group| group.len() >= GROUP_ROWS_MAX);
    Ok(Due {
        has_more: rows.len() >= ROWS_MAX || bytes >= BYTES_MAX || has_long_group,
        rows,
        last,
    })
}

/// First finds rows with nothing before them in their group, and locks them. Whoever holds that lock may send the rows
/// behind it too. A row that another sender has just sent no longer meets the conditions, which Postgres checks again
/// after it has the lock.
fn due_rows(schema: &Schema, search: Search<'_>) -> String {
    let outbox = schema.table("outbox");
    let (destination, group) = search.after.cloned().unwrap_or_default();
    let arguments = Arguments::default()
        .texts(search.only.unwrap_or_default().iter().map(|id| Some(&**id)))
        .texts(search.except.iter().map(|it| Some(&**it)))
        .text(Some(&destination))
        .text(Some(&group));
    let is_due = format!(
        "o.status = 'waiting' AND o.due_at <= now() AND (o.error IS NULL OR o.due_at <= now() - interval '{} seconds')",
        search.leaves_failed.as_secs()
    );
    let (firsts, unordered) = match search.only {
        None => (
            first_of_each_group(&outbox),
            format!("UNION ALL ({})", unordered(&outbox, &is_due)),
        ),
        Some(_) => (first_before_each(&outbox), String::new()),
    };
    let columns = "n.id::text, n.destination, n.group_id, n.position, n.body, n.attributes::text, n.delay_seconds, \
         n.trace, n.refusals";
    let behind = GROUP_ROWS_MAX - 1;
    let sql = format!(
        "WITH RECURSIVE first (id, destination, group_id, step) AS ({firsts}), \
         head AS MATERIALIZED ((\
           SELECT locked.* FROM first CROSS JOIN LATERAL (\
             SELECT {HEAD} FROM {outbox} AS o WHERE o.id = first.id AND {is_due} FOR UPDATE SKIP LOCKED) AS locked \
           WHERE first.destination <> ALL (?2::text[]) LIMIT {ROWS_MAX}) {unordered}), \
         found AS (\
           SELECT head.due_at, head.id AS head_id, next.*, sum(octet_length(next.body)) OVER (\
             ORDER BY head.due_at, head.id, next.position) AS bytes \
           FROM head CROSS JOIN LATERAL (\
             SELECT {columns} FROM {outbox} AS n WHERE n.id = head.id \
             UNION ALL (\
             SELECT {columns} FROM {outbox} AS n WHERE n.destination = head.destination \
               AND n.group_id = head.group_id AND n.position > head.position AND n.done_at IS NULL \
             ORDER BY n.position LIMIT {behind})) AS next) \
         SELECT * FROM (\
           SELECT max(destination) AS last_destination, max(group_id) AS last_group FROM first WHERE step = {ROWS_MAX}) AS last \
         LEFT JOIN found ON bytes - octet_length(body) < {BYTES_MAX} \
         ORDER BY due_at, head_id, position"
    );
    Template(sql).with(&arguments)
}

/// What we need to know of a row that we lock.
const HEAD: &str = "o.id, o.destination, o.group_id, o.position, o.due_at";

/// Jumps through the index from one group to the next, however long they are. One more jump passes all groups of a destination that
/// is left out, because names of groups are printable ASCII.
fn first_of_each_group(outbox: &str) -> String {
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

/// Each row that is asked for, or the first of its group.
fn first_before_each(outbox: &str) -> String {
    format!(
        "SELECT DISTINCT coalesce((\
             SELECT e.id FROM {outbox} AS e WHERE e.destination = mine.destination AND e.group_id = mine.group_id \
             AND e.position <= mine.position AND e.done_at IS NULL ORDER BY e.position LIMIT 1), mine.id), \
           mine.destination, mine.group_id, 0 \
         FROM {outbox} AS mine WHERE mine.id = ANY (?1::uuid[])"
    )
}

/// Locks rows that have no place in a group. Their destinations take turns at random, so that a backlog holds up no other one.
///
/// With a plain `=` for the destination, the index of all due rows would have the right order too.
fn unordered(outbox: &str, is_due: &str) -> String {
    let waiting = format!(
        "{outbox} AS o WHERE o.done_at IS NULL AND o.status = 'waiting' AND o.position IS NULL"
    );
    format!(
        "WITH RECURSIVE known (destination) AS (\
           SELECT '' COLLATE \"C\" UNION ALL SELECT next.* FROM known CROSS JOIN LATERAL (\
             SELECT o.destination FROM {waiting} AND o.destination > known.destination ORDER BY o.destination LIMIT 1) AS next) \
         SELECT locked.* FROM (SELECT * FROM known WHERE destination <> ALL (?2::text[]) ORDER BY random()) AS turn \
         CROSS JOIN LATERAL (\
           SELECT {HEAD} FROM {waiting} AND o.destination = ANY (ARRAY[turn.destination]) AND {is_due} \
           ORDER BY o.destination, o.due_at LIMIT {ROWS_MAX} FOR UPDATE SKIP LOCKED) AS locked \
         LIMIT {ROWS_MAX}"
    )
}

fn read(row: &PgRow) -> sqlx::Result<OutboxRow> {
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
