//! When SQS delivers a failed message again: later and later, or when the handler said.
//!
//! Without this, each message comes back after the queue's visibility timeout, and after a few deliveries it is a dead
//! letter, however long the service that it needs is down. We hide the messages for longer before the response is sent. If
//! that fails, the queue's own timeout holds, and nothing is lost.

mod pause;
mod queue;

use self::pause::pauses;
#[cfg(feature = "poll")]
pub(crate) use self::queue::Queue;
use self::queue::Queues;
use crate::batch::Batch;
use crate::batch::prepare::Identity;
use crate::outcome::{Outcome, Verdict};
use crate::record::message::sent_at;
use crate::sqs::NO_WAY;
use std::sync::{Arc, Once};
use std::time::Duration;
use tokio::time::{Instant, timeout_at};

/// How long it may delay the response.
const POSTPONE_MAX: Duration = Duration::from_secs(2);

/// SQS hides a message for 12 hours at most, counted from when it was received.
/// <https://docs.aws.amazon.com/AWSSimpleQueueService/latest/APIReference/API_ChangeMessageVisibility.html>
const PAUSE_MAX: Duration = Duration::from_secs(11 * 60 * 60);

/// The settings, and what is known about the queues.
pub(crate) struct Redelivery {
    pause_max: Duration,
    queues: Queues,
}

impl Redelivery {
    /// `None` if SQS cannot hide a message for so long, or for less than a second.
    pub(crate) fn new(pause_max: Duration) -> Option<Self> {
        let possible = Duration::from_secs(1)..=PAUSE_MAX;
        possible.contains(&pause_max).then(|| Self {
            pause_max,
            queues: Queues::default(),
        })
    }
}

/// A message that SQS will deliver again.
pub(crate) struct Reported {
    /// What SQS knows this delivery by.
    receipt: String,
    /// How often it has been delivered before.
    earlier: u32,
    /// How long it has been in the queue.
    age: Duration,
    /// The message group, on FIFO queues only.
    group: Option<Arc<str>>,
    wish: Wish,
}

/// When a message should come back.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Wish {
    /// After the queue's visibility timeout.
    AsTheQueueSays,
    /// Later each time.
    Later,
    /// After the pause that the handler asked for.
    After(Duration),
}

impl Reported {
    /// `None` if SQS will not deliver the message again, or cannot be told about it.
    pub(crate) fn new(identity: &Identity, verdict: &Verdict) -> Option<Self> {
        let record = identity.record.as_ref()?;
        let receipt = record.receipt_handle.clone()?;
        verdict.is_reported().then(|| Self {
            receipt,
            earlier: identity.receive_count().saturating_sub(1),
            age: sent_at(record)
                .and_then(|at| at.elapsed().ok())
                .unwrap_or_default(),
            group: identity.group.clone(),
            wish: Wish::of(verdict),
        })
    }
}

impl Wish {
    fn of(verdict: &Verdict) -> Self {
        match (verdict.retry_pause, verdict.outcome) {
            (Some(pause), _) => Self::After(pause),
            (None, Outcome::Failed) => Self::Later,
            (None, Outcome::NotStarted) if verdict.is_outage() => Self::Later,
            // Another process can have it now.
            #[cfg(feature = "poll")]
            (None, Outcome::NotStarted) if crate::poll::is_stopping() => {
                Self::After(Duration::ZERO)
            }
            // Poison and mismatches need not stay longer in the queue, nor hold up their group. The others did not fail
            // themselves.
            (None, _) => Self::AsTheQueueSays,
        }
    }
}

/// Hides failed messages for as long as each should wait.
pub(crate) async fn postpone(batch: &Batch<'_>) {
    let reported = batch.reported();
    let Some(redelivery) = &batch.settings.redelivery else {
        if reported
            .iter()
            .any(|message| message.wish != Wish::AsTheQueueSays)
        {
            say_once_that_it_is_off();
        }
        return;
    };
    // Most often there is nothing to do: SQS itself sees to the second delivery.
    let is_needed = |message: &Reported| match message.wish {
        Wish::AsTheQueueSays => false,
        Wish::Later => message.earlier > 0,
        Wish::After(_) => true,
    };
    let (Some(arn), true) = (&batch.queue_arn, reported.iter().any(is_needed)) else {
        return;
    };
    let latest = Instant::now() + POSTPONE_MAX;
    let until = batch.deadline.answer_until().min(latest);
    let work = async {
        let queue = redelivery.queues.queue(arn)?;
        let pauses = pauses(reported, queue.rules().await?, redelivery.pause_max);
        #[cfg(feature = "poll")]
        crate::poll::let_go(|receipt| pauses.iter().any(|(it, _)| it == receipt)).await;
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
