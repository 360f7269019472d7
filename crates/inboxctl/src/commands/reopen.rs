//! `inboxctl reopen`: accepts messages again from a day whose keys were pruned.
//!
//! This applies only to the time-ordered layout, which stores keys in daily partitions. That layout
//! rejects messages from a pruned day, because it can no longer detect their duplicates.

use crate::call::{Common, Error};
use crate::print;
use crate::prompt::ask;
use lambda_inbox_functions::Reopen;
use std::process::ExitCode;

pub(crate) const HELP: &str = "The time-ordered layout rejects messages from a day whose keys were pruned, because it can no longer detect their duplicates. After you reopen the day, a message that was already processed is processed TWICE if it is redelivered. First compare the DLQ messages with your own tables, and delete those that were processed. Then redrive the others. If the prune runs before the first of them is processed, reopen the day again.

Example:
  inboxctl reopen 2026-03-31";

pub(crate) async fn run(common: &Common, command: Reopen, yes: bool) -> Result<ExitCode, Error> {
    let day = &command.day;
    let question = format!(
        "If a message from {day} was processed before the prune and is redelivered, it will be \
         processed TWICE. Reopen the day for all consumers in the schema?"
    );
    if !ask(&question, yes)? {
        return Ok(ExitCode::SUCCESS);
    }
    let answer = common.call(&command).await?;
    match (common.json, answer.created) {
        (true, _) => print::json(&answer)?,
        (false, true) => println!(
            "Messages from {day} are accepted again. Redrive them now, because the next prune \
             closes the day if it still has no keys."
        ),
        (false, false) => println!("{day} was already open. Nothing was changed."),
    }
    Ok(ExitCode::SUCCESS)
}
