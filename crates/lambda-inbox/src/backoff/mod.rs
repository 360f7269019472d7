//! When SQS delivers a failed message again: later and later, or when the handler said.
//!
//! Without this, each message comes back after the queue's visibility timeout, and after a few deliveries it is a dead
//! letter, however long the service that it needs is down. We hide the messages for longer before the response is sent. If
//! that fails, the queue's own timeout holds, and nothing is lost.
//!
//! It is off by default on Lambda, because a network without a way to SQS would wait two seconds in each failing batch. AWS does
//! not document whether its poller keeps our pauses after a failed invocation.

mod delay;

use self::delay::{Wish, pauses};
use crate::batch::Batch;
use crate::record::Record;
use crate::sqs::NO_WAY;
use std::sync::Once;
use std::time::Duration;
use tokio::time::{Instant, timeout_at};

/// How long it may delay the response.
const POSTPONE_MAX: Duration = Duration::from_secs(2);

/// Hides failed messages for as long as each should wait.
pub(crate) async fn apply_backoff(batch: &Batch) {
    if !batch.is_from_sqs() {
        return;
    }
    let records = batch.records.iter();
    let mut failed =
        records.filter(|it| it.needs_redelivery() && it.raw.sqs_message().receipt_handle.is_some());
    let Some(redelivery) = &batch.settings.redelivery else {
        if failed.any(|record| Wish::of(record) != Wish::AsTheQueueSays) {
            say_once_that_it_is_off();
        }
        return;
    };
    // Most often there is nothing to do: SQS itself sees to the second delivery.
    let is_needed = |record: &Record| match Wish::of(record) {
        Wish::AsTheQueueSays => false,
        Wish::Later => record.receive_count > 1,
        Wish::After(_) => true,
    };
    let (Some(arn), true) = (batch.queue_arn(), failed.any(is_needed)) else {
        return;
    };
    let latest = Instant::now() + POSTPONE_MAX;
    let until = batch.deadline.response_until().min(latest);
    let work = async {
        let queue = redelivery.queues.queue(&arn.into())?;
        let pauses = pauses(&batch.records, queue.rules().await?, redelivery.pause_max);
        #[cfg(feature = "poll")]
        crate::sqs::hidden::let_go(|receipt| pauses.iter().any(|(it, _)| it == receipt)).await;
        queue.hide(&pauses).await
    };
    let reason = match timeout_at(until, work).await {
        Ok(Ok(())) => return,
        Ok(Err(error)) => error.to_string(),
        Err(_) if until < latest => "the function's time was up".to_owned(),
        Err(_) => NO_WAY.to_owned(),
    };
    tracing::warn!(
        consumer = batch.settings.consumer.as_str(),
        reason,
        "some failed messages come back after the queue's visibility timeout, not when they should"
    );
}

fn say_once_that_it_is_off() {
    static SAID: Once = Once::new();
    SAID.call_once(|| {
        tracing::info!(
            "failed messages come back after the queue's visibility timeout, whatever a handler asks for: \
             LAMBDA_INBOX_RETRY_PAUSE_MAX_S is not set"
        );
    });
}
