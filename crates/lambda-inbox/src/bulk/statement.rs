//! Runs a single SQL statement as the handler, so that a batch needs only one round trip to insert
//! its keys and apply its effects.
//!
//! Without a pooler, the statement runs as its own transaction, so no separate COMMIT or ROLLBACK
//! is needed. If the response is lost, it is safe to send the statement again, because it skips the
//! messages whose keys have already committed.

use super::jsonb::body_as_jsonb;
use crate::outcome::Verdict;
use crate::postgres::{AttemptError, PostgresHandler, RecordSet, Worker, verdicts};
use crate::record::Record;
use futures_util::FutureExt;
use futures_util::future::BoxFuture;
use lambda_inbox_connect::chain;
use lambda_inbox_store::{
    ClaimOrConnection, ErrorKind, FreshRow, Limits, RowClaim, Stage, Statement, Status, StoreError,
};
use tokio::time::Instant;

impl PostgresHandler for Statement {
    fn attempt<'a>(
        &'a self,
        worker: &'a mut Worker<'_>,
        set: &'a mut RecordSet,
    ) -> BoxFuture<'a, Result<(), AttemptError>> {
        claim_and_execute(self, worker, set).boxed()
    }
}

/// Makes one attempt to process a set of records: claims (inserts) the keys and runs the user's SQL
/// in the same statement.
async fn claim_and_execute(
    statement: &Statement,
    worker: &mut Worker<'_>,
    set: &mut RecordSet,
) -> Result<(), AttemptError> {
    let batch = worker.batch;
    set.set_verdicts(batch, poison_verdict);
    if set.positions.is_empty() {
        return Ok(());
    }
    // Connect before starting the handler's clock, because connecting can take longer than the
    // handler is allowed to run.
    let connection = worker.connection().await;
    let turn = batch.timekeeper.begin_turn();
    let limits = Limits {
        claim_wait: set.claim_wait,
        until: worker.stop_time(set, turn),
        ..batch.deadline.limits()
    };
    let rows: Vec<FreshRow<'_>> = set.records(batch).map(input_row).collect();
    let execution = async {
        let result = connection?.run_statement(statement, &rows, &limits).await;
        result.map_err(|failure| worker.recover_connection(*failure))
    };
    match execution.await {
        Ok((claims, connection)) => {
            worker.return_connection(connection);
            if claims.contains(&RowClaim::Won) {
                batch.timekeeper.record_success(turn);
            }
            for (&position, claim) in set.positions.iter().zip(claims) {
                let committed = || verdicts::committed(&batch.records[position]);
                let verdict = verdicts::for_unclaimed(batch, set, position, claim);
                let is_existing = verdict.is_some();
                worker.set_verdict(position, verdict.unwrap_or_else(committed), is_existing);
            }
            Ok(())
        }
        // The time is up, but the statement may have committed. If so, the records turn out to be
        // duplicates when the set is split and retried.
        Err(error) if error.kind() == ErrorKind::Connection && limits.until <= Instant::now() => {
            batch.timekeeper.record_stop();
            let verdict = Verdict::stopped(batch, turn.started_at.elapsed());
            Err(AttemptError::Failed(verdict))
        }
        Err(error)
            if may_be_caused_by_one_record(&error)
                && set.records(batch).any(|record| !record.raw.is_from_sqs()) =>
        {
            Err(Box::pin(blame_claim_or_statement(worker, set, error)).await)
        }
        Err(error) => Err(AttemptError::Database(error)),
    }
}

/// Returns whether an error that looks like an outage may be caused by a single record. For
/// example, one record can run into a lock timeout, a missing privilege (42501, as with row-level
/// security), or a shortage of memory (53200) or temporary file space (53400). In contrast, a
/// missing table or column affects all records.
fn may_be_caused_by_one_record(error: &StoreError) -> bool {
    let code = error.sqlstate();
    let lacks_privilege_or_resource = matches!(code.as_deref(), Some("42501" | "53200" | "53400"));
    error.kind() == ErrorKind::Busy
        || (error.stage() == Stage::Statement && lacks_privilege_or_resource)
}

/// Determines whether the claim or the user's SQL caused `error`, by claiming again without the
/// SQL. If that claim succeeds, the user's SQL was the cause.
///
/// Both can fail with the same error. The difference matters because a stream record should be
/// parked (set aside for an operator) only if the user's SQL fails.
async fn blame_claim_or_statement(
    worker: &mut Worker<'_>,
    set: &RecordSet,
    error: StoreError,
) -> AttemptError {
    let claimed = worker.claim(set).await;
    match claimed.map(|claimed| claimed.claim_or_connection) {
        Ok(ClaimOrConnection::Claim(claim)) => {
            let until = worker.batch.deadline.settle_until();
            worker.return_connection(claim.roll_back(until).await);
            AttemptError::Failed(Verdict::failed(chain(&error)).with_sqlstate(error.sqlstate()))
        }
        Ok(ClaimOrConnection::Connection(connection)) => {
            worker.return_connection(connection);
            AttemptError::Database(error)
        }
        Err(error) => AttemptError::Database(error),
    }
}

/// Returns a poison verdict if Postgres would reject the body as `jsonb`.
fn poison_verdict(record: &Record) -> Option<Verdict> {
    if record.entry().status == Status::Ignored {
        return None;
    }
    body_as_jsonb(&record.raw, &record.content)
        .err()
        .map(Verdict::poison)
}

/// Returns the record's input row for the statement.
fn input_row(record: &Record) -> FreshRow<'_> {
    let body = match record.entry().status {
        // An ignored record, such as an S3 test event, is claimed like the others, but is left out
        // of `fresh`, the relation that the user's SQL reads.
        Status::Ignored => "null",
        Status::Processed => record.body().unwrap_or("null"),
    };
    FreshRow {
        entry: record.entry(),
        body,
        receive_count: i32::try_from(record.receive_count).unwrap_or(i32::MAX),
        group_id: record.raw.group_id.as_deref(),
    }
}
