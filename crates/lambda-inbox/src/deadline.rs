//! Derives a time limit for each step of an invocation from Lambda's deadline.
//!
//! At the deadline, Lambda stops the execution environment without notice, and SQS redelivers the
//! whole batch. Each step therefore ends earlier, based on two settings in [`Timing`], the
//! *reserve* and the *settle margin*:
//!
//! | time before the deadline     | what happens                            | method              |
//! |------------------------------|-----------------------------------------|---------------------|
//! | the reserve                  | no more records are started             | `may_start`         |
//! | the settle margin            | running handlers are stopped            | `handler_until`     |
//! | half of the settle margin    | optional work, such as the outbox, ends | `post_commit_until` |
//! | a fifth of the settle margin | waiting for a COMMIT or a ROLLBACK ends | `settle_until`      |

use lambda_inbox_store::Limits;
use std::sync::Arc;
use std::time::{Duration, SystemTime};
use tokio::time::Instant;

/// If there is no deadline, the inbox waits this much longer than a handler's time limit, so that
/// the database's own timeout error arrives first.
const SERVER_MARGIN: Duration = Duration::from_secs(5);

/// The settle margin is divided by this to get the time for posting the response to Lambda.
const RESPONSE_DIVISOR: u32 = 5;

/// A deadline more than this far in the past is ignored, because `cargo lambda watch` sends a
/// deadline in 1970 with every event.
const DEADLINE_AGE_MAX: Duration = Duration::from_secs(24 * 60 * 60);

/// A source of wall-clock time. The inbox compares it with Lambda's deadline, which is also a
/// wall-clock time, once for each invocation.
pub trait Clock: Send + Sync + 'static {
    /// Returns the current time.
    fn now(&self) -> SystemTime;
}

/// The default [`Clock`], which reads the operating system's time.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct SystemClock;

impl Clock for SystemClock {
    fn now(&self) -> SystemTime {
        SystemTime::now()
    }
}

/// The settings that control how an invocation's time is spent.
#[derive(Clone)]
pub(crate) struct Timing {
    /// How long a claim, which inserts a message's key, waits for another delivery of the same
    /// message.
    pub(crate) claim_wait: Duration,
    /// The time before the deadline that is left for COMMIT, ROLLBACK and the response.
    pub(crate) settle_margin: Duration,
    /// The time that must remain before the deadline for a record to start.
    pub(crate) reserve: Duration,
    /// How long a handler may run if there is no deadline.
    pub(crate) limit: Duration,
    pub(crate) clock: Arc<dyn Clock>,
}

/// One invocation's deadline, on the monotonic clock.
#[derive(Clone)]
pub(crate) struct Deadline {
    /// The deadline, or `None` if there is none, as in a process that polls the queue itself.
    end: Option<Instant>,
    /// The time that was available when the invocation began.
    total: Duration,
    /// The time that was subtracted from Lambda's real deadline to get `end`.
    shortening: Duration,
    timing: Timing,
}

impl Deadline {
    /// Converts the deadline from Lambda's context. Zero, or a time far in the past, means no
    /// deadline.
    pub(crate) fn new(epoch_milliseconds: u64, mut timing: Timing) -> Self {
        let deadline = SystemTime::UNIX_EPOCH + Duration::from_millis(epoch_milliseconds);
        let now = timing.clock.now();
        let has_deadline = epoch_milliseconds != 0 && deadline + DEADLINE_AGE_MAX >= now;
        let total = has_deadline.then(|| deadline.duration_since(now).unwrap_or_default());
        if let Some(total) = total.filter(|total| *total < timing.reserve) {
            tracing::warn!(
                time = ?total,
                reserve = ?timing.reserve,
                "the function's timeout is shorter than the time reserved for one message, so \
                 half of the timeout is reserved instead; raise the timeout, or lower \
                 LAMBDA_INBOX_RESERVE_MS"
            );
            timing.reserve = (total / 2).max(timing.settle_margin);
        }
        Self {
            end: total.map(|total| Instant::now() + total),
            total: total.unwrap_or_default(),
            shortening: Duration::ZERO,
            timing,
        }
    }

    /// Moves the deadline earlier by `shortening`, so that the caller has time for its own work
    /// afterwards.
    pub(crate) fn shortened_by(mut self, shortening: Duration) -> Self {
        self.shortening = shortening;
        self.end = self.end.map(|end| end - shortening);
        self
    }

    /// Returns how much the deadline was [shortened](Self::shortened_by).
    pub(crate) fn shortening(&self) -> Duration {
        self.shortening
    }

    /// Returns the time that was available at the start, or `None` if there is no deadline.
    pub(crate) fn total(&self) -> Option<Duration> {
        self.end.map(|_| self.total)
    }

    /// Returns this invocation's timing settings. If the configured reserve is longer than the
    /// function's timeout, these settings have a reduced reserve.
    pub(crate) fn timing(&self) -> &Timing {
        &self.timing
    }

    /// Returns how much of the total time is available to handlers.
    pub(crate) fn handler_time(&self) -> Duration {
        let reserved = self.timing.settle_margin + self.shortening;
        self.total.saturating_sub(reserved)
    }

    /// Returns the cutoff time for a handler that starts now. It may be stopped earlier if other
    /// messages are waiting.
    pub(crate) fn handler_until(&self) -> Instant {
        let Some(end) = self.end else {
            return Instant::now() + self.timing.limit;
        };
        let until = end.checked_sub(self.timing.settle_margin);
        until.unwrap_or_else(Instant::now)
    }

    /// Explains why a handler was just stopped. The text completes the sentence "the handler was
    /// stopped after N s, ...".
    pub(crate) fn stop_reason(&self) -> &'static str {
        match self.end {
            None => "because it reached its time limit (LAMBDA_INBOX_TIME_LIMIT_S)",
            Some(_) if self.handler_until() <= Instant::now() => {
                "because Lambda's deadline was approaching"
            }
            Some(_) => {
                "because other messages in the batch were waiting; the message will be retried \
                 unless it has reached maxReceiveCount"
            }
        }
    }

    /// Returns the cutoff time for optional work before the response, such as sending the outbox.
    pub(crate) fn post_commit_until(&self) -> Instant {
        let settle_until = self.settle_until();
        let reserved = self.timing.settle_margin / 2;
        let until = self.end.and_then(|end| end.checked_sub(reserved));
        until.map_or(settle_until, |until| until.min(settle_until))
    }

    /// Returns the time at which to stop waiting for a COMMIT or a ROLLBACK.
    pub(crate) fn settle_until(&self) -> Instant {
        match self.end {
            Some(end) => end
                .checked_sub(self.timing.settle_margin / RESPONSE_DIVISOR)
                .unwrap_or_else(Instant::now),
            None => self.handler_until() + SERVER_MARGIN,
        }
    }

    /// Returns whether new work may start, which requires that the reserve time remains and that
    /// the process is not stopping.
    pub(crate) fn may_start(&self) -> bool {
        #[cfg(feature = "poll")]
        if crate::process::stop::is_stopping() {
            return false;
        }
        self.end
            .is_none_or(|end| end.saturating_duration_since(Instant::now()) >= self.timing.reserve)
    }

    /// Returns the cutoff time for a step that precedes the handler, such as a claim.
    pub(crate) fn pre_handler_until(&self) -> Instant {
        match self.end {
            Some(_) => self.handler_until(),
            None => self.handler_until() + SERVER_MARGIN,
        }
    }

    /// Returns the timeouts for a record's transaction that begins now.
    pub(crate) fn limits(&self) -> Limits {
        let now = Instant::now();
        Limits {
            claim_wait: self.timing.claim_wait,
            statement: self.handler_until().saturating_duration_since(now),
            idle: self
                .end
                .unwrap_or_else(|| self.pre_handler_until())
                .saturating_duration_since(now),
            until: self.pre_handler_until(),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use tokio::time::sleep_until;

    struct At(SystemTime);

    impl Clock for At {
        fn now(&self) -> SystemTime {
            self.0
        }
    }

    fn deadline(epoch_milliseconds: u64, now_milliseconds: u64) -> Deadline {
        let now = SystemTime::UNIX_EPOCH + Duration::from_millis(now_milliseconds);
        let timing = Timing {
            claim_wait: Duration::from_millis(250),
            settle_margin: Duration::from_millis(500),
            reserve: Duration::from_secs(1),
            limit: Duration::from_secs(30),
            clock: Arc::new(At(now)),
        };
        Deadline::new(epoch_milliseconds, timing)
    }

    #[tokio::test(start_paused = true)]
    async fn records_start_while_the_reserve_is_left() {
        for (left, may_start) in [
            (0, false),
            (50, false),
            (499, false),
            (1000, true),
            (5000, true),
        ] {
            assert_eq!(
                deadline(100_000 + left, 100_000).may_start(),
                may_start,
                "{left} ms"
            );
        }
    }

    #[tokio::test(start_paused = true)]
    async fn handlers_stop_half_a_second_before_lambda_does() {
        let deadline = deadline(103_000, 100_000);
        let left = |at: Instant| at.saturating_duration_since(Instant::now()).as_millis();
        assert_eq!(left(deadline.handler_until()), 2500);
        assert_eq!(left(deadline.settle_until()), 2900);
        assert_eq!(deadline.limits().statement.as_millis(), 2500);
    }

    #[tokio::test(start_paused = true)]
    async fn without_a_deadline_each_message_has_a_time_limit_of_its_own() {
        let deadline = deadline(0, 100_000);
        sleep_until(Instant::now() + Duration::from_secs(3600)).await;
        assert!(deadline.may_start());
        assert!(deadline.total().is_none());
        assert_eq!(deadline.limits().statement, Duration::from_secs(30));
    }

    #[tokio::test(start_paused = true)]
    async fn a_deadline_in_the_past_starts_nothing() {
        let deadline = deadline(1, 100_000);
        assert!(!deadline.may_start());
        assert!(deadline.handler_until() <= Instant::now());
    }
}
