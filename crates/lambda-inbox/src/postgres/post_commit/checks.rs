//! Periodically checks the database for signs of a misconfigured deployment, such as another
//! function using the same consumer name.

use crate::batch::Batch;
use crate::json::object::Object;
use crate::metrics;
use crate::outcome::{Outcome, Verdict};
use crate::postgres::database::{Database, consumer_names};
use lambda_inbox_connect::table::AWS_LAMBDA_FUNCTION_NAME;
use lambda_inbox_store::{Reader, Slot};
use std::sync::PoisonError;
use std::time::Duration;
use tokio::time::Instant;

/// How often a process runs the check for each queue.
const CHECK_INTERVAL: Duration = Duration::from_secs(600);
/// How long the check may delay the response.
const CHECK_TIMEOUT: Duration = Duration::from_secs(1);

/// Runs the check if it is due, and reports the findings. Errors are ignored, because no message
/// depends on the check.
pub(super) async fn check_deployment(database: &Database, batch: &Batch) {
    if let Some(json) = run_check_if_due(database, batch).await {
        report(batch.settings.consumer.as_str(), &Object::read(&json));
    }
}

/// Logs each warning in the findings, and increments its metric.
#[cold]
fn report(consumer: &str, findings: &Object<'_>) {
    let warnings = findings.object("warnings");
    for (field, metric) in [
        ("shared_names", metrics::SHARED_NAMES),
        ("boundary_violations", metrics::BOUNDARY_VIOLATIONS),
    ] {
        if let Some(warning) = warnings.text(field) {
            tracing::warn!(consumer, "{warning}");
            metrics::increment(metric, consumer);
        }
    }
    #[cfg(feature = "emf")]
    write_prune_gauges(&findings.object("prune"));
}

/// Publishes gauges on behalf of the prune function (which deletes expired keys) if that function
/// has stopped running, so that the alarms on those gauges still fire.
#[cfg(feature = "emf")]
fn write_prune_gauges(prune: &Object<'_>) {
    let function = prune.text("function_name").unwrap_or_default();
    let groups = prune.object("gauges");
    for group in groups.names() {
        let gauges = groups.object(group);
        for name in gauges.names() {
            if let Some(Ok(value)) = gauges.text(name).map(|text| text.parse()) {
                crate::emf::Emf::write_for(
                    &function,
                    &[(&format!("lambda_inbox.{group}.{name}"), value)],
                );
            }
        }
    }
}

/// Runs the check for an SQS batch even if it is not due, and returns the findings without logging
/// them.
pub(in crate::postgres) async fn run_check_now(
    database: &Database,
    batch: &Batch,
) -> Option<String> {
    query_findings(database.store.try_slot()?, batch, batch.queue_arn()?).await
}

/// Runs the check and returns its findings. Returns `None` if the check is not due, if it fails, or
/// if there is no time or no free connection.
async fn run_check_if_due(database: &Database, batch: &Batch) -> Option<String> {
    let stream_source = batch
        .records
        .first()?
        .raw
        .stream()
        .map(|stream| stream.source.as_str());
    // A self-managed Kafka cluster has no ARN.
    let queue = batch.queue_arn().or(stream_source)?;
    let slot = database.store.try_slot()?;
    if !batch.deadline.may_start() || batch.verdicts().any(Verdict::is_outage) {
        return None;
    }
    // On a stream, a duplicate may mean that another function with the same consumer name has
    // processed the record. It therefore triggers an extra check, which has its own rate limit.
    let has_stream_duplicate = stream_source.is_some()
        && batch
            .verdicts()
            .any(|verdict| verdict.outcome == Outcome::Duplicate);
    let is_due = begin_check_if_due(database, queue)
        || (has_stream_duplicate && begin_check_if_due(database, &format!("{queue} skipped")));
    if !is_due {
        return None;
    }
    query_findings(slot, batch, queue).await
}

/// Calls the SQL function `check_consumer` and returns its JSON.
async fn query_findings(slot: Slot, batch: &Batch, queue: &str) -> Option<String> {
    let function = AWS_LAMBDA_FUNCTION_NAME.in_env();
    #[cfg(feature = "poll")]
    let function = poller_name(queue).or(function);
    let reader = Reader {
        consumer: &batch.settings.consumer,
        function: &function?,
        queue,
        own_names: &consumer_names(),
    };
    let until = batch
        .deadline
        .post_commit_until()
        .min(Instant::now() + CHECK_TIMEOUT);
    let connection = slot.connection(until).await.ok()?;
    connection.check_consumer(&reader, until).await
}

/// Returns whether the check named `check_id` is due, and if so starts its next interval. This uses
/// the wall clock, which keeps running while the execution environment is frozen.
fn begin_check_if_due(database: &Database, check_id: &str) -> bool {
    let now = database.settings.timing.clock.now();
    let mut last_checks = database
        .last_checks
        .lock()
        .unwrap_or_else(PoisonError::into_inner);
    last_checks.retain(|_, checked_at| now < *checked_at + CHECK_INTERVAL);
    if last_checks.contains_key(check_id) {
        return false;
    }
    last_checks.insert(check_id.to_owned(), now);
    true
}

/// If this process polls a queue instead of running on Lambda, returns a name to use in place of
/// the function name. The executable's name is not enough, because many are called something like
/// `app`. Each application reads one queue, so the name also includes the queue with its region and
/// account.
#[cfg(feature = "poll")]
fn poller_name(queue_arn: &str) -> Option<String> {
    crate::process::queue_url()?;
    let program = std::path::PathBuf::from(std::env::args_os().next()?);
    let file = program.file_name()?.to_string_lossy();
    let queue = queue_arn.splitn(4, ':').last()?;
    // This name and the queue's ARN are limited to 512 bytes in total. An ARN takes at most 130
    // bytes, and the file name is truncated to 60 characters, which take at most 240.
    Some(format!("{file:.60} ({queue})"))
}
