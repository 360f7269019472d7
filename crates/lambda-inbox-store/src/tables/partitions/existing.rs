//! Lists the partitions. We read their bounds from the catalogue, not from their names, because someone may have
//! renamed one.

use crate::schema::{Schema, TIME_ORDERED, time_ordered_table};
use crate::tables::partitions::DAYS_BACK;
use sqlx::{AssertSqlSafe, PgConnection};

/// Whether a partition is attached to the table.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum State {
    Attached,
    /// Its detachment was begun and not finished. This can be only one partition, and no other can be detached before
    /// it.
    HalfDetached,
    /// A table with a partition's name. A run detached it, but was interrupted before it could drop it.
    Detached,
}

/// A partition of the time-ordered table, attached or not.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Partition {
    /// Its name, without the schema.
    pub(crate) name: String,
    pub(crate) state: State,
    /// Its bounds, as literals.
    pub(crate) lower: String,
    pub(crate) upper: String,
    /// Whether it ended before the shortest retention, and before the send time of any message that SQS may still
    /// deliver.
    pub(crate) is_old: bool,
}

/// The partitions with two bounds, oldest first. `seconds` is the shortest retention. Call it within a maintenance
/// transaction, whose time zone is UTC.
pub(crate) async fn partitions(
    connection: &mut PgConnection,
    schema: &Schema,
    seconds: f64,
) -> sqlx::Result<Vec<Partition>> {
    // MATERIALIZED, so that bounds are read once: those of a partition that somebody drops at this moment turn to NULL.
    let sql = format!(
        "WITH attached AS ({}), \
         detached AS (\
           SELECT c.relname::text AS name, \
             to_date(right(c.relname::text, 8), 'YYYYMMDD')::timestamptz AS lower, \
             to_date(right(c.relname::text, 8), 'YYYYMMDD')::timestamptz + interval '24 hours' AS upper \
           FROM pg_class AS c WHERE c.relnamespace = to_regnamespace('{}') \
           AND c.relkind = 'r' AND NOT c.relispartition AND c.relname ~ '^{TIME_ORDERED}_[0-9]{{8}}$'), \
         every AS MATERIALIZED (\
           SELECT name, is_half_detached, false AS is_detached, lower, upper FROM attached \
           UNION ALL SELECT name, false, true, lower, upper FROM detached) \
         SELECT name, is_half_detached, is_detached, lower::text, upper::text, \
           upper <= now() - make_interval(secs => $1) \
             AND upper <= now() - interval '24 hours' * {DAYS_BACK} \
         FROM every WHERE lower IS NOT NULL AND upper IS NOT NULL ORDER BY upper, name",
        partitions_sql(schema),
        schema.quoted(),
    );
    let rows: Vec<(String, bool, bool, String, String, bool)> = sqlx::query_as(AssertSqlSafe(sql))
        .persistent(false)
        .bind(seconds)
        .fetch_all(connection)
        .await?;
    let partition = |(name, is_half_detached, is_detached, lower, upper, is_old)| Partition {
        name,
        state: match (is_half_detached, is_detached) {
            (true, _) => State::HalfDetached,
            (false, true) => State::Detached,
            (false, false) => State::Attached,
        },
        lower,
        upper,
        is_old,
    };
    Ok(rows.into_iter().map(partition).collect())
}

/// SQL for `name`, `is_half_detached`, `lower` and `upper` of each partition. The bounds are read from text, whose
/// meaning depends on time zone and date style. So run it in a maintenance transaction, which sets both.
pub(crate) fn partitions_sql(schema: &Schema) -> String {
    let bound = |word: &str| {
        format!(
            "substring(pg_get_expr(c.relpartbound, c.oid) \
             FROM '{word} [(]''([^'']+)''[)]')::timestamptz"
        )
    };
    format!(
        "SELECT c.relname::text AS name, i.inhdetachpending AS is_half_detached, \
           {} AS lower, {} AS upper \
         FROM pg_inherits AS i JOIN pg_class AS c ON c.oid = i.inhrelid \
         WHERE i.inhparent = to_regclass('{}')",
        bound("FROM"),
        bound("TO"),
        time_ordered_table(schema)
    )
}
