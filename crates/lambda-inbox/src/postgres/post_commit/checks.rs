//! Asks now and then whether the deployment is sound: for example, whether another function uses this consumer's name.

use crate::batch::Batch;
use crate::json::object::Object;
use crate::metrics;
use crate::outcome::{Outcome, Verdict};
use crate::postgres::database::{Database, own_names};
use lambda_inbox_connect::table::AWS_LAMBDA_FUNCTION_NAME;
use lambda_inbox_store::Reader;
use std::sync::PoisonError;
use std::time::Duration;
use tokio::time::Instant;

/// How often a process asks, for each queue.
const EVERY: Duration = Duration::from_secs(600);
/// How long asking may delay the response.
const ASK_MAX: Duration = Duration::from_secs(1);

/// Failures are silent, because tables before version 8 cannot answer. The doctor reports those.
pub(super) async fn run(database: &Database, batch: &Batch) {
    if let Some(answer) = ask(database, batch).await {
        report(batch.settings.consumer.as_str(), &Object::read(&answer));
    }
}

#[cold]
fn report(consumer: &str, answer: &Object<'_>) {
    let warnings = answer.object("warnings");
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
    stand_in_for(&answer.object("prune"));
}

/// Writes the gauges of a prune that has stopped, so that their alarms still work.
#[cfg(feature = "emf")]
fn stand_in_for(prune: &Object<'_>) {
    let (function, groups) = (
        prune.text("function_name").unwrap_or_default(),
        prune.object("gauges"),
    );
    for group in groups.names() {
        let gauges = groups.object(group);
        for name in gauges.names() {
            if let Some(Ok(value)) = gauges.text(name).map(|it| it.parse()) {
                crate::emf::Emf::write_for(
                    &function,
                    &[(&format!("lambda_inbox.{group}.{name}"), value)],
                );
            }
        }
    }
}

async fn ask(database: &Database, batch: &Batch) -> Option<String> {
    let source = batch
        .records
        .first()?
        .raw
        .stream()
        .map(|stream| stream.source.as_str());
    // A self-managed Kafka has no ARN.
    let (queue, slot) = (batch.queue_arn().or(source)?, database.store.try_slot()?);
    if !batch.deadline.may_start() || batch.verdicts().any(Verdict::is_outage) {
        return None;
    }
    // On a stream, a duplicate may be the work of another function.
    let has_skipped =
        source.is_some() && batch.verdicts().any(|it| it.outcome == Outcome::Duplicate);
    if !(is_due(database, queue) || has_skipped && is_due(database, &format!("{queue} skipped"))) {
        return None;
    }
    let function = AWS_LAMBDA_FUNCTION_NAME.in_env();
    #[cfg(feature = "poll")]
    let function = poller_name(queue).or(function);
    let reader = Reader {
        consumer: &batch.settings.consumer,
        function: &function?,
        queue,
        own_names: &own_names(),
    };
    let until = batch
        .deadline
        .response_until()
        .min(Instant::now() + ASK_MAX);
    let connection = slot.connection(until).await.ok()?;
    connection.check_consumer(&reader, until).await
}

/// Whether it is time to ask. If so, the next wait begins. The wall clock goes on while the environment is frozen.
fn is_due(database: &Database, occasion: &str) -> bool {
    let now = database.settings.timing.clock.now();
    let mut checked = database
        .name_checked
        .lock()
        .unwrap_or_else(PoisonError::into_inner);
    checked.retain(|_, at| now < *at + EVERY);
    !checked.contains_key(occasion) && checked.insert(occasion.to_owned(), now).is_none()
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
