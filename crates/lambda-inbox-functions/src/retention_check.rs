//! Checks that keys are kept for as long as their messages can be redelivered. A message that is
//! redelivered after its key was pruned would be processed a second time.
//!
//! SQS can redeliver a message until the queue's retention period ends. Moving a message to a
//! dead-letter queue (DLQ) restarts that period on a FIFO queue, whereas a standard DLQ counts from
//! the time of the first send. A redrive restarts the period on every queue. Finally, a message
//! that is received at the last moment may be in flight for up to the maximum visibility timeout.
//!
//! Sources: Amazon SQS Developer Guide, "Setting up dead-letter queue message retention", "Learn
//! how to configure a dead-letter queue redrive" and "Amazon SQS visibility timeout".

use crate::duration::show;
use crate::queues::RETENTION_MAX;
use lambda_inbox_connect::facts::VISIBILITY_MAX;
use lambda_inbox_connect::table::{QUEUES, SOURCE_RETENTION};
use lambda_inbox_store::{Consumer, GRACE, Retention};
use std::time::Duration;

/// How long a source can redeliver a message after its first delivery.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Lifetime {
    /// The consumer that reads the source. If it is `None`, this lifetime applies to every consumer
    /// that has no lifetime of its own.
    pub consumer: Option<Consumer>,
    /// The queue, stream or setting that these durations come from, for use in error messages.
    pub origin: String,
    /// The retention period of the queue or other source.
    pub queue: Duration,
    /// The retention period of the dead-letter queue, or zero if it does not extend the lifetime.
    pub dead_letters: Duration,
}

impl Lifetime {
    /// Returns the sum of both retention periods and the maximum visibility timeout.
    pub fn total(&self) -> Duration {
        self.queue + self.dead_letters + VISIBILITY_MAX
    }

    /// Returns the lifetime to assume if `lifetimes` has no entry for all consumers: that of an SQS
    /// queue with the maximum retention period. This function is public for `inboxctl`.
    #[doc(hidden)]
    pub fn assumed_default(lifetimes: &[Self]) -> Option<Self> {
        let has_default = lifetimes.iter().any(|lifetime| lifetime.consumer.is_none());
        (!has_default).then(|| Self {
            consumer: None,
            origin: format!(
                "assuming the SQS maximum, because neither {QUEUES} nor {SOURCE_RETENTION} applies"
            ),
            queue: RETENTION_MAX,
            dead_letters: Duration::ZERO,
        })
    }
}

/// Checks that keys are kept for as long as their messages can be redelivered. Keys are kept for
/// their retention plus a grace period. Consumers whose keys are not pruned are ignored.
///
/// # Errors
/// Returns [`RetentionTooShort`] for the retention with the largest shortfall.
pub fn check_retention(
    retention: &Retention,
    lifetimes: &[Lifetime],
) -> Result<(), RetentionTooShort> {
    let candidates = lifetimes
        .iter()
        .flat_map(|lifetime| retentions_to_check(retention, lifetime, lifetimes));
    let worst = candidates
        .filter(|candidate| candidate.kept < candidate.needed)
        .max_by_key(|candidate| candidate.needed.saturating_sub(candidate.kept));
    worst.map_or(Ok(()), Err)
}

/// Builds a [`RetentionTooShort`] for each key retention that must cover `lifetime`, without comparing the
/// durations. The caller discards those whose retention is long enough.
fn retentions_to_check(
    retention: &Retention,
    lifetime: &Lifetime,
    all_lifetimes: &[Lifetime],
) -> Vec<RetentionTooShort> {
    let has_own_lifetime = |consumer: &Consumer| {
        all_lifetimes
            .iter()
            .any(|other| other.consumer.as_ref() == Some(consumer))
    };
    let candidate = |consumer: Option<&Consumer>, key_retention: Duration| RetentionTooShort {
        consumer: consumer.cloned(),
        kept: key_retention + GRACE,
        needed: lifetime.total(),
        lifetime: lifetime.clone(),
    };
    match (&lifetime.consumer, retention.pruned_consumers()) {
        (Some(consumer), Some(pruned)) if !pruned.contains(consumer) => Vec::new(),
        (Some(consumer), _) => vec![candidate(Some(consumer), retention.of(consumer))],
        (None, Some(pruned)) => pruned
            .iter()
            .filter(|consumer| !has_own_lifetime(consumer))
            .map(|consumer| {
                let overridden = retention.consumers().find(|(name, _)| *name == consumer);
                candidate(overridden.map(|(name, _)| name), retention.of(consumer))
            })
            .collect(),
        (None, None) => std::iter::once(candidate(None, retention.of_others()))
            .chain(
                retention
                    .consumers()
                    .filter(|(consumer, _)| !has_own_lifetime(consumer))
                    .map(|(consumer, key_retention)| candidate(Some(consumer), key_retention)),
            )
            .collect(),
    }
}

/// The error returned when keys would be pruned while their messages can still be redelivered.
#[derive(Clone, PartialEq, Eq, thiserror::Error)]
pub struct RetentionTooShort {
    /// The consumer that owns the keys, or `None` for the consumers that use the default retention.
    pub consumer: Option<Consumer>,
    /// How long the keys are kept, including the grace period.
    pub kept: Duration,
    /// How long the messages can be redelivered.
    pub needed: Duration,
    /// The lifetime that `needed` comes from.
    pub lifetime: Lifetime,
}

lambda_inbox_connect::debug_is_text!(RetentionTooShort);

impl RetentionTooShort {
    /// Returns the setting that would fix the error, with the shortest retention that is long
    /// enough, such as `LAMBDA_INBOX_RETENTION=28d`.
    pub fn setting(&self) -> String {
        let minimum = show(self.needed.saturating_sub(GRACE));
        match &self.consumer {
            Some(consumer) => format!("LAMBDA_INBOX_RETENTION_PER_CONSUMER={consumer}={minimum}"),
            None => format!("LAMBDA_INBOX_RETENTION={minimum}"),
        }
    }
}

impl std::fmt::Display for RetentionTooShort {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str("keys")?;
        if let Some(consumer) = &self.consumer {
            write!(f, " of {consumer}")?;
        }
        let fix = self.setting();
        write!(
            f,
            " are kept for {} (including a 12h grace period), but their messages can be \
             redelivered for {} ({}: {} in the queue",
            show(self.kept),
            show(self.needed),
            self.lifetime.origin,
            show(self.lifetime.queue),
        )?;
        if !self.lifetime.dead_letters.is_zero() {
            write!(f, ", {} in the DLQ", show(self.lifetime.dead_letters))?;
        }
        write!(
            f,
            ", 12h of visibility timeout), and would then be processed twice; set {fix} or more, \
             or LAMBDA_INBOX_PRUNE_FORCE=on to override this check"
        )
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const DAY: Duration = Duration::from_secs(86_400);

    fn lifetime(consumer: Option<&str>, queue: u32, dead_letters: u32) -> Lifetime {
        Lifetime {
            consumer: consumer.map(|name| Consumer::new(name).unwrap()),
            origin: "orders".into(),
            queue: DAY * queue,
            dead_letters: DAY * dead_letters,
        }
    }

    /// The cases include a queue, a DLQ and a key retention of 14 days each.
    #[test]
    fn a_retention_covers_the_queue_and_the_dead_letters_that_come_back() {
        for (keys, queue, dead_letters, is_enough) in [
            (14, 4, 0, true),
            (14, 14, 0, true),
            (13, 14, 0, false),
            (14, 14, 14, false),
            (27, 14, 14, false),
            (28, 14, 14, true),
            (35, 14, 14, true),
        ] {
            let retention = Retention::new(DAY * keys);
            let checked = check_retention(&retention, &[lifetime(None, queue, dead_letters)]);
            assert_eq!(checked.is_ok(), is_enough, "{keys} {queue} {dead_letters}");
        }
    }

    #[test]
    fn a_consumers_queue_counts_for_that_consumer_alone() {
        let edi = Consumer::new("edi").unwrap();
        let retention = Retention::new(DAY * 4).consumer(edi, DAY * 35);
        let lifetimes = [
            lifetime(Some("payments"), 4, 0),
            lifetime(Some("edi"), 14, 14),
        ];
        assert_eq!(check_retention(&retention, &lifetimes), Ok(()));
        let short = check_retention(&retention, &[lifetime(Some("payments"), 14, 0)]).unwrap_err();
        assert_eq!(short.consumer.unwrap().as_str(), "payments");
    }

    #[test]
    fn a_queue_of_nobody_in_particular_counts_for_every_consumer_without_one() {
        let telemetry = Consumer::new("telemetry").unwrap();
        let retention = Retention::default().consumer(telemetry, DAY);
        let everyone = lifetime(None, 4, 0);
        let short = check_retention(&retention, std::slice::from_ref(&everyone)).unwrap_err();
        assert_eq!(short.consumer.unwrap().as_str(), "telemetry");
        let own = lifetime(Some("telemetry"), 1, 0);
        assert_eq!(check_retention(&retention, &[everyone, own]), Ok(()));
    }

    #[test]
    fn only_the_consumers_that_are_pruned_count() {
        let only = |name| Retention::new(DAY * 4).only([Consumer::new(name).unwrap()]);
        let lifetimes = [
            lifetime(Some("payments"), 4, 0),
            lifetime(Some("edi"), 10, 0),
            lifetime(None, 14, 0),
        ];
        assert_eq!(check_retention(&only("payments"), &lifetimes), Ok(()));
        for (name, setting) in [
            ("edi", "LAMBDA_INBOX_RETENTION_PER_CONSUMER=edi=10d"),
            ("refunds", "LAMBDA_INBOX_RETENTION=14d"),
        ] {
            let short = check_retention(&only(name), &lifetimes).unwrap_err();
            assert_eq!(short.setting(), setting);
        }
    }

    #[test]
    fn the_worst_is_named_with_both_numbers_and_the_variable() {
        let short = check_retention(
            &Retention::new(DAY * 7),
            &[lifetime(None, 10, 0), lifetime(None, 14, 14)],
        );
        let text = short.unwrap_err().to_string();
        for part in [
            "kept for 7d 12h",
            "be redelivered for 28d 12h",
            "14d in the DLQ",
            "LAMBDA_INBOX_RETENTION=28d",
            "LAMBDA_INBOX_PRUNE_FORCE=on",
        ] {
            assert!(text.contains(part), "{text}");
        }
    }
}
