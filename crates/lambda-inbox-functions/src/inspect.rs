//! Implements the `status` and `failures` commands, which inspect the inbox, and the `forget`
//! command, which deletes a key.

use crate::error::{FunctionError, parse_duration_field, query_with_deadline};
use crate::session::connect;
use crate::settings::FunctionSettings;
use lambda_inbox_store::Consumer;
use lambda_inbox_store::inspect;
use serde::{Deserialize, Serialize};
use std::time::Duration;
use tokio::time::Instant;

#[doc(inline)]
pub use crate::explain::Explain;
pub use lambda_inbox_store::inspect::{
    ConsumerStatus, Count, Explanation, FailedAttempt, FailedMessages, FailureCount, Failures,
    Forgotten, MessageCall, OutboxMessageStatus, OutboxStatus, ProcessedKey, Status,
};

/// The timeout for each statement. It also limits how long `forget` searches the time-ordered
/// table.
const STATEMENT_TIMEOUT: Duration = Duration::from_secs(30);

/// The maximum number of failed messages to list, unless the command sets a limit.
const LIMIT_DEFAULT: u32 = 50;

/// The input of the `status` command, which reports the status of the consumers and the outbox.
#[derive(Clone, Copy, Debug, Default, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct StatusRequest {}

/// The input of the `failures` command, which lists the messages that failed, and why. By default,
/// it lists up to 50.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
#[cfg_attr(feature = "clap", derive(clap::Args), group(skip))]
pub struct FailuresRequest {
    /// Limit the command to this consumer.
    #[cfg_attr(feature = "clap", arg(long, value_name = "NAME"))]
    pub consumer: Option<String>,
    /// List only the failures within this period, such as 2h or 3d.
    #[cfg_attr(feature = "clap", arg(long, value_name = "TIME"))]
    pub since: Option<String>,
    /// How many messages to list.
    #[cfg_attr(feature = "clap", arg(long, value_name = "N", default_value = "50"))]
    pub limit: Option<u32>,
}

/// The input of the `forget` command, which deletes a message's key so that the message can be
/// processed again.
#[derive(Clone, Debug, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
#[cfg_attr(feature = "clap", derive(clap::Args), group(skip))]
pub struct Forget {
    /// The consumer that owns the key.
    #[cfg_attr(feature = "clap", arg(long, value_name = "NAME"))]
    pub consumer: String,
    /// The message's key: its SQS MessageId, unless the consumer uses another key.
    pub key: String,
    /// The key's source, if the consumer has the same key from several sources.
    #[cfg_attr(feature = "clap", arg(long, value_name = "NAME"))]
    pub source: Option<String>,
    /// Show what would happen, and change nothing.
    #[serde(default)]
    #[cfg_attr(feature = "clap", arg(long))]
    pub dry_run: bool,
}

pub(crate) async fn status(_: StatusRequest, until: Instant) -> Result<Status, FunctionError> {
    let schema = FunctionSettings::from_env()?.schema;
    let mut connection = connect(&schema, until).await?;
    let work = inspect::status(&mut connection, &schema, STATEMENT_TIMEOUT);
    query_with_deadline(until, work).await
}

pub(crate) async fn failures(
    command: FailuresRequest,
    until: Instant,
) -> Result<Failures, FunctionError> {
    let schema = FunctionSettings::from_env()?.schema;
    let since = command
        .since
        .as_deref()
        .map(|text| parse_duration_field("since", text));
    let since = since.transpose()?;
    let limit = command.limit.unwrap_or(LIMIT_DEFAULT);
    let consumer = command.consumer.as_deref();
    let mut connection = connect(&schema, until).await?;
    let work = inspect::failures(
        &mut connection,
        &schema,
        consumer,
        since,
        limit,
        STATEMENT_TIMEOUT,
    );
    query_with_deadline(until, work).await
}

pub(crate) async fn forget(command: Forget, until: Instant) -> Result<Forgotten, FunctionError> {
    let schema = FunctionSettings::from_env()?.schema;
    let consumer = Consumer::new(command.consumer).map_err(FunctionError::Consumer)?;
    let mut connection = connect(&schema, until).await?;
    let work = inspect::forget(
        &mut connection,
        &schema,
        consumer.as_str(),
        &command.key,
        command.source.as_deref(),
        command.dry_run,
        STATEMENT_TIMEOUT,
    );
    let forgotten = query_with_deadline(until, work).await?;
    if forgotten.deleted > 0 {
        tracing::warn!(
            consumer = consumer.as_str(),
            key = command.key,
            source = forgotten.keys.first().map(|key| key.source.as_str()),
            "a key was forgotten (deleted by the forget command), so its message can be processed again"
        );
    }
    Ok(forgotten)
}
