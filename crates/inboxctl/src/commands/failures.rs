//! `inboxctl failures`: lists the messages in the failure log.

use crate::call::{Common, Error};
use crate::print::{self, format_time};
use lambda_inbox_functions::inspect::{FailedMessages, Failures, FailuresRequest};
use std::process::ExitCode;

pub(crate) const HELP: &str =
    "Requires LAMBDA_INBOX_FAILURE_LOG=on in the consumer. A listed message may have succeeded later: check with `inboxctl explain`.

Examples:
  inboxctl failures --since 2h
  inboxctl failures --consumer payments --limit 200 --json";

pub(crate) async fn run(common: &Common, command: FailuresRequest) -> Result<ExitCode, Error> {
    let answer = common.call(&command).await?;
    match common.json {
        true => print::json(&answer)?,
        false => print_text(&command, &answer),
    }
    Ok(ExitCode::SUCCESS)
}

/// The hint for an empty failure log, which usually means that the log is not enabled.
pub(crate) const EMPTY_LOG_HINT: &str =
    "The failure log is empty. Consumers write it if LAMBDA_INBOX_FAILURE_LOG=on.";

fn print_text(command: &FailuresRequest, answer: &Failures) {
    for message in &answer.messages {
        println!("{}", format_message(message));
    }
    if !answer.is_failure_log_used {
        println!("{EMPTY_LOG_HINT}");
    } else if answer.messages.is_empty() {
        let consumer = print::of_consumer(command.consumer.as_deref());
        match &command.since {
            Some(period) => println!("No message{consumer} failed in the last {period}."),
            None => println!("No message{consumer} failed."),
        }
    }
    if answer.has_more {
        println!("There are more: raise --limit.");
    }
}

fn format_message(message: &FailedMessages) -> String {
    let id = message.message_id.as_ref();
    let id = id.or(message.transport_message_id.as_ref());
    format!(
        "{}  {}  {}\n    {}: {}",
        format_time(&message.last_at),
        message.consumer,
        id.map_or("a record without an id", String::as_str),
        match message.tries {
            1 => "1 failed attempt".to_owned(),
            count => format!("{count} failed attempts"),
        },
        message.error
    )
}
