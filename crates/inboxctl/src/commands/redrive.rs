//! `inboxctl redrive`: moves messages from a dead-letter queue (DLQ) back to their queue.

use crate::call::{
    COMMAND_TIMEOUT, Common, EXIT_FAILURE, Error, NO_DATABASE, has_database, has_redis_or_dynamodb,
};
use crate::dynamodb;
use crate::print;
use crate::progress::Progress;
use crate::prompt::ask;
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

/// The safety warning for `--keys-kept`, which is included in several errors and warnings.
const SAFE_ONLY_IF: &str = "safe only if the consumer takes its key from the body or an attribute, and not from the MessageId";

/// The output of `--json`. It always includes `reasons` and `error`, whereas [`Redriven`] omits
/// them if they are empty.
#[derive(Serialize)]
struct JsonReport {
    reasons: BTreeMap<String, String>,
    error: Option<String>,
    #[serde(flatten)]
    report: Redriven,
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
    let can_read_keys = common.function.is_some() || has_database() || has_redis_or_dynamodb();
    if !can_read_keys && input.keys_kept.is_none() {
        lambda_inbox_connect::check_environment()?;
        return Err(format!(
            "{NO_DATABASE}\nTo redrive without a database, pass `--key other --keys-kept 28d`, with your key retention \
             in place of 28d. This is {SAFE_ONLY_IF}."
        )
        .into());
    }
    for id in only.iter().chain(&skip) {
        if Uuid::try_parse(id).is_err() {
            let id = print::escape_for_terminal(id);
            eprintln!(
                "warning: {id} is not an SQS MessageId, so it matches no message; --only and --skip take the ids that --dry-run prints, \
                 not keys"
            );
        }
    }
    let command = &mut input.command;
    // The command stores these ids in sets, which clap cannot fill directly.
    command.only = (!only.is_empty()).then(|| only.into_iter().collect());
    command.skip.extend(skip);
    let lookup = key_lookup(common, &command.consumer)
        .await
        .unwrap_or_else(|error| {
            eprintln!(
                "warning: the keys are not read: {error}. Messages that were already processed are \
                 redriven too, and are processed again if the consumer ignores the inbox-redrive \
                 attribute."
            );
            None
        });
    if let Some(retention) = input.keys_kept.map(duration::show) {
        eprintln!(
            "The consumer will skip messages that it has already processed, as long as their keys are kept ({retention}).\n\
             This redrive is {SAFE_ONLY_IF}."
        );
    }
    if !command.dry_run && !confirm(common, &input, lookup.as_deref(), yes).await? {
        return Ok(ExitCode::SUCCESS);
    }
    let progress = Progress::new("redriving messages");
    let mut report = run_until_done(common, &input, lookup.as_deref(), |message| {
        progress.set_message(message)
    })
    .await?;
    drop(progress);
    if !input.command.dry_run {
        warn_about_unmatched_skips(&input, &report);
    }
    let matched_nothing =
        report.finished && report.sent + report.booked == 0 && report.reasons.is_empty();
    if input.command.only.is_some() && matched_nothing {
        eprintln!("note: --only matched no message, so nothing was moved");
    }
    let code = if report.error.is_some() {
        EXIT_FAILURE
    } else {
        0
    };
    match common.json {
        true => print::json(&JsonReport {
            reasons: std::mem::take(&mut report.reasons),
            error: report.error.take(),
            report,
        })?,
        false => print_text(&report, can_read_keys),
    }
    Ok(code.into())
}

/// Returns an error message if `--keys-kept` conflicts with another argument or with the
/// environment.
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

/// Asks the user whether to redrive. If the prompt will be shown, it first checks the `--skip` ids
/// with a dry run, because a mistyped id would redrive a message that the user meant to skip.
async fn confirm(
    common: &Common,
    input: &RedriveInput,
    lookup: Option<&IsDone>,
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
        let preview = run_until_done(common, &dry_run, lookup, |_| {}).await?;
        drop(progress);
        if !preview.finished || preview.unseen > 0 {
            eprintln!(
                "warning: not all messages could be read, so the --skip ids were not checked"
            );
        }
        if warn_about_unmatched_skips(input, &preview) {
            question += " anyway";
        }
    }
    ask(&format!("{question}?"), yes)
}

/// Warns about each `--skip` id that matched no message, and returns whether there was one. A
/// `--skip` id appears in `report.reasons` only if it matched no message.
fn warn_about_unmatched_skips(input: &RedriveInput, report: &Redriven) -> bool {
    // If SQS did not return every message, an unmatched id may belong to one that we have not seen.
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
            print::escape_for_terminal(id)
        );
        has_warned = true;
    }
    has_warned
}

/// Returns a function that looks up keys in DynamoDB or Redis, or `None` if neither is configured.
/// DynamoDB is ignored if `--function` is set.
///
/// Fails if the keys are in Redis, but Postgres or `--function` is configured too. It also makes
/// one test lookup, so that a connection or permission problem fails early.
async fn key_lookup(common: &Common, consumer: &str) -> Result<Option<Box<IsDone>>, Error> {
    let table = dynamodb::DynamoDbKeys::from_env(common)
        .await?
        .map(Arc::new);
    let redis = REDIS_URL.in_env().map(|url| Arc::new(KeyReader::new(&url)));
    let lookup: Box<IsDone> = match (table, redis) {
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
    lookup(Consumer::new(consumer)?, Key::new("sqs", "probe")?).await?;
    Ok(Some(lookup))
}

/// Repeats the redrive until the whole queue has been read, an error occurs, or no more progress is
/// possible. Returns the last run's report, with `sent` and `booked` summed over all runs. `booked`
/// counts the messages that were deleted because they had already been processed.
pub(crate) async fn run_until_done(
    common: &Common,
    input: &RedriveInput,
    lookup: Option<&IsDone>,
    report_progress: impl Fn(String),
) -> Result<Redriven, Error> {
    let mut total = Redriven::default();
    while !total.finished && total.error.is_none() {
        let run = if lookup.is_some() || input.keys_kept.is_some() {
            Box::pin(redrive(
                input.clone(),
                lookup,
                Instant::now() + COMMAND_TIMEOUT,
            ))
            .await?
        } else {
            common.call(input).await?
        };
        let is_stuck = run.sent + run.booked == 0 || run.unseen > 0;
        total = Redriven {
            sent: total.sent + run.sent,
            booked: total.booked + run.booked,
            ..run
        };
        report_progress(format!("{} sent, {} deleted", total.sent, total.booked));
        // Repeating would not help after a dry run, which would see the same messages again, or
        // after a run that moved nothing or could not receive some of the messages.
        if input.command.dry_run || is_stuck {
            break;
        }
    }
    Ok(total)
}

fn print_text(report: &Redriven, can_read_keys: bool) {
    let (sent_label, deleted_label) = match report.dry_run {
        true => (
            "would be redriven",
            "would be deleted, because they were already processed",
        ),
        false => (
            "redriven",
            "were deleted, because they were already processed",
        ),
    };
    println!("{:>6} {sent_label}", report.sent);
    for id in &report.would_go_back {
        println!("       {id}");
    }
    if can_read_keys {
        println!("{:>6} {deleted_label}", report.booked);
    }
    println!("{:>6} stay in the dead-letter queue", report.left);
    if !report.would_go_back.is_empty() {
        println!(
            "The consumer's log shows why each message failed; with the failure log, `inboxctl explain` does too."
        );
    }
    if report.unseen > 0 && !report.finished {
        println!(
            "{:>6} more could not be read: they are in flight in another run, or SQS's count is \
             out of date. Try again in five minutes.",
            report.unseen
        );
    } else if report.unseen > 0 {
        println!(
            "{:>6} could not be read: SQS returns only the first ten messages in a message group \
             until those are deleted",
            report.unseen
        );
    }
    for (id, reason) in &report.reasons {
        println!(
            "       {}",
            print::escape_for_terminal(&format!("{id}: {reason}"))
        );
    }
    if let Some(error) = &report.error {
        println!("The redrive stopped: {error}");
    }
    if !report.finished {
        println!("Not all messages were read. Run the command again.");
    }
}
