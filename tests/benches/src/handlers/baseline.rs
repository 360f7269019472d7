//! What people write without a toolkit, and what everything is compared with: a loop on one held connection,
//! with a transaction for each message. Four round trips, three for a duplicate.

use sqlx::{Connection, PgConnection};

use super::delivery::Message;

pub(super) async fn process(connection: &mut PgConnection, message: &Message) -> sqlx::Result<()> {
    let mut transaction = connection.begin().await?;
    let claimed = sqlx::query(
        "INSERT INTO inbox (consumer, message_id) VALUES ('bench', $1) ON CONFLICT DO NOTHING",
    )
    .bind(&message.id)
    .execute(&mut *transaction)
    .await?;
    if claimed.rows_affected() == 1 {
        sqlx::query("UPDATE account SET balance = balance + 1 WHERE id = $1")
            .bind(message.account)
            .execute(&mut *transaction)
            .await?;
    }
    transaction.commit().await
}
