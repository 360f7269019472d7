//! The prune's SQL. The functions that it calls are defined in `migrations/08_prune.sql`.

use crate::schema::Schema;

/// Settings that make `ORDER BY ... LIMIT` read an index in order and stop at the limit.
///
/// Planner statistics are missing after a restore, and do not reflect a new consumer or a sudden
/// backlog. The planner then expects few rows, and would read and sort all of them. JIT is disabled
/// too: if a query cannot avoid a sort, these settings inflate its estimated cost, which would
/// trigger JIT compilation.
pub(crate) const INDEX_ORDER_SETTINGS: &str =
    "SET LOCAL enable_sort = off; SET LOCAL enable_incremental_sort = off; SET LOCAL jit = off";

/// Returns SQL that converts microseconds since the epoch to a `timestamptz`. The conversion is
/// exact, and does not depend on `DateStyle`.
pub(crate) fn from_epoch_micros_sql(parameter: &str) -> String {
    format!("('epoch'::timestamptz + {parameter} * interval '1 microsecond')")
}

/// Returns SQL that converts a `timestamptz` to microseconds since the epoch, which is the inverse
/// of [`from_epoch_micros_sql`].
pub(crate) fn to_epoch_micros_sql(time: &str) -> String {
    format!("(extract(epoch FROM {time}) * 1000000)::int8")
}

/// Returns a query that lists each consumer in the keyed table, with the timestamp and age of its
/// oldest key. The query skips through the index from one consumer to the next, so three consumers
/// take only four index lookups, even with a hundred million keys.
pub(crate) fn oldest_key_per_consumer_sql(schema: &Schema) -> String {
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
        to_epoch_micros_sql("processed_at")
    )
}

/// Returns a query that deletes expired keys. `$1` lists the consumers, `$2` is their retention in
/// seconds, `$3` is the row limit, and `$4` is the cursor to start from.
///
/// The SQL function `prune` rejects a retention that is shorter than its `source_lifetime`
/// argument, which is how long a message can be redelivered. This query bypasses that check by
/// passing the retention as both arguments, because the caller of [`Pruner`](super::Pruner) has
/// already checked it against the queues and streams, or has chosen not to. Both values are raised
/// to one minute if necessary, because the function rejects anything shorter.
pub(super) fn prune_keys_sql(schema: &Schema) -> String {
    let retention = "make_interval(secs => greatest($2, 60))";
    let schema = schema.quoted();
    format!("SELECT {schema}.prune($1, {retention}, {retention}, $3, $4)")
}

/// Returns a query like [`prune_keys_sql`] for the failure log or the outbox. A null `$1` selects
/// all consumers, and is required for the outbox.
pub(super) fn prune_table_sql(schema: &Schema, table: &str) -> String {
    let schema = schema.quoted();
    format!("SELECT {schema}.prune_log('{table}', make_interval(secs => $2), $1, $3, $4)")
}

/// Returns a query like [`prune_keys_sql`] for the results of calls. A null `$1` selects all
/// consumers. With `waits_for_keys`, a result stays until the keys of its time have been pruned.
pub(super) fn delete_results_sql(schema: &Schema, waits_for_keys: bool) -> String {
    let cut_off = "now() - make_interval(secs => $2)";
    let schema = schema.quoted();
    format!("SELECT {schema}.delete_results($1, {cut_off}, {waits_for_keys}, $3, $4)")
}

/// Returns a query for statistics on the rows that remain after a prune. `$1` lists the consumers,
/// or is null for all of them.
pub(super) fn statistics_sql(schema: &Schema) -> String {
    format!("SELECT {}.prune_figures($1)", schema.quoted())
}

/// Parses the JSON that one of the prune's SQL functions has returned.
pub(super) fn parse_result<T: serde::de::DeserializeOwned>(json: &str) -> sqlx::Result<T> {
    serde_json::from_str(json).map_err(|error| sqlx::Error::Decode(error.into()))
}
