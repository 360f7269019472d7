//! What follows a batch, before the response. None of it changes a verdict, and each part has a time limit.

mod failure_log;
mod outbox;
mod shared_name;

use super::database::Database;
use crate::batch::Batch;

/// Writes the failure log, sends what handlers have published, and checks the consumer's name.
pub(super) async fn run(database: &Database, batch: &Batch) {
    if batch.settings.failure_log {
        failure_log::write(&database.store, batch).await;
    }
    outbox::send_own(&database.store, batch).await;
    shared_name::check(database, batch).await;
}
