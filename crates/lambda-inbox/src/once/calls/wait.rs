//! Holds a new call back while concurrent futures may still reach the message's earlier calls.

use super::{Calls, lock};
use crate::once::error::{OnceError, label};
use crate::once::progress::NOT_REACHED;
use lambda_inbox_store::CallAttempt;
use std::time::Duration;
use tokio::time::Instant;

/// How long the wait continues while no other call is running. The limit grows with each receive, so
/// that a handler whose concurrent work is slow needs no operator, even if its queue allows few
/// receives.
const IDLE_FIRST: Duration = Duration::from_millis(250);
const IDLE_GROWTH: u32 = 4;
const IDLE_MAX: Duration = Duration::from_secs(30);

const POLL_INTERVAL: Duration = Duration::from_millis(5);

impl Calls {
    /// Returns when the run has reached its earlier calls, or when another call has failed. It fails
    /// after at most half of the remaining time, and leaves the rest for reporting that.
    pub(super) async fn wait_for_earlier_calls(&self, call: &CallAttempt) -> Result<(), OnceError> {
        let mut idle_since = Instant::now();
        let end = self.timekeeper.latest_stop_time(self.turn);
        let until = idle_since + end.saturating_duration_since(idle_since) / 2;
        let growth = IDLE_GROWTH.saturating_pow(self.receive_count.saturating_sub(1));
        let idle_max = IDLE_MAX.min(IDLE_FIRST.saturating_mul(growth));
        // If this future is dropped, the count stays too high, but the run has then failed.
        lock(&self.progress).waiting_count += 1;
        loop {
            tokio::time::sleep(POLL_INTERVAL).await;
            let mut progress = lock(&self.progress);
            if progress.has_caught_up == Some(true) || progress.obstacle(false).is_some() {
                progress.waiting_count -= 1;
                return Ok(());
            }
            if progress.open_count > progress.waiting_count {
                idle_since = Instant::now();
            }
            if Instant::now() > until.min(idle_since + idle_max) {
                progress.has_skipped = true;
                break;
            }
        }
        let label = label(&call.name, call.id.as_deref());
        let reason = format!("{label} was not made, because {NOT_REACHED}");
        Err(self.postpone(OnceError::new(reason)))
    }
}
