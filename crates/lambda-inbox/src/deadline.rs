//! Lambda's deadline: a wall-clock time at which the environment is stopped without notice.

use lambda_inbox_store::Limits;
use std::sync::Arc;
use std::time::{Duration, SystemTime};
use tokio::time::Instant;

/// How long to wait for the server beyond a handler's time limit if Lambda gave no deadline. So the server's own error
/// arrives first.
const ANSWER_MARGIN: Duration = Duration::from_secs(5);

/// The part of the settle margin that is kept for posting the response.
const RESPONSE_PART: u32 = 5;

/// Tells the wall-clock time. We compare it with Lambda's deadline, also a wall-clock time, once for each invocation.
pub trait Clock: Send + Sync + 'static {
    /// The time now.
    fn now(&self) -> SystemTime;
}

/// The system's clock.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct SystemClock;

impl Clock for SystemClock {
    fn now(&self) -> SystemTime {
        SystemTime::now()
    }
}

/// How the time of an invocation is divided.
#[derive(Clone)]
pub(crate) struct Timing {
    pub(crate) claim_wait: Duration,
    pub(crate) settle_margin: Duration,
    pub(crate) reserve: Duration,
    /// How long a handler may run if Lambda gives no deadline.
    pub(crate) limit: Duration,
    pub(crate) clock: Arc<dyn Clock>,
}

/// One invocation's deadline, on the monotonic clock.
#[derive(Clone)]
pub(crate) struct Deadline {
    lambda: Option<Instant>,
    /// How much time the invocation had when it began.
    total: Duration,
    /// How much later than `lambda` the true deadline is.
    shortening: Duration,
    timing: Timing,
}

/// A deadline that is so long past is none: `cargo lambda watch` sends one of 1970 with every event.
const PAST_MAX: Duration = Duration::from_secs(24 * 60 * 60);

impl Deadline {
    /// `epoch_milliseconds` is the deadline in Lambda's context. 0 and times long ago mean that there is none.
    pub(crate) fn new(epoch_milliseconds: u64, mut timing: Timing) -> Self {
        let deadline = SystemTime::UNIX_EPOCH + Duration::from_millis(epoch_milliseconds);
        let now = timing.clock.now();
        let is_none = epoch_milliseconds == 0 || deadline + PAST_MAX < now;
        let total = (!is_none).then(|| deadline.duration_since(now).unwrap_or_default());
        if let Some(total) = total.filter(|total| *total < timing.reserve) {
            tracing::warn!(
                time = ?total,
                reserve = ?timing.reserve,
                "the function's timeout is shorter than the time reserved for one message: raise the timeout, or lower \
                 LAMBDA_INBOX_RESERVE_MS; half of the time is reserved now"
            );
            timing.reserve = (total / 2).max(timing.settle_margin);
        }
        Self {
            lambda: total.map(|total| Instant::now() + total),
            total: total.unwrap_or_default(),
            shortening: Duration::ZERO,
            timing,
        }
    }

    /// Moves the deadline forward, so that the caller has that much time left for work of its own.
    pub(crate) fn shortened_by(mut self, shortening: Duration) -> Self {
        self.shortening = shortening;
        self.lambda = self.lambda.map(|lambda| lambda - shortening);
        self
    }

    /// Returns by how much the deadline was [shortened](Self::shortened_by).
    pub(crate) fn shortening(&self) -> Duration {
        self.shortening
    }

    /// How much time the invocation had when it began; `None` without a deadline.
    pub(crate) fn total(&self) -> Option<Duration> {
        self.lambda.map(|_| self.total)
    }

    /// The settings as they hold for this invocation.
    pub(crate) fn timing(&self) -> &Timing {
        &self.timing
    }

    /// The part of the whole time in which handlers may run.
    pub(crate) fn for_handlers(&self) -> Duration {
        let kept = self.timing.settle_margin + self.shortening;
        self.total.saturating_sub(kept)
    }

    /// When a handler that begins now is stopped at the latest.
    pub(crate) fn handler_until(&self) -> Instant {
        let Some(lambda) = self.lambda else {
            return Instant::now() + self.timing.limit;
        };
        let until = lambda.checked_sub(self.timing.settle_margin);
        until.unwrap_or_else(Instant::now)
    }

    /// Why a handler was stopped, as the end of a sentence.
    pub(crate) fn stop_reason(&self) -> &'static str {
        match self.lambda {
            None => "its time limit (LAMBDA_INBOX_TIME_LIMIT_S)",
            Some(_) if self.handler_until() <= Instant::now() => {
                "because Lambda's deadline came near"
            }
            Some(_) => {
                "because other messages of the batch waited for their turn; it is not done, and runs again if it has \
                 receives left"
            }
        }
    }

    /// When to begin the response, however little else depends on what is still to be done.
    pub(crate) fn response_until(&self) -> Instant {
        let settle_until = self.settle_until();
        let kept = self.timing.settle_margin / 2;
        let until = self.lambda.and_then(|lambda| lambda.checked_sub(kept));
        until.map_or(settle_until, |until| until.min(settle_until))
    }

    /// When to stop waiting for a COMMIT or a ROLLBACK.
    pub(crate) fn settle_until(&self) -> Instant {
        match self.lambda {
            Some(lambda) => lambda
                .checked_sub(self.timing.settle_margin / RESPONSE_PART)
                .unwrap_or_else(Instant::now),
            None => self.handler_until() + ANSWER_MARGIN,
        }
    }

    /// Whether the reserve is left, and the process is not stopping. No work starts otherwise.
    pub(crate) fn may_start(&self) -> bool {
        #[cfg(feature = "poll")]
        if crate::process::stop::is_stopping() {
            return false;
        }
        self.lambda.is_none_or(|lambda| {
            lambda.saturating_duration_since(Instant::now()) >= self.timing.reserve
        })
    }

    /// When to stop waiting for the server before the handler runs.
    pub(crate) fn before_handler(&self) -> Instant {
        match self.lambda {
            Some(_) => self.handler_until(),
            None => self.handler_until() + ANSWER_MARGIN,
        }
    }

    /// The limits of a record's transaction.
    pub(crate) fn limits(&self) -> Limits {
        let now = Instant::now();
        Limits {
            claim_wait: self.timing.claim_wait,
            statement: self.handler_until().saturating_duration_since(now),
            idle: self
                .lambda
                .unwrap_or_else(|| self.before_handler())
                .saturating_duration_since(now),
            until: self.before_handler(),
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
