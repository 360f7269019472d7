//! `inboxctl calls`: lists and resolves the calls of `once` whose outcome is unknown.

use crate::call::{Common, Error};
use crate::print::{self, escape_for_terminal, format_time, table};
use crate::prompt::ask;
use lambda_inbox_connect::chain;
use lambda_inbox_functions::calls::{CallResolution, CallsAnswer, CallsCommand};
use lambda_inbox_functions::inspect::Count;
use std::process::ExitCode;

/// The schema version that added the table of calls.
const FIRST_SCHEMA_VERSION: i64 = 26;

pub(crate) const HELP: &str = "A handler's `once` never repeats a call that has no result, for \
    example after a timeout or a crash. Unless the handler has a `check`, the message fails until \
    you look up the call's ID in the service, and record whether the service has acted. Then \
    redrive the message, or retry the parked record.

An attempt cannot be resolved while it may still be running, which by default is for two minutes.

Examples:
  inboxctl calls
  inboxctl calls done 0197a1c2-6c2e-7d41-9c1a-0f4c5b6a7d8e --result ch_3PqK8w
  inboxctl calls not-done 0197a1c2-6c2e-7d41-9c1a-0f4c5b6a7d8e";

const RESOLVE_HINT: &str = "Look up the ID of each unknown call in its service, and then run:
  inboxctl calls done ATTEMPT --result VALUE   if the service has acted
  inboxctl calls not-done ATTEMPT              if it certainly has not
";

const REDRIVE_HINT: &str = "If the message is in the DLQ, redrive it with `inboxctl redrive`. If \
    it is a parked record, run `inboxctl parked retry`.";

pub(crate) async fn run(
    common: &Common,
    command: CallsCommand,
    yes: bool,
) -> Result<ExitCode, Error> {
    // For a resolution, a dry run first finds the call, so that the prompt can describe it.
    let mut preview = command.clone();
    preview.dry_run = true;
    let mut answer = common.call(&preview).await?;
    let text = match &command.resolve {
        None => format_list(&answer),
        Some(resolution) => {
            let subject = describe_call(&answer)?;
            let (outcome, effect) = describe_resolution(resolution);
            if command.dry_run {
                format!("{subject} would be marked as {outcome}. {effect}\n")
            } else {
                let question = format!("{subject} will be marked as {outcome}. {effect} Continue?");
                if !ask(&question, yes)? {
                    return Ok(ExitCode::SUCCESS);
                }
                answer = common.call(&command).await?;
                format!("{subject} is marked as {outcome}.\n{REDRIVE_HINT}\n")
            }
        }
    };
    match common.json {
        true => print::json(&answer)?,
        false => print!("{text}"),
    }
    Ok(ExitCode::SUCCESS)
}

fn describe_call(answer: &CallsAnswer) -> Result<String, Error> {
    let call = answer.calls.first().ok_or("the response has no call")?;
    // With `--json`, the response has not been escaped, but the prompt still goes to a terminal.
    Ok(escape_for_terminal(&format!(
        "The call \"{}\" for \"{}\" (consumer {})",
        call.name, call.id, call.consumer
    )))
}

/// Returns the outcome's name, and its effect. The result is omitted, because scripts log their
/// output.
fn describe_resolution(resolution: &CallResolution) -> (&'static str, &'static str) {
    let CallResolution::Done { result, .. } = resolution else {
        let effect =
            "The next delivery makes the call, so if the service has already acted, it acts TWICE.";
        return ("not done", effect);
    };
    let effect = match result.as_deref() {
        None | Some("") => {
            "It is not repeated, and without --result, the handler gets an empty string."
        }
        Some(_) => "It is not repeated, and the handler gets your result.",
    };
    ("done", effect)
}

fn format_list(answer: &CallsAnswer) -> String {
    if answer.calls.is_empty() {
        return "No call has an unknown outcome.\n".to_owned();
    }
    let header = ["ATTEMPT", "CONSUMER", "NAME", "ID", "STARTED", "STATUS"];
    let mut rows = vec![header.map(str::to_owned)];
    rows.extend(answer.calls.iter().map(|call| {
        let status = match &call.running_until {
            Some(time) => format!("may be running until {}", format_time(time)),
            None => "unknown".to_owned(),
        };
        [
            call.attempt.clone(),
            call.consumer.clone(),
            call.name.clone(),
            call.id.clone(),
            format_time(&call.started_at),
            status,
        ]
    }));
    let mut text = table(&rows);
    if answer.has_more {
        text += "There are more: raise --limit, or pass --consumer.\n";
    }
    text.push('\n');
    if answer.calls.iter().any(|call| call.running_until.is_some()) {
        text += "A call that may be running needs no action, and cannot be resolved yet.\n";
    }
    if answer.calls.iter().any(|call| call.running_until.is_none()) {
        text += RESOLVE_HINT;
    }
    text
}

/// Counts the calls that are no longer running, for `status`. Returns `None` if the schema is too
/// old to have any.
///
/// On an error, it prints a note and returns `None`, because `status` must still work if the
/// deployed function is too old to list calls.
pub(super) async fn try_count(common: &Common, schema_version: i64) -> Option<Count> {
    if schema_version < FIRST_SCHEMA_VERSION {
        return None;
    }
    let mut command = CallsCommand::default();
    command.limit = Some(1_000);
    let note = |error: Error| {
        let reason = escape_for_terminal(&chain(&*error));
        eprintln!("note: calls with an unknown outcome could not be counted: {reason}");
    };
    let answer = common.call(&command).await.map_err(note).ok()?;
    let count = answer
        .calls
        .partition_point(|call| call.running_until.is_none());
    Some(match answer.has_more && count == answer.calls.len() {
        true => Count::AtLeast(count as i64),
        false => Count::Exactly(count as i64),
    })
}
