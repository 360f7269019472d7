//! Defines how long keys are kept. If a key is deleted too early, a late redelivery is processed a
//! second time.

use crate::key::Consumer;
use std::collections::HashMap;
use std::time::Duration;

const DAY: Duration = Duration::from_secs(24 * 60 * 60);

/// The grace period that is added to the key retention. It equals the longest visibility timeout,
/// because a message that SQS delivers just before it expires can be in flight for that long.
///
/// Source: Amazon SQS Developer Guide, "Amazon SQS visibility timeout" (12 hours at most).
pub const GRACE: Duration = Duration::from_secs(12 * 60 * 60);

/// The upper limit for a retention. A century is longer than the age of any key, and keeps the
/// cut-off within the range of Postgres timestamps.
const RETENTION_MAX: Duration = Duration::from_secs(100 * 365 * 24 * 60 * 60);

/// The retention periods for each consumer's keys, the failure log and the outbox. A key's age
/// counts from when its message was processed, according to the database's clock.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Retention {
    keys: Duration,
    consumers: HashMap<Consumer, Duration>,
    only: Option<Vec<Consumer>>,
    failures: Duration,
    outbox: Duration,
}

impl Retention {
    /// The default retention for keys, which is the longest that a standard queue keeps a message.
    pub const KEYS_DEFAULT: Duration = Duration::from_secs(14 * DAY.as_secs());

    /// The default retention for the failure log.
    pub const FAILURES_DEFAULT: Duration = Duration::from_secs(30 * DAY.as_secs());

    /// The default retention for outbox messages that were sent or skipped.
    pub const OUTBOX_DEFAULT: Duration = Duration::from_secs(7 * DAY.as_secs());

    /// Keeps every consumer's keys for `keys` plus a grace period of 12 hours.
    ///
    /// If another prune has recorded a longer retention for a specific consumer in the database,
    /// that retention applies instead, unless the consumer is passed to [`Self::only`].
    pub fn new(keys: Duration) -> Self {
        Self {
            keys,
            consumers: HashMap::new(),
            only: None,
            failures: Self::FAILURES_DEFAULT,
            outbox: Self::OUTBOX_DEFAULT,
        }
    }

    /// Overrides the retention for one consumer, whose keys are then kept for `keys` plus
    /// the grace period.
    #[must_use]
    pub fn consumer(mut self, consumer: Consumer, keys: Duration) -> Self {
        self.consumers.insert(consumer, keys);
        self
    }

    /// Restricts the prune to the keys and failure log rows of these consumers. A partition is not
    /// dropped while it contains a key of any other consumer.
    #[must_use]
    pub fn only(mut self, consumers: impl IntoIterator<Item = Consumer>) -> Self {
        self.only = Some(consumers.into_iter().collect());
        self
    }

    /// Returns the consumers that were passed to [`Self::only`], or `None` if all consumers are
    /// pruned.
    pub fn pruned_consumers(&self) -> Option<&[Consumer]> {
        self.only.as_deref()
    }

    /// Sets the retention for the failure log, to which no grace period is added. The default is 30
    /// days.
    #[must_use]
    pub fn failures(mut self, failures: Duration) -> Self {
        self.failures = failures;
        self
    }

    /// Sets how long outbox messages are kept after they were sent or skipped. The default is 7
    /// days. Waiting and parked messages are never deleted.
    #[must_use]
    pub fn outbox(mut self, outbox: Duration) -> Self {
        self.outbox = outbox;
        self
    }

    /// Returns the retention for this consumer's keys, without the grace period.
    pub fn of(&self, consumer: &Consumer) -> Duration {
        self.consumers.get(consumer).copied().unwrap_or(self.keys)
    }

    /// Returns the retention for consumers that have no override, without the grace period.
    pub fn of_others(&self) -> Duration {
        self.keys
    }

    /// Returns the consumers that have an override, each with its retention without the grace
    /// period.
    pub fn consumers(&self) -> impl Iterator<Item = (&Consumer, Duration)> {
        self.consumers
            .iter()
            .map(|(consumer, keys)| (consumer, *keys))
    }

    /// Returns the retention for the failure log.
    pub fn of_failures(&self) -> Duration {
        self.failures
    }

    /// Returns how long outbox messages are kept after they were sent or skipped.
    pub fn of_outbox(&self) -> Duration {
        self.outbox
    }
}

impl Default for Retention {
    fn default() -> Self {
        Self::new(Self::KEYS_DEFAULT)
    }
}

/// A [`Retention`] converted to SQL parameters. The values for keys include the grace period.
///
/// All values are in seconds rather than days, because a day has 23 or 25 hours when daylight
/// saving time begins or ends.
#[derive(Clone, Debug)]
pub(crate) struct RetentionParams {
    /// The consumers that have their own retention.
    pub(super) consumers: Vec<String>,
    /// The retention for each of `consumers`, in the same order.
    pub(super) seconds: Vec<f64>,
    /// The retention for all other consumers.
    pub(super) default_seconds: f64,
    /// Whether consumers that are not in `consumers` are pruned too.
    prunes_all: bool,
    failure_seconds: f64,
    outbox_seconds: f64,
}

impl RetentionParams {
    /// SQL that joins each row `i` of a table with its consumer's retention. Parameters 1 to 3 are
    /// [`Self::consumers`], [`Self::seconds`] and [`Self::default_seconds`].
    pub(crate) const JOIN_SQL: &str = "LEFT JOIN unnest($1::text[], $2::float8[]) \
         AS kept (consumer, seconds) ON kept.consumer = i.consumer";

    /// An SQL condition that is true if a row from [`Self::JOIN_SQL`] is still within its
    /// retention.
    pub(crate) const IS_UNEXPIRED_SQL: &str =
        "i.processed_at >= now() - make_interval(secs => coalesce(kept.seconds, $3::float8))";

    pub(crate) fn new(retention: &Retention) -> Self {
        let (overrides, default_retention): (HashMap<_, _>, _) = match retention.pruned_consumers()
        {
            Some(only) => (
                only.iter().map(|name| (name, retention.of(name))).collect(),
                RETENTION_MAX,
            ),
            None => (retention.consumers().collect(), retention.of_others()),
        };
        let (consumers, seconds) = overrides
            .into_iter()
            .map(|(consumer, keys)| (consumer.as_str().to_owned(), with_grace(keys)))
            .unzip();
        Self {
            consumers,
            seconds,
            default_seconds: with_grace(default_retention),
            prunes_all: retention.only.is_none(),
            failure_seconds: retention.of_failures().min(RETENTION_MAX).as_secs_f64(),
            outbox_seconds: retention.of_outbox().min(RETENTION_MAX).as_secs_f64(),
        }
    }

    /// Raises a consumer's retention to `seconds` if it is shorter.
    pub(super) fn keep_at_least(&mut self, consumer: String, seconds: f64) {
        let seconds = seconds.max(self.seconds_for(&consumer));
        match self.consumers.iter().position(|name| *name == consumer) {
            Some(index) => self.seconds[index] = seconds,
            None => {
                self.consumers.push(consumer);
                self.seconds.push(seconds);
            }
        }
    }

    /// Returns each distinct retention in [`Self::seconds`], with the consumers that have it.
    pub(super) fn consumers_by_retention(&self) -> Vec<(f64, Vec<String>)> {
        let mut groups: Vec<(f64, Vec<String>)> = Vec::new();
        for (consumer, &seconds) in self.consumers.iter().zip(&self.seconds) {
            let mut existing = groups.iter_mut();
            match existing.find(|(other, _)| other.total_cmp(&seconds).is_eq()) {
                Some((_, consumers)) => consumers.push(consumer.clone()),
                None => groups.push((seconds, vec![consumer.clone()])),
            }
        }
        groups
    }

    /// Returns the longest retention of any consumer that is pruned.
    pub(super) fn longest_seconds(&self) -> f64 {
        let of_others = self.prunes_all.then_some(self.default_seconds);
        let all = self.seconds.iter().copied().chain(of_others);
        all.reduce(f64::max).unwrap_or(self.default_seconds)
    }

    /// Returns whether this consumer's keys are pruned.
    pub(super) fn prunes(&self, consumer: &str) -> bool {
        self.prunes_all || self.consumers.iter().any(|name| name == consumer)
    }

    /// Returns the consumers to prune, or `None` for all.
    pub(super) fn pruned_consumers(&self) -> Option<Vec<String>> {
        (!self.prunes_all).then(|| self.consumers.clone())
    }

    pub(crate) fn failure_seconds(&self) -> f64 {
        self.failure_seconds
    }

    pub(crate) fn outbox_seconds(&self) -> f64 {
        self.outbox_seconds
    }

    /// Returns the retention for this consumer's keys.
    pub(crate) fn seconds_for(&self, consumer: &str) -> f64 {
        let mut overrides = self.consumers.iter().zip(&self.seconds);
        overrides
            .find(|(name, _)| name.as_str() == consumer)
            .map_or(self.default_seconds, |(_, seconds)| *seconds)
    }

    /// Returns the shortest retention of any consumer's keys.
    pub(crate) fn shortest_seconds(&self) -> f64 {
        self.seconds
            .iter()
            .copied()
            .fold(self.default_seconds, f64::min)
    }
}

/// Caps a key retention at [`RETENTION_MAX`], adds the grace period, and converts it to seconds.
fn with_grace(retention: Duration) -> f64 {
    (retention.min(RETENTION_MAX) + GRACE).as_secs_f64()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_consumer_has_its_own_cut_off_with_the_grace_on_top() {
        let edi = Consumer::new("edi-invoic").unwrap();
        let retention = Retention::default().consumer(edi, 35 * DAY);
        let retention_params = RetentionParams::new(&retention);
        assert_eq!(
            retention_params.seconds_for("payments"),
            14.5 * DAY.as_secs_f64()
        );
        assert_eq!(
            retention_params.seconds_for("edi-invoic"),
            35.5 * DAY.as_secs_f64()
        );
        assert_eq!(
            retention_params.shortest_seconds(),
            14.5 * DAY.as_secs_f64()
        );
        assert_eq!(retention_params.failure_seconds(), 30.0 * DAY.as_secs_f64());
    }

    #[test]
    fn a_retention_beyond_every_calendar_is_a_century() {
        let retention_params = RetentionParams::new(&Retention::new(Duration::MAX));
        assert!(retention_params.shortest_seconds() < 3.2e9);
    }
}
