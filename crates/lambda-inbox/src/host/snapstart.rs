//! A snapshot must hold no socket and no password, because every process started from it would have the same ones.

use crate::process::connections;
use futures_util::future::BoxFuture;
use lambda_runtime::{Error, SnapStartResource};

/// Drops every inbox's connections before the snapshot. They are opened again when needed.
pub(crate) struct Inboxes;

impl SnapStartResource for Inboxes {
    fn before_snapshot(&self) -> BoxFuture<'_, Result<(), Error>> {
        connections::forget_all();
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
        let database = TestDatabase::create().await.unwrap();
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

        Inboxes.before_snapshot().await.unwrap();
        Inboxes.after_restore().await.unwrap();
        store.slot().await.connection(until()).await.unwrap().keep();
        assert_eq!(proxy.connections(), 2);
    }
}
