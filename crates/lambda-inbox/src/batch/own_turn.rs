//! Runs a handler on DynamoDB or Redis, where it holds none of the inbox's connections and so
//! leaves nothing to clean up.

use super::Batch;
use super::supervise::{Fault, supervise};
use super::timekeeper::Turn;
use crate::handler::HandlerError;
use crate::outcome::Verdict;
use tokio::time::Instant;

impl Batch {
    /// Runs a handler until the time that `stop_at` returns. The error is the record's verdict.
    pub(crate) async fn take_turn(
        &self,
        turn: Turn,
        stop_at: impl Fn() -> Instant,
        work: impl Future<Output = Result<(), HandlerError>>,
    ) -> Result<(), Verdict> {
        supervise(stop_at, work).await.map_err(|fault| match fault {
            Fault::Failed(error) => Verdict::for_handler_error(&error),
            Fault::Panicked(message) => Verdict::panicked(&message),
            Fault::Stopped => {
                self.timekeeper.record_stop();
                Verdict::stopped(self, turn.began.elapsed())
            }
        })
    }
}
