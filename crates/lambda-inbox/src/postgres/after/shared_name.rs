//! Warns if another function uses this consumer's name, because each then skips the events that the other has processed.

use crate::batch::Batch;
use crate::outcome::Verdict;
use crate::postgres::database::Database;
use lambda_inbox_connect::table::AWS_LAMBDA_FUNCTION_NAME;
use std::sync::PoisonError;
use std::time::Duration;
use tokio::time::Instant;

/// How often a process asks, for each queue.
const EVERY: Duration = Duration::from_secs(600);
/// How long asking may delay the response.
const ASK_MAX: Duration = Duration::from_secs(1);

/// Failures are silent, because tables before version 8 cannot answer. The doctor reports those.
pub(super) async fn check(database: &Database, batch: &Batch) {
    if let Some(warning) = ask(database, batch).await {
        tracing::warn!(consumer = batch.settings.consumer.as_str(), "{warning}");
    }
}

async fn ask(database: &Database, batch: &Batch) -> Option<String> {
    let settings = &batch.settings;
    let (queue, slot) = (batch.queue_arn()?, database.store.try_slot()?);
    let can_ask = batch.deadline.may_start() && !batch.verdicts().any(Verdict::is_outage);
    if !can_ask || !is_due(database, queue) {
        return None;
    }
    let function = function_name()?;
    let until = batch.deadline.answer_until().min(Instant::now() + ASK_MAX);
    let connection = slot.connection(until).await.ok()?;
    connection
        .note_reader(&settings.consumer, &function, queue, until)
        .await
}

/// Whether it is time to ask. If so, the next wait begins. The wall clock goes on while the environment is frozen.
fn is_due(database: &Database, queue: &str) -> bool {
    let now = database.settings.timing.clock.now();
    let mut checked = database
        .name_checked
        .lock()
        .unwrap_or_else(PoisonError::into_inner);
    checked.retain(|_, at| now < *at + EVERY);
    !checked.contains_key(queue) && checked.insert(queue.to_owned(), now).is_none()
}

/// A program that polls has the name of its file.
fn function_name() -> Option<String> {
    let name = AWS_LAMBDA_FUNCTION_NAME.in_env();
    #[cfg(feature = "poll")]
    if name.is_none() && crate::process::queue_url().is_some() {
        let program = std::path::PathBuf::from(std::env::args_os().next()?);
        return Some(program.file_name()?.to_string_lossy().into_owned());
    }
    name
}
