//! What people change from the page. Each action first says what it would do, and is logged when it runs.

use super::questions::outbox;
use super::{Page, aws, of};
use crate::call::Error;
use crate::commands::redrive;
use crate::print::{counted, harmless};
use lambda_inbox_connect::chain;
use lambda_inbox_functions::inspect::Forget;
use lambda_inbox_functions::parked::{Choice, ParkedCommand};
use lambda_inbox_functions::{OutboxCommand, Redrive, RedriveInput, Redriven};
use lambda_inbox_store::outbox::Unsent;
use serde::{Deserialize, Serialize};
use std::collections::{BTreeSet, HashSet};
use std::time::SystemTime;

#[derive(Deserialize, Serialize)]
#[serde(rename_all = "snake_case", deny_unknown_fields)]
pub(super) enum Action {
    /// These dead letters, or all.
    Redrive {
        consumer: String,
        only: Option<HashSet<String>>,
    },
    Forget {
        consumer: String,
        source: String,
        key: String,
    },
    /// Messages of the outbox.
    Retry {
        ids: Vec<String>,
    },
    Skip {
        id: String,
    },
    /// Parked records, unless they have failed again since the page has seen them.
    RunParked {
        ids: Vec<String>,
        seen_at: String,
    },
    DropParked {
        ids: Vec<String>,
        seen_at: String,
    },
}

/// What an action would do.
#[derive(Serialize)]
pub(super) struct Preview {
    /// With the numbers.
    facts: Vec<String>,
    /// The first hundred letters that would go back.
    ids: Vec<String>,
    /// What follows from it.
    advice: &'static [&'static str],
    /// The text of the button that does it; `None` if there is nothing to do.
    button: Option<String>,
}

const REDRIVE: &[&str] = &[
    "Yes, for the database: nothing is lost, and a message that was already processed is not processed again, unless its key was forgotten or pruned since.",
    "What happens outside of the database, such as an e-mail, may happen again.",
    "Fix the cause first. Otherwise the messages fail again and return to the DLQ.",
];
const FORGET: &[&str] = &[
    "This does not undo the message's effect. If the message is redelivered, it is processed a second time.",
    "Do this only if the effect has been reverted and the message must be processed again. This cannot be undone.",
];
const RETRY: &[&str] = &[
    "This is safe. If the cause is not fixed, they fail again and stay in the outbox.",
    "If the outbox has no schedule, `inboxctl relay` starts a run.",
];
const SKIP: &[&str] = &["The receiving service never learns of it. This cannot be undone."];
const RUN_PARKED: &[&str] = &[
    "They run after their source's next batch. Newer records of their group may already be processed, and older ones that stay parked are overtaken.",
    "If one fails, the retried records behind it in its group do not run.",
];
const DROP_PARKED: &[&str] =
    &["It never runs. This may be the only copy, and it cannot be undone."];

impl Action {
    pub(super) async fn preview(&self, page: &Page) -> Result<Preview, Error> {
        let preview = |facts, advice, count: u64, button: String| Preview {
            facts,
            ids: Vec::new(),
            advice,
            button: (count > 0).then_some(button),
        };
        Ok(match self {
            Self::Redrive { consumer, only } => {
                let (all, to) = send_back(page, consumer, only, true).await?;
                let mut facts = redriven(&all, consumer, &to);
                if only.is_none() {
                    facts.push(
                        "Messages that reach the DLQ while you read this are sent back too."
                            .to_owned(),
                    );
                }
                let button = match (only, all.booked) {
                    (None, _) => "Send all back".to_owned(),
                    (Some(_), 0) => format!("Send {} back", counted(all.sent, "message")),
                    (Some(_), booked) => format!("Send {} back, delete {booked}", all.sent),
                };
                let preview = preview(facts, REDRIVE, all.sent + all.booked, button);
                Preview {
                    ids: all.would_go_back,
                    ..preview
                }
            }
            Self::Forget {
                consumer,
                source,
                key,
            } => {
                let found = page
                    .common
                    .call(&forget(consumer, source, key, true))
                    .await?;
                let count = found.keys.len() as u64;
                let fact = format!(
                    "{} of {consumer} will be deleted: {key}",
                    counted(count, "key")
                );
                preview(vec![fact], FORGET, count, "Forget the key".to_owned())
            }
            Self::Retry { ids } => {
                let (count, named) = (ids.len() as u64, counted(ids.len() as u64, "message"));
                let fact = format!("{named} will be retried by the outbox's next run.");
                preview(vec![fact], RETRY, count, format!("Send {named} again"))
            }
            Self::Skip { id } => {
                let unsent: Vec<Unsent> =
                    serde_json::from_value(outbox(page).await?["unsent"].take())?;
                let found = unsent.iter().find(|it| it.id == *id);
                let behind = match found.map(|it| it.behind.unsigned_abs()) {
                    Some(count @ ..1_000) => counted(count, "later message"),
                    Some(_) => "At least 1,000 later messages".to_owned(),
                    None => "Any later messages".to_owned(),
                };
                let facts = vec![
                    format!("1 message will never be sent: {id}"),
                    format!("{behind} of its group will then go out without it."),
                ];
                preview(facts, SKIP, 1, "Never send it".to_owned())
            }
            Self::RunParked { ids, seen_at } => {
                let command = ParkedCommand::Retry(choice(ids, seen_at, true));
                let count = page.common.call(&command).await?.records.len() as u64;
                let named = counted(count, "record");
                preview(
                    vec![format!("{named} will run again.")],
                    RUN_PARKED,
                    count,
                    format!("Run {named} again"),
                )
            }
            Self::DropParked { ids, seen_at } => {
                let command = ParkedCommand::Drop(choice(ids, seen_at, true));
                let count = page.common.call(&command).await?.records.len() as u64;
                let fact = format!(
                    "{} will be deleted, body and all.",
                    counted(count, "record")
                );
                preview(vec![fact], DROP_PARKED, count, "Delete for ever".to_owned())
            }
        })
    }

    /// Returns what was done. The first line of the log is there even if this process dies during the action.
    pub(super) async fn run(&self, page: &Page) -> Result<Vec<String>, Error> {
        let user = whoami::username().unwrap_or_else(|_| "an unknown user".to_owned());
        let action = serde_json::to_string(self)?;
        let log = |text: String| {
            let now = humantime::format_rfc3339_seconds(SystemTime::now());
            eprintln!("{now} {}", harmless(&text));
        };
        log(format!("{user} begins {action} on {}", page.name()));
        let done = self.change(page).await;
        log(match &done {
            Ok(facts) => format!("{user} has done {action}: {}", facts.join(" ")),
            Err(error) => format!("{user} could not do {action}: {}", chain(&**error)),
        });
        done
    }

    async fn change(&self, page: &Page) -> Result<Vec<String>, Error> {
        let (common, mut command) = (&page.common, OutboxCommand::default());
        let (count, what, fate) = match self {
            Self::Redrive { consumer, only } => {
                let (all, to) = send_back(page, consumer, only, false).await?;
                return Ok(redriven(&all, consumer, &to));
            }
            Self::Forget {
                consumer,
                source,
                key,
            } => {
                let forgotten = common.call(&forget(consumer, source, key, false)).await?;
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
                let command = ParkedCommand::Retry(choice(ids, seen_at, false));
                (
                    common.call(&command).await?.changed,
                    "record",
                    "will run again",
                )
            }
            Self::DropParked { ids, seen_at } => {
                let command = ParkedCommand::Drop(choice(ids, seen_at, false));
                (common.call(&command).await?.changed, "record", "deleted")
            }
        };
        Ok(vec![format!("{} {fate}.", counted(count, what))])
    }
}

fn forget(consumer: &str, source: &str, key: &str, dry_run: bool) -> Forget {
    Forget {
        consumer: consumer.to_owned(),
        key: key.to_owned(),
        source: Some(source.to_owned()),
        dry_run,
    }
}

fn choice(ids: &[String], seen_at: &str, dry_run: bool) -> Choice {
    let mut choice = Choice::default();
    (choice.ids, choice.seen_at, choice.dry_run) =
        (ids.to_vec(), Some(seen_at.to_owned()), dry_run);
    choice
}

pub(super) fn no_key(consumer: &str) -> String {
    format!(
        "messages can be redriven to a FIFO queue only if the page is started with --key {consumer}=KEY; \
         KEY is what the consumer uses as its \
         key: message-id, deduplication-id, or other if it is in the body or an attribute"
    )
}

/// Also returns the name of the queue.
async fn send_back(
    page: &Page,
    consumer: &str,
    only: &Option<HashSet<String>>,
    dry_run: bool,
) -> Result<(Redriven, String), Error> {
    let (to, from) = aws::Queues::of(page, consumer).await?.for_a_pass()?;
    let (name, key) = (
        to.name().to_owned(),
        of(&page.options.key, consumer).copied(),
    );
    if key.is_none() && to.is_fifo() {
        return Err(no_key(consumer).into());
    }
    if only.is_some() && to.is_fifo() {
        return Err("on a FIFO queue, single messages would overtake others of their group: redrive all, or use `inboxctl redrive`".into());
    }
    let command = Redrive {
        from: from.url,
        to: to.url,
        consumer: consumer.to_owned(),
        key,
        dry_run,
        only: only.clone(),
        skip: HashSet::new(),
        per_second: None,
    };
    let input = RedriveInput {
        command,
        older_than_keys: false,
        keys_kept: None,
    };
    let _turn = page.letters.lock().await;
    match redrive::all(&page.common, &input, None, drop).await {
        Ok(all) => Ok((all, name)),
        Err(error) if page.common.function.is_some() => {
            let hint = "The function does this, so it must reach SQS: the template's ReachesSqs";
            Err(format!("{}. {hint}", chain(&*error)).into())
        }
        Err(error) => Err(error),
    }
}

fn redriven(all: &Redriven, consumer: &str, to: &str) -> Vec<String> {
    let (sent, deleted) = match all.dry_run {
        true => ("will be sent back", "will be deleted instead"),
        false => ("sent back", "deleted instead"),
    };
    let mut facts = vec![format!("{} {sent} to {to}.", counted(all.sent, "message"))];
    // None does not mean that none was booked: only the consumer itself recognises a key from the body.
    if all.booked > 0 {
        let booked = counted(all.booked, "message");
        facts.push(format!(
            "{booked} {deleted}, because the consumer {consumer} has already processed the same key."
        ));
    }
    if all.left > 0 {
        facts.push(format!(
            "{} will stay in the dead-letter queue.",
            counted(all.left, "message")
        ));
    }
    let reasons = BTreeSet::from_iter(all.reasons.values());
    facts.extend(
        reasons
            .iter()
            .map(|reason| format!("A message stays in the DLQ because {reason}.")),
    );
    facts.extend(all.error.iter().map(|error| format!("It stopped: {error}")));
    if all.dry_run && all.finished && all.unseen > 0 {
        facts.push(format!(
            "About {} more wait behind these, and follow them. SQS does not show them before.",
            all.unseen
        ));
    } else if all.unseen > 0 || !all.finished {
        facts.push("Not all messages could be seen. Look again in five minutes.".to_owned());
    }
    facts
}
