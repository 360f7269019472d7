//! Closes all connections before Lambda takes a SnapStart snapshot. A snapshot must contain no
//! socket and no password, because every process that is restored from it would share them.

use crate::process::connections;
use futures_util::future::BoxFuture;
use lambda_runtime::{Error, SnapStartResource};

/// The SnapStart hook that closes every inbox's connections. They are reopened when needed.
pub(crate) struct CloseConnections;

impl SnapStartResource for CloseConnections {
    fn before_snapshot(&self) -> BoxFuture<'_, Result<(), Error>> {
        connections::close_all();
        Box::pin(std::future::ready(Ok(())))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::Inbox;
    use lambda_inbox_testkit::postgres::TestDatabase;
    use lambda_inbox_testkit::proxy::Proxy;
    use std::time::Duration;
    use tokio::time::Instant;

    #[tokio::test]
    async fn a_snapshot_holds_no_connection_and_the_next_invocation_opens_one() {
        // This is the first test of `cargo test` that needs a server, so Cargo stops here without one.
        let advice = "the tests need PostgreSQL: run `make test`, which downloads it";
        let database = TestDatabase::create().await.expect(advice);
        let options = database.options();
        let proxy = Proxy::start(options.get_host(), options.get_port())
            .await
            .unwrap();
        let inbox = Inbox::builder("payments", proxy.options(&options))
            .build()
            .unwrap();
        let store = &inbox.database.store;
        let until = || Instant::now() + Duration::from_secs(60);

        store.slot().await.connection(until()).await.unwrap().keep();
        store.slot().await.connection(until()).await.unwrap().keep();
        assert_eq!(proxy.connections(), 1);

        CloseConnections.before_snapshot().await.unwrap();
        CloseConnections.after_restore().await.unwrap();
        store.slot().await.connection(until()).await.unwrap().keep();
        assert_eq!(proxy.connections(), 2);
    }
}
