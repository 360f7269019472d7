//! The work between a batch's last commit and the response. None of it changes a verdict, and each
//! step has a time limit.

mod checks;
mod failure_log;
mod outbox;

pub(super) use self::checks::findings_now;

use super::database::Database;
use crate::batch::Batch;

/// Writes the failure log, sends what handlers have published, and checks the deployment.
pub(super) async fn report_and_send(database: &Database, batch: &Batch) {
    if batch.settings.failure_log {
        failure_log::write(&database.store, batch).await;
    }
    outbox::send_published(&database.store, batch).await;
    checks::check_deployment(database, batch).await;
}
