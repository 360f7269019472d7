//! Commands for the parked records of sources other than SQS: list them, have them run again, or drop them.

use crate::connect::connect;
use crate::error::FunctionError;
use crate::settings::FunctionSettings;
use lambda_inbox_store::inspect::{self, Which};
use lambda_inbox_store::{Consumer, Retention, Schema};
use serde::{Deserialize, Serialize};
use sqlx::PgConnection;
use std::time::Duration;
use tokio::time::{Instant, timeout_at};

pub use crate::error::ParkedError;
pub use lambda_inbox_store::inspect::{ParkedCount, ParkedRecord};

/// The time for one statement.
const STATEMENT_MAX: Duration = Duration::from_secs(30);

/// How many records a list has, unless somebody asks for more.
const LISTED: u32 = 100;

/// How many records with one id an answer names.
const NAMESAKES_MAX: u32 = 10;

/// If a record has not failed for so long, its source may have given it up. Its row would then stay for ever, with the only copy.
const ABANDONED_AFTER: Duration = Duration::from_secs(3_600);

/// The command `parked`, such as `{"parked": {"retry": {"ids": ["..."]}}}`.
#[derive(Clone, Debug, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
#[cfg_attr(feature = "clap", derive(clap::Subcommand))]
#[non_exhaustive]
pub enum ParkedCommand {
    /// List the records: what, since when, and why
    List(List),
    /// Tell all about a record
    Show(Show),
    /// Have parked records run again
    Retry(Choice),
    /// Delete parked records, so that they never run
    Drop(Choice),
    /// What `status` and `explain` add to their answers. Tables that are too old to park anything are no error.
    #[cfg_attr(feature = "clap", command(skip))]
    Glance(Glance),
}

/// Which records to list.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields)]
#[cfg_attr(feature = "clap", derive(clap::Args), group(skip))]
#[non_exhaustive]
pub struct List {
    /// Only this consumer's.
    #[cfg_attr(feature = "clap", arg(long, value_name = "NAME"))]
    pub consumer: Option<String>,
    /// How many records to list.
    #[cfg_attr(feature = "clap", arg(long, value_name = "N", default_value = "100"))]
    pub limit: Option<u32>,
}

/// Which record to show.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
#[cfg_attr(feature = "clap", derive(clap::Args), group(skip))]
#[non_exhaustive]
pub struct Show {
    /// Its ID in the list, its id in its source, or its key.
    pub id: String,
    /// Only this consumer's.
    #[cfg_attr(feature = "clap", arg(long, value_name = "NAME"))]
    pub consumer: Option<String>,
    /// Print its body and its headers too.
    #[serde(default)]
    #[cfg_attr(feature = "clap", arg(long))]
    pub show_body: bool,
}

/// Which records to change: some by their ids, or all of one consumer.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields)]
#[cfg_attr(feature = "clap", derive(clap::Args), group(skip))]
#[non_exhaustive]
pub struct Choice {
    /// Their IDs in the list, their ids in their source, or their keys.
    #[cfg_attr(
        feature = "clap",
        arg(value_name = "ID", required_unless_present = "all")
    )]
    pub ids: Vec<String>,
    /// Only this consumer's.
    #[cfg_attr(feature = "clap", arg(long, value_name = "NAME"))]
    pub consumer: Option<String>,
    /// All that this consumer has parked.
    #[cfg_attr(
        feature = "clap",
        arg(long, requires = "consumer", conflicts_with = "ids")
    )]
    pub all: bool,
    /// For a retry: also if a record has waited longer than keys are kept. If a copy of it was booked meanwhile, it is booked twice.
    #[cfg_attr(feature = "clap", arg(long))]
    pub older_than_keys: bool,
    /// Only look.
    #[cfg_attr(feature = "clap", arg(long))]
    pub dry_run: bool,
    /// The `now` of an earlier answer. A record that has failed since then is left alone, because nobody has seen it.
    #[cfg_attr(feature = "clap", arg(skip))]
    pub seen_at: Option<String>,
}

/// Asks for the records with an id, or else for the counts.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields)]
#[non_exhaustive]
pub struct Glance {
    /// As for [`Show`].
    pub id: Option<String>,
    /// Only this consumer's.
    pub consumer: Option<String>,
}

/// The records that a command was about, as they were before it changed them.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[non_exhaustive]
pub struct ParkedAnswer {
    /// The database's clock.
    pub now: String,
    /// How many there are, by consumer and status.
    pub counts: Vec<ParkedCount>,
    /// The first of them. Empty if all of a consumer were chosen.
    pub records: Vec<ParkedRecord>,
    /// Whether `records` was cut short.
    pub has_more: bool,
    /// How many different records the ids of `retry` or `drop` name.
    pub named: u64,
    /// How many were made due, or dropped.
    pub changed: u64,
}

pub(crate) async fn parked(
    command: ParkedCommand,
    until: Instant,
) -> Result<ParkedAnswer, FunctionError> {
    let FunctionSettings {
        schema, retention, ..
    } = FunctionSettings::from_env()?;
    let connection = connect(until).await?;
    let mut table = Table {
        connection,
        schema,
        retention,
    };
    let done = timeout_at(until, table.run(&command)).await;
    Ok(done.map_err(|_| FunctionError::OutOfTime)??)
}

struct Table {
    connection: PgConnection,
    schema: Schema,
    retention: Retention,
}

impl Table {
    async fn run(&mut self, command: &ParkedCommand) -> Result<ParkedAnswer, ParkedError> {
        if !inspect::has_parked_table(&mut self.connection, &self.schema, STATEMENT_MAX).await? {
            let is_glance = matches!(command, ParkedCommand::Glance(_));
            return is_glance
                .then(ParkedAnswer::default)
                .ok_or(ParkedError::NoTable);
        }
        Ok(match command {
            ParkedCommand::List(it) => {
                let count = it.limit.unwrap_or(LISTED);
                self.look(named(&it.consumer, &[]), count, false).await?
            }
            ParkedCommand::Show(it) => {
                let which = named(&it.consumer, std::slice::from_ref(&it.id));
                self.look(which, NAMESAKES_MAX, it.show_body).await?
            }
            ParkedCommand::Glance(it) => {
                let count = if it.id.is_some() { NAMESAKES_MAX } else { 0 };
                let which = named(&it.consumer, it.id.as_slice());
                self.look(which, count, false).await?
            }
            ParkedCommand::Retry(choice) => self.change(choice, false).await?,
            ParkedCommand::Drop(choice) => self.change(choice, true).await?,
        })
    }

    async fn look(
        &mut self,
        which: Which<'_>,
        count: u32,
        with_record: bool,
    ) -> sqlx::Result<ParkedAnswer> {
        let (now, counts) =
            inspect::count_parked(&mut self.connection, &self.schema, which, STATEMENT_MAX).await?;
        let one_more = count.saturating_add(1);
        let mut records = self.records(which, one_more, with_record).await?;
        let has_more = records.len() > count as usize;
        records.truncate(count as usize);
        Ok(ParkedAnswer {
            now,
            counts,
            records,
            has_more,
            ..ParkedAnswer::default()
        })
    }

    async fn records(
        &mut self,
        which: Which<'_>,
        count: u32,
        with_record: bool,
    ) -> sqlx::Result<Vec<ParkedRecord>> {
        let Self {
            connection, schema, ..
        } = self;
        inspect::parked(connection, schema, which, count, with_record, STATEMENT_MAX).await
    }

    async fn change(&mut self, choice: &Choice, drops: bool) -> Result<ParkedAnswer, ParkedError> {
        // The store takes no ids for all records.
        let is_all = choice.all && choice.consumer.is_some() && choice.ids.is_empty();
        if !is_all && (choice.all || choice.ids.is_empty()) {
            return Err(ParkedError::NoChoice);
        }
        let mut rows = Vec::new();
        let mut has_abandoned = false;
        for id in &choice.ids {
            let record = self.one(id, &choice.consumer).await?;
            has_abandoned |= record.status == "failing";
            rows.push(record.id);
        }
        rows.sort_unstable();
        rows.dedup();
        let which = Which {
            is_by_row: true,
            is_waiting: !has_abandoned,
            failed_by: choice.seen_at.as_deref(),
            ..named(&choice.consumer, &rows)
        };
        let count = rows.len().try_into().unwrap_or(u32::MAX);
        let mut answer = self.look(which, count, false).await?;
        answer.named = count.into();
        let outlives_keys = |it: &&ParkedCount| {
            let consumer = Consumer::new(&it.consumer);
            let kept = consumer.map_or(self.retention.of_others(), |it| self.retention.of(&it));
            is_older(&it.oldest_at, kept)
        };
        if let Some(old) = answer
            .counts
            .iter()
            .find(outlives_keys)
            .filter(|_| !drops && !choice.older_than_keys)
        {
            return Err(ParkedError::OlderThanKeys(old.consumer.clone()));
        }
        if choice.dry_run {
            return Ok(answer);
        }
        let Self {
            connection, schema, ..
        } = self;
        let changed = match drops {
            true => inspect::drop_parked(connection, schema, which, STATEMENT_MAX).await?,
            false => inspect::retry_parked(connection, schema, which, STATEMENT_MAX).await?,
        };
        answer.changed = changed.unsigned_abs();
        let name = |it: &ParkedRecord| {
            format!(
                "{} ({} {})",
                it.id,
                it.source,
                it.message_id.as_deref().unwrap_or_default()
            )
        };
        let ids = Vec::from_iter(answer.records.iter().map(name)).join(", ");
        let consumer = choice.consumer.as_deref();
        match (changed, drops) {
            (0, _) => {}
            (_, true) => tracing::warn!(changed, consumer, ids, "parked records were dropped"),
            (_, false) => tracing::info!(changed, consumer, ids, "parked records will run again"),
        }
        Ok(answer)
    }

    /// The one record that `id` names, if it may be changed.
    async fn one(
        &mut self,
        id: &str,
        consumer: &Option<String>,
    ) -> Result<ParkedRecord, ParkedError> {
        let id = &id.to_owned();
        let which = named(consumer, std::slice::from_ref(id));
        let mut found = self.records(which, NAMESAKES_MAX, false).await?;
        // A producer may have given a row's id to a message.
        if found.iter().any(|it| it.id == *id) {
            found.retain(|it| it.id == *id);
        }
        match found.as_slice() {
            [] => Err(ParkedError::Unknown(id.clone())),
            [it] if it.status == "failing" && !is_older(&it.last_failed_at, ABANDONED_AFTER) => {
                Err(ParkedError::Failing(id.clone()))
            }
            [it] if it.status == "running" => Err(ParkedError::Running(id.clone())),
            [it] => Ok(it.clone()),
            several => {
                let name = |it: &ParkedRecord| format!("{} of {:?}", it.id, it.consumer);
                let found = Vec::from_iter(several.iter().map(name)).join(", ");
                let id = id.clone();
                Err(ParkedError::Unclear { id, found })
            }
        }
    }
}

fn is_older(time: &str, age: Duration) -> bool {
    humantime::parse_rfc3339(time).is_ok_and(|at| at.elapsed().is_ok_and(|ago| ago > age))
}

fn named<'a>(consumer: &'a Option<String>, ids: &'a [String]) -> Which<'a> {
    Which {
        consumer: consumer.as_deref(),
        ids,
        ..Which::default()
    }
}
