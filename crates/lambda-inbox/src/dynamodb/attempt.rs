//! Processes one message: runs its handler and sends the handler's writes to DynamoDB. The writes
//! are resent after a conflict or throttling, or if the result is unknown.
//!
//! Resending is always safe, because each transaction writes the message's key on the condition
//! that the key does not exist yet. At most one transaction can therefore succeed.
//!
//! An "in progress" state with a lease would write twice after a crash. A request token derived
//! from the key would last only ten minutes, and could report success without writing after
//! `forget`.

use super::failure::{FailureKind, RequestFailure};
use super::item::{self, Item};
use super::retries::{Retries, SEND_ATTEMPTS_MAX};
use super::table::{ITEMS_MAX, Table};
use crate::batch::Batch;
use crate::batch::timekeeper::Turn;
use crate::error::Outage;
use crate::handler::HandlerError;
use crate::outcome::{Outcome, Verdict, VerdictDetail};
use crate::record::Record;
use aws_sdk_dynamodb::types::TransactWriteItem;
use futures_util::future::BoxFuture;
use std::time::Duration;
use tokio::time::Instant;

/// The maximum number of times that the handler runs for one delivery. It runs again if a condition
/// expression in its writes fails, because the data that it read may have changed in the meantime.
const HANDLER_RUNS_MAX: u32 = 3;

/// Extra time for the commit, because a handler may finish at the very end of its turn.
const COMMIT_GRACE: Duration = Duration::from_millis(500);

/// One run of the handler, which returns its writes.
pub(super) type HandlerFuture<'a> = BoxFuture<'a, Result<Vec<TransactWriteItem>, HandlerError>>;

/// The state of one message during its *turn*, which is the time that its handler may use while
/// other messages wait.
pub(super) struct Attempt<'a> {
    table: &'a Table,
    batch: &'a Batch,
    record: &'a Record,
    turn: Turn,
    /// The item that is written for the message's key.
    key_item: Item,
    /// Whether any request ended without a definite result, in which case the transaction may have
    /// committed or may still commit.
    is_in_doubt: bool,
}

impl<'a> Attempt<'a> {
    /// Starts the message's turn. `run_id` is stored in the key's item, so that this delivery can
    /// recognize its own commit.
    pub(super) fn begin(
        table: &'a Table,
        batch: &'a Batch,
        record: &'a Record,
        run_id: &str,
    ) -> Self {
        Self {
            table,
            batch,
            record,
            turn: batch.timekeeper.begin_turn(),
            key_item: item::new(record, run_id, table.key_lifetime),
            is_in_doubt: false,
        }
    }

    /// Processes the message and returns the item that stores its key, which either this attempt or
    /// another delivery has written. If the message must be redelivered, returns its verdict as the
    /// error.
    pub(super) async fn run(
        mut self,
        handle: &(dyn Fn() -> HandlerFuture<'a> + Sync),
    ) -> Result<Item, Verdict> {
        let mut verdict = match self.handle_and_commit(handle).await {
            Ok(item) => {
                self.batch.timekeeper.record_success(self.turn);
                return Ok(item);
            }
            Err(verdict) => verdict,
        };
        if self.is_in_doubt {
            let last_reason = verdict.reason.unwrap_or_default();
            verdict = Verdict::new(
                Outcome::Unknown,
                format!(
                    "{last_reason}; a request may have committed, and the next delivery will check"
                ),
            );
        }
        Err(verdict)
    }

    /// Runs the handler and commits its writes, and repeats both if one of the handler's conditions
    /// fails.
    async fn handle_and_commit(
        &mut self,
        handle: &(dyn Fn() -> HandlerFuture<'a> + Sync),
    ) -> Result<Item, Verdict> {
        let mut handler_retries = Retries::with_max_attempts(HANDLER_RUNS_MAX);
        loop {
            let mut writes = Vec::new();
            let work = async { handle().await.map(|returned| writes = returned) };
            self.batch
                .run_handler(self.turn, || self.turn_end(), work)
                .await?;
            if writes.len() >= ITEMS_MAX {
                let reason = format!(
                    "the handler returned {} writes, but at most 99 are allowed; split the work \
                     into several messages",
                    writes.len()
                );
                return Err(Verdict::failed(reason).with_detail(VerdictDetail::HandlerBug));
            }
            match self.send(&writes).await {
                Err(failure)
                    if failure.kind == FailureKind::ConditionFailed
                        && handler_retries.wait_for_retry(self.turn_end()).await => {}
                result => return result.map_err(verdict_for),
            }
        }
    }

    /// Sends the key and the writes. The request is retried after a conflict, throttling, or an
    /// error that leaves its result unknown.
    async fn send(&mut self, writes: &[TransactWriteItem]) -> Result<Item, RequestFailure> {
        let mut retries = Retries::with_max_attempts(SEND_ATTEMPTS_MAX);
        loop {
            let deadline = self.turn_end().max(Instant::now()) + COMMIT_GRACE;
            let deadline = deadline.min(self.batch.deadline.settle_until());
            let result = retries
                .with_timeout(deadline, self.table.commit(&self.key_item, writes))
                .await;
            let result = result.unwrap_or_else(|| Err(RequestFailure::timed_out()));
            let kind = result.as_ref().err().map(|failure| failure.kind);
            self.is_in_doubt |= kind == Some(FailureKind::InDoubt);
            if !(matches!(kind, Some(FailureKind::InDoubt | FailureKind::Busy))
                && retries.wait_for_retry(self.turn_end()).await)
            {
                return result;
            }
        }
    }

    /// Returns the time at which the message's turn ends, based on how many others are waiting now.
    fn turn_end(&self) -> Instant {
        let contention = self.batch.contention(self.record.receive_count);
        self.batch.timekeeper.stop_time(self.turn, contention)
    }
}

fn verdict_for(RequestFailure { kind, detail }: RequestFailure) -> Verdict {
    match kind {
        FailureKind::InDoubt => Verdict::new(Outcome::Unknown, detail),
        FailureKind::Busy => Verdict::new(
            Outcome::Busy,
            format!("every attempt was cancelled by a conflict or throttling: {detail}"),
        ),
        FailureKind::ItemNotReturned => Verdict::new(
            Outcome::Busy,
            "the key already exists, but DynamoDB did not return its item; the next delivery will \
             compare the bodies",
        ),
        FailureKind::ConditionFailed => Verdict::failed(format!(
            "a condition in the handler's writes failed: {detail}"
        )),
        FailureKind::Refused => Verdict::failed(format!("DynamoDB rejected the writes: {detail}")),
        FailureKind::Denied => Verdict::outage(Outage(format!(
            "{detail}; check the function's credentials, and its permissions for dynamodb:PutItem \
             on the inbox table and for the handler's writes"
        ))),
    }
}
