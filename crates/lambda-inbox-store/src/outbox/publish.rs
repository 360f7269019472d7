//! Stores messages in the transaction of the effect.

use super::{AGAIN, OutboxRow};
use crate::key::Entry;
use crate::schema::Schema;
use sqlx::postgres::PgArguments;
use sqlx::query::Query;
use sqlx::{AssertSqlSafe, PgConnection, Postgres, Row};
use uuid::Uuid;

/// Stores a message in the caller's transaction. Returns `false` and stores nothing if its id is there already. One round trip, or
/// two if it is not to be prepared by name.
pub async fn publish(
    connection: &mut PgConnection,
    schema: &Schema,
    row: &OutboxRow,
    is_prepared: bool,
) -> sqlx::Result<bool> {
    let sql = insert(schema, row, "$7::text::uuid");
    let query = with_row(sql, row).persistent(is_prepared).bind(&row.id);
    Ok(query.execute(connection).await?.rows_affected() == 1)
}

/// Like [`publish`], but the SQL function `outbox_id` makes the id, for the publication with this number of the message `cause`.
/// Returns the id, and whether the row was stored.
pub async fn publish_lasting(
    connection: &mut PgConnection,
    schema: &Schema,
    row: &OutboxRow,
    cause: &Entry,
    number: u32,
    is_prepared: bool,
) -> sqlx::Result<(Uuid, bool)> {
    let sql = format!(
        "WITH made AS MATERIALIZED (SELECT {}.outbox_id($7, $8, $9, $10, $1::text, $11::int8::int4) AS id), \
         stored AS ({} RETURNING 1) SELECT id::text, EXISTS (SELECT FROM stored) FROM made",
        schema.quoted(),
        insert(schema, row, "(SELECT id FROM made)"),
    );
    let answer = with_row(sql, row)
        .persistent(is_prepared)
        .bind(cause.consumer.as_str())
        .bind(cause.key.source())
        .bind(cause.key.id())
        .bind(cause.fingerprint.as_bytes())
        .bind(i64::from(number))
        .fetch_one(connection)
        .await?;
    let id =
        Uuid::try_parse(answer.try_get(0)?).map_err(|error| sqlx::Error::Decode(error.into()))?;
    Ok((id, answer.try_get(1)?))
}

/// The INSERT of a row. `id` is SQL, and the other values are the first six parameters.
fn insert(schema: &Schema, row: &OutboxRow, id: &str) -> String {
    let schema = schema.quoted();
    let position = match row.is_ordered {
        true => position(&schema),
        false => "NULL".to_owned(),
    };
    format!(
        "INSERT INTO {schema}.outbox (id, destination, group_id, body, attributes, delay_seconds, trace, position) \
         VALUES ({id}, $1::text, $2::text, $3, $4::text::jsonb, $5, $6, {position}) ON CONFLICT DO NOTHING"
    )
}

fn with_row(sql: String, row: &OutboxRow) -> Query<'_, Postgres, PgArguments> {
    sqlx::query(AssertSqlSafe(sql))
        .bind(&row.destination)
        .bind(&row.group_id)
        .bind(&row.body)
        .bind(&row.attributes)
        .bind(row.delay_seconds)
        .bind(&row.trace)
}

/// A negative position, which a trigger replaces during the COMMIT: see `migrations/0007_outbox_places.sql`.
///
/// If the table lacks the trigger, we lock the group now and take the place at once. So does a serializable transaction, because
/// what the trigger reads would put it in conflict with all other publishers. The SQL function `publish` does the same.
fn position(schema: &str) -> String {
    let next = format!("nextval('{schema}.outbox_position')");
    format!(
        "CASE WHEN current_setting('transaction_isolation') <> 'serializable' AND EXISTS (\
           SELECT FROM pg_catalog.pg_trigger \
           WHERE tgrelid = '{schema}.outbox'::regclass AND tgname = 'outbox_place' AND tgenabled = 'A') \
         THEN -{next} ELSE (\
           SELECT {next} FROM pg_advisory_xact_lock(hashtextextended(concat_ws(' ', 'lambda_inbox/outbox', $1, $2), 0))) END"
    )
}

/// Has the stored message with this id sent once more, unless a person has skipped it. Returns `false` and changes nothing if it is
/// not the same message.
pub async fn publish_again(
    connection: &mut PgConnection,
    schema: &Schema,
    row: &OutboxRow,
) -> sqlx::Result<bool> {
    // A row that still waits is not locked, because a sender may have it in its hands.
    let sql = format!(
        "WITH same AS (\
           SELECT id, status FROM {outbox} WHERE id = $1::text::uuid \
           AND (group_id, body, attributes) IS NOT DISTINCT FROM ($2::text, $3::text, $4::text::jsonb)), \
         again AS (UPDATE {outbox} SET {AGAIN} WHERE id = (SELECT id FROM same WHERE status = 'sent')) \
         SELECT EXISTS (SELECT FROM same)",
        outbox = format_args!("{}.outbox", schema.quoted())
    );
    sqlx::query_scalar(AssertSqlSafe(sql))
        .persistent(false)
        .bind(&row.id)
        .bind(&row.group_id)
        .bind(&row.body)
        .bind(&row.attributes)
        .fetch_one(connection)
        .await
}
