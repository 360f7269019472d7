//! The consumer is one SQL statement: claim and effect take one round trip for each batch.
//!
//! The statement is its own transaction, so there is nothing to settle or roll back. If its answer is lost, we simply
//! send it again: messages that had committed are then duplicates.

use super::jsonb::for_jsonb;
use crate::outcome::Verdict;
use crate::postgres::{AttemptError, HandlerKind, RecordSet, Worker, verdicts};
use crate::record::Record;
use futures_util::FutureExt;
use futures_util::future::BoxFuture;
use lambda_inbox_connect::chain;
use lambda_inbox_store::{
    ClaimOrConnection, ErrorKind, FreshRow, Limits, RowClaim, Stage, Statement, Status, StoreError,
};
use tokio::time::Instant;

impl HandlerKind for Statement {
    fn attempt<'a>(
        &'a self,
        worker: &'a mut Worker<'_>,
        set: &'a mut RecordSet,
    ) -> BoxFuture<'a, Result<(), AttemptError>> {
        run(self, worker, set).boxed()
    }
}

async fn run(
    statement: &Statement,
    worker: &mut Worker<'_>,
    set: &mut RecordSet,
) -> Result<(), AttemptError> {
    let batch = worker.batch;
    set.set_verdicts(batch, poison);
    if set.positions.is_empty() {
        return Ok(());
    }
    // Before the turn begins, because connecting may take longer than a short one.
    let connection = worker.connection().await;
    let turn = batch.turns.begin();
    let limits = Limits {
        claim_wait: set.claim_wait,
        until: worker.stop_at(set, turn),
        ..batch.deadline.limits()
    };
    let rows: Vec<FreshRow<'_>> = set.records(batch).map(row).collect();
    let sent = async {
        let sent = connection?.run_statement(statement, &rows, &limits).await;
        sent.map_err(|failure| worker.recover_connection(*failure))
    };
    match sent.await {
        Ok((claims, connection)) => {
            worker.return_connection(connection);
            if claims.contains(&RowClaim::Won) {
                batch.turns.succeeded(turn);
            }
            for (&position, claim) in set.positions.iter().zip(claims) {
                let committed = || verdicts::committed(&batch.records[position]);
                let verdict = verdicts::unless_claimed(batch, set, position, claim);
                batch.set_verdict(position, verdict.unwrap_or_else(committed));
            }
            Ok(())
        }
        // The time is up, but the statement may have committed. If so, the halves turn out to be duplicates.
        Err(error) if error.kind() == ErrorKind::Connection && limits.until <= Instant::now() => {
            batch.turns.stopped();
            let verdict = Verdict::stopped(batch, turn.began.elapsed());
            Err(AttemptError::Failed(verdict))
        }
        Err(error)
            if may_be_of_one_record(&error)
                && set.records(batch).any(|record| !record.raw.is_from_sqs()) =>
        {
            Err(Box::pin(whose_fault(worker, set, error)).await)
        }
        Err(error) => Err(AttemptError::Database(error)),
    }
}

/// Whether an error that looks like an outage may come from one record: it lacks a lock or a right (42501, as with row security),
/// memory (53200) or room for temporary files (53400). A missing table or column is the same for all records.
fn may_be_of_one_record(error: &StoreError) -> bool {
    let code = error.sqlstate();
    error.kind() == ErrorKind::Busy
        || error.stage() == Stage::Statement
            && matches!(code.as_deref(), Some("42501" | "53200" | "53400"))
}

/// The claim and the user's statement can end with the same error. Only a failure of the statement can park a record. So we claim
/// once more, without the statement: if that works, the statement has failed.
async fn whose_fault(worker: &mut Worker<'_>, set: &RecordSet, error: StoreError) -> AttemptError {
    match worker
        .claim(set)
        .await
        .map(|claimed| claimed.claim_or_connection)
    {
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

/// The verdict on a body that Postgres would refuse.
fn poison(record: &Record) -> Option<Verdict> {
    if record.entry().status == Status::Ignored {
        return None;
    }
    for_jsonb(&record.raw, &record.content)
        .err()
        .map(Verdict::poison)
}

/// The record's row for the statement.
fn row(record: &Record) -> FreshRow<'_> {
    let body = match record.entry().status {
        // It is claimed like the others, but is not in `fresh`.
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
