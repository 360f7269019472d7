//! The limit, and of our promises only what no design can avoid: the inbox's own table with its second index and its trigger, and
//! empty round trips in place of claim and COMMIT. It reads no event, hashes no body, proves nothing and cleans nothing up.

use futures_util::future::try_join_all;
use sqlx::postgres::PgConnectOptions;
use sqlx::{ConnectOptions, Connection, PgConnection};

use super::delivery::Message;
use super::kind::Handler;
use super::limit::FINGERPRINT;

/// The floor of one kind of handler.
pub(crate) struct Floor {
    handler: Handler,
    connections: Vec<PgConnection>,
}

impl Floor {
    pub(super) async fn connect(
        handler: Handler,
        options: &PgConnectOptions,
    ) -> sqlx::Result<Self> {
        let count = match handler {
            Handler::PerMessage(k) | Handler::FlushEach(k) => k,
            Handler::Bulk | Handler::Statement => 1,
        };
        let connections = try_join_all((0..count).map(|_| options.connect())).await?;
        Ok(Self {
            handler,
            connections,
        })
    }

    /// Shares the messages among the connections, which work at once.
    pub(super) async fn consume(&mut self, messages: &[Message]) -> sqlx::Result<()> {
        let handler = self.handler;
        let shares = messages.chunks(messages.len().div_ceil(self.connections.len()));
        let lanes = self.connections.iter_mut().zip(shares);
        try_join_all(lanes.map(async |(connection, share)| match handler {
            Handler::PerMessage(_) => each(connection, share, share.len() - 1).await,
            Handler::FlushEach(_) => each(connection, share, 0).await,
            Handler::Bulk => all(connection, share).await,
            Handler::Statement => statement(connection, share).await,
        }))
        .await?;
        Ok(())
    }
}

/// The floor of a handler that calls `once`: 4.1 round trips and three flushes for each message of a batch of ten. The attempt must be
/// on disk before the call, and the result must survive the message's rollback, so each commits on a second connection.
pub(crate) struct FloorOfOnce {
    for_messages: PgConnection,
    for_calls: PgConnection,
}

impl FloorOfOnce {
    pub(super) async fn connect(options: &PgConnectOptions) -> sqlx::Result<Self> {
        Ok(Self {
            for_messages: options.connect().await?,
            for_calls: options.connect().await?,
        })
    }

    pub(super) async fn consume(&mut self, messages: &[Message]) -> sqlx::Result<()> {
        const ATTEMPT: &str = "INSERT INTO lambda_inbox.inbox_call (consumer, name, id, attempt, started_at, check_after_seconds) \
            VALUES ('bench', 'charge', $1, gen_random_uuid(), now(), 120)";
        const RESULT: &str = "UPDATE lambda_inbox.inbox_call SET result = 'charge-id', result_kind = 'text', used_at = now() \
            WHERE (id, name, consumer) = ($1, 'charge', 'bench')";
        for message in messages {
            self.for_messages.ping().await?;
            for sql in [ATTEMPT, RESULT] {
                let query = sqlx::query(sql).bind(&message.id);
                query.execute(&mut self.for_calls).await?;
            }
            credit(&mut self.for_messages, message, true).await?;
        }
        self.for_messages.ping().await
    }
}

/// A handler for each message. Each COMMIT but the last travels with the next claim. The first `unflushed` messages do not wait for the disk.
async fn each(
    connection: &mut PgConnection,
    messages: &[Message],
    unflushed: usize,
) -> sqlx::Result<()> {
    for (index, message) in messages.iter().enumerate() {
        connection.ping().await?;
        credit(connection, message, index >= unflushed).await?;
    }
    connection.ping().await
}

/// Commits a message's key and effect in one statement.
async fn credit(
    connection: &mut PgConnection,
    message: &Message,
    waits_for_disk: bool,
) -> sqlx::Result<()> {
    sqlx::query(
        "WITH key AS (INSERT INTO lambda_inbox.inbox (consumer, source, message_id, sent_at, fingerprint) \
           VALUES ('bench', 'sqs', $1, now(), $2)) \
         UPDATE account SET balance = balance + 1 WHERE id = $3 RETURNING set_config('synchronous_commit', $4, true)",
    )
    .bind(&message.id)
    .bind(FINGERPRINT)
    .bind(message.account)
    .bind(if waits_for_disk { "on" } else { "off" })
    .execute(connection)
    .await?;
    Ok(())
}

/// A bulk handler.
async fn all(connection: &mut PgConnection, messages: &[Message]) -> sqlx::Result<()> {
    connection.ping().await?;
    statement(connection, messages).await
}

/// A statement as the handler. It travels with the claim.
async fn statement(connection: &mut PgConnection, messages: &[Message]) -> sqlx::Result<()> {
    super::limit::all(connection, "lambda_inbox.inbox", messages).await?;
    connection.ping().await
}
