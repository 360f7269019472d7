//! Explains what happened to a message. The operate function queries the database, while the caller
//! searches the dead-letter queue (DLQ) with its own permissions. Apart from [`Explain`], this
//! module exists for `inboxctl` and is not stable.

mod list;
mod search;

pub use list::{Listed, list};
pub use search::{Letter, Queues, search_queues};

use crate::error::{FunctionError, query_with_deadline};
use crate::session::connect;
use crate::settings::FunctionSettings;
use lambda_inbox::BoxError;
use lambda_inbox::sqs::Queue;
use lambda_inbox_store::inspect::{self, Explanation};
use serde::{Deserialize, Serialize};
use std::time::Duration;
use tokio::time::Instant;

/// The default time limit for scanning each table, if the id cannot be looked up by an index.
const SCAN_SECONDS_DEFAULT: u64 = 5;

/// The input of the `explain` command, which shows what happened to a message. By default, it
/// searches each table for up to 5 seconds.
#[derive(Clone, Debug, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
#[cfg_attr(feature = "clap", derive(clap::Args), group(skip))]
pub struct Explain {
    /// The message's SQS MessageId, key or outbox id.
    pub id: String,
    /// Search only this consumer.
    #[cfg_attr(feature = "clap", arg(long, value_name = "NAME"))]
    pub consumer: Option<String>,
    /// The time limit for scanning each table, if the ID cannot be looked up by an index.
    #[cfg_attr(feature = "clap", arg(long, default_value = "5", display_order = 10))]
    pub seconds: Option<u64>,
}

/// Everything that the database and the queues know about a message.
#[derive(Debug, Serialize)]
pub struct Story {
    #[serde(flatten)]
    pub database: Explanation,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub queue: Option<Queues>,
}

/// Looks up a message by calling `query_database`, and searches the DLQ of `queue`. Calls
/// `progress` with the number of DLQ messages seen so far.
pub async fn story(
    mut command: Explain,
    query_database: impl AsyncFn(&Explain) -> Result<Explanation, BoxError>,
    queue: Option<&Queue>,
    include_body: bool,
    progress: impl Fn(usize),
) -> Result<Story, BoxError> {
    let mut database = query_database(&command).await?;
    let queue = match queue {
        Some(queue) => Some(
            Box::pin(search_queues(
                queue,
                search::known_ids(&database),
                include_body,
                progress,
            ))
            .await?,
        ),
        None => None,
    };
    // The requested id may not be the DLQ message's MessageId, for example if it was found in the
    // body. If the inbox has no key for the requested id, try the MessageId too.
    let dlq_message = queue.as_ref().and_then(|queue| queue.letter.as_ref());
    if let Some(message) = dlq_message.filter(|message| message.message_id != command.id)
        && database.keys.is_empty()
    {
        command.id.clone_from(&message.message_id);
        let by_message_id = query_database(&command).await?;
        if !by_message_id.keys.is_empty() || !by_message_id.failures.is_empty() {
            // A message without a key has its earlier attempts only under its earlier MessageId.
            let mut earlier = std::mem::replace(&mut database, by_message_id).failures;
            earlier.retain(|failure| !database.failures.contains(failure));
            database.failures.extend(earlier);
            database
                .failures
                .sort_by(|a, b| b.failed_at.cmp(&a.failed_at));
        }
    }
    Ok(Story { database, queue })
}

pub(crate) async fn explain(
    command: Explain,
    until: Instant,
) -> Result<Explanation, FunctionError> {
    let schema = FunctionSettings::from_env()?.schema;
    let mut connection = connect(&schema, until).await?;
    let scan_timeout = Duration::from_secs(command.seconds.unwrap_or(SCAN_SECONDS_DEFAULT).max(1));
    let consumer = command.consumer.as_deref();
    let work = inspect::explain(
        &mut connection,
        &schema,
        &command.id,
        consumer,
        scan_timeout,
    );
    query_with_deadline(until, work).await
}
