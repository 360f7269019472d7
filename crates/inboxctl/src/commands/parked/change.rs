//! `inboxctl parked retry`, `drop` and `skip`: the subcommands that change failed stream and broker
//! records. `skip` *parks* a record (sets it aside), so that later records can overtake it.

use super::advice::INVOKE_HINT;
use super::text::format_counts;
use crate::call::{Common, Error};
use crate::print::pluralize;
use crate::progress::Progress;
use crate::prompt::ask;
use lambda_inbox_functions::parked::{ParkedAnswer, ParkedCommand, ParkedSelection};
use lambda_inbox_store::inspect::Change;

const DROP_PROMPT: &str = "Delete these records and their bodies? They will never be processed, \
    and this cannot be undone.";
const SKIP_PROMPT: &str = "Park these records? Later records in their groups will overtake them, \
    and a retry cannot restore the original order.";

/// Applies the change, after asking for confirmation if it is `drop` or `skip`. Returns the text to
/// print and the command's result, or `None` if the user declines.
pub(super) async fn run(
    common: &Common,
    change: Change,
    mut choice: ParkedSelection,
    yes: bool,
) -> Result<Option<(String, ParkedAnswer)>, Error> {
    let question = match change {
        Change::Retry => None,
        Change::Drop => Some(DROP_PROMPT),
        Change::Skip => Some(SKIP_PROMPT),
    };
    if let Some(question) = question.filter(|_| !choice.dry_run) {
        let mut dry_run_choice = choice.clone();
        dry_run_choice.dry_run = true;
        let preview = call_until_done(common, change, dry_run_choice).await?;
        if !ask(&(format_counts(&preview.counts) + question), yes)? {
            return Ok(None);
        }
        // Exclude records that failed after the preview, because the user has not confirmed those.
        choice.seen_at = Some(preview.now);
    }
    let answer = call_until_done(common, change, choice.clone()).await?;
    Ok(Some((describe_outcome(change, &choice, &answer)?, answer)))
}

/// Sends the command. If a call runs out of time, the next call continues from its cursor. Returns
/// the first call's response, with `changed`, `stored` and `never_failed` summed over all calls.
/// Fails if `--all` matches no record.
async fn call_until_done(
    common: &Common,
    change: Change,
    mut choice: ParkedSelection,
) -> Result<ParkedAnswer, Error> {
    let command = |choice: &ParkedSelection| match change {
        Change::Retry => ParkedCommand::Retry(choice.clone()),
        Change::Drop => ParkedCommand::Drop(choice.clone()),
        Change::Skip => ParkedCommand::Skip(choice.clone()),
    };
    let progress = Progress::new("working");
    let mut answer = common.call(&command(&choice)).await?;
    choice.seen_at.get_or_insert_with(|| answer.now.clone());
    while answer.next.is_some() {
        let so_far = format!("{} changed so far", pluralize(answer.changed, "record"));
        progress.set_message(so_far.clone());
        choice.after = answer.next;
        let next_answer = common.call(&command(&choice)).await;
        let next_answer = next_answer.inspect_err(|_| eprintln!("note: at least {so_far}"))?;
        answer.changed += next_answer.changed;
        answer.stored += next_answer.stored;
        answer.never_failed += next_answer.never_failed;
        answer.next = next_answer.next;
    }
    if choice.all && answer.counts.is_empty() && answer.changed == 0 {
        // Fail rather than report success, because the consumer name may be misspelled.
        let consumer = choice.consumer.unwrap_or_default();
        let eligible_records = match change {
            Change::Retry => {
                "parked records, and --all leaves failing and running records unchanged"
            }
            Change::Drop => {
                "parked records that have failed, and --all leaves stored, failing and running \
                 records unchanged"
            }
            Change::Skip => {
                "records to skip, and --all excludes running records and rows that only mark a \
                 started attempt or an outage"
            }
        };
        return Err(format!(
            "nothing was changed: {consumer:?} has no {eligible_records}; see `inboxctl parked list`"
        )
        .into());
    }
    Ok(answer)
}

/// Describes what was changed, or what a dry run would change. Except in a dry run, fails if the
/// user listed a record by id and it was not changed.
fn describe_outcome(
    change: Change,
    choice: &ParkedSelection,
    answer: &ParkedAnswer,
) -> Result<String, Error> {
    let (effect, next_step, stored_hint) = match change {
        Change::Retry => (
            "run again",
            "Retried records run after the next batch from their source, in order within each \
             group. If one fails, the retried records behind it are parked again, while stored and \
             new records continue.",
            "Stored records run by themselves after later batches from their source, so a retry \
             only skips their backoff.",
        ),
        Change::Drop => (
            "never run",
            "Dropped records are deleted, including their bodies.",
            "Stored records may be valid, and are retried automatically. To drop one, pass its ID.",
        ),
        Change::Skip => (
            "be overtaken",
            "Skipped records are parked until you run `inboxctl parked retry` or `drop`.",
            "A record is not skipped if it is running or has only just arrived. Repeat the command \
             for those.",
        ),
    };
    if choice.dry_run {
        return Ok(format!(
            "These records would {effect}:\n{}",
            format_counts(&answer.counts)
        ));
    }
    let summary = format!("{} will {effect}.", pluralize(answer.changed, "record"));
    let is_retry = change == Change::Retry;
    // A `stored` record is already retried automatically, so `retry` only ends its backoff. Count
    // that as a success when comparing with `named`, the number of records selected by id.
    let backoffs_skipped = if is_retry { answer.stored } else { 0 };
    if answer.changed + backoffs_skipped < answer.named {
        let others = "The others have changed in the meantime: see `inboxctl parked list`";
        return Err(format!("{summary} {others}").into());
    }
    let mut text = String::new();
    if answer.changed > 0 || backoffs_skipped == 0 {
        text += &format!("{summary} {next_step}\n");
    }
    if answer.overtaken > 0 {
        let earlier = pluralize(answer.overtaken, "earlier parked record");
        text += &format!("This overtakes {earlier} in the same group whose retry failed.\n");
    }
    if answer.stored > 0 {
        let stored = pluralize(answer.stored, "record");
        text += &format!("This leaves {stored} stored. {stored_hint}\n");
    }
    if answer.never_failed > 0 {
        let never_failed = pluralize(answer.never_failed, "record");
        text += &format!(
            "This leaves {never_failed} that never failed. Retry those, or drop them by ID.\n"
        );
    }
    if is_retry {
        text += INVOKE_HINT;
    }
    Ok(text)
}
