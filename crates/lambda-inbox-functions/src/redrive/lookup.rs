//! Answers a redrive's questions about a batch of messages. This is the only part of a redrive that
//! needs the database, so the operate function can run it without a route to SQS.

use crate::error::{FunctionError, query_with_deadline};
use crate::session::connect;
use crate::settings::FunctionSettings;
use lambda_inbox_connect::table::RETENTION;
use lambda_inbox_store::inspect::{LastFailure, last_failures, readers_of, safe_age};
use lambda_inbox_store::{Consumer, StoredFingerprint, find_processed};
use serde::{Deserialize, Serialize};
use std::collections::HashMap;
use std::time::Duration;
use tokio::time::Instant;

const STATEMENT_TIMEOUT: Duration = Duration::from_secs(30);

/// The input of the `lookup` command.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Lookup {
    pub(super) consumer: String,
    /// The ARN of the source queue.
    pub(super) queue: String,
    /// The MessageIds and outbox ids that may be keys.
    pub(super) key_ids: Vec<String>,
    /// The MessageIds whose last failure is needed.
    pub(super) failure_ids: Vec<String>,
}

/// The response to a [`Lookup`].
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct LookupAnswer {
    /// Each consumer's committed keys, by id. The first consumer is the requested one. If the
    /// database does not list it as a reader of the queue, the queue's known readers follow.
    pub(super) keys: Vec<(String, HashMap<String, StoredFingerprint>)>,
    /// Whether the requested consumer is the only known reader of the queue.
    pub(super) is_only_reader: bool,
    /// The age beyond which a message's key may have been pruned, if that is known.
    pub(super) safe_age: Option<Duration>,
    pub(super) failures: Vec<LastFailure>,
}

pub(crate) async fn look_up(input: Lookup, until: Instant) -> Result<LookupAnswer, FunctionError> {
    let settings = FunctionSettings::from_env()?;
    let schema = &settings.schema;
    let requested = Consumer::new(input.consumer).map_err(FunctionError::Consumer)?;
    let connection = &mut connect(schema, until).await?;
    let queries = async {
        let readers = readers_of(connection, schema, &input.queue, STATEMENT_TIMEOUT).await?;
        let mut consumers = vec![requested.clone()];
        let is_only_reader = readers == consumers;
        if !readers.contains(&requested) {
            consumers.extend(readers);
        }
        let reader = consumers.get(1).unwrap_or(&requested);
        let safe_age = safe_age(connection, schema, reader, STATEMENT_TIMEOUT).await?;
        let ids = Vec::from_iter(input.key_ids.iter().map(String::as_str));
        let mut keys = Vec::new();
        for consumer in &consumers {
            let found = find_processed(connection, schema, consumer, &ids).await?;
            keys.push((consumer.to_string(), found));
        }
        let mut failures = Vec::new();
        if !input.failure_ids.is_empty() {
            failures =
                last_failures(connection, schema, &input.failure_ids, STATEMENT_TIMEOUT).await?;
        }
        Ok(LookupAnswer {
            keys,
            is_only_reader,
            safe_age: safe_age.or(explicit_retention(&settings, &requested)),
            failures,
        })
    };
    query_with_deadline(until, queries).await
}

/// Returns the consumer's retention only if the environment sets it, because the prune function has
/// its own environment and may not be using the default.
pub(super) fn explicit_retention(
    settings: &FunctionSettings,
    consumer: &Consumer,
) -> Option<Duration> {
    let retention = &settings.retention;
    let is_listed = retention.consumers().any(|(listed, _)| listed == consumer);
    (is_listed || RETENTION.in_env().is_some()).then(|| retention.of(consumer))
}
