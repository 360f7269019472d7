//! The verdicts that are the same on each engine.

use super::Batch;
use crate::handler::HandlerError;
use crate::key::OUTBOX;
use crate::outcome::{Outcome, Verdict, VerdictDetail};
use crate::settings::MismatchPolicy;
use lambda_inbox_connect::chain;
use lambda_inbox_store::{Entry, StoredFingerprint};
use std::sync::atomic::Ordering::Relaxed;
use std::time::Duration;

impl Verdict {
    /// The handler did not end in time.
    pub(crate) fn stopped(batch: &Batch, ran: Duration) -> Self {
        let deadline = &batch.deadline;
        let detail = VerdictDetail::Stopped {
            ran,
            is_excused: batch.turns.excuses_stops(),
        };
        let (ran, why) = (ran.as_secs_f64(), deadline.stop_reason());
        Self::failed(format!("the handler was stopped after {ran:.1} s, {why}")).with_detail(detail)
    }

    /// The time was up before the record could start.
    pub(crate) fn could_not_start(batch: &Batch) -> Self {
        match batch.was_short_of_connections.load(Relaxed) {
            true => Self::not_started(
                "other invocations of this environment held its connections, so it is delivered again; raise \
                 LAMBDA_INBOX_CONNECTIONS, or lower the function's PerExecutionEnvironmentMaxConcurrency",
            ),
            false => Self::no_time(),
        }
    }

    pub(crate) fn duplicate() -> Self {
        Self::new(Outcome::Duplicate, "committed by an earlier delivery")
    }

    /// The key was already committed.
    pub(crate) fn for_existing_key(
        other_body: Option<StoredFingerprint>,
        entry: &Entry,
        policy: MismatchPolicy,
    ) -> Self {
        let Some(other) = other_body else {
            return Self::duplicate();
        };
        let cause = match entry.key.source() {
            OUTBOX => {
                "the sender's handler ran again and published another body; do not resend this \
                 message, or it is booked twice"
            }
            _ => {
                "the producer has changed the message (see may_differ), the key is too coarse, or \
                 its numbers start over (see the mismatch policy)"
            }
        };
        let reason = format!(
            "the same key was committed for another body (fingerprint {other}, this one has {}): {cause}",
            entry.fingerprint
        );
        let verdict = Self::new(Outcome::Mismatch, reason);
        match policy {
            MismatchPolicy::Report => verdict,
            MismatchPolicy::Skip => verdict.with_detail(VerdictDetail::Skipped),
        }
    }

    /// What a handler's error says by itself.
    pub(crate) fn for_handler_error(error: &HandlerError) -> Self {
        let outcome = match error.is_permanent() {
            true => Outcome::Poison,
            false => Outcome::Failed,
        };
        Self {
            retry_delay: error.retry_delay(),
            ..Self::new(outcome, chain(error.error()))
        }
    }

    pub(crate) fn panicked(text: &str) -> Self {
        Self::failed(format!("the handler panicked: {text}")).with_detail(VerdictDetail::HandlerBug)
    }
}
