//! Warns if another function uses this consumer's name, because each then skips the events that the other has processed.

use crate::batch::Batch;
use crate::metrics;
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
        let consumer = batch.settings.consumer.as_str();
        tracing::warn!(consumer, "{warning}");
        metrics::increment(metrics::SHARED_NAMES, consumer);
    }
}

async fn ask(database: &Database, batch: &Batch) -> Option<String> {
    let settings = &batch.settings;
    let (queue, slot) = (batch.queue_arn()?, database.store.try_slot()?);
    let can_ask = batch.deadline.may_start() && !batch.verdicts().any(Verdict::is_outage);
    if !can_ask || !is_due(database, queue) {
        return None;
    }
    let function = AWS_LAMBDA_FUNCTION_NAME.in_env();
    #[cfg(feature = "poll")]
    let function = poller_name(queue).or(function);
    let function = function?;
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

/// The name of this program, if it polls. It reads one queue, and different programs often have one file name, such as `app`.
/// So the name includes the queue, with its region and account.
#[cfg(feature = "poll")]
fn poller_name(queue_arn: &str) -> Option<String> {
    crate::process::queue_url()?;
    let program = std::path::PathBuf::from(std::env::args_os().next()?);
    let file = program.file_name()?.to_string_lossy();
    let queue = queue_arn.splitn(4, ':').last()?;
    // Name and ARN may have 512 bytes together. An ARN has at most 130, and 60 characters at most 240.
    Some(format!("{file:.60} ({queue})"))
}
