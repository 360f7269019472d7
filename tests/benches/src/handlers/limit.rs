//! The least that the work can cost: one round trip, a plain INSERT into a table with only its primary key, the same UPDATE,
//! and one flush. It reads no event, and fails on a duplicate.

use sqlx::{AssertSqlSafe, PgConnection};

use super::delivery::Message;

/// As long as a real one.
pub(super) const FINGERPRINT: &[u8] = &[1; 33];

pub(super) async fn one(connection: &mut PgConnection, message: &Message) -> sqlx::Result<()> {
    sqlx::query(
        "WITH key AS (INSERT INTO bare_inbox (consumer, source, message_id, sent_at, fingerprint) \
           VALUES ('bench', 'sqs', $1, now(), $2)) \
         UPDATE account SET balance = balance + 1 WHERE id = $3",
    )
    .bind(&message.id)
    .bind(FINGERPRINT)
    .bind(message.account)
    .execute(connection)
    .await
    .map(drop)
}

pub(super) async fn all(
    connection: &mut PgConnection,
    table: &str,
    messages: &[Message],
) -> sqlx::Result<()> {
    sqlx::query(AssertSqlSafe(format!(
        "WITH keys AS (INSERT INTO {table} (consumer, source, message_id, sent_at, fingerprint) \
           SELECT 'bench', 'sqs', unnest($1::text[]), now(), unnest($2::bytea[])) \
         UPDATE account SET balance = balance + credit.amount \
         FROM (SELECT id, count(*) AS amount FROM unnest($3::bigint[]) AS id GROUP BY id) AS credit \
         WHERE account.id = credit.id",
    )))
    .bind(Vec::from_iter(messages.iter().map(|it| it.id.as_str())))
    .bind(vec![FINGERPRINT; messages.len()])
    .bind(Vec::from_iter(messages.iter().map(|it| it.account)))
    .execute(connection)
    .await
    .map(drop)
}
