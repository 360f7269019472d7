//! Simulates Lambda's poller, which receives and filters messages, invokes the function, interprets
//! its response, and deletes the successful messages.

use std::collections::HashSet;
use std::time::{Duration, Instant};

use serde_json::Value;

use super::config::InvocationTime;
use super::filter;
use super::receive::{Batch, Received};
use super::report::{Delivery, PollReport, Summary};
use super::response::{BatchFailure, Verdict, has_undocumented_format};
use super::simulator::Simulator;
use crate::consumer::{Consumer, Invocation};
use crate::event::event;
use lambda_inbox_connect::facts::EVENT_BYTES_MAX;

impl Simulator {
    /// Receives one batch of visible messages and invokes the function with it. Returns `None` if
    /// no message is visible, or if none passes the event filters.
    ///
    /// Messages that have reached the maximum receive count are moved to the dead-letter queue,
    /// even if this returns `None`.
    ///
    /// Dropping the future simulates a poller crash, so the received messages are redelivered after
    /// the visibility timeout.
    pub async fn poll_once<C: Consumer>(&mut self, consumer: &mut C) -> Option<PollReport> {
        let received_at = self.now;
        let mut batch = self.receive_filtered();
        if batch.messages.is_empty() {
            return None;
        }
        let delivered: Vec<_> = batch
            .messages
            .iter()
            .map(|message| message.delivery.clone())
            .collect();
        let mut records: Vec<_> = batch
            .messages
            .iter_mut()
            .map(|message| message.record.take())
            .collect();
        if !self.config.batching_window().is_zero() {
            // For a record without message attributes, AWS sends `md5OfMessageAttributes: null`
            // only if the mapping has a batching window. Source: events recorded by LocalStack's
            // tests.
            for record in records.iter_mut().filter_map(Value::as_object_mut) {
                record
                    .entry("md5OfMessageAttributes")
                    .or_insert(Value::Null);
            }
        }
        let invocation = self.invoke(consumer, event(records)).await;
        let verdict = self.interpret(invocation.as_ref(), &delivered);
        let (deleted, returned) = self.delete_successful(&batch.messages, &verdict);
        Some(PollReport {
            received_at,
            delivered,
            invocation,
            verdict,
            deleted,
            returned,
            dead_lettered: batch.dead_lettered,
        })
    }

    /// Polls until the queue is empty or `max_polls` is reached. Polls that receive nothing do not
    /// count towards that limit. If no message is visible, the clock advances until one is.
    ///
    /// Dropping the future simulates a poller crash, as with [`poll_once`](Self::poll_once).
    pub async fn run_until_drained<C: Consumer>(
        &mut self,
        consumer: &mut C,
        max_polls: u64,
    ) -> Summary {
        let mut polls = 0;
        while polls < max_polls && !self.store.is_empty() {
            if self.poll_once(consumer).await.is_some() {
                polls += 1;
            } else if let Some(visible_at) = self.store.next_visible_at(self.now) {
                self.now = visible_at;
            }
        }
        Summary {
            drained: self.store.is_empty(),
            polls,
            stats: self.stats,
        }
    }

    /// Simulates Lambda throttling for the next `polls` polls that receive messages.
    pub fn throttle_next(&mut self, polls: u32) {
        self.throttled_polls += polls;
    }

    /// Receives batches until a message passes the filters or no message is visible. Messages that
    /// do not pass are deleted.
    fn receive_filtered(&mut self) -> Batch {
        let mut batch = Batch::default();
        while batch.messages.is_empty() {
            let received = self.receive_batch(self.config.batch_size, EVENT_BYTES_MAX);
            batch.dead_lettered.extend(received.dead_lettered);
            if received.messages.is_empty() {
                break;
            }
            for message in received.messages {
                if filter::passes(&self.config.filters, &message.record) {
                    batch.messages.push(message);
                } else {
                    self.store.delete(message.sequence);
                    self.stats.filtered += 1;
                }
            }
        }
        batch
    }

    /// Invokes the function and advances the clock by the configured invocation time. Returns
    /// `None` if the poll is throttled.
    async fn invoke<C: Consumer>(&mut self, consumer: &mut C, event: Value) -> Option<Invocation> {
        if self.throttled_polls > 0 {
            self.throttled_polls -= 1;
            self.stats.throttles += 1;
            return None;
        }
        self.stats.invocations += 1;
        let start = Instant::now();
        let invocation = consumer.invoke(event, self.config.function_timeout).await;
        self.now += match self.config.invocation_time {
            InvocationTime::Zero => Duration::ZERO,
            InvocationTime::Measured => start.elapsed(),
            InvocationTime::Fixed(time) => time,
        };
        Some(invocation)
    }

    /// Decides which messages of the batch succeeded, and updates the counters. `invocation` is
    /// `None` if the poll was throttled.
    fn interpret(&mut self, invocation: Option<&Invocation>, deliveries: &[Delivery]) -> Verdict {
        let Some(invocation) = invocation else {
            return Verdict::Failed(BatchFailure::Throttled);
        };
        self.stats.deliveries += deliveries.len() as u64;
        let ids = deliveries
            .iter()
            .map(|delivery| delivery.message_id.as_str())
            .collect();
        let verdict =
            Verdict::from_invocation(invocation, &ids, self.config.report_batch_item_failures);
        match &verdict {
            Verdict::Complete
                if self.config.report_batch_item_failures
                    && has_undocumented_format(invocation) =>
            {
                self.stats.malformed_responses += 1
            }
            Verdict::Complete | Verdict::Failed(BatchFailure::Throttled) => {}
            Verdict::Partial(failed) => self.stats.failures_returned += failed.len() as u64,
            Verdict::Failed(BatchFailure::FunctionError(_)) => self.stats.function_errors += 1,
            Verdict::Failed(BatchFailure::TimedOut) => self.stats.timeouts += 1,
            Verdict::Failed(BatchFailure::Crashed) => self.stats.crashes += 1,
            Verdict::Failed(
                BatchFailure::InvalidJson
                | BatchFailure::Malformed(_)
                | BatchFailure::UnknownIdentifier(_),
            ) => self.stats.malformed_responses += 1,
        }
        verdict
    }

    /// Deletes the messages that succeeded. Returns the ids that were deleted, and the ids that
    /// will be redelivered.
    fn delete_successful(
        &mut self,
        batch: &[Received],
        verdict: &Verdict,
    ) -> (Vec<String>, Vec<String>) {
        let failed: HashSet<&str> = match verdict {
            Verdict::Complete => HashSet::new(),
            Verdict::Partial(failed) => failed.iter().map(String::as_str).collect(),
            Verdict::Failed(_) => batch
                .iter()
                .map(|message| message.delivery.message_id.as_str())
                .collect(),
        };
        let mut deleted = Vec::new();
        let mut returned = Vec::new();
        for message in batch {
            let id = &message.delivery.message_id;
            if !failed.contains(id.as_str()) && self.delete(&message.receipt_handle).is_ok() {
                deleted.push(id.clone());
            } else {
                returned.push(id.clone());
            }
        }
        (deleted, returned)
    }
}
