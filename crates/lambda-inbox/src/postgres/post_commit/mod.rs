//! What follows a batch, before the response. None of it changes a verdict, and each part has a time limit.

mod checks;
mod failure_log;
mod outbox;

use super::database::Database;
use crate::batch::Batch;

/// Writes the failure log, sends what handlers have published, and checks the deployment.
pub(super) async fn run_post_commit(database: &Database, batch: &Batch) {
    if batch.settings.failure_log {
        failure_log::write(&database.store, batch).await;
    }
    outbox::send_own(&database.store, batch).await;
    checks::run(database, batch).await;
}
