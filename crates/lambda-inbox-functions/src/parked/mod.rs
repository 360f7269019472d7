//! Implements the commands that list, retry, skip or drop parked records. A stream or broker record
//! is *parked* (saved in the `inbox_parked` table) when it keeps failing, so that it no longer
//! blocks its shard or partition.

mod command;

use crate::error::FunctionError;
use crate::session::connect;
use crate::settings::FunctionSettings;
use lambda_inbox_store::inspect::{self, Change, ParkedFilter};
use lambda_inbox_store::{Consumer, Retention, Schema};
use sqlx::PgConnection;
use std::time::Duration;
use tokio::time::{Instant, timeout_at};

pub use self::command::{
    List, ParkedAnswer, ParkedCommand, ParkedSelection, ParkedSummaryRequest, Show,
};
pub use crate::error::ParkedError;
pub use lambda_inbox_store::inspect::{ParkedCount, ParkedRecord};

const STATEMENT_TIMEOUT: Duration = Duration::from_secs(30);

/// The maximum number of records to list, unless the command sets a limit.
const LIMIT_DEFAULT: u32 = 100;

/// The maximum number of records that are returned for one id.
const MATCHES_MAX: u32 = 10;

pub(crate) async fn parked(
    command: ParkedCommand,
    until: Instant,
) -> Result<ParkedAnswer, FunctionError> {
    let FunctionSettings {
        schema, retention, ..
    } = FunctionSettings::from_env()?;
    let connection = connect(&schema, until).await?;
    let mut table = ParkedTable {
        connection,
        schema,
        retention,
        until,
    };
    let result = timeout_at(until, table.run(&command)).await;
    Ok(result.map_err(|_| FunctionError::OutOfTime)??)
}

/// Runs one command against the `inbox_parked` table.
struct ParkedTable {
    connection: PgConnection,
    schema: Schema,
    retention: Retention,
    until: Instant,
}

impl ParkedTable {
    async fn run(&mut self, command: &ParkedCommand) -> Result<ParkedAnswer, ParkedError> {
        Ok(match command {
            ParkedCommand::List(list) => self.list(list).await?,
            ParkedCommand::Show(show) => {
                let filter = record_filter(&show.consumer, std::slice::from_ref(&show.id));
                self.count_and_list(filter, MATCHES_MAX, show.show_body)
                    .await?
            }
            ParkedCommand::Glance(glance) => {
                let limit = if glance.id.is_some() { MATCHES_MAX } else { 0 };
                let filter = record_filter(&glance.consumer, glance.id.as_slice());
                self.count_and_list(filter, limit, false).await?
            }
            ParkedCommand::Retry(choice) => self.apply_change(choice, Change::Retry).await?,
            ParkedCommand::Drop(choice) => self.apply_change(choice, Change::Drop).await?,
            ParkedCommand::Skip(choice) => self.apply_change(choice, Change::Skip).await?,
        })
    }

    async fn list(&mut self, list: &List) -> sqlx::Result<ParkedAnswer> {
        let limit = list.limit.unwrap_or(LIMIT_DEFAULT);
        let mut answer = self
            .count_and_list(record_filter(&list.consumer, &[]), limit, false)
            .await?;
        for counts in answer.counts.chunk_by(|a, b| a.consumer == b.consumer) {
            let name = &counts[0].consumer;
            let last_commit =
                inspect::last_commit(&mut self.connection, &self.schema, name, STATEMENT_TIMEOUT);
            answer.last_commits.insert(name.clone(), last_commit.await?);
        }
        Ok(answer)
    }

    /// Counts the records that match `filter`, and lists the first `limit` of them.
    async fn count_and_list(
        &mut self,
        filter: ParkedFilter<'_>,
        limit: u32,
        include_payload: bool,
    ) -> sqlx::Result<ParkedAnswer> {
        let (now, counts) = inspect::count_parked(
            &mut self.connection,
            &self.schema,
            filter,
            STATEMENT_TIMEOUT,
        )
        .await?;
        let limit_plus_one = limit.saturating_add(1);
        let mut records = self
            .fetch_records(filter, limit_plus_one, include_payload)
            .await?;
        let has_more = records.len() > limit as usize;
        records.truncate(limit as usize);
        Ok(ParkedAnswer {
            now,
            counts,
            records,
            has_more,
            ..ParkedAnswer::default()
        })
    }

    async fn fetch_records(
        &mut self,
        filter: ParkedFilter<'_>,
        limit: u32,
        include_payload: bool,
    ) -> sqlx::Result<Vec<ParkedRecord>> {
        let Self {
            connection, schema, ..
        } = self;
        inspect::parked(
            connection,
            schema,
            filter,
            limit,
            include_payload,
            STATEMENT_TIMEOUT,
        )
        .await
    }

    /// Retries, drops or skips the records that `choice` selects.
    async fn apply_change(
        &mut self,
        choice: &ParkedSelection,
        change: Change,
    ) -> Result<ParkedAnswer, ParkedError> {
        // The store treats an empty list of ids as "all records", so require either ids, or `all`
        // with a consumer.
        let is_all = choice.all && choice.consumer.is_some() && choice.ids.is_empty();
        if !is_all && (choice.all || choice.ids.is_empty()) {
            return Err(ParkedError::NoChoice);
        }
        let mut row_ids = Vec::new();
        for id in &choice.ids {
            row_ids.push(self.find_changeable(id, &choice.consumer, change).await?.id);
        }
        row_ids.sort_unstable();
        row_ids.dedup();
        let mut filter = ParkedFilter {
            is_by_row: true,
            open_to: Some(change),
            failed_by: choice.seen_at.as_deref(),
            ..record_filter(&choice.consumer, &row_ids)
        };
        let row_count = row_ids.len().try_into().unwrap_or(u32::MAX);
        let mut answer = match (choice.after, choice.seen_at.clone()) {
            (Some(_), Some(now)) if is_all => ParkedAnswer {
                now,
                ..ParkedAnswer::default()
            },
            _ => self.count_and_list(filter, row_count, false).await?,
        };
        answer.named = row_count.into();
        if change == Change::Retry && !choice.older_than_keys {
            self.check_key_retention(filter, &answer.counts).await?;
        }
        if choice.dry_run {
            return Ok(answer);
        }
        let now = answer.now.clone();
        if is_all {
            // Exclude records whose processing failed after this command started.
            filter.failed_by = filter.failed_by.or(Some(&now));
            answer.next = choice.after.or(Some(0));
        }
        let result = self.change_in_chunks(change, filter, &mut answer).await;
        log_change(change, choice, &answer);
        result?;
        Ok(answer)
    }

    /// Rejects a retry if a record is older than the key retention, and the prune may have deleted
    /// its key.
    async fn check_key_retention(
        &mut self,
        mut filter: ParkedFilter<'_>,
        counts: &[ParkedCount],
    ) -> Result<(), ParkedError> {
        let retention = &self.retention;
        let exceeds_key_retention = |count: &ParkedCount| {
            let consumer = Consumer::new(&count.consumer);
            let key_retention =
                consumer.map_or(retention.of_others(), |consumer| retention.of(&consumer));
            is_older_than(&count.oldest_at, key_retention)
        };
        // Return early if no record is older than the key retention, because the query below may
        // read all of the consumer's rows.
        if !counts.iter().any(exceeds_key_retention) {
            return Ok(());
        }
        filter.may_lack_key = true;
        let (_, counts) = inspect::count_parked(
            &mut self.connection,
            &self.schema,
            filter,
            STATEMENT_TIMEOUT,
        )
        .await?;
        match counts.into_iter().find(exceeds_key_retention) {
            Some(old) => Err(ParkedError::OlderThanKeys(old.consumer)),
            None => Ok(()),
        }
    }

    /// Applies `change` one chunk at a time. The first chunk always runs, but later ones start only
    /// if a full statement timeout remains before the deadline. Adds the counts to `answer`.
    async fn change_in_chunks(
        &mut self,
        change: Change,
        filter: ParkedFilter<'_>,
        answer: &mut ParkedAnswer,
    ) -> sqlx::Result<()> {
        loop {
            let connection = &mut self.connection;
            let schema = &self.schema;
            let after = answer.next;
            let chunk = inspect::change_parked(
                connection,
                schema,
                change,
                filter,
                after,
                STATEMENT_TIMEOUT,
            )
            .await?;
            answer.changed += chunk.count.unsigned_abs();
            answer.stored += chunk.stored.unsigned_abs();
            answer.overtaken += chunk.overtaken.unsigned_abs();
            answer.never_failed += chunk.never_failed.unsigned_abs();
            answer.next = chunk.next;
            if chunk.next.is_none() || Instant::now() + STATEMENT_TIMEOUT > self.until {
                return Ok(());
            }
        }
    }

    /// Returns the record that `id` identifies. Fails unless exactly one record matches, and its
    /// status allows the change.
    async fn find_changeable(
        &mut self,
        id: &str,
        consumer: &Option<String>,
        change: Change,
    ) -> Result<ParkedRecord, ParkedError> {
        let id = &id.to_owned();
        let filter = record_filter(consumer, std::slice::from_ref(id));
        let mut found = self.fetch_records(filter, MATCHES_MAX, false).await?;
        // Prefer a match on the row id, because a producer may have used the same value as a
        // message id.
        if found.iter().any(|record| record.id == *id) {
            found.retain(|record| record.id == *id);
        }
        match found.as_slice() {
            [] => Err(ParkedError::Unknown(id.clone())),
            [record]
                if change == Change::Skip && matches!(record.status.as_str(), "parked" | "due") =>
            {
                Err(ParkedError::NothingToSkip(id.clone()))
            }
            [record]
                if change != Change::Skip && record.status == "failing" && !record.is_abandoned =>
            {
                Err(ParkedError::Failing(id.clone()))
            }
            [record] if record.status == "running" => Err(ParkedError::Running(id.clone())),
            [record] => Ok(record.clone()),
            several => {
                let describe =
                    |record: &ParkedRecord| format!("{} of {:?}", record.id, record.consumer);
                let found = Vec::from_iter(several.iter().map(describe)).join(", ");
                let id = id.clone();
                Err(ParkedError::Unclear { id, found })
            }
        }
    }
}

fn log_change(change: Change, choice: &ParkedSelection, answer: &ParkedAnswer) {
    let describe = |record: &ParkedRecord| {
        let message_id = record.message_id.as_deref().unwrap_or_default();
        format!("{} ({} {message_id})", record.id, record.source)
    };
    let ids = Vec::from_iter(answer.records.iter().map(describe)).join(", ");
    let changed = answer.changed;
    let consumer = choice.consumer.as_deref();
    match (changed, change) {
        (0, _) => {}
        (_, Change::Drop) => tracing::warn!(changed, consumer, ids, "parked records were dropped"),
        (_, Change::Skip) => tracing::warn!(changed, consumer, ids, "records were skipped"),
        (_, Change::Retry) => {
            tracing::info!(changed, consumer, ids, "parked records will be retried")
        }
    }
}

fn is_older_than(time: &str, age: Duration) -> bool {
    humantime::parse_rfc3339(time).is_ok_and(|at| at.elapsed().is_ok_and(|elapsed| elapsed > age))
}

/// Returns a filter for the records of `consumer` that match one of `ids`. An absent consumer or an
/// empty list does not restrict the result.
fn record_filter<'a>(consumer: &'a Option<String>, ids: &'a [String]) -> ParkedFilter<'a> {
    ParkedFilter {
        consumer: consumer.as_deref(),
        ids,
        ..ParkedFilter::default()
    }
}
