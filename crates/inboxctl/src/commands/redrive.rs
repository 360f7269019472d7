//! `inboxctl redrive`

use crate::ask::ask;
use crate::call::{Common, Error, FAILED};
use crate::print;
use crate::progress::Progress;
use lambda_inbox_functions::{Redrive, Redriven};
use serde::Serialize;
use std::collections::BTreeMap;
use std::process::ExitCode;
use uuid::Uuid;

pub(crate) const HELP: &str = "Letters go back under their first MessageId, so nothing is booked twice. Those that had been booked are deleted. But a letter that is older than the keys' retention is booked again; the time-ordered table refuses it until `inboxctl reopen`.

For letters from an outbox, --key is message-id. --key other sends back a letter with ten attributes, which can then be booked twice if its key is the MessageId. On a FIFO queue, only --skip and --only let a letter pass an earlier one of its group.

For an inbox on DynamoDB, set LAMBDA_INBOX_DYNAMODB_TABLE. All letters go back then, and the consumer skips those that it has booked.

To see that a letter was booked afterwards, give its key to `inboxctl explain`. The ids that --dry-run prints are MessageIds. If your key is from the body, they will not be found: ask for the key, such as the order's id.

Example:
  inboxctl redrive --from arn:aws:sqs:eu-central-1:111122223333:orders-dead \\
    --to arn:aws:sqs:eu-central-1:111122223333:orders --consumer orders --dry-run";

/// Our JSON always has these two fields. The function's leaves them out if they are empty.
#[derive(Serialize)]
struct Printed {
    reasons: BTreeMap<String, String>,
    error: Option<String>,
    #[serde(flatten)]
    rest: Redriven,
}

pub(crate) async fn run(
    common: &Common,
    mut command: Redrive,
    only: Vec<String>,
    skip: Vec<String>,
    yes: bool,
) -> Result<ExitCode, Error> {
    for id in only.iter().chain(&skip) {
        if Uuid::try_parse(id).is_err() {
            let id = print::harmless(id);
            eprintln!(
                "warning: {id} is no MessageId of SQS, so it matches no letter; --only and --skip take the ids that --dry-run prints, \
                 and no keys"
            );
        }
    }
    // The command has these as sets, which clap cannot fill.
    command.only = (!only.is_empty()).then(|| only.into_iter().collect());
    command.skip.extend(skip);
    let question = format!(
        "Send the dead letters of {} back to {}?",
        command.from, command.to
    );
    if !command.dry_run && !ask(&question, yes)? {
        return Ok(ExitCode::SUCCESS);
    }
    let progress = Progress::new("sending letters back");
    let mut all = all(common, &command, |text| progress.say(text)).await?;
    drop(progress);
    let code = if all.error.is_some() { FAILED } else { 0 };
    match common.json {
        true => print::json(&Printed {
            reasons: std::mem::take(&mut all.reasons),
            error: all.error.take(),
            rest: all,
        })?,
        false => tell(&all),
    }
    Ok(code.into())
}

/// Runs the command until the queue is done or nothing moves.
pub(crate) async fn all(
    common: &Common,
    command: &Redrive,
    progress: impl Fn(String),
) -> Result<Redriven, Error> {
    let mut all = Redriven::default();
    while !all.finished && all.error.is_none() {
        let run = common.call(command).await?;
        let is_stuck = run.sent + run.booked == 0 || run.unseen > 0;
        all = Redriven {
            sent: all.sent + run.sent,
            booked: all.booked + run.booked,
            ..run
        };
        progress(format!("{} sent, {} deleted", all.sent, all.booked));
        // A look goes through the same letters again, and a run that does nothing will not do more the next time.
        if command.dry_run || is_stuck {
            break;
        }
    }
    Ok(all)
}

fn tell(all: &Redriven) {
    let (sent, deleted) = match all.dry_run {
        true => (
            "would go back",
            "would be deleted, because they had been booked",
        ),
        false => ("went back", "were deleted, because they had been booked"),
    };
    println!("{:>6} {sent}", all.sent);
    for id in &all.would_go_back {
        println!("       {id}");
    }
    println!("{:>6} {deleted}", all.booked);
    println!("{:>6} stay in the dead-letter queue", all.left);
    if !all.would_go_back.is_empty() {
        println!(
            "The consumer's log tells why each has failed; with the failure log, `inboxctl explain` does too."
        );
    }
    if all.unseen > 0 && !all.finished {
        println!(
            "{:>6} more are counted by SQS: another run has hidden them, or the count lags. Wait five minutes.",
            all.unseen
        );
    } else if all.unseen > 0 {
        println!(
            "{:>6} were not looked at: SQS shows no more than ten letters of a message group, until those are gone",
            all.unseen
        );
    }
    for (id, reason) in &all.reasons {
        println!("       {id}: {reason}");
    }
    if let Some(error) = &all.error {
        println!("It stopped: {error}");
    }
    if !all.finished {
        println!("Not all letters were seen. Run it again.");
    }
}
