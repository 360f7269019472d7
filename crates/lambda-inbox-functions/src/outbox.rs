//! Implements the outbox commands. `relay` sends the messages that are due, and `outbox` retries,
//! skips or resends individual messages.

use crate::connect::connect_with_retries;
use crate::error::{FunctionError, parse_duration_field};
use crate::metrics;
use crate::session::connect;
use crate::settings::FunctionSettings;
use lambda_inbox::outbox::{Relayed, relay as send_all, relay_to};
use lambda_inbox_store::Schema;
use lambda_inbox_store::inspect::start_session;
use lambda_inbox_store::outbox::{Decision, Unsent, backlog, decide, unsent};
use serde::{Deserialize, Serialize};
use std::time::Duration;
use tokio::time::{Instant, timeout_at};

/// How long one `relay` run may spend on connecting and sending. Even with `STATUS_UPDATE_TIMEOUT`
/// added, a run ends before the default schedule starts the next one, a minute later.
const RELAY_TIMEOUT: Duration = Duration::from_secs(50);

/// The extra time that is allowed after sending stops, to record which messages were sent and to
/// read the backlog.
const STATUS_UPDATE_TIMEOUT: Duration = Duration::from_secs(8);

/// The maximum number of unsent messages that a response lists.
const LISTED_MAX: i64 = 100;

/// The input of the `relay` command, which sends the outbox messages that are due.
#[derive(Clone, Copy, Debug, Default, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Relay {}

/// The result of a relay, and the backlog that remains.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct RelayAnswer {
    /// The results for the messages that were due.
    #[serde(flatten)]
    pub relayed: Relayed,
    /// The total number of parked messages. A message is parked when it has been rejected too
    /// often, and then waits for an operator.
    pub all_parked: i64,
    /// The age in seconds of the oldest message that was neither sent nor skipped, or 0 if there is
    /// none.
    pub oldest_seconds: f64,
}

pub(crate) async fn relay(_: Relay, until: Instant) -> Result<RelayAnswer, FunctionError> {
    let answer = send_due(&FunctionSettings::from_env()?.schema, None, until).await?;
    metrics::record_outbox(&answer.relayed, answer.all_parked, answer.oldest_seconds);
    Ok(answer)
}

/// Sends the due messages for `destinations`, or for all destinations if that is `None`.
pub(crate) async fn send_due(
    schema: &Schema,
    destinations: Option<&[String]>,
    until: Instant,
) -> Result<RelayAnswer, FunctionError> {
    let until = until.min(Instant::now() + RELAY_TIMEOUT);
    let mut connection = connect_with_retries(until).await?;
    let work = async {
        let session = start_session(&mut connection, schema).await;
        session.map_err(FunctionError::Outbox)??;
        let relayed = match destinations {
            Some(destinations) => relay_to(&mut connection, schema, destinations, until).await?,
            None => send_all(&mut connection, schema, until).await?,
        };
        let backlog = backlog(&mut connection, schema).await;
        Ok((relayed, backlog.map_err(FunctionError::Outbox)?))
    };
    let result = timeout_at(until + STATUS_UPDATE_TIMEOUT, work).await;
    let (relayed, backlog) = result.unwrap_or(Err(FunctionError::OutOfTime))?;
    Ok(RelayAnswer {
        relayed,
        all_parked: backlog.parked,
        oldest_seconds: backlog.oldest_seconds,
    })
}

/// The input of the `outbox` command, which retries, skips or resends messages, and then lists
/// those that still could not be sent.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
#[cfg_attr(feature = "clap", derive(clap::Args), group(skip))]
pub struct OutboxCommand {
    /// Retry the message with this id now; can be repeated.
    #[serde(default)]
    #[cfg_attr(feature = "clap", arg(long, value_name = "ID"))]
    pub retry: Vec<String>,
    /// Retry all messages that could not be sent.
    #[serde(default)]
    #[cfg_attr(feature = "clap", arg(long))]
    pub retry_all: bool,
    /// Never send this message, and unblock the rest of its group; can be repeated.
    #[serde(default)]
    #[cfg_attr(feature = "clap", arg(long, value_name = "ID"))]
    pub skip: Vec<String>,
    /// The messages to resend, because their destination queue has lost them.
    #[cfg_attr(feature = "clap", command(flatten))]
    pub resend: Option<Resend>,
}

/// Selects the messages to resend, by destination ARN and age.
#[derive(Clone, Debug, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
#[cfg_attr(feature = "clap", derive(clap::Args))]
pub struct Resend {
    /// Resend the messages that were sent to this queue or topic, after a queue has lost them.
    #[cfg_attr(feature = "clap", arg(long = "resend-to", value_name = "ARN", value_parser = parse_arn))]
    #[cfg_attr(feature = "clap", arg(required = false, requires = "since", conflicts_with_all = ["skip", "retry", "retry_all"]))]
    pub to: String,
    /// Resend the messages that were sent within this period, such as 4d.
    #[cfg_attr(
        feature = "clap",
        arg(long, value_name = "TIME", required = false, requires = "to")
    )]
    pub since: String,
}

#[cfg(feature = "clap")]
fn parse_arn(text: &str) -> Result<String, &'static str> {
    let is_arn = text.starts_with("arn:");
    is_arn
        .then(|| text.to_owned())
        .ok_or("expected the ARN of a queue or a topic")
}

/// The response to the `outbox` command.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct OutboxAnswer {
    /// The number of messages that will be retried.
    pub retried: u64,
    /// The number of messages that were skipped, and will never be sent.
    pub skipped: u64,
    /// The number of messages that will be sent again.
    pub resent: u64,
    /// Up to 100 of the oldest messages that could not be sent yet. If there are more, parked
    /// messages take precedence.
    pub unsent: Vec<Unsent>,
}

pub(crate) async fn outbox(
    command: OutboxCommand,
    until: Instant,
) -> Result<OutboxAnswer, FunctionError> {
    let schema = FunctionSettings::from_env()?.schema;
    let resend = match &command.resend {
        Some(resend) => Some(Decision::Resend(
            &resend.to,
            parse_duration_field("since", &resend.since)?,
        )),
        None => None,
    };
    let retry_ids = match command.retry_all {
        true => None,
        false => Some(command.retry.as_slice()),
    };
    let mut connection = connect(&schema, until).await?;
    let work = async {
        let skipped = decide(&mut connection, &schema, Decision::Skip(&command.skip)).await?;
        let retried = decide(&mut connection, &schema, Decision::Retry(retry_ids)).await?;
        let resent = match resend {
            Some(resend) => decide(&mut connection, &schema, resend).await?,
            None => 0,
        };
        Ok(OutboxAnswer {
            retried,
            skipped,
            resent,
            unsent: unsent(&mut connection, &schema, LISTED_MAX).await?,
        })
    };
    let result = timeout_at(until, work).await;
    let answer = result.map_err(|_| FunctionError::OutOfTime)?;
    let answer = answer.map_err(FunctionError::Outbox)?;
    let OutboxAnswer {
        retried,
        skipped,
        resent,
        ..
    } = answer;
    if retried + skipped + resent > 0 {
        tracing::info!(retried, skipped, resent, "outbox messages updated");
    }
    Ok(answer)
}
