//! A record gets its key, or the reason why it cannot run.

use super::Record;
use crate::deadline::Deadline;
use crate::envelope::{ContentError, ResolveError, Unwrapped, is_s3_test_event, unwrap};
use crate::key::{Weak, by_message_id, lasting_id_time};
use crate::metrics;
use crate::outcome::Verdict;
use crate::settings::{S3TestEvents, Settings};
use crate::source::decode::DecodeError;
use futures_util::future::join_all;
use lambda_inbox_connect::chain;
use lambda_inbox_store::{Entry, Fingerprint, Layout, Status};
use std::sync::Arc;
use tokio::time::timeout_at;

/// How many offloaded bodies are fetched at once.
const FETCHES_MAX: usize = 8;

/// Each copy of such a message has another send time, so a time-ordered table would book each one.
const NO_TIME_IN_THE_ID: &str = "the attribute inbox-id holds no send time, which the time-ordered layout needs: take the \
     keyed layout, or let the sender publish with a fresh id (see \"A time-ordered receiver\" in docs/guide/outbox-ids.md)";

/// Gives each record its key, or a refusal. Waits only for bodies that are stored in S3.
pub(crate) async fn assign_keys(records: &mut [Record], settings: &Settings, deadline: &Deadline) {
    let mut has_warned = false;
    for some in records.chunks_mut(FETCHES_MAX) {
        let found = join_all(some.iter_mut().map(|it| it.find_key(settings, deadline))).await;
        for (record, found) in some.iter_mut().zip(found) {
            match found {
                Ok(None) => {}
                Ok(Some(weak)) => {
                    let consumer = settings.consumer.as_str();
                    metrics::increment(metrics::WEAK_IDS, consumer);
                    if !std::mem::replace(&mut has_warned, true) {
                        tracing::warn!(consumer, message_id = record.id(), "{}", weak.advice());
                    }
                }
                Err(rejection) => record.rejection = Some(rejection),
            }
        }
    }
}

impl Record {
    /// Sets the content and the entry. Returns why the producer's id could not be the key, if so.
    async fn find_key(
        &mut self,
        settings: &Settings,
        deadline: &Deadline,
    ) -> Result<Option<Weak>, Verdict> {
        let id = self.id().and(self.raw.message_id.clone());
        let id = id.ok_or_else(|| Verdict::poison(DecodeError::NoMessageId))?;
        if let Some(rejection) = self.rejection.take() {
            return Err(rejection);
        }
        self.check_layout(settings).map_err(Verdict::poison)?;
        let is_ignored = settings.s3_test_events == S3TestEvents::Ignore
            && self.body().is_some_and(is_s3_test_event);
        let (found, status) = if let Some(keyed) = self.key_without_handler.take() {
            (*keyed, Status::Ignored)
        } else if is_ignored {
            // The key strategy's field is not in S3's test message. Each queue may get a copy, so we key by MessageId.
            (
                by_message_id(&self.raw).map_err(Verdict::poison)?,
                Status::Ignored,
            )
        } else {
            *Arc::make_mut(&mut self.content) = self.remove_envelopes(settings, deadline).await?;
            let found = settings.key.key(&self.raw, &self.content);
            let found = found.map_err(|error| self.unexpected(&error.to_string(), settings))?;
            (found, Status::Processed)
        };
        if settings.table.layout == Layout::TimeOrdered && lasting_id_time(&found.key).is_some() {
            return Err(Verdict::poison(NO_TIME_IN_THE_ID));
        }
        let body = self.body().unwrap_or_default();
        let of_body = || match self.raw.binary_body() {
            Some(bytes) => Fingerprint::of_bytes(bytes),
            None => Fingerprint::of_body_without(body, &settings.may_differ),
        };
        let fingerprint = found.fingerprint.unwrap_or_else(of_body);
        self.entry = Some(Arc::new(Entry {
            consumer: settings.consumer.clone(),
            key: found.key,
            sent_at: found.sent_at.or(self.raw.sent_at),
            status,
            fingerprint: match settings.one_flush {
                true => fingerprint.for_one_flush(),
                false => fingerprint,
            },
            transport_message_id: id,
            legacy: found.legacy,
        }));
        Ok(found.weak)
    }

    /// A time-ordered table identifies rows by key and send time, so the record needs a send time that never changes. SQS
    /// changes it when it moves a FIFO message to its dead-letter queue.
    /// <https://docs.aws.amazon.com/AWSSimpleQueueService/latest/SQSDeveloperGuide/sqs-dead-letter-queues.html>
    fn check_layout(&self, settings: &Settings) -> Result<(), &'static str> {
        if settings.table.layout != Layout::TimeOrdered {
            Ok(())
        } else if self.group.is_some() && self.raw.is_from_sqs() {
            Err(
                "the time-ordered layout is for standard queues; take the keyed layout for FIFO queues",
            )
        } else if self.raw.sent_at.is_none() {
            Err("the record has no SentTimestamp, which the time-ordered layout needs")
        } else {
            Ok(())
        }
    }

    async fn remove_envelopes(
        &self,
        settings: &Settings,
        deadline: &Deadline,
    ) -> Result<Unwrapped, Verdict> {
        let unwrapped = unwrap(&self.raw, &settings.envelopes, settings.resolver.as_ref());
        let unwrapped = match settings.resolver {
            None => Ok(unwrapped.await),
            Some(_) => timeout_at(deadline.before_handler(), unwrapped).await,
        };
        let unwrapped = unwrapped
            .map_err(|_| Verdict::failed("its offloaded payload was not fetched in time"))?;
        unwrapped.map_err(|error| {
            let id = self.id().unwrap_or_default();
            let reason = format!("message {id}: {}", chain(&error));
            match error {
                // The body may be there next time.
                ContentError::Resolve(ResolveError::Fetch(_)) => Verdict::failed(reason),
                ContentError::Resolve(ResolveError::Bucket(_)) | ContentError::Envelope(_) => {
                    Verdict::poison(reason)
                }
            }
        })
    }
}
