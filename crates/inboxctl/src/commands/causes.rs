//! `inboxctl causes`: shows why unprocessed messages are failing, and whom that affects.

use super::failures::EMPTY_LOG_HINT;
use super::redrive::print_causes;
use crate::call::{Common, Error};
use crate::print;
use lambda_inbox_functions::redrive::{CausesRequest, LoggedCauses};
use std::process::ExitCode;

pub(crate) const HELP: &str = "Requires LAMBDA_INBOX_FAILURE_LOG=on in the consumer. Each message counts once, under the outcome and error of its last attempt. Errors that differ only in a value count as one cause. Each cause lists its consumers, its key scopes, such as tenants, the FIFO groups that it blocks, and when its messages first failed, even if that was before --since. Beyond 10,000 messages, the others are counted but not named.

A message that has since been processed is left out, unless it has no key or its key is in the time-ordered table. A message that is already in the DLQ is listed. Crashes and database outages aren't listed, because they can't be logged.

Example:
  inboxctl causes --stack payments";

/// How many scopes and groups to show for each cause. The JSON has them all.
const NAMES_SHOWN: usize = 50;

pub(crate) async fn run(common: &Common, request: CausesRequest) -> Result<ExitCode, Error> {
    let mut answer = read_causes(common, &request).await?;
    if common.json {
        // The JSON keeps the times from an older function, although earlier failures may be missing.
        answer.is_truncated |= answer.unprocessed.is_none();
        print::json(&answer)?;
        return Ok(ExitCode::SUCCESS);
    }
    print_causes(common, &answer.causes, NAMES_SHOWN);
    print_gaps(&answer);
    if answer.causes.is_empty() && answer.is_failure_log_used && !answer.is_truncated {
        println!(
            "No unprocessed message{} failed in the last {}.",
            print::of_consumer(request.consumer.as_deref()),
            request.since
        );
    }
    if answer.processed > 0 {
        println!(
            "{:>6} failed earlier, and have since been processed",
            answer.processed
        );
    }
    Ok(ExitCode::SUCCESS)
}

/// Reads the causes. If an older operate function has answered, this warns, and keeps its first
/// failures out of the text, because they may be days too late.
pub(super) async fn read_causes(
    common: &Common,
    request: &CausesRequest,
) -> Result<LoggedCauses, Error> {
    let mut answer = common.call(request).await?;
    if request.consumer.is_some() {
        for cause in &mut answer.causes {
            cause.consumers.clear();
        }
    }
    if answer.unprocessed.is_none() {
        eprintln!(
            "warning: the operate function is older than inboxctl, so it reads only recent failures, \
             can't tell when a message first failed, and reports every outcome as failed: rebuild it \
             with lambda-inbox {} and deploy it",
            env!("CARGO_PKG_VERSION")
        );
        if !common.json {
            for cause in &mut answer.causes {
                cause.first_at = None;
            }
        }
    }
    Ok(answer)
}

/// Says what the causes leave out, if anything.
pub(super) fn print_gaps(answer: &LoggedCauses) {
    match answer.unprocessed {
        Some(total) if answer.is_truncated => {
            let causes = || answer.causes.iter();
            let others = total.saturating_sub(causes().map(|cause| cause.count).sum());
            if others > 0 {
                println!("{others:>6} more have too many different errors to list");
            }
            let named: usize = causes().map(|cause| cause.message_ids.len()).sum();
            println!(
                "The scopes and groups are those of {named} of the {total} messages, so more may be affected."
            );
        }
        None if answer.is_truncated => println!(
            "Only the newest 10,000 failures were read, so more messages and groups may be affected."
        ),
        Some(_) | None => {}
    }
    if !answer.is_failure_log_used {
        println!("{EMPTY_LOG_HINT}");
    }
}
