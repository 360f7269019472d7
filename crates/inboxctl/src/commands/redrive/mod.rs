//! `inboxctl redrive`: moves messages from a dead-letter queue (DLQ) back to their queue.

mod report;

pub(crate) use self::report::{OVERTAKEN, abbreviate, has_failed, print_cause, print_causes};

use self::report::print_text;
use crate::call::{
    COMMAND_TIMEOUT, Common, EXIT_FAILURE, Error, NO_DATABASE, has_database, has_redis_or_dynamodb,
    has_retention,
};
use crate::dynamodb;
use crate::interrupt::{self, EXIT_INTERRUPTED};
use crate::print;
use crate::progress::Progress;
use crate::prompt::ask;
use crate::store_variables;
use crate::unknown_calls;
use clap::error::ErrorKind;
use lambda_inbox::redis::KeyReader;
use lambda_inbox_connect::table::{
    DATABASE_URL, DB_HOST, DB_SECRET_ARN, DYNAMODB_TABLE, REDIS_URL, RETENTION,
};
use lambda_inbox_functions::redrive::{IsDone, KeyKind, KeyStore, Redrive, Redriven, redrive};
use lambda_inbox_functions::{FunctionError, duration};
use lambda_inbox_store::{Consumer, Key};
use std::io::{IsTerminal, stdin};
use std::process::ExitCode;
use std::sync::Arc;
use tokio::sync::watch::Receiver;
use tokio::time::Instant;
use uuid::Uuid;

pub(crate) const HELP: &str = "Start with --dry-run, which groups the messages by the reason of their last failure. That needs LAMBDA_INBOX_FAILURE_LOG=on in the consumer. A dry run raises each message's receive count, and reads at most about 120,000 messages, because SQS allows no more in flight.

Redriven messages carry their original MessageId, so nothing is processed twice. With a database, a processed message whose key is its MessageId is deleted. Other processed messages are sent back, and the consumer skips them. A message stays in the DLQ if it is older than the key retention, because its key may have been deleted. The command uses the retention that the prune function recorded in the database, or LAMBDA_INBOX_RETENTION if there is none.

A message is older than it appears if the SQS console redrove it, if it was sent again, or if an earlier redrive warned that it had no room for its send time. A FIFO queue also resets the age when a message moves to the DLQ. If such a message may be older than your keys, check your own tables first.

A message also stays if it came from another queue than --to, if another consumer has processed it, or if an earlier message of its FIFO group stays. If several consumers share the queue, name the one that failed, because messages that it has processed may be deleted.

With --stack, the queues, the consumer and the operate function come from the stack. Only your code shows the kind of key, so a FIFO queue still needs --key, except in a dry run.

If you cannot reach the database, pass --stack or --function. Without an operate function, pass --key other and, unless the stack shows it, the key retention as --keys-kept. Processed messages are then redriven too, and the consumer skips them. This is safe only if the consumer takes its key from the body or an attribute. If the prune recently ran with a shorter retention, pass that one.

If a --skip value is not a valid MessageId, nothing is moved. If it is valid but matches no message in the DLQ, you get a warning before the confirmation prompt. With --yes, the warning comes after the redrive.

For messages from an outbox, use --key message-id. On a FIFO queue, messages keep their order within each group, unless you leave some out with --skip or --only. But they arrive behind any newer messages in the queue, so after an outage, follow docs/runbooks/redrive.md#recover-a-fifo-queue-in-order instead. Ten messages that you leave at the front of a group hide the rest of it, until you redrive or delete some of them.

SQS allows ten attributes per message. A message that already has ten has no room for its original MessageId, so it stays in the DLQ. --key other redrives it anyway, which is safe only if the consumer's key is not the MessageId.

For an inbox on DynamoDB, pass --stack or set LAMBDA_INBOX_DYNAMODB_TABLE. On DynamoDB and Redis, also pass the consumer's key retention as --keys-kept, or the age is not checked. --stack reads it from the consumer's LAMBDA_INBOX_RETENTION.

Even with --function, you need sqs:SendMessage on the queue, and sqs:ReceiveMessage, sqs:DeleteMessage, sqs:ChangeMessageVisibility and sqs:GetQueueAttributes on the DLQ. With ARNs, you also need sqs:GetQueueUrl. With customer managed keys, you need kms:Decrypt on the DLQ's key, and kms:GenerateDataKey and kms:Decrypt on the queue's. A dry run does not test all of these.

It is always safe to run the command again. The exit code is 3 if SQS refuses a request, or if messages that you selected could not be read. Exit code 0 does not prove that the DLQ is empty, so a script should check `left` and `unseen` in the JSON. Ctrl-C stops the redrive, and makes the remaining messages visible again. After a second Ctrl-C, they stay hidden for five minutes, or for 20 after a dry run or if the DLQ has over 1,000 messages.

To confirm that a redriven message was processed, pass its key to `inboxctl explain`. For the MessageIds that --only and --skip take, add --json to the dry run.

Examples:
  inboxctl redrive --stack orders --dry-run
  inboxctl redrive --from arn:aws:sqs:eu-central-1:111122223333:orders-dead \\
    --to arn:aws:sqs:eu-central-1:111122223333:orders --consumer orders --dry-run";

/// The safety warning for `--keys-kept`, which is included in several errors and warnings.
pub(crate) const SAFE_ONLY_IF: &str = "safe only if the consumer takes its key from the body or an attribute, and not from the MessageId";

pub(crate) async fn run(
    common: &Common,
    mut input: Redrive,
    only: Vec<String>,
    skip: Vec<String>,
    yes: bool,
) -> Result<ExitCode, Error> {
    if let Some(conflict) = keys_kept_conflict(common, &input) {
        clap::Error::raw(ErrorKind::ArgumentConflict, format!("{conflict}\n")).exit();
    }
    // Check this before the prompt is shown.
    if input.from == input.to {
        return Err(FunctionError::SameQueue(input.to).into());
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
                "warning: {id} is not an SQS MessageId, so it matches no message; --only and --skip take the ids that --dry-run --json lists, \
                 not keys"
            );
        }
    }
    // The command stores these ids in sets, which clap cannot fill directly.
    input.only = (!only.is_empty()).then(|| only.into_iter().collect());
    input.skip.extend(skip);
    let keys = match dynamodb_or_redis(common, &input.consumer).await {
        Ok(keys) => keys,
        Err(error) => {
            eprintln!(
                "warning: the keys are not read: {error}. Messages that were already processed are \
                 redriven too, and are processed again if the consumer ignores the inbox-redrive \
                 attribute."
            );
            None
        }
    };
    let keys = keys.unwrap_or_else(|| {
        match input.keys_kept.is_some() || reads_redis_or_dynamodb(common) {
            true => KeyStore::Unavailable,
            false => postgres(common),
        }
    });
    if let Some(retention) = input.keys_kept.map(duration::show)
        && !can_read_keys
    {
        eprintln!(
            "The consumer will skip messages that it has already processed, as long as their keys are kept ({retention}).\n\
             This redrive is {SAFE_ONLY_IF}."
        );
    }
    let knows_retention = input.keys_kept.is_some() || has_retention();
    if reads_redis_or_dynamodb(common) && !knows_retention && !input.older_than_keys {
        eprintln!(
            "warning: the key retention is unknown, so a message whose key has expired is redriven, \
             and may be processed twice; pass the consumer's {RETENTION} as --keys-kept"
        );
    }
    if !input.dry_run && !confirm(common, &input, &keys, yes).await? {
        return Ok(ExitCode::SUCCESS);
    }
    let progress = Progress::new("redriving messages");
    let interrupt = Some(interrupt::subscribe());
    let show_progress = |message| progress.set_message(message);
    let report = run_until_done(&input, &keys, &interrupt, show_progress).await?;
    drop(progress);
    warn_about_result(&input, &report);
    let code = match interrupt {
        Some(interrupt) if *interrupt.borrow() => EXIT_INTERRUPTED,
        _ if has_failed(&input, &report) => EXIT_FAILURE,
        _ => 0,
    };
    match common.json {
        true => print::json(&report)?,
        false => print_text(common, &report, can_read_keys),
    }
    if (yes || input.dry_run) && code != EXIT_INTERRUPTED {
        note_unknown_calls(common, &input).await;
    }
    Ok(code.into())
}

/// Mentions the consumer's unknown calls, before the prompt if there is one, or else after the report.
async fn note_unknown_calls(common: &Common, input: &Redrive) {
    if !reads_redis_or_dynamodb(common) {
        unknown_calls::print_note(common, Some(&input.consumer)).await;
    }
}

fn warn_about_result(input: &Redrive, report: &Redriven) {
    if !input.dry_run {
        warn_about_unmatched_skips(input, report);
    } else if let Some(dlq) = &report.further_dlq {
        eprintln!(
            "warning: each dry run raises the messages' receive counts, so SQS may move them on to \
             this DLQ's own dead-letter queue, {dlq}"
        );
    }
    let matched_nothing =
        report.finished && report.sent + report.booked == 0 && report.reasons.is_empty();
    if input.only.is_some() && matched_nothing {
        eprintln!("note: --only matched no message, so nothing was moved");
    }
    if report.sent_without_stamp > 0 {
        eprintln!(
            "warning: {} had no room for the original send time, so a later redrive will count the age from now",
            print::pluralize(report.sent_without_stamp, "message")
        );
    }
}

/// Returns whether the command looks up keys in Redis or DynamoDB, which record no retention.
fn reads_redis_or_dynamodb(common: &Common) -> bool {
    let reads_redis =
        store_variables::get(REDIS_URL).is_some() && common.function.is_none() && !has_database();
    reads_redis || dynamodb::table_name(common).is_some()
}

/// Returns an error message if `--keys-kept` conflicts with another argument or with the
/// environment.
fn keys_kept_conflict(common: &Common, input: &Redrive) -> Option<String> {
    input.keys_kept?;
    let reason = "because the database knows the actual key retention";
    if reads_redis_or_dynamodb(common) {
        None
    } else if common.function.is_some() {
        let function = match common.is_function_from_stack {
            true => "a stack that has an operate function",
            false => "--function",
        };
        Some(format!(
            "--keys-kept cannot be used with {function}, {reason}: remove --keys-kept"
        ))
    } else if has_database() {
        Some(format!(
            "--keys-kept cannot be used with a database, {reason}: remove the option, or, if this machine cannot reach \
             the database, unset {DATABASE_URL}, {DB_HOST} and {DB_SECRET_ARN}"
        ))
    } else if input.key != Some(KeyKind::Other) {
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
    input: &Redrive,
    keys: &KeyStore,
    yes: bool,
) -> Result<bool, Error> {
    let mut question = format!("Send the messages in {} back to {}", input.from, input.to);
    if !yes && !input.skip.is_empty() && stdin().is_terminal() {
        let mut dry_run = input.clone();
        dry_run.dry_run = true;
        let progress = Progress::new("looking for the messages to skip");
        let interrupt = Some(interrupt::subscribe());
        let preview = run_until_done(&dry_run, keys, &interrupt, drop).await?;
        drop(progress);
        if interrupt.is_some_and(|interrupt| *interrupt.borrow()) {
            std::process::exit(EXIT_INTERRUPTED.into());
        }
        if !preview.finished || preview.unseen > 0 {
            eprintln!(
                "warning: not all messages could be read, so the --skip ids were not checked"
            );
        }
        if warn_about_unmatched_skips(input, &preview) {
            question += " anyway";
        }
    }
    if !yes {
        note_unknown_calls(common, input).await;
    }
    ask(&format!("{question}?"), yes)
}

/// Warns about each `--skip` id that matched no message, and returns whether there was one. A
/// `--skip` id appears in `report.reasons` only if it matched no message.
fn warn_about_unmatched_skips(input: &Redrive, report: &Redriven) -> bool {
    // If SQS did not return every message, an unmatched id may belong to one that we have not seen.
    if report.unseen > 0 {
        return false;
    }
    let mut has_warned = false;
    for id in report.reasons.keys().filter(|id| input.skip.contains(*id)) {
        eprintln!(
            "warning: --skip {} matches no message in the queue; if you have mistyped the id, that message is not skipped",
            print::escape_for_terminal(id)
        );
        has_warned = true;
    }
    has_warned
}

/// Returns the store for an inbox in Postgres, which is read through `--function` if that is set.
pub(crate) fn postgres(common: &Common) -> KeyStore {
    let common = common.clone();
    KeyStore::Postgres(Box::new(move |lookup| {
        let common = common.clone();
        Box::pin(async move { common.call(&lookup).await })
    }))
}

/// Returns the store for an inbox on DynamoDB or Redis, or `None` if neither is configured.
///
/// Fails if either is combined with `--function`, or Redis with Postgres. It also makes one test
/// lookup, so that a connection or permission problem shows early. The caller warns and continues.
async fn dynamodb_or_redis(common: &Common, consumer: &str) -> Result<Option<KeyStore>, Error> {
    let table = dynamodb::DynamoDbKeys::from_env(common)
        .await?
        .map(Arc::new);
    let redis = store_variables::get(REDIS_URL).map(|url| Arc::new(KeyReader::new(&url)));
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
        (None, None) if store_variables::get(DYNAMODB_TABLE).is_some() => {
            return Err(format!("with --function, this command ignores {DYNAMODB_TABLE}").into());
        }
        (None, None) => return Ok(None),
    };
    lookup(Consumer::new(consumer)?, Key::new("sqs", "probe")?).await?;
    Ok(Some(KeyStore::DynamoDbOrRedis(lookup)))
}

/// Repeats the redrive until the whole queue has been read, an error occurs, or no more progress is
/// possible. Returns the last run's report, with `sent` and `booked` summed over all runs. `booked`
/// counts the messages that were deleted, as duplicates or by `discard`.
pub(crate) async fn run_until_done(
    input: &Redrive,
    keys: &KeyStore,
    interrupt: &Option<Receiver<bool>>,
    report_progress: impl Fn(String),
) -> Result<Redriven, Error> {
    let mut total = Redriven::default();
    while !total.finished && total.error.is_none() {
        let until = Instant::now() + COMMAND_TIMEOUT;
        let run = Box::pin(redrive(input.clone(), keys, interrupt.clone(), until)).await?;
        let is_stuck = run.sent + run.booked == 0 || run.unseen > 0;
        total = Redriven {
            sent: total.sent + run.sent,
            booked: total.booked + run.booked,
            sent_without_stamp: total.sent_without_stamp + run.sent_without_stamp,
            ..run
        };
        report_progress(format!("{} sent, {} deleted", total.sent, total.booked));
        // Repeating would not help after a dry run, which would see the same messages again, or
        // after a run that moved nothing or could not receive some of the messages.
        if input.dry_run || is_stuck {
            break;
        }
    }
    Ok(total)
}
