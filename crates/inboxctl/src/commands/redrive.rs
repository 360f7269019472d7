//! `inboxctl redrive`

use crate::ask::ask;
use crate::call::{Common, Error, FAILED, NO_DATABASE, TIME_MAX, has_database, has_other_store};
use crate::dynamodb;
use crate::print;
use crate::progress::Progress;
use clap::error::ErrorKind;
use lambda_inbox::redis::KeyReader;
use lambda_inbox_connect::table::{DATABASE_URL, DB_HOST, DB_SECRET_ARN, REDIS_URL};
use lambda_inbox_functions::{IsDone, KeyKind, RedriveInput, Redriven, duration, redrive};
use lambda_inbox_store::{Consumer, Key};
use serde::Serialize;
use std::collections::BTreeMap;
use std::io::{IsTerminal, stdin};
use std::process::ExitCode;
use std::sync::Arc;
use tokio::time::Instant;
use uuid::Uuid;

pub(crate) const HELP: &str = "Redriven messages carry their original MessageId, so nothing is processed twice. With a database, messages that were already processed are deleted. A message stays in the DLQ if it is older than the key retention, because its key may have been deleted. The command uses the retention that the prune function recorded in the database, or LAMBDA_INBOX_RETENTION if there is none.

If you cannot reach the database, pass --key other and the key retention as --keys-kept. Processed messages are then redriven too, and the consumer skips them. This is safe only if the consumer takes its key from the body or an attribute.

If a --skip value is not a valid MessageId, nothing is moved. If it is valid but matches no message in the DLQ, you get a warning before the confirmation prompt. With --yes, the warning comes after the redrive.

For messages from an outbox, use --key message-id. On a FIFO queue, messages keep their order within each group, unless you leave some out with --skip or --only.

SQS allows ten attributes per message. A message that already has ten has no room for its original MessageId, so it stays in the DLQ. --key other redrives it anyway, which is safe only if the consumer's key is not the MessageId.

For an inbox on DynamoDB, set LAMBDA_INBOX_DYNAMODB_TABLE.

To confirm that a redriven message was processed, pass its key to `inboxctl explain`. --dry-run prints MessageIds, so if your consumer takes its key from the body, search for that value instead, such as the order ID.

Example:
  inboxctl redrive --from arn:aws:sqs:eu-central-1:111122223333:orders-dead \\
    --to arn:aws:sqs:eu-central-1:111122223333:orders --consumer orders --dry-run";

/// The condition for a redrive with `--keys-kept`.
const SAFE_ONLY_IF: &str = "safe only if the consumer takes its key from the body or an attribute, and not from the MessageId";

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
    mut input: RedriveInput,
    only: Vec<String>,
    skip: Vec<String>,
    yes: bool,
) -> Result<ExitCode, Error> {
    if let Some(conflict) = keys_kept_conflict(common, &input) {
        clap::Error::raw(ErrorKind::ArgumentConflict, format!("{conflict}\n")).exit();
    }
    let has_keys = common.function.is_some() || has_database() || has_other_store();
    if !has_keys && input.keys_kept.is_none() {
        lambda_inbox_connect::check_environment()?;
        return Err(format!(
            "{NO_DATABASE}\nTo redrive without a database, pass `--key other --keys-kept 28d`, with your key retention \
             in place of 28d. This is {SAFE_ONLY_IF}."
        )
        .into());
    }
    for id in only.iter().chain(&skip) {
        if Uuid::try_parse(id).is_err() {
            let id = print::harmless(id);
            eprintln!(
                "warning: {id} is not an SQS MessageId, so it matches no message; --only and --skip take the ids that --dry-run prints, \
                 not keys"
            );
        }
    }
    let command = &mut input.command;
    // The command has these as sets, which clap cannot fill.
    command.only = (!only.is_empty()).then(|| only.into_iter().collect());
    command.skip.extend(skip);
    let is_done = other_store(common, &command.consumer).await.unwrap_or_else(|error| {
        eprintln!("warning: the keys are not read: {error}. Messages that were already processed are redriven too, and run again if the consumer ignores redrive stamps.");
        None
    });
    if let Some(kept) = input.keys_kept.map(duration::show) {
        eprintln!(
            "The consumer will skip messages that it has already processed, as long as their keys are kept ({kept}).\n\
             This redrive is {SAFE_ONLY_IF}."
        );
    }
    if !command.dry_run && !confirm(common, &input, is_done.as_deref(), yes).await? {
        return Ok(ExitCode::SUCCESS);
    }
    let progress = Progress::new("redriving messages");
    let mut all = all(common, &input, is_done.as_deref(), |text| {
        progress.say(text)
    })
    .await?;
    drop(progress);
    if !input.command.dry_run {
        warn_of_unmatched_skips(&input, &all);
    }
    let has_none = all.finished && all.sent + all.booked == 0 && all.reasons.is_empty();
    if input.command.only.is_some() && has_none {
        eprintln!("note: --only has matched no message, so nothing was moved");
    }
    let code = if all.error.is_some() { FAILED } else { 0 };
    match common.json {
        true => print::json(&Printed {
            reasons: std::mem::take(&mut all.reasons),
            error: all.error.take(),
            rest: all,
        })?,
        false => tell(&all, has_keys),
    }
    Ok(code.into())
}

/// Why `--keys-kept` cannot be used with the other arguments, or with this environment.
fn keys_kept_conflict(common: &Common, input: &RedriveInput) -> Option<String> {
    input.keys_kept?;
    let reason = "because the database knows the actual key retention";
    if common.function.is_some() {
        Some(format!(
            "--keys-kept cannot be used with --function, {reason}: remove --function to redrive from this machine, \
             or remove --keys-kept if the function can reach SQS"
        ))
    } else if has_database() {
        Some(format!(
            "--keys-kept cannot be used with a database, {reason}: remove the option, or, if this machine cannot reach \
             the database, unset {DATABASE_URL}, {DB_HOST} and {DB_SECRET_ARN}"
        ))
    } else if input.command.key != Some(KeyKind::Other) {
        Some(format!(
            "--keys-kept requires --key other, which is {SAFE_ONLY_IF}; otherwise set {DATABASE_URL} or pass --function instead"
        ))
    } else {
        None
    }
}

/// Asks whether to redrive. Before that, a dry run looks for the messages to skip, because a mistyped id would let one through.
async fn confirm(
    common: &Common,
    input: &RedriveInput,
    is_done: Option<&IsDone>,
    yes: bool,
) -> Result<bool, Error> {
    let command = &input.command;
    let mut question = format!(
        "Send the messages in {} back to {}",
        command.from, command.to
    );
    if !yes && !command.skip.is_empty() && stdin().is_terminal() {
        let mut dry_run = input.clone();
        dry_run.command.dry_run = true;
        dry_run.command.per_second = None;
        let progress = Progress::new("looking for the messages to skip");
        let seen = all(common, &dry_run, is_done, |_| {}).await?;
        drop(progress);
        if !seen.finished || seen.unseen > 0 {
            eprintln!(
                "warning: not all messages could be read, so the ids of --skip are not checked"
            );
        }
        if warn_of_unmatched_skips(input, &seen) {
            question += " anyway";
        }
    }
    ask(&format!("{question}?"), yes)
}

/// Warns of each `--skip` id that has matched no message, and returns whether there was any. Only such skip ids have a reason.
fn warn_of_unmatched_skips(input: &RedriveInput, report: &Redriven) -> bool {
    // The message to skip may be among those that SQS has not shown.
    if report.unseen > 0 {
        return false;
    }
    let mut has_warned = false;
    for id in report
        .reasons
        .keys()
        .filter(|id| input.command.skip.contains(*id))
    {
        eprintln!(
            "warning: --skip {} matches no message in the queue; if you have mistyped the id, that message is not skipped",
            print::harmless(id)
        );
        has_warned = true;
    }
    has_warned
}

/// The way to the keys on DynamoDB or Redis, after one look-up has worked. `None` for Postgres.
async fn other_store(common: &Common, consumer: &str) -> Result<Option<Box<IsDone>>, Error> {
    let table = dynamodb::Keys::from_env(common).await?.map(Arc::new);
    let redis = REDIS_URL.in_env().map(|url| Arc::new(KeyReader::new(&url)));
    let is_done: Box<IsDone> = match (table, redis) {
        (Some(keys), _) => Box::new(move |consumer, key| {
            let keys = Arc::clone(&keys);
            Box::pin(async move { keys.is_done(&consumer, &key).await })
        }),
        (None, Some(_)) if common.function.is_some() || has_database() => {
            return Err("with a database or --function, this command does not read Redis".into());
        }
        (None, Some(keys)) => Box::new(move |consumer, key| {
            let keys = Arc::clone(&keys);
            Box::pin(async move { keys.is_done(&consumer, &key).await })
        }),
        (None, None) => return Ok(None),
    };
    is_done(Consumer::new(consumer)?, Key::new("sqs", "probe")?).await?;
    Ok(Some(is_done))
}

/// Runs the command until the queue is done or nothing moves.
pub(crate) async fn all(
    common: &Common,
    input: &RedriveInput,
    is_done: Option<&IsDone>,
    progress: impl Fn(String),
) -> Result<Redriven, Error> {
    let mut all = Redriven::default();
    while !all.finished && all.error.is_none() {
        let run = if is_done.is_some() || input.keys_kept.is_some() {
            Box::pin(redrive(input.clone(), is_done, Instant::now() + TIME_MAX)).await?
        } else {
            common.call(input).await?
        };
        let is_stuck = run.sent + run.booked == 0 || run.unseen > 0;
        all = Redriven {
            sent: all.sent + run.sent,
            booked: all.booked + run.booked,
            ..run
        };
        progress(format!("{} sent, {} deleted", all.sent, all.booked));
        // A look goes through the same letters again, and a run that does nothing will not do more the next time.
        if input.command.dry_run || is_stuck {
            break;
        }
    }
    Ok(all)
}

fn tell(all: &Redriven, has_keys: bool) {
    let (sent, deleted) = match all.dry_run {
        true => (
            "would be redriven",
            "would be deleted, because they were already processed",
        ),
        false => (
            "redriven",
            "were deleted, because they were already processed",
        ),
    };
    println!("{:>6} {sent}", all.sent);
    for id in &all.would_go_back {
        println!("       {id}");
    }
    if has_keys {
        println!("{:>6} {deleted}", all.booked);
    }
    println!("{:>6} stay in the dead-letter queue", all.left);
    if !all.would_go_back.is_empty() {
        println!(
            "The consumer's log shows why each message failed; with the failure log, `inboxctl explain` does too."
        );
    }
    if all.unseen > 0 && !all.finished {
        println!(
            "{:>6} more are counted by SQS: another run has hidden them, or the count lags. Wait five minutes.",
            all.unseen
        );
    } else if all.unseen > 0 {
        println!(
            "{:>6} were not looked at: SQS shows no more than ten messages of a message group, until those are gone",
            all.unseen
        );
    }
    for (id, reason) in &all.reasons {
        println!("       {}", print::harmless(&format!("{id}: {reason}")));
    }
    if let Some(error) = &all.error {
        println!("It stopped: {error}");
    }
    if !all.finished {
        println!("Not all messages were seen. Run it again.");
    }
}
