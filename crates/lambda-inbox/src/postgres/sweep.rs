//! Sweeps the outbox: sends the messages that were left there by a crash or a failure, or published
//! by other applications. A process that polls its queue sweeps in the background, because outside
//! of Lambda there may be no scheduled relay.

use crate::outbox::send_all;
use lambda_inbox_connect::chain;
use lambda_inbox_store::Store;
use lambda_inbox_store::outbox::Search;
use sqlx::Connection;
use std::hash::{BuildHasher, RandomState};
use std::time::Duration;
use tokio::time::{Instant, sleep, timeout};

/// The minimum interval between two sweeps. The actual interval is random and up to twice as long.
/// The jitter varies which process sweeps first. Otherwise, a process that lacks permission to send
/// the messages could always pick them up before the others.
const INTERVAL_MIN_MS: u64 = 10_000;

/// How long one sweep may spend sending messages.
const SWEEP_TIMEOUT: Duration = Duration::from_secs(50);

/// A polling process retries a failed message only after it has been due for this long, so that the
/// scheduled relay can try first. This process may lack a permission that the relay has, and each
/// failed attempt would postpone the message again.
pub(crate) const FAILED_MESSAGE_WAIT: Duration = Duration::from_secs(75);

/// Sweeps the outbox periodically, and never returns. If the future is dropped while it is sending,
/// those messages are sent again later.
pub(crate) async fn sweep(store: Store) {
    let mut previous_reason = None;
    loop {
        let result = timeout(2 * SWEEP_TIMEOUT, sweep_once(&store)).await;
        let reason = result.map_or_else(
            |_| Some("the database does not answer".to_owned()),
            Result::err,
        );
        if reason.is_some() && reason != previous_reason {
            tracing::warn!(
                reason,
                "could not send the outbox messages; if this application publishes nothing, set \
                 LAMBDA_INBOX_SEND_OUTBOX=off"
            );
        }
        previous_reason = reason;
        let jitter_ms = RandomState::new().hash_one(()) % INTERVAL_MIN_MS;
        sleep(Duration::from_millis(INTERVAL_MIN_MS + jitter_ms)).await;
    }
}

/// Sends all due messages on a dedicated connection.
async fn sweep_once(store: &Store) -> Result<(), String> {
    let mut connection = store
        .extra_connection()
        .await
        .map_err(|error| chain(&error))?;
    let search = Search {
        leaves_failed: FAILED_MESSAGE_WAIT,
        ..Search::default()
    };
    let relayed = send_all(
        &mut connection,
        &store.table(),
        search,
        Instant::now() + SWEEP_TIMEOUT,
    )
    .await;
    let sent = relayed.map_err(|error| chain(&error))?.sent;
    if sent > 0 {
        tracing::info!(sent, "sent the messages that were left in the outbox");
    }
    connection.close().await.map_err(|error| chain(&error))
}
