//! Defines how long keys are kept. If a key is deleted too early, a late redelivery is processed a
//! second time.

use crate::key::Consumer;
use serde::Deserialize;
use std::collections::{BTreeMap, HashMap};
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

    /// Returns a consumer's configured retention plus the grace period, ignoring the table
    /// `inbox_retention`. The doctor uses this, whereas the prune asks `begin_prune`.
    pub(crate) fn kept_seconds(&self, consumer: &str) -> f64 {
        let keys = match (Consumer::new(consumer), &self.only) {
            (Ok(consumer), Some(only)) if only.contains(&consumer) => self.of(&consumer),
            (_, Some(_)) => RETENTION_MAX,
            (Ok(consumer), None) => self.of(&consumer),
            (Err(_), None) => self.keys,
        };
        seconds(keys) + GRACE.as_secs_f64()
    }
}

impl Default for Retention {
    fn default() -> Self {
        Self::new(Self::KEYS_DEFAULT)
    }
}

/// How long a run keeps each consumer's keys, including the grace period, as the SQL function
/// `begin_prune` has decided. If all consumers are pruned, the entry `*` applies to those that have
/// no entry of their own.
#[derive(Debug, Default, Deserialize)]
pub(super) struct KeptSeconds(pub(super) BTreeMap<String, f64>);

impl KeptSeconds {
    /// Returns how long the keys of a consumer without an entry are kept.
    pub(super) fn of_others(&self) -> f64 {
        self.0.get("*").copied().unwrap_or(seconds(RETENTION_MAX))
    }

    /// Returns the shortest time for which any consumer's keys are kept.
    pub(super) fn shortest(&self) -> f64 {
        self.0.values().copied().fold(self.of_others(), f64::min)
    }
}

/// Caps a retention at [`RETENTION_MAX`], and converts it to seconds. The prune doesn't count in
/// days, because a day has 23 or 25 hours when daylight saving time begins or ends.
pub(super) fn seconds(retention: Duration) -> f64 {
    retention.min(RETENTION_MAX).as_secs_f64()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_consumer_has_its_own_cut_off_with_the_grace_on_top() {
        let edi = Consumer::new("edi-invoic").unwrap();
        let retention = Retention::default().consumer(edi.clone(), 35 * DAY);
        let days = |retention: &Retention, name| retention.kept_seconds(name) / DAY.as_secs_f64();
        assert_eq!(days(&retention, "payments"), 14.5);
        assert_eq!(days(&retention, "edi-invoic"), 35.5);

        let retention = retention.only([edi]);
        assert_eq!(days(&retention, "payments"), 36_500.5);
        assert_eq!(days(&retention, "edi-invoic"), 35.5);
    }

    #[test]
    fn a_retention_is_capped_at_100_years() {
        assert!(Retention::new(Duration::MAX).kept_seconds("payments") < 3.2e9);
    }
}
