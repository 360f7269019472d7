//! Groups the unprocessed messages in the failure log by cause, as a dry run groups those in a DLQ.

use super::causes::{Cause, Causes};
use crate::error::FunctionError;
use crate::inspect::{FailuresRequest, failures};
use lambda_inbox_store::inspect::FAILURE_ROWS_MAX;
use serde::{Deserialize, Serialize};
use std::collections::HashSet;
use tokio::time::Instant;

/// The options of `inboxctl causes`.
#[derive(Clone, Debug, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
#[cfg_attr(feature = "clap", derive(clap::Args), group(skip))]
pub struct CausesRequest {
    /// Limit the command to this consumer.
    #[cfg_attr(feature = "clap", arg(long, value_name = "NAME"))]
    pub consumer: Option<String>,
    /// Include only the messages that have failed within this period, such as 30m or 3d.
    #[cfg_attr(feature = "clap", arg(long, value_name = "TIME", default_value = "2d"))]
    pub since: String,
    /// Include only FIFO messages that have been received at least this many times.
    #[cfg_attr(feature = "clap", arg(skip))]
    pub min_fifo_receive_count: Option<i32>,
    /// Leave out the messages with these SQS MessageIds.
    #[cfg_attr(feature = "clap", arg(skip))]
    #[serde(default)]
    pub skip: HashSet<String>,
}

/// Why the messages that are still unprocessed have failed.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub struct LoggedCauses {
    /// The causes, starting with the most common.
    pub causes: Vec<Cause>,
    /// The number of messages that are left out because they have since been processed.
    pub processed: usize,
    /// Whether the period has more failures than were read, so that older ones are missing.
    pub is_truncated: bool,
    /// Whether the failure log has any rows. If not, it is probably disabled.
    pub is_failure_log_used: bool,
}

pub(crate) async fn logged_causes(
    request: CausesRequest,
    until: Instant,
) -> Result<LoggedCauses, FunctionError> {
    let query = FailuresRequest {
        consumer: request.consumer,
        since: Some(request.since),
        limit: Some(FAILURE_ROWS_MAX),
    };
    let log = failures(query, until).await?;
    let rows: i64 = log.messages.iter().map(|message| message.tries).sum();
    let (processed, unprocessed): (Vec<_>, Vec<_>) = log
        .messages
        .into_iter()
        .partition(|message| message.is_processed);
    let mut causes = Causes::default();
    for message in unprocessed {
        let is_blocking =
            |receives| message.group_id.is_some() && message.receive_count >= receives;
        let id = message.transport_message_id.as_ref();
        let is_skipped = id.is_some_and(|id| request.skip.contains(id));
        if !is_skipped && request.min_fifo_receive_count.is_none_or(is_blocking) {
            causes.add_logged(message);
        }
    }
    Ok(LoggedCauses {
        causes: causes.finish(0),
        processed: processed.len(),
        is_truncated: rows >= FAILURE_ROWS_MAX.into(),
        is_failure_log_used: log.is_failure_log_used,
    })
}
