//! Holds a new call back while concurrent futures may still reach the message's earlier calls.

use super::{Calls, lock};
use crate::once::error::{OnceError, label};
use crate::once::progress::NOT_REACHED;
use lambda_inbox_store::CallAttempt;
use std::time::Duration;
use tokio::time::Instant;

/// How long the wait continues while no other call is running. The limit grows with each receive, so
/// that a handler whose concurrent work is slow needs no operator. It then starts over, so that a
/// message which has really skipped a call seldom delays its batch.
const IDLE_MILLIS_BY_RECEIVE: [u64; 5] = [250, 1000, 2000, 4000, u64::MAX];

const POLL_INTERVAL: Duration = Duration::from_millis(5);

impl Calls {
    /// Returns when the run has reached its earlier calls, or when another call has failed. It fails
    /// after at most half of the remaining time, and leaves the rest for reporting that.
    pub(super) async fn wait_for_earlier_calls(
        &self,
        call: &CallAttempt,
        may_skip: bool,
    ) -> Result<(), OnceError> {
        let mut idle_since = Instant::now();
        let end = self.timekeeper.latest_stop_time(self.turn);
        let until = idle_since + end.saturating_duration_since(idle_since) / 2;
        let step = self.receive_count.saturating_sub(1) as usize % IDLE_MILLIS_BY_RECEIVE.len();
        let idle_max = Duration::from_millis(IDLE_MILLIS_BY_RECEIVE[step]);
        // If this future is dropped, the count stays too high, but the run has then failed.
        lock(&self.progress).waiting_count += 1;
        loop {
            tokio::time::sleep(POLL_INTERVAL).await;
            let mut progress = lock(&self.progress);
            if progress.has_caught_up == Some(true) || progress.obstacle(may_skip).is_some() {
                progress.waiting_count -= 1;
                return Ok(());
            }
            if progress.open_count > progress.waiting_count {
                idle_since = Instant::now();
            }
            // Once a call has given up, each of many independent calls must not wait again.
            if progress.has_skipped || Instant::now() > until || idle_since.elapsed() > idle_max {
                progress.has_skipped = true;
                break;
            }
        }
        let label = label(&call.name, call.id.as_deref());
        let reason = format!("{label} was not made, because {NOT_REACHED}");
        Err(self.postpone(OnceError::new(reason)))
    }
}
