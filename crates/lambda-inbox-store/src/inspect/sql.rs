//! SQL fragments that several of the operator's queries share.

use crate::schema::Schema;

/// Returns SQL that converts microseconds since the epoch to a `timestamptz`. The conversion is
/// exact, and does not depend on `DateStyle`.
pub(super) fn from_epoch_micros_sql(parameter: &str) -> String {
    format!("('epoch'::timestamptz + {parameter} * interval '1 microsecond')")
}

/// Returns SQL that converts a `timestamptz` to microseconds since the epoch, which is the inverse
/// of [`from_epoch_micros_sql`].
pub(super) fn to_epoch_micros_sql(time: &str) -> String {
    format!("(extract(epoch FROM {time}) * 1000000)::int8")
}

/// Returns a query that lists each consumer in the keyed table, with the timestamp and age of its
/// oldest key. The query skips through the index from one consumer to the next, so three consumers
/// take only four index lookups, even with a hundred million keys. It doesn't call the SQL
/// function `oldest_keys`, because the doctor also reads older schemas.
pub(super) fn oldest_key_per_consumer_sql(schema: &Schema) -> String {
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
