//! The consumer is one SQL statement: claim and effect take one round trip for each batch.
//!
//! The statement is its own transaction, so there is nothing to settle or roll back. If its answer is lost, we simply
//! send it again: messages that had committed are then duplicates.

use super::retry::{Attempt, Ended};
use super::set::{Set, Unit};
use super::verdicts;
use super::worker::Worker;
use crate::outcome::{Outcome, Verdict};
use crate::record::jsonb::for_jsonb;
use lambda_inbox_store::{
    Connection, ErrorKind, Failure, FreshRow, Limits, Statement, Status, StoreError,
};
use tokio::time::Instant;

/// A handler that is one SQL statement.
pub(crate) struct OneStatement(pub(crate) Statement);

impl Attempt for OneStatement {
    async fn attempt(&self, worker: &mut Worker<'_>, mut set: Set) -> Ended {
        let batch = worker.batch;
        set.units.retain(|unit| match poison(unit) {
            Some(verdict) => {
                batch.add_verdict(unit.position, verdict);
                false
            }
            None => true,
        });
        if set.units.is_empty() {
            return Ended::Done;
        }
        // Before the turn begins, because connecting may take longer than a short one.
        let connection = worker.connection().await;
        let turn = batch.turns.begin();
        let limits = batch.deadline.limits();
        let limits = Limits {
            claim_wait: set.claim_wait,
            until: set.stop_at(batch, turn),
            ..limits
        };
        let sent = async { self.send(worker, connection?, &set, &limits).await };
        let Err(error) = sent.await else {
            batch.turns.succeeded(turn);
            return Ended::Done;
        };
        // The time is up, but the statement may have committed. If so, the halves turn out to be duplicates.
        if error.kind() == ErrorKind::Connection && limits.until <= Instant::now() {
            batch.turns.stopped();
            return Ended::Failed(
                set,
                verdicts::stopped(&batch.deadline, turn.began.elapsed()),
            );
        }
        Ended::after_error(set, error)
    }
}

impl OneStatement {
    async fn send(
        &self,
        worker: &mut Worker<'_>,
        connection: Connection,
        set: &Set,
        limits: &Limits,
    ) -> Result<(), StoreError> {
        let rows: Vec<FreshRow<'_>> = set.units.iter().map(row).collect();
        let (claims, connection) = match connection.run_statement(&self.0, &rows, limits).await {
            Ok(done) => done,
            Err(failure) => {
                let Failure { error, connection } = *failure;
                worker.put_back(connection);
                return Err(error);
            }
        };
        worker.put_back(connection);
        for (unit, claim) in set.units.iter().zip(claims) {
            let verdict = set.not_won(worker.batch, unit, claim);
            let verdict = verdict.unwrap_or_else(|| unit.done());
            worker.batch.add_verdict(unit.position, verdict);
        }
        Ok(())
    }
}

/// The verdict on a body that Postgres would refuse.
fn poison(unit: &Unit) -> Option<Verdict> {
    let prepared = &unit.prepared;
    if prepared.entry.status == Status::Ignored {
        return None;
    }
    let error = for_jsonb(&prepared.record, &prepared.content).err()?;
    Some(Verdict::new(Outcome::Poison, error.to_string()))
}

/// The record's row for the statement.
fn row(unit: &Unit) -> FreshRow<'_> {
    let prepared = &unit.prepared;
    let body = match prepared.entry.status {
        // It is claimed like the others, but is not in `fresh`.
        Status::Ignored => "null",
        Status::Processed => prepared.content.body(&prepared.record).unwrap_or("null"),
    };
    let group = prepared.record.attributes.get("MessageGroupId");
    FreshRow {
        entry: &prepared.entry,
        body,
        receive_count: i32::try_from(unit.receives()).unwrap_or(i32::MAX),
        group_id: group.map(String::as_str),
    }
}
