//! The steps that run after a batch's last commit and before the response is returned. They never
//! change a record's outcome, and each has a time limit.

mod failure_log;
mod outbox;

use super::checks;
use super::database::Database;
use crate::batch::Batch;

/// Writes the failure log, sends the outbox messages, and checks a stream's duplicates.
pub(super) async fn run_steps(database: &Database, batch: &Batch) {
    if batch.settings.failure_log {
        failure_log::write(&database.store, batch).await;
    }
    outbox::send_published(&database.store, batch).await;
    checks::check_after_batch(database, batch).await;
}
