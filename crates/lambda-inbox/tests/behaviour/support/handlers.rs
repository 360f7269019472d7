//! Handlers that many tests use.

use futures_util::future::BoxFuture;
use lambda_inbox::sqlx::{self, PgConnection};
use lambda_inbox::{Handler, HandlerError, Message};
use std::sync::Arc;
use tokio::sync::Notify;

/// The effect that every handler of the tests has.
pub(crate) async fn store_effect(
    message: &Message<String>,
    connection: &mut PgConnection,
) -> Result<(), HandlerError> {
    sqlx::query("INSERT INTO effect (message_id, body) VALUES ($1, $2)")
        .bind(message.message_id())
        .bind(&message.body)
        .execute(connection)
        .await?;
    Ok(())
}

/// Inserts the message id. No constraint prevents duplicates.
pub(crate) async fn store_id<T: Sync>(
    message: &Message<T>,
    connection: &mut PgConnection,
) -> Result<(), HandlerError> {
    sqlx::query("INSERT INTO effect (message_id) VALUES ($1)")
        .bind(message.message_id())
        .execute(connection)
        .await?;
    Ok(())
}

/// A handler that stores its effect and then does something of the test's.
pub(crate) struct After(pub(crate) Act);

pub(crate) type Act = for<'a> fn(&'a mut PgConnection) -> BoxFuture<'a, Result<(), HandlerError>>;

impl Handler<String> for After {
    type Error = HandlerError;

    async fn handle(
        &self,
        message: &Message<String>,
        connection: &mut PgConnection,
    ) -> Result<(), HandlerError> {
        store_effect(message, connection).await?;
        (self.0)(connection).await
    }
}

/// Runs `sql` and ignores any error.
pub(crate) async fn swallow(
    connection: &mut PgConnection,
    sql: &'static str,
) -> Result<(), HandlerError> {
    let _ = sqlx::raw_sql(sql).execute(connection).await;
    Ok(())
}

/// A handler that stores its effect, does `sql`, says that it has arrived, waits to be let go, and
/// ends with `result`.
pub(crate) struct Meeting {
    sql: &'static str,
    result: Result<(), &'static str>,
    arrived: Arc<Notify>,
    go_on: Arc<Notify>,
}

/// The test's side of a [`Meeting`].
pub(crate) struct Rendezvous {
    arrived: Arc<Notify>,
    go_on: Arc<Notify>,
}

pub(crate) fn meeting(result: Result<(), &'static str>) -> (Rendezvous, Meeting) {
    meeting_after("", result)
}

pub(crate) fn meeting_after(
    sql: &'static str,
    result: Result<(), &'static str>,
) -> (Rendezvous, Meeting) {
    let (arrived, go_on) = (Arc::new(Notify::new()), Arc::new(Notify::new()));
    let here = Rendezvous {
        arrived: Arc::clone(&arrived),
        go_on: Arc::clone(&go_on),
    };
    (
        here,
        Meeting {
            sql,
            result,
            arrived,
            go_on,
        },
    )
}

impl Rendezvous {
    pub(crate) async fn arrived(&self) {
        self.arrived.notified().await;
    }

    pub(crate) fn go_on(&self) {
        self.go_on.notify_one();
    }
}

impl Handler<String> for Meeting {
    type Error = HandlerError;

    async fn handle(
        &self,
        message: &Message<String>,
        connection: &mut PgConnection,
    ) -> Result<(), HandlerError> {
        store_effect(message, connection).await?;
        sqlx::raw_sql(self.sql).execute(connection).await?;
        self.arrived.notify_one();
        self.go_on.notified().await;
        Ok(self.result?)
    }
}
