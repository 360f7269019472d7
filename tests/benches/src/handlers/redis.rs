//! Keys in Redis, for our inbox and for Powertools. The server writes nothing to disk, and is behind the same network as Postgres.

use anyhow::{Context, Result};
use lambda_inbox::redis::{Handler, RedisInbox};
use lambda_inbox::{HandlerError, InboxService, Message};
use lambda_inbox_testkit::proxy::Proxy;
use sqlx::PgConnection;
use tokio::sync::Mutex;

use super::credit::{self, Credit};

/// The server stops when this is dropped.
pub(super) struct Redis {
    server: lambda_inbox_testkit::redis::Redis,
    pub(super) proxy: Proxy,
}

impl Redis {
    pub(super) async fn start() -> Result<Self> {
        let server = lambda_inbox_testkit::redis::Redis::start().await?;
        let proxy = Proxy::start("127.0.0.1", server.port()).await?;
        Ok(Self { server, proxy })
    }

    pub(super) async fn clear(&self) -> Result<()> {
        Ok(self.server.ask(&["FLUSHALL"]).await.map(drop)?)
    }

    pub(super) async fn keys(&self) -> Result<i64> {
        let answer = self.server.ask(&["DBSIZE"]).await?;
        Ok(answer.context("no answer")?.parse()?)
    }
}

/// Its effects run one after the other on one connection, as those of Powertools do. So only the keys' cost differs.
pub(super) fn function(port: u16, connection: PgConnection) -> Result<InboxService> {
    let inbox = RedisInbox::builder("bench", format!("redis://127.0.0.1:{port}"));
    Ok(inbox.build()?.handler(Creditor(Mutex::new(connection))))
}

struct Creditor(Mutex<PgConnection>);

impl Handler<Credit> for Creditor {
    type Error = HandlerError;

    async fn handle(&self, message: &Message<Credit>) -> Result<(), HandlerError> {
        credit::one(message, &mut *self.0.lock().await).await
    }
}
