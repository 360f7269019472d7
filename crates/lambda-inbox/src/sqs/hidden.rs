//! Hides the messages of a batch for as long as it runs, also those that are done: they can be deleted only while they are hidden.
//! Lambda needs no such thing, because there the queue's timeout is longer than the function's.

use crate::sqs::Queue;
use std::time::Duration;
use tokio::sync::Mutex;
use tokio::time::sleep;

/// A third of the shortest time for which messages are hidden.
const HIDE_AGAIN: Duration = Duration::from_secs(10);

/// The pause after SQS did not answer.
const TRY_AGAIN: Duration = Duration::from_secs(3);

/// The receipts of the messages that are kept hidden. A static, because the user's layers are between the poller and the inbox.
static KEPT: Mutex<Vec<String>> = Mutex::const_new(Vec::new());

/// Keeps messages hidden during all of the work: the user's layers, bodies that are fetched, handlers, and the outbox.
pub(crate) async fn during<T>(
    queue: &Queue,
    receipts: Vec<String>,
    work: impl Future<Output = T>,
) -> T {
    KEPT.lock().await.extend_from_slice(&receipts);
    let done = tokio::select! {
        done = work => done,
        () = keep(queue, &receipts) => unreachable!("it never returns"),
    };
    let_go(|receipt| receipts.contains(receipt)).await;
    done
}

/// Stops hiding some messages. It waits for a request that is on its way, which would else override the next one.
pub(crate) async fn let_go(is_meant: impl Fn(&String) -> bool) {
    KEPT.lock().await.retain(|receipt| !is_meant(receipt));
}

async fn keep(queue: &Queue, receipts: &[String]) {
    let mut pause = HIDE_AGAIN;
    loop {
        sleep(pause).await;
        let hide = async {
            let time = queue.hidden_at_work().await?;
            let kept = KEPT.lock().await;
            let mine = receipts.iter().filter(|it| kept.contains(it));
            let mine: Vec<_> = mine.map(|it| (it.clone(), time)).collect();
            queue.hide(&mine).await
        };
        pause = HIDE_AGAIN;
        if let Err(error) = hide.await {
            let reason = error.to_string();
            tracing::warn!(reason, "messages that still run may be delivered again");
            pause = TRY_AGAIN;
        }
    }
}
