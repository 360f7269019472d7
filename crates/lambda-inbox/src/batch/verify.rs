//! Answers the direct invocations of `inboxctl verify`. `tests/conformance/README.md` has their form.

use super::{Batch, Engine, response};
use crate::error::InboxError;
use crate::outcome::{Outcome, Verdict};
use aws_lambda_events::sqs::{BatchItemFailure, SqsBatchResponse};
use serde_json::json;

/// Calls the probe a duplicate if it has committed, and reports that to nobody.
pub(crate) async fn look_up(engine: &dyn Engine, batch: &Batch) -> Result<(), InboxError> {
    let Some(probe) = batch.records.first().filter(|it| it.entry.is_some()) else {
        return Ok(());
    };
    let consumer = batch.settings.consumer.clone();
    let has_key = engine.has_key(batch, probe).await;
    if has_key.map_err(|source| InboxError::Outage { consumer, source })? {
        probe.verdict.get_or_init(Verdict::duplicate);
    }
    Ok(())
}

/// The response's type has no field for the answer, so it is one more item of the list. It is also printed, because a wrapper
/// may replace the response.
#[cold]
pub(crate) fn answer(batch: &Batch, engine: &str) -> SqsBatchResponse {
    let verdict = batch.records.first().and_then(|it| it.verdict.get());
    let answer = json!({ "lambdaInbox": {
        "consumer": batch.settings.consumer.as_str(),
        "engine": engine,
        "outcome": verdict.map_or(Outcome::NotStarted, |it| it.outcome).as_str(),
        "reason": verdict.and_then(|it| it.reason.as_deref()),
    }});
    println!("{answer}");
    let mut item = BatchItemFailure::default();
    item.item_identifier = answer.to_string();
    let mut response = response(&batch.records);
    response.batch_item_failures.push(item);
    response
}
