//! The prune's statements. Each delete finds its rows by an index, oldest first, and starts where the one before
//! stopped. So it does not read the dead rows of earlier batches again.

use crate::schema::{Schema, time_ordered_table};

/// The most rows that a dry run counts.
pub(super) const COUNT_MAX: i64 = 1_000_000;

/// Makes `ORDER BY ... LIMIT` read an index in its order and stop at the limit. Statistics are missing after a restore, and
/// know nothing of a new consumer or a sudden backlog. The planner then expects a few rows, and would read and sort all.
///
/// A sort that cannot be avoided now looks expensive, which would start the JIT compiler.
pub(crate) const IN_INDEX_ORDER: &str =
    "SET LOCAL enable_sort = off; SET LOCAL enable_incremental_sort = off; SET LOCAL jit = off";

/// SQL for a point in time, from microseconds of the epoch. This is exact, and does not depend on the date style.
pub(crate) fn at(parameter: &str) -> String {
    format!("('epoch'::timestamptz + {parameter} * interval '1 microsecond')")
}

/// SQL for the microseconds of the epoch of a point in time, the reverse of [`at`].
pub(crate) fn microseconds(time: &str) -> String {
    format!("(extract(epoch FROM {time}) * 1000000)::int8")
}

/// The consumers with the time of their oldest key. Jumps from one to the next in the index, so that a hundred million
/// keys of three consumers take only four look-ups.
pub(crate) fn consumers(schema: &Schema) -> String {
    let inbox = schema.table("inbox");
    format!(
        "WITH RECURSIVE present AS (\
           (SELECT consumer, processed_at FROM {inbox} ORDER BY consumer, processed_at LIMIT 1) \
           UNION ALL \
           SELECT further.consumer, further.processed_at FROM present CROSS JOIN LATERAL (\
             SELECT i.consumer, i.processed_at FROM {inbox} AS i \
             WHERE i.consumer > present.consumer ORDER BY i.consumer, i.processed_at LIMIT 1\
           ) AS further) \
         SELECT consumer, {}, extract(epoch FROM now() - processed_at)::float8 \
         FROM present ORDER BY processed_at",
        microseconds("processed_at")
    )
}

/// Deletes up to `$4` keys of consumer `$1` that are older than `$2` seconds, from the time `$3` on.
/// Returns how many, and the time to go on from. Rows that someone holds are left out.
pub(super) fn delete_keys(schema: &Schema) -> String {
    let inbox = schema.table("inbox");
    let is_due = "consumer = $1 AND processed_at < now() - make_interval(secs => $2)";
    delete_oldest(&inbox, is_due, "processed_at", ["$3", "$4"])
}

/// Finds and locks the rows first, in the order of the index, because a DELETE has no LIMIT. No index serves `IS TRUE`, so the
/// DELETE goes straight to these rows, whatever the statistics say.
fn delete_oldest(table: &str, is_due: &str, time: &str, [from, limit]: [&str; 2]) -> String {
    format!(
        "WITH due AS MATERIALIZED (\
           SELECT ctid FROM {table} WHERE {is_due} AND {time} >= {} \
           ORDER BY {time} LIMIT {limit} FOR UPDATE SKIP LOCKED), \
         gone AS (\
           DELETE FROM {table} WHERE ctid = ANY (ARRAY(SELECT ctid FROM due)) AND ({is_due}) IS TRUE \
           RETURNING {time}) \
         SELECT count(*), {} FROM gone",
        at(from),
        microseconds(&format!("max({time})"))
    )
}

/// Counts what [`delete_keys`] would delete in all, up to `$3`.
pub(super) fn count_keys(schema: &Schema) -> String {
    format!(
        "SELECT count(*) FROM (SELECT FROM {}.inbox AS i WHERE i.consumer = $1 \
         AND i.processed_at < now() - make_interval(secs => $2) \
         ORDER BY i.processed_at LIMIT $3) AS due",
        schema.quoted()
    )
}

/// A table whose rows get old by a time of their own, whichever consumer they are from.
#[derive(Clone, Copy, Debug)]
pub(super) struct Log {
    pub(super) table: &'static str,
    /// Null in rows that must stay.
    time: &'static str,
}

/// The failure log.
pub(super) const FAILURES: Log = Log {
    table: "inbox_failure",
    time: "failed_at",
};

/// The outbox. What was neither sent nor skipped stays.
pub(super) const OUTBOX: Log = Log {
    table: "outbox",
    time: "done_at",
};

impl Log {
    /// Deletes up to `$3` rows that are older than `$1` seconds, from the time `$2` on; returns as [`delete_keys`].
    pub(super) fn delete(self, schema: &Schema) -> String {
        let Self { table, time } = self;
        let table = format!("{}.{table}", schema.quoted());
        let is_due = format!("{time} < now() - make_interval(secs => $1)");
        delete_oldest(&table, &is_due, time, ["$2", "$3"])
    }

    /// Counts what [`Self::delete`] would delete in all, up to `$2`.
    pub(super) fn count(self, schema: &Schema) -> String {
        let Self { table, time } = self;
        format!(
            "SELECT count(*) FROM (SELECT FROM {}.{table} WHERE {time} < now() - make_interval(secs => $1) \
             ORDER BY {time} LIMIT $2) AS due",
            schema.quoted()
        )
    }

    /// The oldest row: its time, and its age in seconds.
    pub(super) fn oldest(self, schema: &Schema) -> String {
        let Self { table, time } = self;
        format!(
            "SELECT {}, extract(epoch FROM now() - {time})::float8 \
             FROM {}.{table} WHERE {time} IS NOT NULL ORDER BY {time} LIMIT 1",
            microseconds(time),
            schema.quoted()
        )
    }
}

/// The age of the oldest key of the time-ordered table, in seconds, since it was sent.
pub(super) fn oldest_sent(schema: &Schema) -> String {
    format!(
        "SELECT extract(epoch FROM now() - sent_at)::float8 FROM {} ORDER BY sent_at LIMIT 1",
        time_ordered_table(schema)
    )
}

/// The server's estimate of the rows of both tables of keys, partitions included; nothing is scanned.
pub(super) fn rows_left(schema: &Schema) -> String {
    let (inbox, by_time) = (schema.table("inbox"), time_ordered_table(schema));
    format!(
        "SELECT coalesce(sum(greatest(c.reltuples, 0)), 0)::int8 FROM pg_class AS c \
         WHERE c.oid IN (to_regclass('{inbox}'), to_regclass('{by_time}')) AND c.relkind = 'r' \
         OR c.oid IN (SELECT inhrelid FROM pg_inherits WHERE inhparent = to_regclass('{by_time}'))"
    )
}

/// The age of the oldest transaction of this database, or of a prepared one, that has a snapshot. The server's own workers,
/// such as autovacuum, have no user.
pub(super) const OLDEST_TRANSACTION: &str = "SELECT extract(epoch FROM clock_timestamp() - min(began))::float8 FROM (\
       SELECT xact_start AS began FROM pg_stat_activity \
       WHERE datname = current_database() AND pid <> pg_backend_pid() AND usename IS NOT NULL \
       AND (backend_xmin IS NOT NULL OR backend_xid IS NOT NULL) \
       UNION ALL \
       SELECT prepared FROM pg_prepared_xacts WHERE database = current_database()) AS open";
