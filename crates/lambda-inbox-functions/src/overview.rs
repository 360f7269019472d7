//! The read-only queries that `inboxctl ui` needs in addition to the other commands. This module is
//! not stable.

use crate::error::{FunctionError, query_with_deadline};
use crate::session::connect;
use crate::settings::FunctionSettings;
use lambda_inbox_store::inspect::{self, Bars, ProcessedKey};
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};
use std::time::Duration;
use tokio::time::Instant;

/// The timeout for each statement. Every statement reads a bounded number of rows.
const STATEMENT_TIMEOUT: Duration = Duration::from_secs(30);

/// The input of the `overview` command, which selects the query to run.
#[derive(Clone, Debug, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Overview {
    /// Counts the keys and failures in each time interval (bar) of a chart.
    Activity(Bars),
    /// Lists each consumer's newest keys.
    NewestKeys,
    /// Returns which of these ids are keys in the keyed table or among the recent failures.
    KnownKeys(Vec<String>),
    /// Returns the last failure of each of these SQS messages.
    LastFailures(Vec<String>),
    /// Lists the outbox messages that were published in the transaction that committed this key.
    Published(ProcessedKey),
    /// Returns the outbox's backlog.
    Waiting,
}

pub(crate) async fn overview(command: Overview, until: Instant) -> Result<Value, FunctionError> {
    let schema = &FunctionSettings::from_env()?.schema;
    let pg = &mut connect(schema, until).await?;
    let timeout = STATEMENT_TIMEOUT;
    Ok(match command {
        Overview::Activity(bars) => {
            json!(query_with_deadline(until, inspect::activity(pg, schema, bars, timeout)).await?)
        }
        Overview::NewestKeys => {
            json!(query_with_deadline(until, inspect::newest_keys(pg, schema, timeout)).await?)
        }
        Overview::KnownKeys(ids) => {
            json!(query_with_deadline(until, inspect::known_keys(pg, schema, &ids, timeout)).await?)
        }
        Overview::LastFailures(ids) => {
            let failures = inspect::last_failures(pg, schema, &ids, timeout);
            json!(query_with_deadline(until, failures).await?)
        }
        Overview::Published(key) => {
            json!(query_with_deadline(until, inspect::published(pg, schema, &key, timeout)).await?)
        }
        Overview::Waiting => {
            json!(query_with_deadline(until, inspect::waiting(pg, schema, timeout)).await?)
        }
    })
}
