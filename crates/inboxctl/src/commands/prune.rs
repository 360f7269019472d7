//! `inboxctl prune`: deletes the keys that are older than the retention period.

use crate::call::{Common, Error, has_retention};
use crate::doctor::rules::show;
use crate::print::{self, pluralize};
use crate::progress::Progress;
use crate::prompt::ask;
use lambda_inbox_functions::{Overrides, PruneAnswer};
use std::process::ExitCode;
use std::time::Duration;

pub(crate) const HELP: &str =
    "To prune through Lambda, pass --stack, or the name of your lambda-inbox-prune function to --function.

Examples:
  inboxctl prune --stack payments --dry-run
  inboxctl prune --consumer payments --retention 28d --source-retention 18d";

/// The error for a local prune if no retention is configured. We do not fall back to the default,
/// because it may be shorter than the deployed function's retention, and a message could then be
/// processed twice.
const NO_RETENTION: &str = "no key retention is configured: pass your lambda-inbox-prune function \
    as --function, or set a retention such as --retention 28d (overrides in \
    LAMBDA_INBOX_RETENTION_PER_CONSUMER still apply)";

pub(crate) async fn run(
    common: &Common,
    mut command: Overrides,
    yes: bool,
) -> Result<ExitCode, Error> {
    if common.function.is_none() && command.retention.is_none() && !has_retention() {
        lambda_inbox_connect::check_environment()?;
        return Err(NO_RETENTION.into());
    }
    if !command.dry_run && !yes {
        command.dry_run = true;
        let preview = common.call(&command).await?;
        if !ask(&confirmation_prompt(&command, &preview), yes)? {
            return Ok(ExitCode::SUCCESS);
        }
        command.dry_run = false;
    }
    let progress = Progress::new("pruning");
    let mut rows = 0;
    let answer = loop {
        let mut answer = common.call(&command).await?;
        let rows_in_run = answer.report.rows;
        rows += rows_in_run;
        answer.report.rows = rows;
        progress.set_message(format!("{rows} rows"));
        if answer.report.finished || rows_in_run == 0 || command.dry_run {
            break answer;
        }
    };
    drop(progress);
    match common.json {
        true => print::json(&answer)?,
        false => print_text(&answer),
    }
    Ok(ExitCode::SUCCESS)
}

/// Builds the confirmation prompt from the result of a dry run.
fn confirmation_prompt(command: &Overrides, preview: &PruneAnswer) -> String {
    let risk = match command.force.unwrap_or_default() {
        true => " If their messages are redelivered, they will be processed TWICE.",
        false => "",
    };
    let rows = pluralize(preview.report.rows, "row");
    // Show the retention, because a local `--retention` may differ from the deployed function's.
    let retentions = preview.report.consumers.iter().map(|entry| {
        let kept = Duration::from_secs_f64(entry.kept_seconds);
        format!("{} {}", entry.consumer, show(kept))
    });
    let retentions: Vec<String> = retentions.collect();
    let kept = match retentions.is_empty() {
        true => String::new(),
        false => format!("Keys are kept for: {}. ", retentions.join(", ")),
    };
    format!("{kept}Delete {rows} older than the retention?{risk}")
}

fn print_text(PruneAnswer { report, warnings }: &PruneAnswer) {
    let qualifier = if report.dry_run { "can be " } else { "" };
    println!("{} {qualifier}deleted.", pluralize(report.rows, "row"));
    for warning in warnings {
        println!("Warning: {warning}");
    }
    if !report.finished {
        println!("The prune was blocked by another prune or a lock. Run it again.");
    }
}
