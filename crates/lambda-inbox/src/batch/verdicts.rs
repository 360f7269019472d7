//! Constructors for the verdicts (outcomes with their reasons) that Postgres, DynamoDB and Redis
//! have in common.

use super::Batch;
use crate::handler::HandlerError;
use crate::key::OUTBOX_SOURCE;
use crate::outcome::{Outcome, Verdict, VerdictDetail};
use crate::settings::MismatchPolicy;
use lambda_inbox_connect::chain;
use lambda_inbox_store::{Entry, StoredFingerprint};
use std::sync::atomic::Ordering::Relaxed;
use std::time::Duration;

impl Verdict {
    /// Returns the verdict for a handler that was stopped. `running_time` is how long it had been
    /// running.
    pub(crate) fn stopped(batch: &Batch, running_time: Duration) -> Self {
        let detail = VerdictDetail::Stopped {
            running_time,
            is_exempt_from_parking: batch.timekeeper.exempts_stops_from_parking(),
        };
        let seconds = running_time.as_secs_f64();
        let cause = batch.deadline.stop_reason();
        let reason = format!("the handler was stopped after {seconds:.1} s, {cause}");
        Self::failed(reason).with_detail(detail)
    }

    /// Returns the verdict for a record that had not started when the time ran out. If the batch
    /// was short of connections, the reason says so.
    pub(crate) fn could_not_start(batch: &Batch) -> Self {
        if batch.was_short_of_connections.load(Relaxed) {
            Self::not_started(
                "other invocations in this execution environment were using the connections, so \
                 the message will be redelivered; raise LAMBDA_INBOX_CONNECTIONS, or lower the \
                 function's PerExecutionEnvironmentMaxConcurrency",
            )
        } else {
            Self::too_late_to_start()
        }
    }

    pub(crate) fn duplicate() -> Self {
        Self::new(Outcome::Duplicate, "committed by an earlier delivery")
    }

    /// Returns the verdict for a record whose key has already committed. It is a mismatch if
    /// `other_body` holds the fingerprint of a different body, and a duplicate otherwise.
    pub(crate) fn for_existing_key(
        other_body: Option<StoredFingerprint>,
        entry: &Entry,
        policy: MismatchPolicy,
    ) -> Self {
        let Some(stored) = other_body else {
            return Self::duplicate();
        };
        let cause = match entry.key.source() {
            OUTBOX_SOURCE => {
                "the sender's handler ran again and published another body; do not resend this \
                 message, or it will be processed twice"
            }
            _ => {
                "the producer has changed the message (see may_differ) or reused an id, or the key \
                 is not specific enough: two tenants with the same id need a scope (see scope_at)"
            }
        };
        let reason = format!(
            "the same key was committed for another body (fingerprint {stored}, this one has {}): \
             {cause}",
            entry.fingerprint
        );
        let verdict = Self::new(Outcome::Mismatch, reason);
        match policy {
            MismatchPolicy::Report => verdict,
            MismatchPolicy::Skip => verdict.with_detail(VerdictDetail::Skipped),
        }
    }

    /// Returns the verdict for a handler's error, regardless of the state of its transaction.
    pub(crate) fn for_handler_error(error: &HandlerError) -> Self {
        let outcome = if error.is_permanent() {
            Outcome::Poison
        } else {
            Outcome::Failed
        };
        Self {
            retry_delay: error.retry_delay(),
            ..Self::new(outcome, chain(error.error()))
        }
    }

    pub(crate) fn panicked(message: &str) -> Self {
        let reason = format!("the handler panicked: {message}");
        Self::failed(reason).with_detail(VerdictDetail::HandlerBug)
    }
}
