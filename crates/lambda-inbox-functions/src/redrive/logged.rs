//! Groups the unprocessed messages in the failure log by cause, as a dry run groups those in a DLQ.

use super::causes::{Cause, Causes};
use crate::error::{FunctionError, parse_duration_field, query_with_deadline};
use crate::session::connect;
use crate::settings::FunctionSettings;
use lambda_inbox_store::inspect::{Unprocessed, UnprocessedFilter, unprocessed};
use serde::{Deserialize, Serialize};
use std::collections::HashSet;
use std::time::Duration;
use tokio::time::Instant;

/// How many messages an answer names. The operate function has little memory, so the database only
/// counts the others.
const LISTED_MAX: u32 = 10_000;

/// The size of the causes as JSON, with a margin to the 6 MB that a function may return. Source: AWS
/// Lambda Developer Guide, "Lambda quotas".
const ANSWER_BYTES_MAX: usize = 5_000_000;

/// Longer than for other commands, because the query reads all of the consumer's failures.
const STATEMENT_TIMEOUT: Duration = Duration::from_secs(300);

/// The options of `inboxctl causes`. An operate function of 0.3.0 rejects any further field.
#[derive(Clone, Debug, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
#[cfg_attr(feature = "clap", derive(clap::Args), group(skip))]
pub struct CausesRequest {
    /// Limit the command to this consumer.
    #[cfg_attr(feature = "clap", arg(long, value_name = "NAME"))]
    pub consumer: Option<String>,
    /// Include only the messages whose last failure is within this period, such as 30m or 3d.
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
    pub processed: u64,
    /// The number of unprocessed messages, including any that are in no cause because there are too
    /// many causes. It is `None` from an operate function of 0.3.0, which reads only the newest
    /// 10,000 failures of the period.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub unprocessed: Option<u64>,
    /// Whether some messages are missing from the causes' scopes, groups and MessageIds.
    pub is_truncated: bool,
    /// Whether the failure log has any rows. If not, it is probably disabled.
    pub is_failure_log_used: bool,
}

pub(crate) async fn logged_causes(
    request: CausesRequest,
    until: Instant,
) -> Result<LoggedCauses, FunctionError> {
    let schema = FunctionSettings::from_env()?.schema;
    let filter = UnprocessedFilter {
        consumer: request.consumer,
        since: parse_duration_field("since", &request.since)?,
        min_fifo_receive_count: request.min_fifo_receive_count,
        skip: request.skip,
    };
    let connection = &mut connect(&schema, until).await?;
    let query = unprocessed(connection, &schema, &filter, LISTED_MAX, STATEMENT_TIMEOUT);
    Ok(summarize(query_with_deadline(until, query).await?))
}

/// Groups the messages by cause, and lists fewer of them if the answer would be too large.
fn summarize(mut log: Unprocessed) -> LoggedCauses {
    loop {
        let causes = Causes::from_log(&log.messages).finish(0);
        if serde_json::to_vec(&causes).is_ok_and(|json| json.len() > ANSWER_BYTES_MAX) {
            log.messages.truncate(log.messages.len() / 2);
            continue;
        }
        return LoggedCauses {
            causes,
            processed: log.processed,
            unprocessed: Some(log.count),
            is_truncated: (log.messages.len() as u64) < log.count,
            is_failure_log_used: log.is_failure_log_used,
        };
    }
}
