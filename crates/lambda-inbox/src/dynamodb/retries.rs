//! Timeouts and backoff for DynamoDB requests. The inbox does its own retries, because the AWS SDKs
//! do not retry cancelled transactions.

use std::time::Duration;
use tokio::time::{Instant, sleep_until, timeout_at};
use uuid::Uuid;

/// The maximum number of times that one request is sent.
pub(super) const SEND_ATTEMPTS_MAX: u32 = 8;

/// The upper bound of the first retry delay. It doubles with each attempt, up to [`BACKOFF_MAX`].
const BACKOFF_INITIAL: Duration = Duration::from_millis(10);
const BACKOFF_MAX: Duration = Duration::from_millis(500);

/// The timeout of the first attempt, which detects a connection that has died silently. It doubles
/// after each timeout, in case DynamoDB is merely slow.
const TIMEOUT_INITIAL: Duration = Duration::from_secs(2);

/// The state of a retry loop that either resends a request or reruns a message's handler.
pub(super) struct Retries {
    attempts_left: u32,
    backoff: Duration,
    timeout: Duration,
}

impl Retries {
    pub(super) fn with_max_attempts(count: u32) -> Self {
        Self {
            attempts_left: count,
            backoff: BACKOFF_INITIAL,
            timeout: TIMEOUT_INITIAL,
        }
    }

    /// Waits for a request until the current timeout expires, but not beyond `deadline`. Returns
    /// `None` if there was no response in time.
    pub(super) async fn with_timeout<T>(
        &mut self,
        deadline: Instant,
        request: impl Future<Output = T>,
    ) -> Option<T> {
        let result = timeout_at(
            deadline.min(Instant::now() + self.timeout),
            Box::pin(request),
        )
        .await;
        result.inspect_err(|_| self.timeout *= 2).ok()
    }

    /// Returns whether another attempt may start before `until`. If so, it first sleeps for a
    /// random time, so that conflicting transactions do not collide again.
    pub(super) async fn wait_for_retry(&mut self, until: Instant) -> bool {
        let [.., random] = Uuid::now_v7().into_bytes();
        let retry_at = Instant::now() + self.backoff * u32::from(random) / 255;
        self.backoff = BACKOFF_MAX.min(self.backoff * 2);
        self.attempts_left = self.attempts_left.saturating_sub(1);
        let may_start = self.attempts_left > 0 && retry_at < until;
        if may_start {
            sleep_until(retry_at).await;
        }
        may_start
    }
}
