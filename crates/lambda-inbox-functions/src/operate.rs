//! Dispatches the commands that operators run against a live consumer. They all run in one Lambda
//! function, because the database is usually in a private network that operators cannot reach
//! directly.

use crate::calls::{CallsAnswer, CallsCommand, calls};
use crate::error::FunctionError;
use crate::examine::{Examine, Facts, examine};
use crate::explain::explain;
use crate::inspect::{
    Explain, Explanation, Failures, FailuresRequest, Forget, Forgotten, Status, StatusRequest,
    failures, forget, status,
};
use crate::outbox::{OutboxAnswer, OutboxCommand, Relay, RelayAnswer, outbox, relay};
use crate::overview::{Overview, overview};
use crate::parked::{ParkedAnswer, ParkedCommand, parked};
use crate::redrive::{CausesRequest, LoggedCauses, Lookup, LookupAnswer, logged_causes, look_up};
use crate::reopen::{Reopen, Reopened, reopen};
use crate::time_left::work_deadline;
use lambda_runtime::LambdaEvent;
use serde::{Deserialize, Serialize};
use serde_json::Value;

/// The command in an event, such as `{"explain": {...}}`.
#[derive(Debug, Deserialize)]
#[serde(rename_all = "snake_case")]
enum Command {
    Lookup(Lookup),
    Relay(Relay),
    Outbox(OutboxCommand),
    Explain(Explain),
    Status(StatusRequest),
    Failures(FailuresRequest),
    Causes(CausesRequest),
    Forget(Forget),
    Examine(Examine),
    Reopen(Reopen),
    Parked(ParkedCommand),
    Overview(Overview),
    Calls(CallsCommand),
}

/// The response to a command, serialized under the command's name.
#[derive(Clone, Debug, Serialize)]
#[serde(rename_all = "snake_case")]
#[non_exhaustive]
pub enum OperateAnswer {
    /// Data for `inboxctl redrive`. This variant is not stable.
    #[doc(hidden)]
    Lookup(LookupAnswer),
    /// The result of sending the due outbox messages.
    Relay(RelayAnswer),
    /// Messages that the outbox could not send.
    Outbox(OutboxAnswer),
    /// The history of a message.
    Explain(Box<Explanation>),
    /// The status of the consumers and the outbox.
    Status(Status),
    /// The messages that have failed.
    Failures(Failures),
    /// Data for `inboxctl causes`. This variant is not stable.
    #[doc(hidden)]
    Causes(LoggedCauses),
    /// The result of deleting a key.
    Forget(Forgotten),
    /// Facts about the database.
    Examine(Box<Facts>),
    /// The result of recreating a daily partition of the time-ordered table.
    Reopen(Reopened),
    /// The parked records, and the changes that were made to them.
    Parked(ParkedAnswer),
    /// Data for `inboxctl ui`. This variant is not stable.
    #[doc(hidden)]
    Overview(Value),
    /// The calls with an unknown outcome, and whether one was resolved.
    Calls(CallsAnswer),
}

/// Runs the command in the event:
///
/// | event | action |
/// |---|---|
/// | `{"relay": {}}` | sends the due outbox messages; a schedule does this every minute |
/// | `{"outbox": {...}}` | retries, skips or resends outbox messages: [`OutboxCommand`] |
/// | `{"explain": {"id": "..."}}` | shows what happened to a message: [`Explain`] |
/// | `{"status": {}}` | shows the status of the consumers and the outbox |
/// | `{"failures": {}}` | lists the messages that failed: [`FailuresRequest`] |
/// | `{"forget": {...}}` | deletes a message's key, so that it can run again: [`Forget`] |
/// | `{"examine": {}}` | gathers facts about the database: [`Examine`] |
/// | `{"reopen": {"day": "..."}}` | reopens a pruned day of the time-ordered table: [`Reopen`] |
/// | `{"parked": {"list": {}}}` | lists, retries, skips or drops records: [`ParkedCommand`] |
/// | `{"calls": {}}` | lists, resolves or accepts the calls of `once`: [`CallsCommand`] |
///
/// # Errors
/// Returns a [`FunctionError`] if the command fails. Completed work is kept, and running the
/// command again continues from there.
pub async fn operate(event: LambdaEvent<Value>) -> Result<OperateAnswer, FunctionError> {
    let until = work_deadline(&event.context);
    let command = serde_json::from_value(event.payload).map_err(FunctionError::Input)?;
    Ok(match command {
        // Boxed, because the SDK's futures are nested too deeply for the compiler.
        Command::Relay(input) => OperateAnswer::Relay(Box::pin(relay(input, until)).await?),
        Command::Lookup(input) => OperateAnswer::Lookup(look_up(input, until).await?),
        Command::Outbox(input) => OperateAnswer::Outbox(outbox(input, until).await?),
        Command::Explain(input) => OperateAnswer::Explain(Box::new(explain(input, until).await?)),
        Command::Status(input) => OperateAnswer::Status(status(input, until).await?),
        Command::Failures(input) => OperateAnswer::Failures(failures(input, until).await?),
        Command::Causes(input) => OperateAnswer::Causes(logged_causes(input, until).await?),
        Command::Forget(input) => OperateAnswer::Forget(forget(input, until).await?),
        Command::Reopen(input) => OperateAnswer::Reopen(reopen(input, until).await?),
        Command::Parked(input) => OperateAnswer::Parked(parked(input, until).await?),
        Command::Calls(input) => OperateAnswer::Calls(calls(input, until).await?),
        Command::Overview(input) => OperateAnswer::Overview(overview(input, until).await?),
        Command::Examine(input) => OperateAnswer::Examine(Box::new(examine(input, until).await?)),
    })
}
