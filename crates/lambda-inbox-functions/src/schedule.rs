//! Lets the prune function send outbox messages too, because a single-consumer deployment does not
//! run an operate function on a schedule.

use crate::error::FunctionError;
use crate::metrics::{OUTBOX_OLDEST, OUTBOX_PARKED, OUTBOX_SENT};
use crate::outbox::{RelayAnswer, send_due};
use crate::prune_input::Overrides;
use crate::settings::FunctionSettings;
use crate::time_left::work_deadline;
use lambda_inbox::emf::Emf;
use lambda_inbox_connect::chain;
use lambda_inbox_connect::table::PUBLISH_TO;
use lambda_runtime::LambdaEvent;
use serde_json::{Value, json};
use tokio::time::Instant;

/// Sends the due outbox messages and then prunes. Sending stops after a third of the time, so that
/// neither job can starve the other. The prune runs even if sending has failed.
///
/// The event `{"relay": {}}` sends without pruning. For any other event, messages are sent only if
/// `LAMBDA_INBOX_PUBLISH_TO` is set or `LAMBDA_INBOX_PRUNE_CONSUMERS` names consumers, and never in
/// a dry run. A deployment that prunes `*` leaves the outbox to its operate function.
pub(crate) async fn send_and_prune<F: Future<Output = Result<Value, FunctionError>>>(
    event: LambdaEvent<Value>,
    prune: impl FnOnce(LambdaEvent<Value>) -> F,
) -> Result<Value, FunctionError> {
    let settings = FunctionSettings::from_env()?;
    let until = work_deadline(&event.context);
    if event.payload == json!({ "relay": {} }) {
        return Ok(json!({ "relay": send_outbox(&settings, until).await? }));
    }
    let should_send =
        settings.retention.pruned_consumers().is_some() || !settings.publish_to.is_empty();
    if !should_send || Overrides::from_event(event.payload.clone())?.dry_run {
        return prune(event).await;
    }
    let send_budget = until.saturating_duration_since(Instant::now()) / 3;
    let sent = send_outbox(&settings, Instant::now() + send_budget).await;
    if let Err(error) = &sent {
        tracing::error!(error = chain(error), "the outbox was not sent");
    }
    let mut answer = prune(event).await?;
    answer["relay"] = json!(sent?);
    Ok(answer)
}

/// Sends the due messages for the configured destinations, and writes the outbox's metrics.
async fn send_outbox(
    settings: &FunctionSettings,
    until: Instant,
) -> Result<RelayAnswer, FunctionError> {
    let destinations = settings.publish_to.as_slice();
    // Boxed, because the SDK's futures are nested too deeply for the compiler.
    let answer = Box::pin(send_due(&settings.schema, Some(destinations), until)).await?;
    Emf::write_only(&[
        (OUTBOX_SENT, answer.relayed.sent as f64),
        (OUTBOX_PARKED, answer.all_parked as f64),
        (OUTBOX_OLDEST, answer.oldest_seconds),
    ]);
    if destinations.is_empty() && answer.oldest_seconds > 0.0 {
        tracing::warn!(
            "the outbox has unsent messages, but this function has no destinations; if your \
             consumer published them, list their queue and topic ARNs in {PUBLISH_TO}"
        );
    }
    Ok(answer)
}
