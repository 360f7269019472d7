//! `inboxctl calls done`, `not-done` and `accept`.

use crate::call::{Common, EXIT_FAILURE, Error};
use crate::print::{self, escape_for_terminal};
use crate::progress::Progress;
use crate::prompt::ask;
use clap::Subcommand;
use clap::error::ErrorKind;
use lambda_inbox_connect::chain;
use lambda_inbox_functions::calls::{CallResolution, CallsCommand, UnknownCall};
use serde_json::json;
use std::collections::HashSet;
use std::process::ExitCode;
use uuid::Uuid;

/// The prompt truncates a result to this many characters.
const RESULT_CHARS_MAX: usize = 200;

const REDRIVE_HINT: &str = "A message that is still in its queue is retried automatically. If it \
    is in the DLQ, redrive it with `inboxctl redrive`. If it is a parked record, run \
    `inboxctl parked retry`.";

#[derive(Debug, Subcommand)]
pub(super) enum Resolution {
    /// Record that the service has acted, so that the call is not repeated
    Done {
        /// The attempts' UUIDs, from `inboxctl calls` or the message's failure reason
        #[arg(required = true, value_name = "ATTEMPT")]
        attempts: Vec<String>,
        /// The string that `once` returns to the handler, such as the charge's ID.
        #[arg(long, value_name = "VALUE", group = "any_result")]
        result: Option<String>,
        /// The result as JSON, if the call returns an object, an array, a number or a boolean. If it returns nothing, pass null
        #[arg(
            long,
            value_name = "JSON",
            group = "any_result",
            allow_negative_numbers = true
        )]
        result_json: Option<String>,
        /// Overwrite the result if the call already has one
        #[arg(long, requires = "any_result")]
        replace: bool,
    },
    /// Record that the service has not acted, so that the next delivery makes the call
    NotDone {
        /// The attempts' UUIDs, from `inboxctl calls` or the message's failure reason
        #[arg(required = true, value_name = "ATTEMPT")]
        attempts: Vec<String>,
        /// Undo the call even if it has a result, as after a wrong `done`
        #[arg(long)]
        replace: bool,
    },
    /// Let a message continue although it has skipped a call, or a call has changed or written
    Accept {
        /// The attempts' UUIDs, from `inboxctl calls` or the message's failure reason
        #[arg(required = true, value_name = "ATTEMPT")]
        attempts: Vec<String>,
    },
}

impl Resolution {
    /// Returns the trimmed arguments. A list that was saved on Windows has carriage returns, and may
    /// start with a byte order mark.
    fn items(&self) -> impl Iterator<Item = &str> {
        let (Self::Done { attempts, .. }
        | Self::NotDone { attempts, .. }
        | Self::Accept { attempts }) = self;
        attempts
            .iter()
            .map(|attempt| attempt.trim_start_matches('\u{feff}').trim())
    }

    /// Returns the attempts, without duplicates and blanks.
    fn attempts(&self) -> Vec<&str> {
        let mut seen = HashSet::new();
        self.items()
            .filter(|attempt| !attempt.is_empty() && seen.insert(*attempt))
            .collect()
    }

    fn result(&self) -> Option<&str> {
        match self {
            Self::Done {
                result,
                result_json,
                ..
            } => result.as_deref().or(result_json.as_deref()),
            Self::NotDone { .. } | Self::Accept { .. } => None,
        }
    }

    fn argument_error(&self) -> Option<String> {
        let attempts = self.attempts();
        let is_invalid = |item: &str| !item.is_empty() && Uuid::try_parse(item).is_err();
        let invalid = self.items().position(is_invalid);
        if attempts.is_empty() || invalid.is_some() {
            // Only the position is printed, because the argument may be a result.
            return Some(format!(
                "nothing was changed: item {} is not a UUID from the ATTEMPT column of \
                 `inboxctl calls`. To store a result, use `done ATTEMPT --result VALUE`",
                invalid.unwrap_or(0) + 1
            ));
        }
        let error = match self.result() {
            Some("VALUE") => {
                "VALUE is a placeholder: pass what the call returns, such as the charge's ID"
            }
            None if matches!(self, Self::Done { .. }) => {
                "say what the call returns: --result VALUE for a string, which may be '' and is \
                 what Rust's `once` needs, --result-json JSON for another value, or \
                 --result-json null for nothing"
            }
            Some(_) if matches!(self, Self::Done { replace: true, .. }) && attempts.len() > 1 => {
                "--replace overwrites the result of one call: run the command once for each attempt"
            }
            None if matches!(self, Self::NotDone { replace: true, .. }) && attempts.len() > 1 => {
                "--replace undoes one finished call: run the command once for each attempt"
            }
            Some(result) if !matches!(result, "" | "null") && attempts.len() > 1 => {
                "a result belongs to one call: run the command once for each attempt"
            }
            _ => return None,
        };
        Some(error.to_owned())
    }

    /// Returns the outcome's name, and its effect. The result is omitted, because scripts log their
    /// output.
    fn describe(&self, calls: &[UnknownCall]) -> (&'static str, &'static str) {
        let is_skipped = |call: &UnknownCall| call.reason.as_deref() == Some("skipped");
        match self {
            Self::NotDone { replace: true, .. } => (
                "not done",
                "Any stored result is DELETED, and the next delivery makes the call without running its \
                 `check`, so if the service has already acted, it acts TWICE. If the message has made \
                 later calls, it fails until you accept those.",
            ),
            Self::Accept { .. } if calls.iter().all(is_skipped) => (
                "accepted",
                "The message may commit WITHOUT this call, and may make NEW calls in its place, such as \
                 a second charge. If it does commit without the call, then add the call's effect to your \
                 tables, or undo it at the service and run `not-done --replace`. Until then, a retry \
                 may still get its result.",
            ),
            Self::Accept { .. } if calls.iter().any(is_skipped) => (
                "accepted",
                "A message that has skipped its call may commit WITHOUT it, and may make NEW calls, such \
                 as a second charge. The others get the earlier result, but store their CURRENT values, \
                 and a write inside a call stays SKIPPED. Compare your data with the service's afterwards.",
            ),
            Self::NotDone { .. } => (
                "not done",
                "The next delivery makes the call without running its `check`, so if the service has \
                 already acted, it acts TWICE.",
            ),
            Self::Accept { .. } => (
                "accepted",
                "The call is not repeated. The handler gets the earlier result, but stores its CURRENT \
                 values, such as an amount that differs from what was charged. A write inside the call \
                 or its `check` stays SKIPPED. Compare your data with the service's afterwards.",
            ),
            Self::Done { replace: true, .. } => (
                "done",
                "The call is not repeated, and your result OVERWRITES any stored result.",
            ),
            Self::Done {
                result_json: Some(_),
                ..
            } => (
                "done",
                "The call is not repeated, and the handler gets the value of your JSON.",
            ),
            Self::Done { .. } => (
                "done",
                "The call is not repeated, and the handler gets your result as a string.",
            ),
        }
    }

    fn of_attempt(&self, attempt: &str) -> CallResolution {
        let attempt = attempt.to_owned();
        match self {
            Self::Done {
                result_json,
                replace,
                ..
            } => {
                let result = self.result().unwrap_or_default().to_owned();
                CallResolution::done(attempt, result, result_json.is_some(), *replace)
            }
            Self::NotDone { replace, .. } => CallResolution::not_done(attempt, *replace),
            Self::Accept { .. } => CallResolution::accept(attempt),
        }
    }

    /// Sends all attempts in one request, prints each failure, and returns the other attempts' calls.
    async fn send(
        &self,
        common: &Common,
        mut command: CallsCommand,
        attempts: &[&str],
    ) -> Result<Vec<UnknownCall>, Error> {
        let mut resolutions = attempts.iter().map(|attempt| self.of_attempt(attempt));
        match attempts.len() {
            1 => command.resolve = resolutions.next(),
            _ => command.resolve_each = resolutions.collect(),
        }
        let progress = Progress::new("waiting for the database");
        let answer = common
            .call(&command)
            .await
            .map_err(|error| match attempts {
                [attempt] => format!("{attempt}: {}", chain(&*error)).into(),
                _ => error,
            })?;
        drop(progress);
        for error in answer.errors {
            eprintln!("error: {}", escape_for_terminal(&error));
        }
        Ok(answer.calls)
    }
}

pub(super) async fn run(
    common: &Common,
    command: CallsCommand,
    resolution: &Resolution,
    yes: bool,
) -> Result<ExitCode, Error> {
    if let Some(error) = resolution.argument_error() {
        clap::Error::raw(ErrorKind::ValueValidation, format!("{error}\n")).exit();
    }
    let attempts = resolution.attempts();
    // A dry run first finds the calls, so that the prompt can describe them.
    let mut preview = command.clone();
    preview.dry_run = true;
    let mut calls = resolution.send(common, preview, &attempts).await?;
    let (outcome, effect) = resolution.describe(&calls);
    if !command.dry_run && !calls.is_empty() {
        let list = format_calls(&calls, "will be", outcome);
        let result = resolution.result().map(format_result).unwrap_or_default();
        if !ask(&format!("{list}{result}{effect} Continue?"), yes)? {
            return Ok(ExitCode::SUCCESS);
        }
        let confirmed: Vec<_> = calls.iter().map(|call| call.attempt.as_str()).collect();
        calls = resolution.send(common, command.clone(), &confirmed).await?;
    }
    if calls.is_empty() {
        return Ok(EXIT_FAILURE.into());
    }
    if common.json {
        print::json(&json!({ "calls": calls, "has_more": false }))?;
    } else if command.dry_run {
        println!("{}{effect}", format_calls(&calls, "would be", outcome));
    } else {
        let hint = common.with_stack(REDRIVE_HINT);
        println!("{}{hint}", format_calls(&calls, "is", outcome));
    }
    match attempts.len() - calls.len() {
        0 => Ok(ExitCode::SUCCESS),
        failed => Err(format!("{failed} of {} attempts failed; see above", attempts.len()).into()),
    }
}

fn format_calls(calls: &[UnknownCall], verb: &str, outcome: &str) -> String {
    // With `--json`, the response has not been escaped, but the prompt still goes to a terminal.
    let format_call = |call: &UnknownCall| {
        let subject = escape_for_terminal(&format!(
            "The call \"{}\" for \"{}\" (consumer {})",
            call.name, call.id, call.consumer
        ));
        format!("{subject} {verb} marked as {outcome}.\n")
    };
    calls.iter().map(format_call).collect()
}

fn format_result(result: &str) -> String {
    let mut shown: String = result.chars().take(RESULT_CHARS_MAX).collect();
    if shown.len() < result.len() {
        shown += &format!("... ({} bytes)", result.len());
    }
    format!("Result: {}\n", escape_for_terminal(&shown))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_prompt_shortens_and_escapes_a_result() {
        assert_eq!(format_result("ch_1\n\u{1b}"), "Result: ch_1\\n\\u{1b}\n");
        let expected = format!("Result: {}... (402 bytes)\n", "ü".repeat(200));
        assert_eq!(format_result(&"ü".repeat(201)), expected);
    }
}
