//! Keeps extending the messages' visibility timeout while a polling process works on their batch.
//!
//! This includes messages that have already committed, because another consumer could otherwise
//! receive them before they are deleted. Lambda needs no heartbeat, because there the queue's
//! visibility timeout is at least as long as the function's timeout.

use crate::sqs::Queue;
use std::time::Duration;
use tokio::sync::Mutex;
use tokio::time::sleep;

/// How often the visibility timeout is extended. This is a third of the shortest timeout that a
/// polling process sets.
const HEARTBEAT_INTERVAL: Duration = Duration::from_secs(10);

/// The delay before a failed extension is retried.
const RETRY_DELAY: Duration = Duration::from_secs(3);

/// The receipt handles of the messages whose visibility timeout is being extended. The poller adds
/// them, and the inbox removes a handle when it sets a retry delay. The list is a static because
/// the user's tower layers sit between the poller and the inbox.
static EXTENDED_RECEIPTS: Mutex<Vec<String>> = Mutex::const_new(Vec::new());

/// Runs `work`, and keeps the messages with these receipt handles invisible until it ends. The work
/// includes the user's layers, fetching bodies from S3, the handlers, and sending the outbox.
pub(crate) async fn extend_during<T>(
    queue: &Queue,
    receipts: Vec<String>,
    work: impl Future<Output = T>,
) -> T {
    EXTENDED_RECEIPTS.lock().await.extend_from_slice(&receipts);
    let output = tokio::select! {
        output = work => output,
        () = extend_periodically(queue, &receipts) => unreachable!("the heartbeat never ends"),
    };
    stop_extending(|receipt| receipts.contains(receipt)).await;
    output
}

/// Stops extending the visibility timeout of the messages whose receipt handle matches.
///
/// If an extension is in flight, this waits for it, because it could otherwise overwrite the
/// timeout that the caller sets next.
pub(crate) async fn stop_extending(should_stop: impl Fn(&String) -> bool) {
    EXTENDED_RECEIPTS
        .lock()
        .await
        .retain(|receipt| !should_stop(receipt));
}

/// Extends the visibility timeouts at regular intervals, and never returns.
async fn extend_periodically(queue: &Queue, receipts: &[String]) {
    let mut delay = HEARTBEAT_INTERVAL;
    loop {
        sleep(delay).await;
        let extension = async {
            let timeout = queue.processing_visibility_timeout().await?;
            let extended = EXTENDED_RECEIPTS.lock().await;
            let active = receipts.iter().filter(|receipt| extended.contains(receipt));
            let timeouts: Vec<_> = active.map(|receipt| (receipt.clone(), timeout)).collect();
            queue.change_visibility(&timeouts).await
        };
        delay = HEARTBEAT_INTERVAL;
        if let Err(error) = extension.await {
            let reason = error.to_string();
            tracing::warn!(
                reason,
                "could not extend the visibility timeout, so messages in progress may be \
                 delivered again"
            );
            delay = RETRY_DELAY;
        }
    }
}
