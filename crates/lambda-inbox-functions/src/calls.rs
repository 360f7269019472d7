//! Implements the `calls` command, which lists and resolves the calls of `once` that need an
//! operator.

use crate::error::FunctionError;
use crate::session::connect;
use crate::settings::FunctionSettings;
use lambda_inbox_connect::chain;
use lambda_inbox_store::inspect::{
    NewResult, accept_calls, blocking_calls, replace_result, resolve_call, undo_call, unknown_calls,
};
use lambda_inbox_store::{CallResult, ResultKind, Schema};
use serde::{Deserialize, Serialize};
use sqlx::PgConnection;
use std::collections::HashMap;
use std::time::Duration;
use tokio::time::{Instant, timeout_at};

pub use lambda_inbox_store::inspect::UnknownCall;

/// The timeout for each statement.
const TIMEOUT: Duration = Duration::from_secs(30);

/// The maximum number of calls to list, unless the command sets a limit.
const LIMIT_DEFAULT: u32 = 100;

/// The input of the `calls` command. `{"calls": {}}` lists the calls, and
/// `{"calls": {"resolve": {"done": {"attempt": "...", "result": "..."}}}}` resolves one.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields)]
#[cfg_attr(feature = "clap", derive(clap::Args), group(skip))]
#[non_exhaustive]
pub struct CallsCommand {
    /// The call to resolve, and its outcome.
    #[cfg_attr(feature = "clap", command(subcommand))]
    pub resolve: Option<CallResolution>,
    /// Several calls to resolve on one connection. If some fail, the others are still resolved.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    #[cfg_attr(feature = "clap", arg(skip))]
    pub resolve_each: Vec<CallResolution>,
    /// How many calls to list, up to 10000.
    #[cfg_attr(feature = "clap", arg(long, value_name = "N", default_value = "100"))]
    pub limit: Option<u32>,
    /// Limit the command to this consumer.
    #[cfg_attr(feature = "clap", arg(long, global = true, value_name = "NAME"))]
    pub consumer: Option<String>,
    /// Show what would happen, and change nothing.
    #[cfg_attr(feature = "clap", arg(long, global = true))]
    pub dry_run: bool,
}

/// What an operator has found out about a call.
#[derive(Clone, Debug, Serialize, Deserialize)]
#[serde(rename_all = "snake_case", deny_unknown_fields)]
#[cfg_attr(feature = "clap", derive(clap::Subcommand))]
#[non_exhaustive]
pub enum CallResolution {
    /// Record that the service has acted, so that the call is not repeated
    #[non_exhaustive]
    Done {
        /// The attempt's UUID, from `inboxctl calls` or the message's failure reason.
        attempt: String,
        /// The string that `once` returns to the handler, such as the charge's ID. This also
        /// supplies the missing result of a call that is already done.
        #[cfg_attr(feature = "clap", arg(long, value_name = "VALUE"))]
        result: String,
        /// Whether the result is the JSON of any value, instead of a string.
        #[serde(default, skip_serializing_if = "std::ops::Not::not")]
        #[cfg_attr(feature = "clap", arg(long))]
        is_json: bool,
        /// Overwrite the result if the call already has one.
        // Omitted if false, because an older operate function refuses unknown fields.
        #[serde(default, skip_serializing_if = "std::ops::Not::not")]
        #[cfg_attr(feature = "clap", arg(long))]
        replace: bool,
    },
    /// Record that the service has not acted, so that the next delivery makes the call
    #[non_exhaustive]
    NotDone {
        /// The attempt's UUID, from `inboxctl calls` or the message's failure reason.
        attempt: String,
        /// Delete the call even if it has a result.
        #[serde(default, skip_serializing_if = "std::ops::Not::not")]
        #[cfg_attr(feature = "clap", arg(long))]
        replace: bool,
    },
    /// Let a message continue although it has skipped a call, or a call has changed or written
    #[non_exhaustive]
    Accept {
        /// The attempt's UUID, from the message's failure reason.
        attempt: String,
    },
}

// These constructors exist for `inboxctl`, and are not stable.
#[doc(hidden)]
impl CallResolution {
    pub fn done(attempt: String, result: String, is_json: bool, replace: bool) -> Self {
        Self::Done {
            attempt,
            result,
            is_json,
            replace,
        }
    }

    pub fn not_done(attempt: String, replace: bool) -> Self {
        Self::NotDone { attempt, replace }
    }

    pub fn accept(attempt: String) -> Self {
        Self::Accept { attempt }
    }

    fn attempt(&self) -> &str {
        let (Self::Done { attempt, .. } | Self::NotDone { attempt, .. } | Self::Accept { attempt }) =
            self;
        attempt
    }
}

/// The response to the `calls` command. It shows the selected calls as they were before any change.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[non_exhaustive]
pub struct CallsAnswer {
    /// The calls, by consumer and oldest first. Those with an unknown outcome come first, and those
    /// that may still be running come last.
    pub calls: Vec<UnknownCall>,
    /// Whether `calls` was truncated.
    pub has_more: bool,
    /// The attempt and the error of each item in `resolve_each` that failed.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub errors: Vec<String>,
}

pub(crate) async fn calls(
    command: CallsCommand,
    until: Instant,
) -> Result<CallsAnswer, FunctionError> {
    let answer = timeout_at(until, list_or_resolve(command, until)).await;
    answer.map_err(|_| FunctionError::OutOfTime)?
}

async fn list_or_resolve(
    command: CallsCommand,
    until: Instant,
) -> Result<CallsAnswer, FunctionError> {
    let schema = &FunctionSettings::from_env()?.schema;
    let pg = &mut connect(schema, until).await?;
    let mut answer = CallsAnswer::default();
    if let Some(resolution) = &command.resolve {
        let accepted = accept_all(pg, schema, &command, std::slice::from_ref(resolution)).await?;
        let call = resolve(pg, schema, &command, resolution, &accepted).await?;
        answer.calls.push(call);
    } else if command.resolve_each.is_empty() {
        let consumer = command.consumer.as_deref();
        let limit = command.limit.unwrap_or(LIMIT_DEFAULT);
        let found = blocking_calls(pg, schema, consumer, limit, TIMEOUT).await;
        (answer.calls, answer.has_more) = found.map_err(FunctionError::Calls)?;
    }
    let accepted = accept_all(pg, schema, &command, &command.resolve_each).await?;
    for resolution in &command.resolve_each {
        let attempt = resolution.attempt();
        match resolve(pg, schema, &command, resolution, &accepted).await {
            Ok(call) => answer.calls.push(call),
            Err(error) => answer.errors.push(format!("{attempt}: {}", chain(&error))),
        }
    }
    Ok(answer)
}

/// Applies every `Accept` among the resolutions in one statement, because each statement reads the
/// whole table. Returns the calls by their attempts.
async fn accept_all(
    pg: &mut PgConnection,
    schema: &Schema,
    command: &CallsCommand,
    resolutions: &[CallResolution],
) -> Result<HashMap<String, UnknownCall>, FunctionError> {
    let attempts: Vec<_> = resolutions
        .iter()
        .filter(|resolution| matches!(resolution, CallResolution::Accept { .. }))
        .map(CallResolution::attempt)
        .collect();
    if attempts.is_empty() {
        return Ok(HashMap::new());
    }
    let consumer = command.consumer.as_deref();
    let accepted = accept_calls(pg, schema, &attempts, consumer, command.dry_run, TIMEOUT).await;
    let calls = accepted.map_err(FunctionError::Calls)?.into_iter();
    Ok(calls.map(|call| (digits_of(&call.attempt), call)).collect())
}

/// Postgres accepts several spellings of a UUID.
fn digits_of(attempt: &str) -> String {
    let digits = attempt.chars().filter(char::is_ascii_hexdigit);
    digits.map(|digit| digit.to_ascii_lowercase()).collect()
}

/// Applies one resolution, unless [`accept_all`] has, and returns its call.
async fn resolve(
    pg: &mut PgConnection,
    schema: &Schema,
    command: &CallsCommand,
    resolution: &CallResolution,
    accepted: &HashMap<String, UnknownCall>,
) -> Result<UnknownCall, FunctionError> {
    let attempt = resolution.attempt();
    let consumer = command.consumer.as_deref();
    let is_dry_run = command.dry_run;
    let result = match resolution {
        CallResolution::Done {
            result, is_json, ..
        } => Some(result_of(result, *is_json)?),
        CallResolution::NotDone { .. } | CallResolution::Accept { .. } => None,
    };
    let accepted = accepted.get(&digits_of(attempt));
    let unknown = match accepted {
        Some(_) => Ok(Vec::new()),
        None => unknown_calls(pg, schema, consumer, Some(attempt), TIMEOUT).await,
    };
    let unknown = unknown.map_err(FunctionError::Calls)?;
    let (calls, action) = match (resolution, &result) {
        (CallResolution::Accept { .. }, _) if !unknown.is_empty() => {
            return Err(FunctionError::CallWithoutResult(attempt.to_owned()));
        }
        (CallResolution::Accept { .. }, _)
            if accepted.is_some_and(|call| call.reason.is_none()) =>
        {
            return Err(FunctionError::CallNotBlocking);
        }
        (CallResolution::Accept { .. }, _) => {
            (Ok(Vec::from_iter(accepted.cloned())), "a call was accepted")
        }
        (CallResolution::NotDone { replace: true, .. }, _) if unknown.is_empty() => {
            let undone = undo_call(pg, schema, attempt, consumer, is_dry_run, TIMEOUT).await;
            (undone, "a finished call was undone")
        }
        (CallResolution::Done { replace, .. }, Some(result)) if unknown.is_empty() => {
            let new = NewResult {
                attempt,
                consumer,
                result,
                may_overwrite: *replace,
            };
            let replaced = replace_result(pg, schema, new, is_dry_run, TIMEOUT).await;
            (replaced, "a call's result was replaced")
        }
        _ if unknown.is_empty() => return Err(FunctionError::NoSuchAttempt),
        (_, result) => {
            let resolved =
                resolve_call(pg, schema, attempt, result.as_ref(), is_dry_run, TIMEOUT).await;
            (
                resolved.map(|()| unknown),
                "a call with an unknown outcome was resolved",
            )
        }
    };
    let call = calls.map_err(FunctionError::Calls)?.into_iter().next();
    let call = call.ok_or(FunctionError::NoSuchAttempt)?;
    if !is_dry_run {
        tracing::warn!(
            consumer = call.consumer,
            name = call.name,
            id = call.id,
            attempt = call.attempt,
            is_done = !matches!(resolution, CallResolution::NotDone { .. }),
            "{action} by the calls command"
        );
    }
    Ok(call)
}

/// Returns the result to store. The errors do not quote it, because they may be logged.
fn result_of(text: &str, is_json: bool) -> Result<CallResult, FunctionError> {
    let is_valid_json = serde_json::from_str::<serde::de::IgnoredAny>(text).is_ok();
    let kind = match is_json {
        true if is_valid_json => ResultKind::Json,
        true => return Err(FunctionError::ResultNotJson),
        // A handler that expects an object or a boolean could commit without noticing that it has a
        // string. Digits are accepted, because many IDs consist of them.
        false if is_valid_json && text.trim().parse::<f64>().is_err() => {
            return Err(FunctionError::ResultLooksLikeJson);
        }
        false => ResultKind::Text,
    };
    Ok(CallResult::new(kind, text.to_owned()))
}
