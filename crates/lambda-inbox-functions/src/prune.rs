//! Handles one invocation of the prune function: reads the settings, checks that the retention is
//! long enough, connects, deletes old keys, and reports the result.

use crate::connect::connect_with_retries;
use crate::error::FunctionError;
use crate::metrics;
use crate::prune_input::Overrides;
use crate::retention_check::{Lifetime, check_retention};
use crate::settings::FunctionSettings;
use crate::streams::RecordsOutliveKeys;
use crate::time_left::work_deadline;
use lambda_inbox_connect::chain;
use lambda_inbox_store::{PruneError, PruneReport, Pruner};
use lambda_runtime::LambdaEvent;
use serde::{Deserialize, Serialize};
use serde_json::Value;
use std::error::Error;
use std::time::Duration;
use tokio::time::timeout_at;

/// The response of the prune function.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct PruneAnswer {
    /// The number of rows that were deleted, and other details of the run.
    #[serde(flatten)]
    pub report: PruneReport,
    /// Warnings, for example that `force` overrode a failed check, or that a consumer name may be
    /// wrong.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub warnings: Vec<String>,
}

/// Deletes the keys that are older than their retention period.
///
/// The event is either an EventBridge scheduled event, or an object with any of these fields:
///
/// - `retention` (`"14d"`), `retentions` (`{"edi-invoic": "35d"}`), `failure_retention`,
///   `batch_rows`, `dry_run` and `force` override the environment.
/// - `streams` and `source_retention` add to the sources that the environment lists.
/// - `consumers` (`["payments"]`) limits the prune to some of the consumers that the environment
///   allows.
///
/// `LAMBDA_INBOX_PRUNE_CONSUMERS` or the event must list the consumers, or `*` for all of them.
/// Without a list, the function creates the time-ordered table's partitions, and then fails.
///
/// # Errors
/// Returns a [`FunctionError`] if the settings or the input are invalid, the retention check fails,
/// or the database cannot be used. Running out of time while deleting keys is not an error. The
/// response then says that the prune has not finished.
pub async fn prune(event: LambdaEvent<Value>) -> Result<PruneAnswer, FunctionError> {
    let until = work_deadline(&event.context);
    let overrides = Overrides::from_event(event.payload)?;
    let settings = overrides.apply(FunctionSettings::from_env()?)?;
    let pruner = Pruner::builder(settings.schema.clone(), settings.retention.clone())
        .batch_rows(settings.batch_rows)
        .dry_run(overrides.dry_run)
        .build()?;
    if !settings.has_consumer_list {
        // Consumers on the time-ordered table would fail once its partitions ran out.
        let mut connection = connect_with_retries(until).await?;
        let created = timeout_at(until, pruner.create_partitions(&mut connection)).await;
        created.unwrap_or(Err(PruneError::NoAnswer))?;
        return Err(FunctionError::NoConsumerList);
    }
    let mut warnings = Vec::new();
    // Boxed, because the SDK's futures are nested too deeply for the compiler.
    let checked = timeout_at(until, Box::pin(check_sources(&settings))).await;
    if let Err(error) = checked.unwrap_or(Err(FunctionError::OutOfTime)) {
        if !settings.force {
            return Err(error);
        }
        // Prefer the error's source, because the outer message says that nothing was pruned.
        let reason = error.source().map_or_else(|| chain(&error), chain);
        let text = format!("pruned by force, although {reason}");
        tracing::warn!("{text}");
        warnings.push(text);
    }
    let mut connection = connect_with_retries(until).await?;
    let report = pruner.run(&mut connection, until).await?;
    metrics::record_prune(&report);
    log_report(&report);
    for warning in &report.warnings {
        tracing::warn!("{warning}");
        warnings.push(warning.clone());
    }
    Ok(PruneAnswer { report, warnings })
}

/// Checks that keys are kept for as long as any queue, stream or other source can redeliver their
/// messages. Also fails if the retention period of a queue or stream cannot be read.
async fn check_sources(settings: &FunctionSettings) -> Result<(), FunctionError> {
    let mut lifetimes = settings.configured_lifetimes();
    lifetimes.extend(Lifetime::assumed_default(&lifetimes));
    #[cfg(feature = "sqs")]
    lifetimes.extend(crate::sqs::fetch_queue_lifetimes(settings).await?);
    #[cfg(not(feature = "sqs"))]
    if !settings.queues.is_empty() {
        return Err(crate::queues::QueueError::NotBuiltIn.into());
    }
    let mut non_sqs_lifetimes = settings.declared_lifetimes();
    for (consumer, stream) in &settings.streams {
        non_sqs_lifetimes.push(Lifetime {
            consumer: consumer.clone(),
            origin: format!("stream {}", stream.name),
            queue: stream.retention().await?,
            dead_letters: Duration::ZERO,
        });
    }
    lifetimes.extend(non_sqs_lifetimes.iter().cloned());
    check_retention(&settings.retention, &lifetimes).map_err(|too_short| {
        match non_sqs_lifetimes.contains(&too_short.lifetime) {
            true => RecordsOutliveKeys(Box::new(too_short)).into(),
            false => too_short.into(),
        }
    })
}

fn log_report(report: &PruneReport) {
    let PruneReport {
        rows,
        batches,
        seconds,
        ..
    } = report;
    if report.finished {
        tracing::info!(rows, batches, seconds, dry_run = report.dry_run, "pruned");
    } else {
        let stopped = report.stopped;
        tracing::warn!(
            rows,
            batches,
            seconds,
            ?stopped,
            "the prune did not finish; the next run continues"
        );
    }
}
