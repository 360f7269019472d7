//! Checks the database for a misconfigured deployment, such as another function using the same
//! consumer name, before the first batch and then periodically.
//!
//! The check also records that this function reads this queue. That must happen before the function
//! commits a key that another function could mistake for its own (see `duplicates.rs`).

use super::database::{Database, Standing, consumer_names};
use super::worker::Worker;
use crate::batch::Batch;
use crate::error::Outage;
use crate::json::object::Object;
use crate::metrics;
use crate::outcome::{Outcome, Verdict};
use crate::record::Record;
use lambda_inbox_connect::chain;
use lambda_inbox_connect::table::AWS_LAMBDA_FUNCTION_NAME;
use lambda_inbox_store::Reader;
use std::sync::atomic::Ordering::Relaxed;
use std::time::Duration;
use tokio::time::Instant;

/// How often a process runs the check for each queue.
const CHECK_INTERVAL: Duration = Duration::from_secs(600);
/// How long the check may delay a batch that does not depend on it.
const CHECK_TIMEOUT: Duration = Duration::from_secs(1);

/// Runs the check if it is due, and reports the findings.
///
/// # Errors
/// [`Outage`] if the check finds that no message can run safely, or if it fails and the batch
/// depends on it.
pub(crate) async fn check_before_batch(database: &Database, batch: &Batch) -> Result<(), Outage> {
    let Some(reader) = reader(batch) else {
        return Ok(());
    };
    let (is_expired, standing) = standing_of(database, reader.queue);
    let must_pass =
        standing == Standing::Blocked || batch.records.iter().any(Record::may_share_key);
    if !is_expired && (standing == Standing::Passed || !must_pass) {
        return Ok(());
    }
    let Some(mut worker) = Worker::single(&database.store, batch).await else {
        return Ok(());
    };
    worker.connect(true).await?;
    batch.was_deployment_checked.store(true, Relaxed);
    let (standing, result) = match query_findings(worker, &reader, must_pass).await {
        Ok(json) => match report(&reader, &json) {
            Ok(()) => (Standing::Passed, Ok(())),
            outage => (Standing::Blocked, outage),
        },
        Err(outage) if must_pass => return Err(outage),
        Err(_) => (Standing::Unknown, Ok(())),
    };
    set_standing(database, reader.queue, standing);
    result
}

/// Runs an extra check after a stream batch with a duplicate, because another function with the
/// same consumer name may have processed that record. It has its own rate limit.
pub(super) async fn check_after_batch(database: &Database, batch: &Batch) {
    let is_duplicate = |verdict: &Verdict| verdict.outcome == Outcome::Duplicate;
    if !batch.is_from_sqs()
        && !batch.was_deployment_checked.load(Relaxed)
        && batch.verdicts().any(is_duplicate)
        && !batch.verdicts().any(Verdict::is_outage)
        && let Some(reader) = reader(batch)
        && let check_id = format!("{} skipped", reader.queue)
        && let (true, _) = standing_of(database, &check_id)
    {
        set_standing(database, &check_id, Standing::Unknown);
        if let Some(json) = run_check_now(database, batch).await
            && report(&reader, &json).is_err()
        {
            set_standing(database, reader.queue, Standing::Blocked);
        }
    }
}

/// Runs the check even if it is not due, and returns the findings without logging them.
pub(super) async fn run_check_now(database: &Database, batch: &Batch) -> Option<String> {
    let reader = reader(batch)?;
    let worker = Worker::single(&database.store, batch).await?;
    query_findings(worker, &reader, false).await.ok()
}

/// Returns the function and the queue of a batch, or `None` if either has no name, as in a test.
///
/// Under `sam local`, both names are made up. If they were recorded, the deployed function would
/// take the local run for another function, and refuse its own duplicates.
pub(super) fn reader(batch: &Batch) -> Option<Reader<'_>> {
    if std::env::var_os("AWS_SAM_LOCAL").is_some_and(|value| value == "true") {
        return None;
    }
    let stream = batch.records.first()?.raw.stream();
    // A self-managed Kafka cluster has no ARN.
    let queue = batch
        .queue_arn()
        .or(stream.map(|stream| stream.source.as_str()))?;
    let function = AWS_LAMBDA_FUNCTION_NAME.in_env();
    #[cfg(feature = "poll")]
    let function = poller_name(queue).or(function);
    Some(Reader {
        consumer: &batch.settings.consumer,
        function: function?,
        queue,
    })
}

/// Calls the SQL function `check_consumer` and returns its JSON.
async fn query_findings(
    mut worker: Worker<'_>,
    reader: &Reader<'_>,
    must_pass: bool,
) -> Result<String, Outage> {
    let mut until = worker.batch.deadline.pre_handler_until();
    if !must_pass {
        until = until.min(Instant::now() + CHECK_TIMEOUT);
    }
    let own_names = consumer_names();
    let json = worker
        .query_with_retry(until, |connection| {
            connection.check_consumer(reader, &own_names, until)
        })
        .await;
    worker.finish().await;
    json.map_err(|error| {
        Outage(format!(
            "the check of the deployment failed: {}",
            chain(&error)
        ))
    })
}

/// Logs and counts the warning in the findings, and returns their outage.
#[cold]
fn report(reader: &Reader<'_>, json: &str) -> Result<(), Outage> {
    let consumer = reader.consumer.as_str();
    let findings = Object::read(json);
    if let Some(warning) = findings.object("warnings").text("shared_names") {
        tracing::warn!(consumer, "{warning}");
        metrics::increment(metrics::SHARED_NAMES, consumer);
    }
    #[cfg(feature = "emf")]
    write_prune_gauges(&findings.object("prune"));
    findings.text("outage").map(Outage).map_or(Ok(()), Err)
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

/// Returns whether the interval of the check named `check_id` has expired, and its last result.
/// This uses the wall clock, which keeps running while the execution environment is frozen.
fn standing_of(database: &Database, check_id: &str) -> (bool, Standing) {
    let now = database.settings.timing.clock.now();
    let last_check = database.last_checks().get(check_id).copied();
    last_check.map_or((true, Standing::Unknown), |(checked_at, standing)| {
        (now >= checked_at + CHECK_INTERVAL, standing)
    })
}

fn set_standing(database: &Database, check_id: &str, standing: Standing) {
    let now = database.settings.timing.clock.now();
    database
        .last_checks()
        .insert(check_id.to_owned(), (now, standing));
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
