//! Calculates how long to wait before each failed message is redelivered.

use crate::outcome::Outcome;
use crate::record::Record;
use crate::sqs::QueueConfig;
use crate::sqs::redelivery::{BACKOFF_RECEIVES_FIFO, RETRY_DELAY_MAX};
use std::collections::HashMap;
use std::hash::{DefaultHasher, Hash, Hasher};
use std::time::Duration;

/// The delay is multiplied by this factor with each receive. The first delay is the queue's
/// visibility timeout.
const GROWTH_FACTOR: u32 = 4;

/// Each delay is shortened at random by up to this percentage, so that messages that failed
/// together are not all redelivered at once.
const JITTER_PERCENT_MAX: u32 = 25;

/// Backoff lets a FIFO message reach the DLQ by this age, because it blocks its group until then.
const FIFO_AGE_MAX: Duration = Duration::from_secs(6 * 86_400);

/// Determines how long to wait before a message is redelivered.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Backoff {
    /// The queue's visibility timeout.
    QueueDefault,
    /// A delay that grows with the receive count.
    Exponential,
    /// The delay that the handler asked for, or zero if the process is stopping.
    Fixed(Duration),
}

impl Backoff {
    /// Chooses the backoff based on the record's verdict.
    pub(super) fn for_record(record: &Record) -> Self {
        let Some(verdict) = record.verdict.get() else {
            return Self::QueueDefault;
        };
        if record.group.is_some() && record.receive_count >= BACKOFF_RECEIVES_FIFO {
            return Self::QueueDefault;
        }
        match (verdict.retry_delay, verdict.outcome) {
            (Some(delay), _) => Self::Fixed(delay),
            (None, Outcome::Failed) => Self::Exponential,
            (None, Outcome::NotStarted) if verdict.is_outage() => Self::Exponential,
            // This process is stopping, so make the message visible to other consumers immediately.
            #[cfg(feature = "poll")]
            (None, Outcome::NotStarted) if crate::process::stop::is_stopping() => {
                Self::Fixed(Duration::ZERO)
            }
            // A poison message or a mismatch (a known key with a different body) can never succeed,
            // so a longer delay would only hold up its FIFO group. The remaining outcomes need no
            // backoff, because the message itself did not fail.
            (None, _) => Self::QueueDefault,
        }
    }
}

/// Returns the receipt handle and the new visibility timeout of each failed message, except for
/// those that keep the queue's own timeout. `exponential_max` limits only the exponential backoff.
///
/// SQS delivers no later message of a FIFO group while an earlier one is invisible, so the whole
/// group gets the same delay as its first failed message.
pub(super) fn visibility_timeouts(
    records: &[Record],
    queue: QueueConfig,
    exponential_max: Duration,
) -> Vec<(String, Duration)> {
    let mut group_delays = HashMap::new();
    let failed = records.iter().filter(|record| record.needs_redelivery());
    let timeouts = failed.filter_map(|record| {
        let receipt = record.raw.sqs_message().receipt_handle.clone()?;
        let own_delay = || {
            let desired = desired_delay(record, queue.visibility_timeout, exponential_max)?;
            Some(desired.min(longest_safe_delay(record, queue)))
        };
        let delay = match &record.group {
            Some(group) => *group_delays.entry(group).or_insert_with(own_delay),
            None => own_delay(),
        };
        Some((receipt, delay?))
    });
    timeouts.collect()
}

/// Returns the longest delay that still lets a message reach the dead-letter queue in time.
///
/// SQS silently deletes a message at the end of the retention period, so a delay must leave time
/// for the remaining receives. A message from a standard queue keeps its age when it moves to the
/// dead-letter queue. The last quarter of the period is therefore reserved, which gives operators
/// time to react before the message expires there.
fn longest_safe_delay(record: &Record, queue: QueueConfig) -> Duration {
    let Some(receives_max) = queue.receives_max else {
        return RETRY_DELAY_MAX;
    };
    let age = record.raw.sent_at.and_then(|sent| sent.elapsed().ok());
    let age = age.unwrap_or_default();
    let receives_left = receives_max.saturating_sub(record.receive_count - 1);
    let time_needed = queue.visibility_timeout.saturating_mul(receives_left);
    let mut age_max = queue.retention / 4 * 3;
    if record.group.is_some() {
        age_max = age_max.min(FIFO_AGE_MAX);
    }
    let spare_time = age_max.saturating_sub(age).saturating_sub(time_needed);
    // A message that is already old when it first fails may have no spare time. It should still
    // back off, so allow it a quarter of its remaining retention period, divided evenly among its
    // receives.
    let fallback_limit = queue.retention.saturating_sub(age) / 4 / receives_max.max(1);
    spare_time.max(fallback_limit).max(queue.visibility_timeout)
}

/// Returns a record's delay before it is limited by the retention period, or `None` to keep the
/// queue's visibility timeout.
fn desired_delay(
    record: &Record,
    queue_timeout: Duration,
    exponential_max: Duration,
) -> Option<Duration> {
    let earlier_receives = record.receive_count - 1;
    match Backoff::for_record(record) {
        Backoff::Fixed(delay) => Some(delay.min(RETRY_DELAY_MAX)),
        Backoff::Exponential if earlier_receives > 0 => {
            // The receipt handle differs in each delivery, so its hash serves as a random number.
            let mut hasher = DefaultHasher::new();
            record.raw.sqs_message().receipt_handle.hash(&mut hasher);
            let jitter_percent = hasher.finish() % u64::from(JITTER_PERCENT_MAX + 1);
            let jitter_percent = u32::try_from(jitter_percent).unwrap_or_default();
            let growth = GROWTH_FACTOR.saturating_pow(earlier_receives);
            let delay = queue_timeout.saturating_mul(growth).min(exponential_max);
            let delay = delay * (100 - jitter_percent) / 100;
            // A delay below the queue's timeout would move messages to the DLQ sooner.
            Some(delay.max(queue_timeout).min(RETRY_DELAY_MAX))
        }
        Backoff::Exponential | Backoff::QueueDefault => None,
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::outcome::Verdict;
    use aws_lambda_events::sqs::SqsMessage;
    use std::sync::Arc;
    use std::time::SystemTime;

    const TIMEOUT: Duration = Duration::from_secs(180);
    const HOUR: Duration = Duration::from_secs(3600);

    fn reported(receipt: &str, earlier: u32, backoff: Backoff) -> Record {
        let mut raw = SqsMessage::default();
        raw.receipt_handle = Some(receipt.to_owned());
        raw.attributes
            .insert("ApproximateReceiveCount".into(), (earlier + 1).to_string());
        let verdict = match backoff {
            Backoff::QueueDefault => Verdict::poison("why"),
            Backoff::Exponential => Verdict::failed("why"),
            Backoff::Fixed(pause) => Verdict {
                retry_delay: Some(pause),
                ..Verdict::failed("why")
            },
        };
        Record {
            verdict: verdict.into(),
            ..Record::new(Arc::new(raw.into()))
        }
    }

    fn aged(age: Duration, mut record: Record) -> Record {
        Arc::get_mut(&mut record.raw).unwrap().sent_at = Some(SystemTime::now() - age);
        record
    }

    fn seconds(reported: Vec<Record>, timeout: Duration) -> Vec<(String, u64)> {
        let queue = QueueConfig {
            visibility_timeout: timeout,
            retention: 336 * HOUR,
            receives_max: Some(5),
        };
        let pauses = visibility_timeouts(&reported, queue, HOUR).into_iter();
        pauses
            .map(|(receipt, pause)| (receipt, pause.as_secs()))
            .collect()
    }

    #[test]
    fn pauses_grow_from_the_queues_own_timeout_up_to_the_limit() {
        assert_eq!(
            seconds(vec![reported("a", 0, Backoff::Exponential)], TIMEOUT),
            []
        );
        for (earlier, shortest, longest) in [
            (1, 540, 720),
            (2, 2160, 2880),
            (3, 2700, 3600),
            (1000, 2700, 3600),
        ] {
            let pauses = seconds(vec![reported("a", earlier, Backoff::Exponential)], TIMEOUT);
            let possible = shortest..=longest;
            assert!(possible.contains(&pauses[0].1), "{earlier}: {pauses:?}");
        }
    }

    #[test]
    fn a_message_is_a_dead_letter_well_before_sqs_would_delete_it() {
        for (receives, backoff) in [
            (100, Backoff::Exponential),
            (1000, Backoff::Exponential),
            (20, Backoff::Fixed(10 * HOUR)),
        ] {
            let queue = QueueConfig {
                visibility_timeout: TIMEOUT,
                retention: 96 * HOUR,
                receives_max: Some(receives),
            };
            let age = (0..receives).fold(Duration::ZERO, |age, earlier| {
                let message = aged(age, reported("a", earlier, backoff));
                age + visibility_timeouts(&[message], queue, HOUR)
                    .pop()
                    .map_or(TIMEOUT, |it| it.1)
            });
            assert!(
                (70 * HOUR..=78 * HOUR).contains(&age),
                "{receives}: {age:?}"
            );
        }
    }

    #[test]
    fn an_old_message_with_few_receives_keeps_its_pauses() {
        let old = aged(300 * HOUR, reported("a", 3, Backoff::Fixed(HOUR)));
        assert_eq!(seconds(vec![old], TIMEOUT), [("a".to_owned(), 3600)]);
    }

    #[test]
    fn no_message_comes_back_sooner_than_without_us() {
        let timeout = 2 * HOUR;
        let pauses = seconds(vec![reported("a", 3, Backoff::Exponential)], timeout);
        assert_eq!(pauses, [("a".to_owned(), timeout.as_secs())]);
    }

    #[test]
    fn messages_that_failed_together_come_back_at_different_times() {
        let together = (0..50).map(|i| reported(&i.to_string(), 2, Backoff::Exponential));
        let pauses = seconds(together.collect(), TIMEOUT);
        let different: std::collections::HashSet<_> = pauses.iter().map(|pause| pause.1).collect();
        assert!(different.len() > 10, "{pauses:?}");
    }

    #[test]
    fn a_handler_says_when_up_to_what_sqs_can_do() {
        for (asked, hidden) in [(0, 0), (90, 90), (7200, 7200), (1_000_000, 39_600)] {
            let asked = Backoff::Fixed(Duration::from_secs(asked));
            let pauses = seconds(vec![reported("a", 4, asked)], TIMEOUT);
            assert_eq!(pauses, [("a".to_owned(), hidden)]);
        }
    }

    #[test]
    fn a_fifo_group_waits_as_long_as_the_first_message_that_failed() {
        let of = |group: &str, receipt: &str, backoff: Backoff| Record {
            group: Some(Arc::from(group)),
            ..reported(receipt, 1, backoff)
        };
        let messages = vec![
            of("a", "a1", Backoff::Fixed(Duration::from_secs(77))),
            of("b", "b1", Backoff::QueueDefault),
            of("a", "a2", Backoff::QueueDefault),
            of("b", "b2", Backoff::Exponential),
        ];
        let pauses = seconds(messages, TIMEOUT);
        assert_eq!(pauses, [("a1".to_owned(), 77), ("a2".to_owned(), 77)]);
    }
}
