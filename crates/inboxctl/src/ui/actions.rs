//! The UI's write actions, such as redriving messages or deleting a key. Each action has a preview
//! that describes what it would do, and is logged when it runs.

use super::{App, aws, value_for};
use crate::call::Error;
use crate::commands::redrive;
use crate::print::{escape_for_terminal, pluralize};
use lambda_inbox_connect::chain;
use lambda_inbox_functions::OutboxCommand;
use lambda_inbox_functions::inspect::Forget;
use lambda_inbox_functions::overview::Overview;
use lambda_inbox_functions::parked::{ParkedCommand, ParkedSelection};
use lambda_inbox_functions::redrive::{Redrive, Redriven};
use lambda_inbox_store::outbox::Unsent;
use serde::{Deserialize, Serialize};
use std::collections::{BTreeSet, HashSet};
use std::time::SystemTime;

#[derive(Deserialize, Serialize)]
#[serde(rename_all = "snake_case", deny_unknown_fields)]
pub(super) enum Action {
    /// Redrives the DLQ messages with the MessageIds in `only`, or all of them.
    Redrive {
        consumer: String,
        only: Option<HashSet<String>>,
    },
    /// Deletes a key, so that its message can be processed again.
    Forget {
        consumer: String,
        source: String,
        key: String,
    },
    /// Retries outbox messages that could not be sent.
    Retry { ids: Vec<String> },
    /// Skips an outbox message, so that it is never sent.
    Skip { id: String },
    /// Retries parked records, which are failed stream or broker records that wait for an operator.
    /// `seen_at` is when the UI loaded them, and any record that has failed again since then is
    /// left alone.
    RunParked { ids: Vec<String>, seen_at: String },
    /// Deletes parked records. `seen_at` works as in `RunParked`.
    DropParked { ids: Vec<String>, seen_at: String },
}

/// Describes what an action would do, so that the user can confirm it.
#[derive(Serialize)]
pub(super) struct Preview {
    /// Sentences that state the effect, including the number of messages or records.
    facts: Vec<String>,
    /// The MessageIds of the first 100 messages that would be redriven.
    ids: Vec<String>,
    /// Sentences that explain the consequences.
    advice: &'static [&'static str],
    /// The label of the confirmation button, or `None` if there is nothing to do.
    button: Option<String>,
}

const REDRIVE_ADVICE: &[&str] = &[
    "Yes, for the database: nothing is lost, and a message that was already processed is not processed again, unless its key was forgotten or pruned since.",
    "Side effects outside the database, such as sending an email, may happen again.",
    "Fix the cause first. Otherwise the messages fail again and return to the DLQ.",
];
const FORGET_ADVICE: &[&str] = &[
    "This does not undo the message's effect. If the message is redelivered, it is processed a second time.",
    "Do this only if the effect has been reverted and the message must be processed again. This cannot be undone.",
];
const RETRY_ADVICE: &[&str] = &[
    "This is safe. If the cause is not fixed, they fail again and stay in the outbox.",
    "If the outbox has no schedule, run `inboxctl relay` to send them.",
];
const SKIP_ADVICE: &[&str] =
    &["The receiving service will never get this message. This cannot be undone."];
const RUN_PARKED_ADVICE: &[&str] = &[
    "The records run after the next batch from their source. Newer records in their group may \
     already be processed, and older ones that stay parked are overtaken.",
    "If one fails, the retried records behind it in its group do not run.",
];
const DROP_PARKED_ADVICE: &[&str] =
    &["The record will never be processed, and this may be its only copy. This cannot be undone."];

impl Action {
    pub(super) async fn preview(&self, app: &App) -> Result<Preview, Error> {
        let preview = |facts, advice, count: u64, button: String| Preview {
            facts,
            ids: Vec::new(),
            advice,
            button: (count > 0).then_some(button),
        };
        Ok(match self {
            Self::Redrive { consumer, only } => {
                let (report, mut facts) = run_redrive(app, consumer, only, true).await?;
                if only.is_none() {
                    facts.push(
                        "Messages that reach the DLQ while you read this are sent back too."
                            .to_owned(),
                    );
                }
                let button = match (only, report.booked) {
                    (None, _) => "Send all back".to_owned(),
                    (Some(_), 0) => format!("Send {} back", pluralize(report.sent, "message")),
                    (Some(_), processed) => {
                        format!("Send {} back, delete {processed}", report.sent)
                    }
                };
                let preview = preview(facts, REDRIVE_ADVICE, report.sent + report.booked, button);
                Preview {
                    ids: report.would_go_back,
                    ..preview
                }
            }
            Self::Forget {
                consumer,
                source,
                key,
            } => {
                let found = app
                    .common
                    .call(&forget_command(consumer, source, key, true))
                    .await?;
                let count = found.keys.len() as u64;
                let fact = format!(
                    "{} of {consumer} will be deleted: {key}",
                    pluralize(count, "key")
                );
                preview(
                    vec![fact],
                    FORGET_ADVICE,
                    count,
                    "Forget the key".to_owned(),
                )
            }
            Self::Retry { ids } => {
                let count = ids.len() as u64;
                let amount = pluralize(ids.len() as u64, "message");
                let fact = format!("{amount} will be retried by the outbox's next run.");
                preview(
                    vec![fact],
                    RETRY_ADVICE,
                    count,
                    format!("Send {amount} again"),
                )
            }
            Self::Skip { id } => {
                let unsent: Vec<Unsent> = serde_json::from_value(
                    app.common.call(&Overview::Waiting).await?["unsent"].take(),
                )?;
                let found = unsent.iter().find(|message| message.id == *id);
                let later_messages = match found.map(|message| message.behind.unsigned_abs()) {
                    Some(count @ ..1_000) => pluralize(count, "later message"),
                    Some(_) => "At least 1,000 later messages".to_owned(),
                    None => "Any later messages".to_owned(),
                };
                let facts = vec![
                    format!("1 message will never be sent: {id}"),
                    format!("{later_messages} of its group will then go out without it."),
                ];
                preview(facts, SKIP_ADVICE, 1, "Never send it".to_owned())
            }
            Self::RunParked { ids, seen_at } => {
                let command = ParkedCommand::Retry(select_records(ids, seen_at, true));
                let count = app.common.call(&command).await?.records.len() as u64;
                let amount = pluralize(count, "record");
                preview(
                    vec![format!("{amount} will run again.")],
                    RUN_PARKED_ADVICE,
                    count,
                    format!("Run {amount} again"),
                )
            }
            Self::DropParked { ids, seen_at } => {
                let command = ParkedCommand::Drop(select_records(ids, seen_at, true));
                let count = app.common.call(&command).await?.records.len() as u64;
                let fact = format!(
                    "{} will be deleted, including the body.",
                    pluralize(count, "record")
                );
                preview(
                    vec![fact],
                    DROP_PARKED_ADVICE,
                    count,
                    "Delete permanently".to_owned(),
                )
            }
        })
    }

    /// Runs the action, and returns sentences that describe what was done. The action is logged
    /// both before and after, so that there is an audit trail even if this process crashes.
    pub(super) async fn run(&self, app: &App) -> Result<Vec<String>, Error> {
        let user = whoami::username().unwrap_or_else(|_| "an unknown user".to_owned());
        let action = serde_json::to_string(self)?;
        let log = |text: String| {
            let now = humantime::format_rfc3339_seconds(SystemTime::now());
            eprintln!("{now} {}", escape_for_terminal(&text));
        };
        log(format!(
            "{user} started {action} on {}",
            app.data_source_name()
        ));
        let result = self.apply(app).await;
        log(match &result {
            Ok(facts) => format!("{user} has done {action}: {}", facts.join(" ")),
            Err(error) => format!("{user} failed to run {action}: {}", chain(&**error)),
        });
        result
    }

    async fn apply(&self, app: &App) -> Result<Vec<String>, Error> {
        let common = &app.common;
        let mut command = OutboxCommand::default();
        let (count, noun, effect) = match self {
            Self::Redrive { consumer, only } => {
                let (_, facts) = run_redrive(app, consumer, only, false).await?;
                return Ok(facts);
            }
            Self::Forget {
                consumer,
                source,
                key,
            } => {
                let forgotten = common
                    .call(&forget_command(consumer, source, key, false))
                    .await?;
                (forgotten.deleted, "key", "forgotten")
            }
            Self::Retry { ids } => {
                command.retry.clone_from(ids);
                (
                    common.call(&command).await?.retried,
                    "message",
                    "will be retried",
                )
            }
            Self::Skip { id } => {
                command.skip.push(id.clone());
                (
                    common.call(&command).await?.skipped,
                    "message",
                    "will never be sent",
                )
            }
            Self::RunParked { ids, seen_at } => {
                let command = ParkedCommand::Retry(select_records(ids, seen_at, false));
                (
                    common.call(&command).await?.changed,
                    "record",
                    "will run again",
                )
            }
            Self::DropParked { ids, seen_at } => {
                let command = ParkedCommand::Drop(select_records(ids, seen_at, false));
                (common.call(&command).await?.changed, "record", "deleted")
            }
        };
        Ok(vec![format!("{} {effect}.", pluralize(count, noun))])
    }
}

fn forget_command(consumer: &str, source: &str, key: &str, dry_run: bool) -> Forget {
    Forget {
        consumer: consumer.to_owned(),
        key: key.to_owned(),
        source: Some(source.to_owned()),
        dry_run,
    }
}

fn select_records(ids: &[String], seen_at: &str, dry_run: bool) -> ParkedSelection {
    let mut choice = ParkedSelection::default();
    choice.ids = ids.to_vec();
    choice.seen_at = Some(seen_at.to_owned());
    choice.dry_run = dry_run;
    choice
}

/// Returns the error message for a consumer that has a FIFO queue but no `--key` option.
pub(super) fn missing_key_message(consumer: &str) -> String {
    format!(
        "messages can be redriven to a FIFO queue only if the page is started with --key {consumer}=KEY; \
         KEY is what the consumer uses as its \
         key: message-id, deduplication-id, or other if it is in the body or an attribute"
    )
}

/// Redrives a consumer's DLQ messages. Returns the report and sentences that describe it, or fails
/// if `inboxctl redrive` would.
async fn run_redrive(
    app: &App,
    consumer: &str,
    only: &Option<HashSet<String>>,
    dry_run: bool,
) -> Result<(Redriven, Vec<String>), Error> {
    let (to, from) = aws::ConsumerQueues::find(app, consumer)
        .await?
        .into_readable()?;
    let name = to.name().to_owned();
    let key = value_for(&app.options.key, consumer).copied();
    if key.is_none() && to.is_fifo() {
        return Err(missing_key_message(consumer).into());
    }
    if only.is_some() && to.is_fifo() {
        return Err(
            "on a FIFO queue, single messages would overtake others in their group: redrive all, \
             or use `inboxctl redrive`"
                .into(),
        );
    }
    let command = Redrive {
        from: from.url,
        to: to.url,
        consumer: consumer.to_owned(),
        key,
        dry_run,
        only: only.clone(),
        ..Redrive::default()
    };
    let keys = redrive::postgres(&app.common);
    let _guard = app.dlq_lock.lock().await;
    let report = redrive::run_until_done(&command, &keys, &None, drop).await?;
    let facts = describe_redrive(&report, consumer, &name);
    if redrive::has_failed(&command, &report) {
        let error = report.error.as_deref().unwrap_or("it did not complete");
        return Err(format!("{error}. {}", facts.join(" ")).into());
    }
    Ok((report, facts))
}

fn describe_redrive(report: &Redriven, consumer: &str, to: &str) -> Vec<String> {
    let (sent_label, deleted_label) = match report.dry_run {
        true => ("will be sent back", "will be deleted instead"),
        false => ("sent back", "deleted instead"),
    };
    let mut facts = vec![format!(
        "{} {sent_label} to {to}.",
        pluralize(report.sent, "message")
    )];
    // `booked` counts the messages that the redrive recognizes as already processed. It cannot
    // recognize any if the key is in the body, so omit a count of zero, which would wrongly suggest
    // that there are no duplicates.
    if report.booked > 0 {
        let processed = pluralize(report.booked, "message");
        facts.push(format!(
            "{processed} {deleted_label}, because the consumer {consumer} has already processed the same key."
        ));
    }
    if report.left > 0 {
        facts.push(format!(
            "{} will stay in the dead-letter queue.",
            pluralize(report.left, "message")
        ));
    }
    let mut reasons = BTreeSet::from_iter(report.reasons.values());
    reasons.retain(|reason| Some(*reason) != report.error.as_ref());
    facts.extend(
        reasons
            .iter()
            .map(|reason| format!("A message stays in the DLQ because {reason}.")),
    );
    let groups = BTreeSet::from_iter(report.causes.iter().flat_map(|cause| cause.groups.keys()));
    if !groups.is_empty() {
        let groups = redrive::abbreviate(groups.into_iter().cloned().collect(), 10);
        facts.push(format!("Groups: {groups}. {}", redrive::OVERTAKEN));
    }
    if report.dry_run && report.finished && report.unseen > 0 {
        facts.push(format!(
            "About {} more will follow. SQS does not return them until these have been moved.",
            report.unseen
        ));
    } else if report.unseen > 0 || !report.finished {
        facts.push("Not all messages could be read. Try again in five minutes.".to_owned());
    }
    facts
}
