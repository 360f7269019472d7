//! Outside of Lambda there may be no schedule. So a program that polls also sends what is left in the outbox: after a crash, after a
//! failure, or from other publishers.

use crate::outbox::send_all;
use lambda_inbox_connect::chain;
use lambda_inbox_store::Store;
use lambda_inbox_store::outbox::Search;
use sqlx::Connection;
use std::hash::{BuildHasher, RandomState};
use std::time::Duration;
use tokio::time::{Instant, sleep, timeout};

/// The pause between two runs is up to twice as long, at random. Else the same program would always come first, and it may be one
/// that cannot send.
const PAUSE_MS: u64 = 10_000;

/// How long a run sends.
const RUN_MAX: Duration = Duration::from_secs(50);

/// A program that polls may lack the right to send, which a scheduled function has. Each failure postpones a message. So the program
/// leaves a failed message alone until the schedule has had its turn.
pub(crate) const LEAVES_FAILED: Duration = Duration::from_secs(75);

/// Never returns. If it is dropped while it sends, those messages are sent again.
pub(crate) async fn sweep(store: Store) {
    let mut said = None;
    loop {
        let ended = timeout(2 * RUN_MAX, run(&store)).await;
        let reason = ended.map_or_else(
            |_| Some("the database does not answer".to_owned()),
            Result::err,
        );
        if reason.is_some() && reason != said {
            tracing::warn!(
                reason,
                "the outbox is not sent; if nothing is published here, set LAMBDA_INBOX_SEND_OUTBOX=off"
            );
        }
        said = reason;
        let more = RandomState::new().hash_one(()) % PAUSE_MS;
        sleep(Duration::from_millis(PAUSE_MS + more)).await;
    }
}

async fn run(store: &Store) -> Result<(), String> {
    let mut connection = store
        .extra_connection()
        .await
        .map_err(|error| chain(&error))?;
    let search = Search {
        leaves_failed: LEAVES_FAILED,
        ..Search::default()
    };
    let relayed = send_all(
        &mut connection,
        &store.table(),
        search,
        Instant::now() + RUN_MAX,
    )
    .await;
    let sent = relayed.map_err(|error| chain(&error))?.sent;
    if sent > 0 {
        tracing::info!(sent, "sent what was left in the outbox");
    }
    connection.close().await.map_err(|error| chain(&error))
}
