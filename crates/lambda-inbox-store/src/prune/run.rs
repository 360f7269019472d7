//! One run of the prune. The SQL functions in `migrations/08_prune_run.sql` decide what to delete,
//! and write the report. This file calls them until the deadline.

use super::partitions::PartitionPruner;
use super::report::{PruneReport, Stopped, TimeOrderedPruned};
use super::retention::{KeptSeconds, seconds};
use super::{PruneError, Pruner};
use crate::key::Consumer;
use crate::schema::{OutdatedSchema, time_ordered_table};
use crate::tables::ddl::{self, LOCK_TIMEOUT, Timeouts, commit_or_roll_back};
use crate::tables::partitions::is_timeout_or_deadlock;
use lambda_inbox_connect::table::AWS_LAMBDA_FUNCTION_NAME;
use serde::Deserialize;
use serde::de::{DeserializeOwned, IgnoredAny};
use serde_json::json;
use sqlx::{AssertSqlSafe, PgConnection};
use std::collections::BTreeMap;
use std::time::Duration;
use tokio::time::{Instant, sleep};

/// How long a statement may run past the deadline, so that the last batch can finish its slice, and
/// a prune that ran out of time still reports what remains.
const OVERRUN_MAX: Duration = Duration::from_millis(500);

pub(super) struct Run<'a> {
    pub(super) pruner: &'a Pruner,
    pub(super) connection: &'a mut PgConnection,
    pub(super) until: Instant,
}

/// The part of the run's state that Rust needs. The complete JSON is passed unchanged to the next
/// SQL function.
#[derive(Default, Deserialize)]
struct State {
    tasks: Vec<IgnoredAny>,
    kept_seconds: KeptSeconds,
    rows: u64,
    batches: u64,
    stopped: Option<Stopped>,
}

impl State {
    fn out_of_time() -> Self {
        Self {
            stopped: Some(Stopped::Deadline),
            ..Self::default()
        }
    }
}

impl Run<'_> {
    pub(super) async fn prune(mut self) -> Result<PruneReport, PruneError> {
        let started_at = Instant::now();
        let Some(is_time_ordered) = self.check_schema().await? else {
            return Ok(self.partial_report(&State::out_of_time()));
        };
        let schema = self.pruner.schema.quoted();
        let begin = format!("{schema}.begin_prune($1::jsonb)");
        let settings = settings_json(self.pruner);
        let Some((mut state, mut state_json)) = self.query_json::<State>(&begin, &settings).await?
        else {
            return Ok(self.partial_report(&State::out_of_time()));
        };
        // Skip the partitions if `begin_prune` couldn't get a lock, because another prune may be
        // working on them, and the retentions may be incomplete.
        let partitions = match is_time_ordered && state.stopped.is_none() {
            true => Some(self.maintain_partitions(&state.kept_seconds).await?),
            false => None,
        };

        while !state.tasks.is_empty() && !self.time_left().is_zero() {
            let seconds_left = self.time_left().as_secs_f64();
            let batch = format!("{schema}.prune_batch($1::jsonb, {seconds_left})");
            let Some(next) = self.query_json(&batch, &state_json).await? else {
                break;
            };
            (state, state_json) = next;
            if !state.tasks.is_empty() {
                sleep(self.pruner.pause).await;
            }
        }

        let end = format!("{schema}.end_prune($1::jsonb)");
        let mut report = match self.query_json(&end, &state_json).await? {
            Some((report, _)) => report,
            None => self.partial_report(&state),
        };
        if let Some((pruned, stopped)) = partitions {
            report.add_partitions(pruned, stopped);
        }
        report.seconds = started_at.elapsed().as_secs_f64();
        Ok(report)
    }

    /// Fails if the tables are missing or outdated. Returns whether the time-ordered table exists,
    /// or `None` if the time ran out.
    async fn check_schema(&mut self) -> Result<Option<bool>, PruneError> {
        let is_supported = ddl::exists_and_is_supported_sql(&self.pruner.schema);
        let facts = format!("json_build_array({is_supported}, to_regclass($1) IS NOT NULL)::text");
        let table = time_ordered_table(&self.pruner.schema);
        match self.query_json::<(bool, bool)>(&facts, &table).await? {
            Some(((false, _), _)) => Err(OutdatedSchema.into()),
            found => Ok(found.map(|((_, is_time_ordered), _)| is_time_ordered)),
        }
    }

    async fn maintain_partitions(
        &mut self,
        kept_seconds: &KeptSeconds,
    ) -> Result<(TimeOrderedPruned, Option<Stopped>), PruneError> {
        let partition_pruner = PartitionPruner {
            connection: self.connection,
            schema: &self.pruner.schema,
            kept_seconds,
            dry_run: self.pruner.dry_run,
            until: self.until,
        };
        match partition_pruner.maintain_partitions().await {
            Err(error) if error.is_timeout_or_deadlock() => {
                let stopped = match self.time_left().is_zero() {
                    true => Stopped::Deadline,
                    false => Stopped::Locked,
                };
                Ok((TimeOrderedPruned::default(), Some(stopped)))
            }
            result => Ok(result?),
        }
    }

    /// Evaluates an SQL expression in its own transaction, with `argument` as `$1`. Returns its JSON
    /// both parsed and as text, or `None` if the statement timed out and was rolled back.
    async fn query_json<T: DeserializeOwned>(
        &mut self,
        expression: &str,
        argument: &str,
    ) -> Result<Option<(T, String)>, PruneError> {
        let timeouts = Timeouts {
            lock: LOCK_TIMEOUT,
            statement: self.time_left() + OVERRUN_MAX,
        };
        let query = sqlx::query_scalar(AssertSqlSafe(format!("SELECT {expression}")));
        let query = query.persistent(false).bind(argument);
        let transaction = async {
            ddl::begin(self.connection, timeouts).await?;
            let result = query.fetch_one(&mut *self.connection).await;
            let json: String = commit_or_roll_back(self.connection, result).await?;
            match serde_json::from_str(&json) {
                Ok(parsed) => Ok((parsed, json)),
                Err(error) => Err(sqlx::Error::Decode(error.into())),
            }
        };
        match transaction.await {
            Ok(result) => Ok(Some(result)),
            Err(error) if is_timeout_or_deadlock(&error) => Ok(None),
            Err(error) => Err(PruneError::new(&self.pruner.schema, error)),
        }
    }

    fn time_left(&self) -> Duration {
        self.until.saturating_duration_since(Instant::now())
    }

    /// Returns the report for a run whose deadline left no time for `end_prune`.
    fn partial_report(&self, state: &State) -> PruneReport {
        let has_tasks = !state.tasks.is_empty();
        let stopped = state.stopped.or(has_tasks.then_some(Stopped::Deadline));
        PruneReport {
            finished: stopped.is_none(),
            stopped,
            dry_run: self.pruner.dry_run,
            rows: state.rows,
            batches: state.batches,
            ..PruneReport::default()
        }
    }
}

/// Returns the argument of the SQL function `begin_prune`.
fn settings_json(pruner: &Pruner) -> String {
    let retention = &pruner.retention;
    let consumers = match retention.pruned_consumers() {
        Some(consumers) => consumers.iter().map(Consumer::as_str).collect(),
        None => vec!["*"],
    };
    let retentions: BTreeMap<_, _> = retention
        .consumers()
        .map(|(consumer, keys)| (consumer.as_str(), seconds(keys)))
        .collect();
    let settings = json!({
        "consumers": consumers,
        "retention": seconds(retention.of_others()),
        "retention_per_consumer": retentions,
        "failure_retention": seconds(retention.of_failures()),
        "outbox_retention": seconds(retention.of_outbox()),
        "batch_rows": pruner.batch_rows,
        "dry_run": pruner.dry_run,
        "function_name": AWS_LAMBDA_FUNCTION_NAME.in_env(),
        "prunes_partitions": true,
    });
    settings.to_string()
}
