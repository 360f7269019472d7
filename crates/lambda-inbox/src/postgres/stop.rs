//! When a handler is stopped, and when its connection is ready for the COMMIT.

use super::set::Set;
use super::worker::Worker;
use crate::batch::turns::{SUSPECT_FROM, Turn};
use sqlx::{Connection, PgConnection};
use tokio::time::Instant;

/// When to stop a set's handler. For a single message this depends on how many others wait.
pub(super) fn stop_at(worker: &Worker<'_>, set: &Set, turn: Turn) -> Instant {
    let batch = worker.batch;
    let is_suspect = set.records(batch).all(|it| it.receives >= SUSPECT_FROM);
    if let Some((latest, sets_waiting)) = set.limit {
        let turn_ends = batch
            .turns
            .suspect_until(turn, sets_waiting, &batch.deadline);
        return turn_ends
            .filter(|_| is_suspect)
            .map_or(latest, |at| at.min(latest));
    }
    // If this handler is stopped, verdicts that wait for the disk may need a new connection. They get the time of one message.
    let waiting = batch.waiting() + usize::from(!worker.unflushed.is_empty());
    batch.stop_at(turn, waiting, is_suspect)
}

/// Waits for answers that the handler no longer waits for, such as to a query in a timeout of its own. Otherwise the
/// COMMIT would have to wait for them, without a limit. Costs nothing if there are none.
pub(super) async fn until_idle(connection: &mut PgConnection) {
    // Do not flush a queued ROLLBACK: it shows that a nested transaction was dropped.
    while !connection.should_flush() {
        match connection.flush().await {
            // The server's answer to one query; there may be more.
            Err(sqlx::Error::Database(_)) => {}
            Ok(()) | Err(_) => return,
        }
    }
}
