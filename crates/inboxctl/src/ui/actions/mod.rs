//! The UI's write actions, such as redriving messages or deleting a key. Each action has a preview
//! that describes what it would do, and is logged when it runs.

mod redrive;

pub(super) use self::redrive::missing_key_message;

use self::redrive::run_redrive;
use super::App;
use crate::call::Error;
use crate::print::{escape_for_terminal, pluralize};
use lambda_inbox_connect::chain;
use lambda_inbox_functions::OutboxCommand;
use lambda_inbox_functions::inspect::{Explain, Forget};
use lambda_inbox_functions::overview::Overview;
use lambda_inbox_functions::parked::{ParkedCommand, ParkedSelection};
use lambda_inbox_store::outbox::Unsent;
use serde::{Deserialize, Serialize};
use std::collections::HashSet;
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
    advice: Vec<String>,
    /// The label of the confirmation button, or `None` if there is nothing to do.
    button: Option<String>,
}

/// Describes what an action has done.
#[derive(Serialize)]
pub(super) struct Outcome {
    /// Sentences that state the effect, or why there was none.
    facts: Vec<String>,
    has_changed: bool,
}

impl Outcome {
    /// Reports that `count` of the `selected` items had the `effect`, and the `reason` if others had not.
    fn new(count: u64, selected: usize, noun: &str, effect: &str, reason: &str) -> Self {
        let has_changed = count > 0;
        let effect = has_changed.then(|| format!("{} {effect}.", pluralize(count, noun)));
        let reason = (count < selected as u64).then(|| reason.to_owned());
        let facts = effect.into_iter().chain(reason).collect();
        Self { facts, has_changed }
    }
}

// Why an action finds nothing to change, although the page has offered it.
const KEY_IS_GONE: &str = "The key has been forgotten or pruned since this page was loaded.";
const RECORD_HAS_CHANGED: &str =
    "A record is left alone if it has failed again or been retried since this page was loaded.";
const MESSAGE_IS_DONE: &str =
    "A message is left alone if it has been sent or skipped since this page was loaded.";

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
        let preview = |facts, advice: &[&str], count: u64, button: String| Preview {
            facts,
            ids: Vec::new(),
            advice: match count {
                0 => Vec::new(),
                _ => Vec::from_iter(advice.iter().map(|line| app.common.with_function(line))),
            },
            button: (count > 0).then_some(button),
        };
        let nothing_to_do = |reason: &str| preview(vec![reason.to_owned()], &[], 0, String::new());
        Ok(match self {
            Self::Redrive { consumer, only } => {
                let (report, mut facts) = run_redrive(app, consumer, only, true).await?;
                if only.is_none() && report.sent + report.booked > 0 {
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
                if count == 0 {
                    return Ok(nothing_to_do(KEY_IS_GONE));
                }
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
                if found.is_none()
                    && let Some(reason) = why_not_skippable(app, id).await?
                {
                    return Ok(nothing_to_do(reason));
                }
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
                if count == 0 {
                    return Ok(nothing_to_do(RECORD_HAS_CHANGED));
                }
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
                if count == 0 {
                    return Ok(nothing_to_do(RECORD_HAS_CHANGED));
                }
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

    /// Runs the action. It is logged both before and after, so that there is an audit trail even if
    /// this process crashes.
    pub(super) async fn run(&self, app: &App) -> Result<Outcome, Error> {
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
            Ok(outcome) => format!("{user} has done {action}: {}", outcome.facts.join(" ")),
            Err(error) => format!("{user} failed to run {action}: {}", chain(&**error)),
        });
        result
    }

    async fn apply(&self, app: &App) -> Result<Outcome, Error> {
        let common = &app.common;
        let mut command = OutboxCommand::default();
        Ok(match self {
            Self::Redrive { consumer, only } => {
                let (report, facts) = run_redrive(app, consumer, only, false).await?;
                let has_changed = report.sent + report.booked > 0;
                Outcome { facts, has_changed }
            }
            Self::Forget {
                consumer,
                source,
                key,
            } => {
                let command = forget_command(consumer, source, key, false);
                let count = common.call(&command).await?.deleted;
                Outcome::new(count, 1, "key", "forgotten", KEY_IS_GONE)
            }
            Self::Retry { ids } => {
                command.retry.clone_from(ids);
                let count = common.call(&command).await?.retried;
                Outcome::new(
                    count,
                    ids.len(),
                    "message",
                    "will be retried",
                    MESSAGE_IS_DONE,
                )
            }
            Self::Skip { id } => {
                command.skip.push(id.clone());
                let count = common.call(&command).await?.skipped;
                let reason = match count {
                    0 => why_not_skippable(app, id).await?,
                    _ => None,
                };
                Outcome::new(
                    count,
                    1,
                    "message",
                    "will never be sent",
                    reason.unwrap_or(MESSAGE_IS_DONE),
                )
            }
            Self::RunParked { ids, seen_at } => {
                let command = ParkedCommand::Retry(select_records(ids, seen_at, false));
                let count = common.call(&command).await?.changed;
                Outcome::new(
                    count,
                    ids.len(),
                    "record",
                    "will run again",
                    RECORD_HAS_CHANGED,
                )
            }
            Self::DropParked { ids, seen_at } => {
                let command = ParkedCommand::Drop(select_records(ids, seen_at, false));
                let count = common.call(&command).await?.changed;
                Outcome::new(count, ids.len(), "record", "deleted", RECORD_HAS_CHANGED)
            }
        })
    }
}

/// Returns why an outbox message can no longer be skipped, or `None` if it is still unsent.
async fn why_not_skippable(app: &App, id: &str) -> Result<Option<&'static str>, Error> {
    let command = Explain {
        id: id.to_owned(),
        consumer: None,
        seconds: Some(1),
    };
    let message = app.common.call(&command).await?.outbox;
    Ok(
        match message.as_ref().map(|message| message.status.as_str()) {
            Some("sent") => {
                Some("The message has already been sent, so it is too late to skip it.")
            }
            Some("skipped") => Some("The message has already been skipped."),
            Some(_) => None,
            None => Some(
                "The outbox no longer has this message, which was sent or skipped and then pruned.",
            ),
        },
    )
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
