//! Recreates a daily partition that the prune has dropped, so that the time-ordered table accepts
//! messages from that day again.

use crate::error::FunctionError;
use crate::session::connect;
use crate::settings::FunctionSettings;
use lambda_inbox_store::reopen_day;
use serde::{Deserialize, Serialize};
use tokio::time::{Instant, timeout_at};

/// The input of the `reopen` command, which takes the day when the messages were first sent, such
/// as `2026-03-31`. That day's keys are gone, so a message that was processed before the prune is
/// processed again if it is redelivered.
#[derive(Clone, Debug, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
#[non_exhaustive]
#[cfg_attr(feature = "clap", derive(clap::Args), group(skip))]
pub struct Reopen {
    /// The UTC date shown in the consumer's error, such as 2026-03-31.
    pub day: String,
}

/// The response to the `reopen` command.
#[derive(Clone, Debug, Deserialize, Serialize)]
#[non_exhaustive]
pub struct Reopened {
    /// Whether the partition was created. If not, it already existed.
    pub created: bool,
}

pub(crate) async fn reopen(command: Reopen, until: Instant) -> Result<Reopened, FunctionError> {
    let schema = FunctionSettings::from_env()?.schema;
    let mut connection = connect(&schema, until).await?;
    let created = timeout_at(until, reopen_day(&mut connection, &schema, &command.day)).await;
    let created = created.map_err(|_| FunctionError::OutOfTime)??;
    if created {
        tracing::warn!(
            day = command.day,
            "day reopened: its keys were pruned, so messages from that day may be processed twice"
        );
    }
    Ok(Reopened { created })
}
