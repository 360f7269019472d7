//! The function's side of `inboxctl verify`, which tests a deployment by sending it a test message
//! called a *probe*.
//!
//! The probe arrives through the real queue, and the inbox commits its key without running the
//! handler. The command also invokes the function directly, to ask whether that key has committed
//! and to deliver the probe a second time. `tests/conformance/README.md` describes those
//! invocations.

mod probe;

pub(crate) use self::probe::{PROBE_ATTRIBUTE, recognize_probe};

use crate::batch::{Batch, Engine, partial_batch_response};
use crate::deadline::Deadline;
use crate::error::{InboxError, Outage};
use crate::outcome::{Outcome, Verdict};
use crate::record::{Record, assign_keys};
use crate::service::process_records;
use crate::settings::Settings;
use aws_lambda_events::sqs::{BatchItemFailure, SqsBatchResponse};
use serde_json::{Value, json};
use std::sync::Arc;

const SIMULATED_OUTAGE: &str = "inboxctl verify simulated this outage, and nothing is wrong";

/// What a direct invocation asks the function to do with the probe.
#[derive(Clone, Copy)]
pub(crate) enum Command {
    /// Report whether its key has committed.
    LookUp,
    /// Process it as if SQS had delivered it.
    Probe,
    /// Fail as in an outage, which shows whether a wrapper hides that error from Lambda.
    SimulateOutage,
}

/// Handles a direct invocation. If the event contains no probe, the response only identifies the
/// consumer and its engine.
pub(crate) async fn respond(
    command: Command,
    engine: &dyn Engine,
    settings: &Arc<Settings>,
    mut records: Vec<Record>,
    deadline: Deadline,
) -> Result<SqsBatchResponse, InboxError> {
    engine.check_supported(&records, settings)?;
    assign_keys(&mut records, settings, &deadline).await;
    let (batch, warnings) = match command {
        Command::Probe => {
            let batch = process_records(engine, settings, records, &deadline).await;
            let warnings = deployment_warnings(engine, &batch).await;
            (batch, warnings)
        }
        Command::LookUp => {
            let batch = Batch::new(Arc::clone(settings), deadline, records, true);
            look_up_probe(engine, &batch).await?;
            (batch, None)
        }
        Command::SimulateOutage => {
            let consumer = settings.consumer.clone();
            let source = Outage(SIMULATED_OUTAGE.to_owned());
            return Err(InboxError::Outage { consumer, source });
        }
    };
    Ok(response_with_result(
        &batch,
        engine.name(),
        warnings.as_ref(),
    ))
}

/// Returns the database's warnings about the deployment, such as a shared consumer name.
async fn deployment_warnings(engine: &dyn Engine, batch: &Batch) -> Option<Value> {
    if batch.verdicts().any(Verdict::is_outage) {
        return None;
    }
    let json = engine.deployment_findings(batch).await?;
    let findings: Value = serde_json::from_str(&json).ok()?;
    findings.get("warnings").cloned()
}

/// Marks the probe as a duplicate if its key has committed. The verdict is neither logged nor
/// counted, because `inboxctl verify` repeats the lookup until the probe has come through the
/// queue.
async fn look_up_probe(engine: &dyn Engine, batch: &Batch) -> Result<(), InboxError> {
    let Some(probe) = batch.records.first().filter(|probe| probe.entry.is_some()) else {
        return Ok(());
    };
    let consumer = batch.settings.consumer.clone();
    let has_key = engine.has_key(batch, probe).await;
    if has_key.map_err(|source| InboxError::Outage { consumer, source })? {
        probe.verdict.get_or_init(Verdict::duplicate);
    }
    Ok(())
}

/// Builds the response for `inboxctl verify`. The result is appended as an extra batch item
/// failure, because the response type has no other field for it. The result is also printed, since
/// a wrapper around the service may replace the response.
#[cold]
fn response_with_result(batch: &Batch, engine: &str, warnings: Option<&Value>) -> SqsBatchResponse {
    let verdict = batch.records.first().and_then(|probe| probe.verdict.get());
    let outcome = verdict.map_or(Outcome::NotStarted, |verdict| verdict.outcome);
    let result = json!({ "lambdaInbox": {
        "consumer": batch.settings.consumer.as_str(),
        "engine": engine,
        "records": batch.records.len(),
        "outcome": outcome.as_str(),
        "reason": verdict.and_then(|verdict| verdict.reason.as_deref()),
        "warnings": warnings,
    }});
    println!("{result}");
    let mut item = BatchItemFailure::default();
    item.item_identifier = result.to_string();
    let mut response = partial_batch_response(&batch.records);
    response.batch_item_failures.push(item);
    response
}
