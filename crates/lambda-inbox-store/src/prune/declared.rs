//! Declares the retention period of each *prune* (a job that deletes expired keys) in the database.
//! Deployments that share a schema may have different retentions, so a prune that covers all
//! consumers reads these declarations to avoid deleting another deployment's keys early.
//!
//! The rules are in `migrations/08_prune.sql`.
//!
//! A prune must name its consumers, because pruning all of them by default would give each the
//! shortest retention on the database. A name without keys may be misspelled or new, so it counts
//! as wrong only if an active consumer has no prune.

use super::report::ParkedBacklog;
use super::retention::GRACE;
use super::run::Run;
use super::sql;
use crate::tables::ddl::commit_or_roll_back;
use lambda_inbox_connect::table::AWS_LAMBDA_FUNCTION_NAME;
use serde::Deserialize;
use sqlx::AssertSqlSafe;

/// The placeholder consumer name for a prune that covers all consumers.
const ALL_CONSUMERS: &str = "*";

/// What the SQL function `check_prune` returns if the prune seems to be configured with the wrong
/// consumer name.
#[derive(Deserialize)]
struct WrongNameWarning {
    warning: String,
    records: ParkedBacklog,
}

impl Run<'_> {
    /// Declares this run's retention in the table `inbox_retention`, except in a dry run.
    ///
    /// If this run covers all consumers, it first reads the retentions that other prunes have
    /// declared for specific consumers, and keeps those consumers' keys for at least that long.
    pub(super) async fn sync_retentions(&mut self) -> sqlx::Result<()> {
        self.begin(self.timeouts()).await?;
        let result = self.read_and_declare_retentions().await;
        commit_or_roll_back(self.connection, result).await
    }

    async fn read_and_declare_retentions(&mut self) -> sqlx::Result<()> {
        let table = self.schema.table("inbox_retention");
        let pruned_consumers = self.retention_params.pruned_consumers();
        if pruned_consumers.is_none() {
            // A consumer without a declaration is listed too, because its results may outlast its keys.
            let sql = format!(
                "SELECT consumer, coalesce(seconds, 0) FROM {table} WHERE consumer <> '{ALL_CONSUMERS}'"
            );
            let query = sqlx::query_as::<_, (String, f64)>(AssertSqlSafe(sql)).persistent(false);
            for (consumer, seconds) in query.fetch_all(&mut *self.connection).await? {
                self.retention_params
                    .keep_at_least(consumer, seconds + GRACE.as_secs_f64());
            }
        }
        if self.pruner.dry_run {
            return Ok(());
        }
        let mut names = pruned_consumers.unwrap_or_else(|| vec![ALL_CONSUMERS.to_owned()]);
        // Concurrent prunes must lock their rows in the same order, or they could deadlock.
        names.sort();
        let seconds_for =
            |name: &String| self.retention_params.seconds_for(name) - GRACE.as_secs_f64();
        sqlx::query(AssertSqlSafe(format!(
            "SELECT {}.note_prune(name, seconds, NULL) FROM unnest($1::text[], $2::float8[]) AS declared (name, seconds)",
            self.schema.quoted()
        )))
        .persistent(false)
        .bind(&names)
        .bind(Vec::from_iter(names.iter().map(seconds_for)))
        .execute(&mut *self.connection)
        .await?;
        self.declared_consumers = names;
        Ok(())
    }

    /// Records this Lambda function's name, and adds a warning to the report if the prune seems to
    /// be configured with the wrong consumer name.
    pub(super) async fn check_consumer_names(&mut self) -> sqlx::Result<()> {
        if self.declared_consumers.is_empty() {
            return Ok(());
        }
        let json: String = sqlx::query_scalar(AssertSqlSafe(format!(
            "SELECT {}.check_prune($1, $2)",
            self.schema.quoted()
        )))
        .persistent(false)
        .bind(&self.declared_consumers)
        .bind(AWS_LAMBDA_FUNCTION_NAME.in_env())
        .fetch_one(&mut *self.connection)
        .await?;
        if let Some(WrongNameWarning { warning, records }) = sql::parse_result(&json)? {
            self.report.wrong_name = Some(warning);
            self.report.records = Some(records);
        }
        Ok(())
    }
}
