//! `inboxctl causes`: shows why unprocessed messages are failing, and whom that affects.

use super::failures::EMPTY_LOG_HINT;
use super::redrive::print_causes;
use crate::call::{Common, Error};
use crate::print;
use lambda_inbox_functions::redrive::{CausesRequest, LoggedCauses};
use std::process::ExitCode;

pub(crate) const HELP: &str = "Requires LAMBDA_INBOX_FAILURE_LOG=on in the consumer. Errors that differ only in a value count as one cause. Each cause lists its key scopes, such as tenants, and the FIFO groups that it blocks.

A message that has since been processed is left out, unless it has no key or its key is in the time-ordered table. A message that is already in the DLQ is listed. Crashes and database outages aren't listed, because they can't be logged.

Example:
  inboxctl causes --consumer payments";

/// How many scopes and groups to show for each cause. The JSON is complete.
pub(super) const NAMES_SHOWN: usize = 50;

pub(crate) async fn run(common: &Common, request: CausesRequest) -> Result<ExitCode, Error> {
    let answer = common.call(&request).await?;
    if common.json {
        print::json(&answer)?;
        return Ok(ExitCode::SUCCESS);
    }
    print_logged(&answer);
    if answer.causes.is_empty() && answer.is_failure_log_used {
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

pub(super) fn print_logged(answer: &LoggedCauses) {
    print_causes(&answer.causes, NAMES_SHOWN);
    if answer.is_truncated {
        println!("Only the newest 10,000 failures were read, so more messages may be affected.");
    }
    if !answer.is_failure_log_used {
        println!("{EMPTY_LOG_HINT}");
    }
}
