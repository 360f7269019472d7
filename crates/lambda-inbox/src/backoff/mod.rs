//! Delays the redelivery of failed messages, using either exponential backoff or the delay that the
//! handler requested.
//!
//! Without backoff, SQS redelivers a message after the queue's visibility timeout, so the message
//! can use up its receives and reach the dead-letter queue while a downstream service is still
//! down. This module changes the visibility timeout of each failed message before the response is
//! sent. If that fails, the queue's own timeout applies, and nothing is lost.
//!
//! Backoff is disabled by default on Lambda, because a function without a network route to SQS
//! would wait up to two seconds in each batch that has a message to delay. AWS does not document
//! whether its poller preserves the changed timeouts after a failed invocation.
//!
//! A separate setting makes SQS retry [poison messages](poison) sooner. Their timeouts are changed
//! together with the others.

mod delay;
mod poison;

use self::delay::Backoff;
use crate::batch::Batch;
use crate::record::Record;
use crate::sqs::SQS_UNREACHABLE;
use crate::sqs::redelivery::Redelivery;
use std::sync::Once;
use std::time::Duration;
use tokio::time::{Instant, timeout_at};

/// The total timeout for the SQS requests, which hold up the function's response.
const SQS_REQUEST_TIMEOUT: Duration = Duration::from_secs(2);

/// Sets the visibility timeout of each failed message to its retry delay. Errors are only logged.
pub(crate) async fn set_retry_delays(batch: &Batch) {
    if !batch.is_from_sqs() {
        return;
    }
    let records = &batch.records;
    let redelivery = &batch.settings.redelivery;
    let wants_backoff = |record| Backoff::for_record(record) != Backoff::QueueDefault;
    if redelivery.backoff_max.is_none() && failed_records(records).any(wants_backoff) {
        log_once_that_backoff_is_disabled();
    }
    let Some(arn) = batch.queue_arn() else {
        return;
    };
    if !may_need_visibility_change(records, redelivery) {
        return;
    }
    let latest = Instant::now() + SQS_REQUEST_TIMEOUT;
    let until = batch.deadline.post_commit_until().min(latest);
    let work = async {
        let queue = redelivery.queues.queue(&arn.into())?;
        let config = queue.config().await?;
        let mut timeouts = Vec::new();
        if let Some(max) = redelivery.backoff_max {
            timeouts.extend(delay::visibility_timeouts(records, config, max));
        }
        if let Some(delay) = redelivery.poison_delay {
            timeouts.extend(poison::visibility_timeouts(records, config, delay));
        }
        // If this process polls SQS itself, a heartbeat keeps extending the visibility timeouts.
        // Stop the heartbeat for these messages, or it would overwrite their retry delays.
        #[cfg(feature = "poll")]
        crate::sqs::heartbeat::stop_extending(|receipt| {
            timeouts.iter().any(|(delayed, _)| delayed == receipt)
        })
        .await;
        queue.change_visibility(&timeouts).await
    };
    let reason = match timeout_at(until, work).await {
        Ok(Ok(())) => return,
        Ok(Err(error)) => error.to_string(),
        Err(_) if until < latest => "the function ran out of time".to_owned(),
        Err(_) => SQS_UNREACHABLE.to_owned(),
    };
    tracing::warn!(
        consumer = batch.settings.consumer.as_str(),
        reason,
        "could not set the retry delay of some failed messages, so they will be redelivered after \
         the queue's visibility timeout, not when they should be"
    );
}

/// Returns the records that SQS will redeliver. Records without a receipt handle are left out,
/// because their visibility timeout cannot be changed.
fn failed_records(records: &[Record]) -> impl Iterator<Item = &Record> {
    records.iter().filter(|record| {
        record.needs_redelivery() && record.raw.sqs_message().receipt_handle.is_some()
    })
}

/// Returns whether any message may need its visibility timeout changed. Usually none does, because
/// the first backoff delay is the queue's own timeout.
fn may_need_visibility_change(records: &[Record], redelivery: &Redelivery) -> bool {
    let is_delayed = |record: &Record| match Backoff::for_record(record) {
        Backoff::QueueDefault => false,
        Backoff::Exponential => record.receive_count > 1,
        Backoff::Fixed(_) => true,
    };
    let has_poison = || poison::leading_records(records).next().is_some();
    (redelivery.backoff_max.is_some() && failed_records(records).any(is_delayed))
        || (redelivery.poison_delay.is_some() && has_poison())
}

fn log_once_that_backoff_is_disabled() {
    static LOGGED: Once = Once::new();
    LOGGED.call_once(|| {
        tracing::info!(
            "failed messages are redelivered after the queue's visibility timeout, even if a handler \
             requests another delay: LAMBDA_INBOX_RETRY_PAUSE_MAX_S is not set"
        );
    });
}
