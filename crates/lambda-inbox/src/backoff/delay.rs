//! How long each failed message should wait.

use crate::outcome::Outcome;
use crate::record::Record;
use crate::sqs::Rules;
use crate::sqs::redelivery::PAUSE_MAX;
use std::collections::HashMap;
use std::hash::{DefaultHasher, Hash, Hasher};
use std::time::Duration;

/// How many times longer each pause is than the one before. The first is the queue's visibility timeout.
const FACTOR: u32 = 4;

/// A pause is up to so many percent shorter, so that messages that failed together do not all come back at
/// once.
const SPREAD: u32 = 25;

/// When a message should come back.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Wish {
    /// After the queue's visibility timeout.
    AsTheQueueSays,
    /// Later each time.
    Later,
    /// After the pause that the handler asked for.
    After(Duration),
}

impl Wish {
    pub(super) fn of(record: &Record) -> Self {
        let Some(verdict) = record.verdict.get() else {
            return Self::AsTheQueueSays;
        };
        match (verdict.retry_delay, verdict.outcome) {
            (Some(pause), _) => Self::After(pause),
            (None, Outcome::Failed) => Self::Later,
            (None, Outcome::NotStarted) if verdict.is_outage() => Self::Later,
            // Another process can have it now.
            #[cfg(feature = "poll")]
            (None, Outcome::NotStarted) if crate::process::stop::is_stopping() => {
                Self::After(Duration::ZERO)
            }
            // Poison and mismatches need not stay longer in the queue, nor hold up their group. The others did not fail
            // themselves.
            (None, _) => Self::AsTheQueueSays,
        }
    }
}

/// Receipts, and how long to hide each message. Leaves out those for which the queue's own timeout is right.
///
/// SQS delivers no later message of a FIFO group while an earlier one is hidden. So all messages of a group wait as long as the
/// first one that failed.
pub(super) fn pauses(records: &[Record], queue: Rules, max: Duration) -> Vec<(String, Duration)> {
    let mut of_groups = HashMap::new();
    let failed = records.iter().filter(|record| record.needs_redelivery());
    let pauses = failed.filter_map(|message| {
        let receipt = message.raw.sqs_message().receipt_handle.clone()?;
        let own = || Some(pause(message, queue.timeout, max)?.min(longest(message, queue)));
        let pause = match &message.group {
            Some(group) => *of_groups.entry(group).or_insert_with(own),
            None => own(),
        };
        Some((receipt, pause?))
    });
    pauses.collect()
}

/// SQS deletes a message at the end of the queue's retention, without a word. So a pause must leave time for the receives that make
/// it a dead letter. We keep the last quarter of the retention for people, because a dead letter of a standard queue keeps its age.
fn longest(message: &Record, queue: Rules) -> Duration {
    let Some(receives_max) = queue.receives_max else {
        return PAUSE_MAX;
    };
    let age = message.raw.sent_at.and_then(|at| at.elapsed().ok());
    let age = age.unwrap_or_default();
    let receives = receives_max.saturating_sub(message.receive_count - 1);
    let needed = queue.timeout.saturating_mul(receives);
    let left = (queue.retention / 4 * 3).saturating_sub(age);
    // A message that is old at its first failure still gets pauses: together a quarter of the time that it has.
    let share = queue.retention.saturating_sub(age) / 4 / receives_max.max(1);
    left.saturating_sub(needed).max(share).max(queue.timeout)
}

fn pause(message: &Record, timeout: Duration, max: Duration) -> Option<Duration> {
    let earlier = message.receive_count - 1;
    match Wish::of(message) {
        Wish::After(asked) => Some(asked.min(PAUSE_MAX)),
        Wish::Later if earlier > 0 => {
            let mut hasher = DefaultHasher::new();
            message.raw.sqs_message().receipt_handle.hash(&mut hasher);
            let percent =
                u32::try_from(hasher.finish() % u64::from(SPREAD + 1)).unwrap_or_default();
            let pause = timeout.saturating_mul(FACTOR.saturating_pow(earlier));
            let pause = pause.min(max) * (100 - percent) / 100;
            // A shorter pause than the queue's own would turn messages into dead letters sooner.
            Some(pause.max(timeout).min(PAUSE_MAX))
        }
        Wish::Later | Wish::AsTheQueueSays => None,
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

    fn reported(receipt: &str, earlier: u32, wish: Wish) -> Record {
        let mut raw = SqsMessage::default();
        raw.receipt_handle = Some(receipt.to_owned());
        raw.attributes
            .insert("ApproximateReceiveCount".into(), (earlier + 1).to_string());
        let verdict = match wish {
            Wish::AsTheQueueSays => Verdict::poison("why"),
            Wish::Later => Verdict::failed("why"),
            Wish::After(pause) => Verdict {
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
        let queue = Rules {
            timeout,
            retention: 336 * HOUR,
            receives_max: Some(5),
        };
        let pauses = pauses(&reported, queue, HOUR).into_iter();
        pauses
            .map(|(receipt, pause)| (receipt, pause.as_secs()))
            .collect()
    }

    #[test]
    fn pauses_grow_from_the_queues_own_timeout_up_to_the_limit() {
        assert_eq!(seconds(vec![reported("a", 0, Wish::Later)], TIMEOUT), []);
        for (earlier, shortest, longest) in [
            (1, 540, 720),
            (2, 2160, 2880),
            (3, 2700, 3600),
            (1000, 2700, 3600),
        ] {
            let pauses = seconds(vec![reported("a", earlier, Wish::Later)], TIMEOUT);
            let possible = shortest..=longest;
            assert!(possible.contains(&pauses[0].1), "{earlier}: {pauses:?}");
        }
    }

    #[test]
    fn a_message_is_a_dead_letter_well_before_sqs_would_delete_it() {
        for (receives, wish) in [
            (100, Wish::Later),
            (1000, Wish::Later),
            (20, Wish::After(10 * HOUR)),
        ] {
            let queue = Rules {
                timeout: TIMEOUT,
                retention: 96 * HOUR,
                receives_max: Some(receives),
            };
            let age = (0..receives).fold(Duration::ZERO, |age, earlier| {
                let message = aged(age, reported("a", earlier, wish));
                age + pauses(&[message], queue, HOUR)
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
        let old = aged(300 * HOUR, reported("a", 3, Wish::After(HOUR)));
        assert_eq!(seconds(vec![old], TIMEOUT), [("a".to_owned(), 3600)]);
    }

    #[test]
    fn no_message_comes_back_sooner_than_without_us() {
        let timeout = 2 * HOUR;
        let pauses = seconds(vec![reported("a", 3, Wish::Later)], timeout);
        assert_eq!(pauses, [("a".to_owned(), timeout.as_secs())]);
    }

    #[test]
    fn messages_that_failed_together_come_back_at_different_times() {
        let together = (0..50).map(|i| reported(&i.to_string(), 2, Wish::Later));
        let pauses = seconds(together.collect(), TIMEOUT);
        let different: std::collections::HashSet<_> = pauses.iter().map(|pause| pause.1).collect();
        assert!(different.len() > 10, "{pauses:?}");
    }

    #[test]
    fn a_handler_says_when_up_to_what_sqs_can_do() {
        for (asked, hidden) in [(0, 0), (90, 90), (7200, 7200), (1_000_000, 39_600)] {
            let asked = Wish::After(Duration::from_secs(asked));
            let pauses = seconds(vec![reported("a", 4, asked)], TIMEOUT);
            assert_eq!(pauses, [("a".to_owned(), hidden)]);
        }
    }

    #[test]
    fn a_fifo_group_waits_as_long_as_the_first_message_that_failed() {
        let of = |group: &str, receipt: &str, wish: Wish| Record {
            group: Some(Arc::from(group)),
            ..reported(receipt, 1, wish)
        };
        let messages = vec![
            of("a", "a1", Wish::After(Duration::from_secs(77))),
            of("b", "b1", Wish::AsTheQueueSays),
            of("a", "a2", Wish::AsTheQueueSays),
            of("b", "b2", Wish::Later),
        ];
        let pauses = seconds(messages, TIMEOUT);
        assert_eq!(pauses, [("a1".to_owned(), 77), ("a2".to_owned(), 77)]);
    }
}
