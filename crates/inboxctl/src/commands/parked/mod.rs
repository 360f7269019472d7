//! `inboxctl parked`: lists, shows, retries, drops or skips stream and broker records that have
//! failed. The inbox *parks* (sets aside) a record that keeps failing, so that it does not block
//! the records behind it.

mod advice;
mod change;
mod text;

pub(crate) use self::text::{decode_base64, describe_status, format_counts};

use crate::call::{Common, Error};
use crate::print::{self, escape_for_terminal};
use lambda_inbox_connect::chain;
use lambda_inbox_functions::parked::{ParkedAnswer, ParkedCommand, ParkedSummaryRequest};
use lambda_inbox_store::inspect::Change;
use serde::Serialize;
use std::process::ExitCode;

pub(crate) const HELP: &str = "A Kinesis, DynamoDB, Kafka or Amazon MQ record is parked (set \
    aside) once it has failed three times and LAMBDA_INBOX_PARK_AFTER_S has passed, or immediately \
    if it can never succeed. If the consumer is committing nothing, for example after a bad \
    release, at most five records are parked, and then the stream is blocked. A record is stored \
    for automatic retries if its source would soon discard it, or if its stream has been blocked \
    for too long. A record with a group is stored instead of parked, so that its group keeps its \
    order, unless LAMBDA_INBOX_OVERTAKE is on.

Statuses:
  failing  still being redelivered, or discarded by its source; you can retry or drop it by ID an \
    hour after its last failure
  stored   retried automatically after later batches from its source; blocks its group
  parked   waiting for you to retry or drop it; does not block its group
  due      marked for retry; runs after the next batch from its source
  running  being processed, or held by a crashed invocation until its timeout; cannot be retried, \
    dropped or skipped

What --all selects:
  retry    parked records; stored records stay stored, but skip their backoff
  drop     parked and due records that have failed, but never stored records
  skip     stored and failing records, except rows that only mark a started attempt or an outage

To run a parked record before newer ones, retry it while the mapping is disabled. A retry by ID \
    overtakes the parked records before it in its group.

A dropped record leaves no key, so it runs if its source delivers it again, and `explain` cannot \
    find it. Save the output of `show --show-body` first.

If one id is unknown, ambiguous or not eligible, nothing is changed. --all works in chunks; if it \
    is interrupted, completed chunks are not rolled back.

Examples:
  inboxctl parked list
  inboxctl parked show 0:41:1766570400123 --show-body
  inboxctl parked retry --consumer payments --all
  inboxctl parked skip 0:41:1766570400123
  inboxctl parked drop 0:41:1766570400123";

pub(crate) async fn run(
    common: &Common,
    command: ParkedCommand,
    yes: bool,
) -> Result<ExitCode, Error> {
    let output = if let ParkedCommand::Retry(choice) = command {
        change::run(common, Change::Retry, choice, yes).await?
    } else if let ParkedCommand::Drop(choice) = command {
        change::run(common, Change::Drop, choice, yes).await?
    } else if let ParkedCommand::Skip(choice) = command {
        change::run(common, Change::Skip, choice, yes).await?
    } else {
        let answer = common.call(&command).await?;
        Some((format_records(common, &command, &answer)?, answer))
    };
    match output {
        Some((_, answer)) if common.json => print::json(&answer)?,
        Some((text, _)) => print!("{text}"),
        None => {}
    }
    Ok(ExitCode::SUCCESS)
}

/// Formats the output of `list` or `show`. Fails if `show` found no record.
fn format_records(
    common: &Common,
    command: &ParkedCommand,
    answer: &ParkedAnswer,
) -> Result<String, Error> {
    if let ParkedCommand::List(list) = command
        && answer.counts.is_empty()
    {
        let consumer = print::of_consumer(list.consumer.as_deref());
        return Ok(format!("No record{consumer} is parked.\n"));
    }
    let ParkedCommand::Show(show) = command else {
        return Ok(text::format_list(answer) + &common.with_function(&advice::next_steps(answer)));
    };
    if answer.records.is_empty() {
        let hint = "`inboxctl explain` shows whether it was processed";
        return Err(format!("there is no parked record {:?}; {hint}", show.id).into());
    }
    let records = answer.records.iter().map(text::format_details);
    Ok(records.collect::<Vec<_>>().join("\n") + &text::truncation_note(answer, "pass --consumer"))
}

/// The JSON output of another command, plus a `parked` field. The field is `null` if the parked
/// records were not read.
#[derive(Serialize)]
pub(super) struct WithParked<A, P> {
    #[serde(flatten)]
    pub(super) answer: A,
    pub(super) parked: Option<P>,
}

/// Looks up the parked records with this id, or only the record counts if `id` is `None`.
///
/// On an error, it prints a note and returns `None`, because the rest of what `status` and
/// `explain` show is still useful.
pub(super) async fn try_look_up(
    common: &Common,
    id: Option<String>,
    consumer: Option<String>,
) -> Option<ParkedAnswer> {
    let mut query = ParkedSummaryRequest::default();
    query.id = id;
    query.consumer = consumer;
    let answer = common.call(&ParkedCommand::Glance(query)).await;
    let note = |error: Error| {
        let reason = escape_for_terminal(&chain(&*error));
        eprintln!("note: parked records could not be read: {reason}");
    };
    answer.map_err(note).ok()
}
