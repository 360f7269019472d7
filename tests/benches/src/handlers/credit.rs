//! The loop's effect, written for each kind of handler. Those for a whole batch count first, because an UPDATE
//! touches each row once.

use lambda_inbox::{BulkError, HandlerError, Message, once};
use sqlx::PgConnection;

#[derive(serde::Deserialize)]
pub(super) struct Credit {
    account: i64,
}

pub(super) async fn one(
    message: &Message<Credit>,
    connection: &mut PgConnection,
) -> Result<(), HandlerError> {
    sqlx::query("UPDATE account SET balance = balance + 1 WHERE id = $1")
        .bind(message.body.account)
        .execute(connection)
        .await?;
    Ok(())
}

/// The call returns immediately, so that only the cost of recording it is measured.
pub(super) async fn one_after_a_call(
    message: &Message<Credit>,
    connection: &mut PgConnection,
) -> Result<(), HandlerError> {
    let call = async { Ok("charge-id".to_owned()) };
    once(connection, "charge", &[&message.body.account], call)
        .id(message.message_id())
        .await?;
    one(message, connection).await
}

pub(super) async fn all(
    messages: &[Message<Credit>],
    connection: &mut PgConnection,
) -> Result<(), BulkError> {
    let accounts = messages.iter().map(|message| message.body.account);
    sqlx::query(
        "UPDATE account SET balance = balance + credit.amount \
         FROM (SELECT id, count(*) AS amount FROM unnest($1::bigint[]) AS id GROUP BY id) AS credit \
         WHERE account.id = credit.id",
    )
    .bind(accounts.collect::<Vec<i64>>())
    .execute(connection)
    .await?;
    Ok(())
}

pub(super) const STATEMENT: &str = "
    UPDATE account SET balance = balance + credit.amount
    FROM (SELECT (body ->> 'account')::bigint AS id, count(*) AS amount FROM fresh GROUP BY 1) AS credit
    WHERE account.id = credit.id";
