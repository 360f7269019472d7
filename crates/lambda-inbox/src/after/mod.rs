//! What follows a batch, before the response. None of it changes a verdict, and each part has a time limit.

mod failure_log;
mod outbox;
#[cfg(feature = "sqs")]
mod pause;
#[cfg(feature = "sqs")]
mod redelivery;
mod shared_name;

use crate::batch::Batch;

/// Writes the failure log, hides failed messages for their pause, sends what handlers have published, and checks the consumer's name.
pub(crate) async fn run(batch: &Batch) {
    if batch.settings.failure_log {
        failure_log::write(batch).await;
    }
    #[cfg(feature = "sqs")]
    tokio::join!(redelivery::postpone(batch), outbox::send_own(batch));
    #[cfg(not(feature = "sqs"))]
    outbox::send_own(batch).await;
    shared_name::check(batch).await;
}
