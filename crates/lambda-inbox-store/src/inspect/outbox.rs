//! What people ask about the outbox: what waits, and what a message has published.

use super::by_id::BookedKey;
use super::explain::{OutboxFate, fate_columns, key_condition};
use super::status::COUNT_MAX;
use super::{Look, one, utc};
use crate::outbox::{Unsent, unsent_up_to};
use crate::schema::{Layout, Schema};
use crate::sql::has_table;
use serde::{Deserialize, Serialize};
use sqlx::PgConnection;
use std::time::Duration;

/// The most messages that an answer names.
const NAMED_MAX: i64 = 100;

/// How many messages we count behind each one that has failed.
const BEHIND_MAX: i64 = 1_000;

/// The messages for one queue or topic.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct Destination {
    /// Its ARN.
    pub destination: String,
    /// How many are to be sent.
    pub waiting: i64,
    /// How many wait for a person.
    pub parked: i64,
    /// When the oldest of both was published.
    pub oldest_at: String,
}

/// What the outbox has to send, and why it could not.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct Waiting {
    /// By ARN. The counts are of the 10,001 messages that have been due longest.
    pub destinations: Vec<Destination>,
    /// The messages that could not be sent so far. `behind` stops at 1,000.
    pub unsent: Vec<Unsent>,
}

/// Looks at what waits. `limit` is for each statement.
pub async fn waiting(
    connection: &mut PgConnection,
    schema: &Schema,
    limit: Duration,
) -> sqlx::Result<Waiting> {
    let outbox = schema.table("outbox");
    if !has_table(connection, &outbox).await? {
        return Ok(Waiting::default());
    }
    let sql = format!(
        "SELECT destination, count(*) FILTER (WHERE status = 'waiting') AS waiting, \
           count(*) FILTER (WHERE status = 'parked') AS parked, {} AS oldest_at \
         FROM (SELECT * FROM {outbox} WHERE done_at IS NULL ORDER BY due_at LIMIT {COUNT_MAX} + 1) AS rows GROUP BY 1",
        utc("min(published_at)"),
    );
    let mut destinations: Vec<Destination> = Look::new(connection, schema, limit).all(sql).await?;
    destinations.sort_by(|a, b| a.destination.cmp(&b.destination));
    Ok(Waiting {
        destinations,
        unsent: unsent_up_to(connection, schema, NAMED_MAX, BEHIND_MAX, Some(limit)).await?,
    })
}

/// What the transaction of a key has published.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct Published {
    /// A hundred at most.
    pub messages: Vec<OutboxFate>,
    /// Whether that transaction is known to have booked no other message.
    pub is_alone: bool,
    /// Whether so much was sent since then that we would miss a message that was sent late.
    pub is_cut: bool,
}

/// No row of the outbox names its cause, and a column for it would make each row larger. But a key and what is published with it
/// both get the time at which their transaction began, in microseconds, and we join them by that.
pub async fn published(
    connection: &mut PgConnection,
    schema: &Schema,
    key: &BookedKey,
    limit: Duration,
) -> sqlx::Result<Published> {
    let (inbox, outbox) = (schema.table("inbox"), schema.table("outbox"));
    if !has_table(connection, &outbox).await? {
        return Ok(Published::default());
    }
    let (of_key, arguments) = key_condition(schema, key);
    let at = "(SELECT processed_at FROM booked)";
    // The time-ordered table has no index to tell.
    let is_alone = match key.layout == Layout::Keyed.name() {
        true => format!(
            "(SELECT count(*) = 1 FROM (SELECT FROM {inbox} WHERE consumer = (SELECT ?1) \
               AND processed_at BETWEEN {at} AND {at} ORDER BY processed_at LIMIT 2) AS rows)"
        ),
        false => "false".to_owned(),
    };
    // With `=`, the planner may drop the order, and with it the index.
    let sql = format!(
        "WITH booked AS MATERIALIZED (SELECT processed_at FROM {of_key}), \
         done AS MATERIALIZED (SELECT id, published_at FROM {outbox} WHERE done_at >= {at} ORDER BY done_at LIMIT {COUNT_MAX}), \
         found AS MATERIALIZED (SELECT id FROM done WHERE published_at = {at} UNION ALL \
           SELECT o.id FROM unnest(ARRAY['waiting', 'parked']) AS wanted, unnest(ARRAY[true, false]) AS has_failed, LATERAL (\
             SELECT id FROM {outbox} WHERE done_at IS NULL AND status = wanted AND (error IS NOT NULL) = has_failed \
             AND published_at BETWEEN {at} AND {at} ORDER BY published_at LIMIT {NAMED_MAX}) AS o LIMIT {NAMED_MAX}) \
         SELECT (SELECT coalesce(json_agg(fate), '[]') FROM found, LATERAL (\
             SELECT {} FROM {outbox} AS o WHERE o.id = found.id LIMIT 1) AS fate) AS messages, \
           {is_alone} AS is_alone, (SELECT count(*) = {COUNT_MAX} FROM done) AS is_cut",
        fate_columns()
    );
    one(connection, limit, sql, &arguments).await
}
