//! Lists the partitions of the time-ordered table. The bounds of an attached partition are read
//! from the catalog rather than from its name, because a user may have renamed it.

use crate::schema::{Schema, TIME_ORDERED_TABLE, time_ordered_table};
use crate::tables::partitions::DAYS_BACK;
use sqlx::{AssertSqlSafe, PgConnection};

/// Whether a partition is attached to the table.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum State {
    Attached,
    /// A concurrent detach has begun but not finished. Only one partition can be in this state, and
    /// no other can be detached until it is finalized.
    HalfDetached,
    /// The table is named like a partition but is not attached, because a prune detached it and was
    /// interrupted before dropping it.
    Detached,
}

/// A partition of the time-ordered table, attached or not.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Partition {
    /// The partition's name, without the schema.
    pub(crate) name: String,
    pub(crate) state: State,
    /// The lower bound, as the text of a timestamp.
    pub(crate) lower: String,
    /// The upper bound, in the same format.
    pub(crate) upper: String,
    /// Whether the partition is old enough to be dropped. Its upper bound must be older than the
    /// shortest retention, and SQS must no longer be able to deliver any of its messages.
    pub(crate) is_expired: bool,
}

/// Returns the partitions that have both bounds, oldest first. Call this in a [maintenance
/// transaction](crate::tables::ddl), which sets the time zone to UTC.
pub(crate) async fn list_partitions(
    connection: &mut PgConnection,
    schema: &Schema,
    shortest_retention_seconds: f64,
) -> sqlx::Result<Vec<Partition>> {
    // MATERIALIZED ensures that the bounds are read only once, because they become NULL if another
    // session drops the partition during this query.
    let sql = format!(
        "WITH attached AS ({}), \
         detached AS (\
           SELECT c.relname::text AS name, \
             to_date(right(c.relname::text, 8), 'YYYYMMDD')::timestamptz AS lower, \
             to_date(right(c.relname::text, 8), 'YYYYMMDD')::timestamptz + interval '24 hours' AS upper \
           FROM pg_class AS c WHERE c.relnamespace = to_regnamespace('{}') \
           AND c.relkind = 'r' AND NOT c.relispartition AND c.relname ~ '^{TIME_ORDERED_TABLE}_[0-9]{{8}}$'), \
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
        .bind(shortest_retention_seconds)
        .fetch_all(connection)
        .await?;
    let partition = |(name, is_half_detached, is_detached, lower, upper, is_expired)| Partition {
        name,
        state: match (is_half_detached, is_detached) {
            (true, _) => State::HalfDetached,
            (false, true) => State::Detached,
            (false, false) => State::Attached,
        },
        lower,
        upper,
        is_expired,
    };
    Ok(rows.into_iter().map(partition).collect())
}

/// Returns a query for the `name`, `is_half_detached`, `lower` and `upper` of each attached
/// partition. The bounds are parsed from text that depends on the time zone and date style, so run
/// the query in a maintenance transaction, which sets both.
pub(crate) fn partitions_sql(schema: &Schema) -> String {
    let bound = |keyword: &str| {
        format!(
            "substring(pg_get_expr(c.relpartbound, c.oid) \
             FROM '{keyword} [(]''([^'']+)''[)]')::timestamptz"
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
