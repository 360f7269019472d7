//! `inboxctl relay` and `inboxctl outbox`: send pending outbox messages, and list, retry or skip
//! those that could not be sent.

use crate::call::{Common, EXIT_FAILURE, Error};
use crate::print;
use crate::progress::Progress;
use crate::prompt::ask;
use lambda_inbox_functions::{OutboxAnswer, OutboxCommand, Relay};
use std::process::ExitCode;
use std::time::{Duration, Instant};

/// If a relay run takes at least this long, it may have hit its 50 s time limit before sending
/// everything that was due.
const FULL_RUN_THRESHOLD: Duration = Duration::from_secs(40);

/// The maximum number of unsent messages that the `outbox` command returns.
const LIST_LIMIT: usize = 100;

/// Sends the outbox messages that are due. Repeats the run if it may have hit its time limit.
pub(crate) async fn relay(common: &Common) -> Result<ExitCode, Error> {
    let progress = Progress::new("sending");
    let mut sent = 0;
    let mut has_failed = false;
    let answer = loop {
        let started_at = Instant::now();
        let mut answer = common.call(&Relay {}).await?;
        let sent_in_run = answer.relayed.sent;
        has_failed |= answer.relayed.failed + answer.relayed.parked > 0;
        sent += sent_in_run;
        answer.relayed.sent = sent;
        progress.set_message(format!("{sent} sent"));
        if sent_in_run == 0 || started_at.elapsed() < FULL_RUN_THRESHOLD {
            break answer;
        }
    };
    drop(progress);
    let code = ExitCode::from(if has_failed { EXIT_FAILURE } else { 0 });
    if common.json {
        print::json(&answer)?;
        return Ok(code);
    }
    println!("{sent} sent.");
    let failed = answer.relayed.failed;
    let parked = answer.all_parked;
    let outbox = common.with_function("inboxctl outbox");
    if failed != 0 {
        println!("{failed} could not be sent, and will be retried: see `{outbox}`.");
    } else if has_failed && parked == 0 {
        println!("Some sends failed: see `{outbox}`.");
    }
    if parked != 0 {
        println!("{parked} will not be retried automatically: see `{outbox}`.");
    }
    Ok(code)
}

pub(crate) const HELP: &str =
    "Without options, lists up to 100 messages that could not be sent, with the reasons. If there \
     are more, parked messages are included before the others.

--skip cannot be undone, and the rest of the message's group is then sent without it, so ask the \
     receiver's owner first.

Before --resend-to, check the new queue's policy and mapping. Resent messages arrive after those \
     that are already in the new queue. A receiver without an inbox must recognise duplicates by \
     the attribute inbox-id.

Examples:
  inboxctl outbox --stack payments
  inboxctl outbox --retry 0197a1c2-6c2e-7d41-9c1a-0f4c5b6a7d8e";

pub(crate) async fn run(
    common: &Common,
    command: OutboxCommand,
    yes: bool,
) -> Result<ExitCode, Error> {
    if let Some(question) = confirmation_prompt(&command)
        && !ask(&question, yes)?
    {
        return Ok(ExitCode::SUCCESS);
    }
    let answer = common.call(&command).await?;
    match common.json {
        true => print::json(&answer)?,
        false => print_text(common, &answer),
    }
    let requested = command.retry.len() + command.skip.len();
    let has_unknown_ids = !command.retry_all && answer.retried + answer.skipped < requested as u64;
    if has_unknown_ids {
        return Err("some of these ids do not belong to messages that failed to send; those ids were ignored".into());
    }
    Ok(ExitCode::SUCCESS)
}

/// Returns the confirmation prompt for a resend or a skip. A retry is harmless, so it needs none.
fn confirmation_prompt(command: &OutboxCommand) -> Option<String> {
    match (&command.resend, command.skip.len()) {
        (Some(resend), _) => Some(format!("Send messages to {} a second time?", resend.to)),
        (None, 0) => None,
        (None, count) => Some(format!(
            "Skip {count} messages? They will never be sent, and this cannot be undone."
        )),
    }
}

fn print_text(common: &Common, answer: &OutboxAnswer) {
    for (count, text) in [
        (answer.retried, "will be retried"),
        (answer.skipped, "will never be sent"),
        (answer.resent, "will be sent again"),
    ] {
        if count != 0 {
            println!("{count} {text}.");
        }
    }
    let unsent = &answer.unsent;
    if unsent.is_empty() {
        let advice = "Nothing in the outbox has failed. Messages may still be waiting to be sent: \
            `inboxctl doctor` reports old ones, and `inboxctl relay` sends them.";
        println!("{}", common.with_stack(advice));
    }
    for message in unsent {
        println!(
            "{} {} to {}: {}",
            message.id, message.status, message.destination, message.error
        );
    }
    if unsent.len() >= LIST_LIMIT {
        println!(
            "Only {LIST_LIMIT} messages are listed, and there may be more. `{}` shows \
             the number of unsent messages.",
            common.with_stack("inboxctl status")
        );
    }
}
