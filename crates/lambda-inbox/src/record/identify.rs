//! Assigns a key to each record, or rejects the record if it cannot have one.

use super::Record;
use crate::deadline::Deadline;
use crate::envelope::{ContentError, ResolveError, Unwrapped, is_s3_test_event, unwrap};
use crate::key::{WeakId, key_from_message_id, lasting_id_time};
use crate::metrics;
use crate::outcome::Verdict;
use crate::settings::{S3TestEvents, Settings};
use crate::source::decode::DecodeError;
use futures_util::future::join_all;
use lambda_inbox_connect::chain;
use lambda_inbox_store::{Entry, Fingerprint, Layout, Status};
use std::sync::Arc;
use tokio::time::timeout_at;

/// The maximum number of offloaded bodies that are fetched from S3 concurrently.
const CONCURRENT_FETCHES_MAX: usize = 8;

/// The rejection reason for an outbox message whose id contains no send time. Such a message has a
/// different `SentTimestamp` each time that the outbox resends it, so an inbox with the
/// time-ordered layout would not detect the duplicates.
const MISSING_SEND_TIME_REASON: &str = "the attribute inbox-id contains no send time, which the \
     time-ordered layout needs: use the keyed layout, or have the sender publish with a fresh id \
     or, in Rust, set LAMBDA_INBOX_OUTBOX_IDS=dated (see \
     docs/guide/rust.md#options-for-high-volumes)";

/// Sets each record's `entry`, which contains its key, or its `rejection` if no key can be
/// assigned.
///
/// The only I/O is fetching bodies that are stored in S3. Each [unusable producer id](WeakId) is
/// counted in a metric, but only the first one in the batch is logged.
pub(crate) async fn assign_keys(records: &mut [Record], settings: &Settings, deadline: &Deadline) {
    let mut has_warned = false;
    for chunk in records.chunks_mut(CONCURRENT_FETCHES_MAX) {
        let assignments = chunk
            .iter_mut()
            .map(|record| record.assign_key(settings, deadline));
        let results = join_all(assignments).await;
        for (record, result) in chunk.iter_mut().zip(results) {
            match result {
                Ok(None) => {}
                Ok(Some(weak)) => {
                    let consumer = settings.consumer.as_str();
                    metrics::increment(metrics::WEAK_IDS, consumer);
                    if !has_warned {
                        has_warned = true;
                        tracing::warn!(consumer, message_id = record.id(), "{}", weak.advice());
                    }
                }
                Err(rejection) => record.rejection = Some(rejection),
            }
        }
    }
}

impl Record {
    /// Removes the envelopes, finds the key, and sets `content` and `entry`. If the producer's id
    /// was unusable, for example all zeros, and another key was used instead, returns the reason.
    ///
    /// # Errors
    /// The verdict that rejects the record. If the record had already been rejected, that verdict
    /// is returned.
    async fn assign_key(
        &mut self,
        settings: &Settings,
        deadline: &Deadline,
    ) -> Result<Option<WeakId>, Verdict> {
        // `id()` returns `None` for a blank id. The value is taken from `raw.message_id`, because
        // cloning that `Arc` avoids copying the string.
        let Some(message_id) = self.id().and(self.raw.message_id.clone()) else {
            return Err(Verdict::poison(DecodeError::NoMessageId));
        };
        if let Some(rejection) = self.rejection.take() {
            return Err(rejection);
        }
        self.check_layout(settings).map_err(Verdict::poison)?;

        let is_ignored_test_event = settings.s3_test_events == S3TestEvents::Ignore
            && self.body().is_some_and(is_s3_test_event);
        let (found_key, status) = if let Some(found_key) = self.probe_key.take() {
            (*found_key, Status::Ignored)
        } else if is_ignored_test_event {
            // S3's test message lacks the field that the key strategy reads, and every queue may
            // receive a copy of it, so it is keyed by its MessageId.
            let found_key = key_from_message_id(&self.raw).map_err(Verdict::poison)?;
            (found_key, Status::Ignored)
        } else {
            *Arc::make_mut(&mut self.content) = self.remove_envelopes(settings, deadline).await?;
            let found_key = settings
                .key_strategy
                .extract_key(&self.raw, &self.content)
                .map_err(|error| self.unexpected_body_verdict(&error.to_string(), settings))?;
            (found_key, Status::Processed)
        };
        // An id generated with `OutboxIds::Lasting` contains a timestamp, but not the send time
        // that the time-ordered layout needs.
        if settings.table.layout == Layout::TimeOrdered && lasting_id_time(&found_key.key).is_some()
        {
            return Err(Verdict::poison(MISSING_SEND_TIME_REASON));
        }

        // The fingerprint is a hash of the body. It distinguishes a duplicate from a different
        // message that has the same key.
        let body = self.body().unwrap_or_default();
        let body_fingerprint = || match self.raw.binary_body() {
            Some(bytes) => Fingerprint::of_bytes(bytes),
            None => Fingerprint::of_body_without(body, &settings.may_differ),
        };
        let mut fingerprint = found_key.fingerprint.unwrap_or_else(body_fingerprint);
        if settings.one_flush {
            fingerprint = fingerprint.for_one_flush();
        }
        self.entry = Some(Arc::new(Entry {
            consumer: settings.consumer.clone(),
            key: found_key.key,
            sent_at: found_key.sent_at.or(self.raw.sent_at),
            status,
            fingerprint,
            transport_message_id: message_id,
            legacy: found_key.legacy,
        }));
        self.call_scope = found_key.scope_from_message;
        self.detects_resends = found_key.detects_resends;
        Ok(found_key.weak)
    }

    /// Checks that the record can be stored in the table's layout.
    ///
    /// A time-ordered table identifies a row by key and send time, so it needs a send time that
    /// never changes. SQS changes it when it moves a FIFO message to the dead-letter queue.
    /// <https://docs.aws.amazon.com/AWSSimpleQueueService/latest/SQSDeveloperGuide/sqs-dead-letter-queues.html>
    fn check_layout(&self, settings: &Settings) -> Result<(), &'static str> {
        if settings.table.layout != Layout::TimeOrdered {
            return Ok(());
        }
        let is_fifo = self.group.is_some() && self.raw.is_from_sqs();
        if is_fifo {
            return Err(
                "the time-ordered layout is for standard queues; use the keyed layout for FIFO \
                 queues",
            );
        }
        if self.raw.sent_at.is_none() {
            return Err("the record has no SentTimestamp, which the time-ordered layout needs");
        }
        Ok(())
    }

    /// Returns the body without the declared envelopes. If a payload resolver is set, an offloaded
    /// body is fetched from S3, within the deadline.
    async fn remove_envelopes(
        &self,
        settings: &Settings,
        deadline: &Deadline,
    ) -> Result<Unwrapped, Verdict> {
        let unwrapping = unwrap(&self.raw, &settings.envelopes, settings.resolver.as_ref());
        let result = match settings.resolver {
            // Without a resolver there is no I/O, so no timer is needed.
            None => unwrapping.await,
            Some(_) => timeout_at(deadline.pre_handler_until(), unwrapping)
                .await
                .map_err(|_| Verdict::failed("fetching the offloaded payload timed out"))?,
        };
        result.map_err(|error| {
            let id = self.id().unwrap_or_default();
            let reason = format!("message {id}: {}", chain(&error));
            match error {
                // The fetch may succeed when the message is redelivered.
                ContentError::Resolve(ResolveError::Fetch(_)) => Verdict::failed(reason),
                ContentError::Resolve(ResolveError::Bucket(_)) | ContentError::Envelope(_) => {
                    Verdict::poison(reason)
                }
            }
        })
    }
}
