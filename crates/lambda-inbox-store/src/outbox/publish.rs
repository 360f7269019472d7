//! Inserts outgoing messages into the outbox, in the same transaction as the handler's other
//! changes.
//!
//! A lasting id depends on neither the clock, nor the queue, nor the server's identity: a business
//! key implies no time, a resend may use another queue, and a restore changes the server.
//! `migrations/05_outbox.sql` explains its format.

use super::OutboxRow;
use crate::key::Entry;
use crate::schema::Schema;
use sqlx::postgres::PgArguments;
use sqlx::query::Query;
use sqlx::{AssertSqlSafe, PgConnection, Postgres, Row};
use uuid::Uuid;

/// Inserts a message in the caller's transaction. Returns `false` and inserts nothing if a message
/// with this id exists.
///
/// If `can_prepare` is true, this uses a named prepared statement and takes one round trip.
/// Otherwise it takes two.
pub async fn publish(
    connection: &mut PgConnection,
    schema: &Schema,
    row: &OutboxRow,
    can_prepare: bool,
) -> sqlx::Result<bool> {
    let position = position_sql(schema, row);
    let sql = insert_sql(schema, "$7::text::uuid", &position);
    let query = bind_row(sql, row).persistent(can_prepare).bind(&row.id);
    Ok(query.execute(connection).await?.rows_affected() == 1)
}

/// Like [`publish`], but gives the message a *lasting* id, which stays the same if the handler
/// publishes it again, for example after a database restore. The SQL function `outbox_id` derives
/// the id from the incoming message (`origin`) and from `sequence_number`, which distinguishes
/// outgoing messages that have the same origin.
///
/// Returns the id, and whether the row was inserted.
pub async fn publish_lasting(
    connection: &mut PgConnection,
    schema: &Schema,
    row: &OutboxRow,
    origin: &Entry,
    sequence_number: u32,
    can_prepare: bool,
) -> sqlx::Result<(Uuid, bool)> {
    let position = position_sql(schema, row);
    let sql = format!(
        "WITH made AS MATERIALIZED (SELECT {}.outbox_id($7, $8, $9, $10, $1::text, $11::int8::int4) AS id), \
         stored AS ({} RETURNING 1) SELECT id::text, EXISTS (SELECT FROM stored) FROM made",
        schema.quoted(),
        insert_sql(schema, "(SELECT id FROM made)", &position),
    );
    let result = bind_row(sql, row)
        .persistent(can_prepare)
        .bind(origin.consumer.as_str())
        .bind(origin.key.source())
        .bind(origin.key.id())
        .bind(origin.fingerprint.as_bytes())
        .bind(i64::from(sequence_number))
        .fetch_one(connection)
        .await?;
    let id =
        Uuid::try_parse(result.try_get(0)?).map_err(|error| sqlx::Error::Decode(error.into()))?;
    Ok((id, result.try_get(1)?))
}

/// Returns the INSERT for one row. `id` and `position` are SQL expressions, and the other values
/// are the six parameters that [`bind_row`] binds.
fn insert_sql(schema: &Schema, id: &str, position: &str) -> String {
    let schema = schema.quoted();
    format!(
        "INSERT INTO {schema}.outbox (id, destination, group_id, body, attributes, delay_seconds, trace, position) \
         VALUES ({id}, $1::text, $2::text, $3, $4::text::jsonb, $5, $6, {position}) ON CONFLICT DO NOTHING"
    )
}

fn bind_row(sql: String, row: &OutboxRow) -> Query<'_, Postgres, PgArguments> {
    sqlx::query(AssertSqlSafe(sql))
        .bind(&row.destination)
        .bind(&row.group_id)
        .bind(&row.body)
        .bind(&row.attributes)
        .bind(row.delay_seconds)
        .bind(&row.trace)
}

/// Returns an SQL expression for the row's position in its group, which is NULL for an unordered
/// row.
///
/// The position is normally a negative placeholder that a trigger replaces during the COMMIT: see
/// `migrations/05_outbox.sql`. The expression instead locks the group and takes the final
/// position immediately if:
///
/// - the table lacks that trigger, or
/// - the transaction is serializable, because the trigger's reads would then conflict with all
///   other publishers.
///
/// The SQL function `publish` applies the same rules.
fn position_sql(schema: &Schema, row: &OutboxRow) -> String {
    if !row.is_ordered {
        return "NULL".to_owned();
    }
    let schema = schema.quoted();
    // RDS Proxy pins a session whose SQL contains `nextval`, so this function wraps it.
    let next_position = format!("{schema}.next_outbox_position()");
    format!(
        "CASE WHEN current_setting('transaction_isolation') <> 'serializable' AND EXISTS (\
           SELECT FROM pg_catalog.pg_trigger \
           WHERE tgrelid = '{schema}.outbox'::regclass AND tgname = 'outbox_place' AND tgenabled = 'A') \
         THEN -{next_position} ELSE (\
           SELECT {next_position} FROM pg_advisory_xact_lock(hashtextextended(concat_ws(' ', 'lambda_inbox/outbox', $1, $2), 0))) END"
    )
}

/// Queues an already sent message to be sent again. A waiting, parked or skipped message is left
/// unchanged.
///
/// Returns whether a row with this id exists and has the same group, body and attributes. If not,
/// nothing changes. The attribute `traceparent` is ignored, because it differs on each run.
pub async fn publish_again(
    connection: &mut PgConnection,
    schema: &Schema,
    row: &OutboxRow,
) -> sqlx::Result<bool> {
    let schema = schema.quoted();
    let sql = format!("SELECT {schema}.publish_again($1::text::uuid, $2, $3, $4::text::jsonb)");
    sqlx::query_scalar(AssertSqlSafe(sql))
        .persistent(false)
        .bind(&row.id)
        .bind(&row.group_id)
        .bind(&row.body)
        .bind(&row.attributes)
        .fetch_one(connection)
        .await
}
