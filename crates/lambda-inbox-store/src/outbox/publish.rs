//! Stores messages in the transaction of the effect.

use super::{AGAIN, OutboxRow};
use crate::schema::Schema;
use sqlx::{AssertSqlSafe, PgConnection};

/// Stores a message in the caller's transaction. Returns `false` and stores nothing if its id is there already. One round trip, or
/// two if it is not to be prepared by name.
pub async fn publish(
    connection: &mut PgConnection,
    schema: &Schema,
    row: &OutboxRow,
    is_prepared: bool,
) -> sqlx::Result<bool> {
    let schema = schema.quoted();
    let position = match row.is_ordered {
        true => position(&schema),
        false => "NULL".to_owned(),
    };
    let sql = format!(
        "INSERT INTO {schema}.outbox (id, destination, group_id, body, attributes, delay_seconds, trace, position) \
         VALUES ($1::text::uuid, $2::text, $3::text, $4, $5::text::jsonb, $6, $7, {position}) ON CONFLICT DO NOTHING"
    );
    let stored = sqlx::query(AssertSqlSafe(sql))
        .persistent(is_prepared)
        .bind(&row.id)
        .bind(&row.destination)
        .bind(&row.group_id)
        .bind(&row.body)
        .bind(&row.attributes)
        .bind(row.delay_seconds)
        .bind(&row.trace)
        .execute(connection)
        .await?;
    Ok(stored.rows_affected() == 1)
}

/// A negative position, which a trigger replaces during the COMMIT: see `migrations/0007_outbox_places.sql`.
///
/// If the table lacks the trigger, we lock the group now and take the place at once. So does a serializable transaction, because
/// what the trigger reads would put it in conflict with all other publishers.
fn position(schema: &str) -> String {
    let next = format!("nextval('{schema}.outbox_position')");
    format!(
        "CASE WHEN current_setting('transaction_isolation') <> 'serializable' AND EXISTS (\
           SELECT FROM pg_catalog.pg_trigger \
           WHERE tgrelid = '{schema}.outbox'::regclass AND tgname = 'outbox_place' AND tgenabled = 'A') \
         THEN -{next} ELSE (\
           SELECT {next} FROM pg_advisory_xact_lock(hashtextextended(concat_ws(' ', 'lambda_inbox/outbox', $2, $3), 0))) END"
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
