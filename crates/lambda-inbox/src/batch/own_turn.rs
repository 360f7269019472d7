//! The turn of a handler that holds no connection of ours, so that nothing must be cleaned up after it.

use super::Batch;
use super::supervise::{Fault, supervise};
use super::timekeeper::Turn;
use crate::handler::HandlerError;
use crate::outcome::Verdict;
use tokio::time::Instant;

impl Batch {
    /// Runs a handler until its turn `ends`. Gives the verdict if it does not succeed.
    pub(crate) async fn take_turn(
        &self,
        turn: Turn,
        ends: impl Fn() -> Instant,
        work: impl Future<Output = Result<(), HandlerError>>,
    ) -> Result<(), Verdict> {
        supervise(ends, work).await.map_err(|fault| match fault {
            Fault::Failed(error) => Verdict::for_handler_error(&error),
            Fault::Panicked(text) => Verdict::panicked(&text),
            Fault::Stopped => {
                self.turns.stopped();
                Verdict::stopped(self, turn.began.elapsed())
            }
        })
    }
}
