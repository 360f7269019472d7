//! Makes one attempt to process a record with a Rust handler, in three steps: claim, handle and
//! settle.
//!
//! The code works on a [`RecordSet`], so that it also serves handlers that process several messages
//! in one transaction.

use super::record_set::RecordSet;
use super::retry::{AttemptError, PostgresHandler};
use super::worker::{Unflushed, Worker};
use super::{failed, verdicts};
use crate::batch::Batch;
use crate::batch::supervise::{Fault, supervise};
use crate::batch::timekeeper::Turn;
use crate::handler::body::Decode;
use crate::handler::message::Message;
use crate::handler::nested::NestedCalls;
use crate::handler::{BulkError, Handler};
use crate::once::Calls;
use crate::outbox::Scope;
use crate::outcome::Verdict;
use futures_util::FutureExt;
use futures_util::future::BoxFuture;
use lambda_inbox_connect::other_connections::{self, WRITE_ERROR};
use lambda_inbox_store::{Claim, ClaimOrConnection, ClaimResult, RowClaim, Settled};
use sqlx::{Connection, PgConnection};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering::Relaxed};
use tracing::Span;

const UNFINISHED_COPY_REASON: &str = "a nested() call ended during a COPY, so later queries got \
     the wrong results and nothing was stored: call the COPY's finish().await or abort().await on \
     every code path, and do not wrap the COPY in a timeout";

/// Calls the user's handler with the claimed messages and the connection that holds their
/// transaction.
type Call<T, H> = for<'a> fn(
    &'a H,
    &'a [Message<T>],
    &'a mut PgConnection,
) -> BoxFuture<'a, Result<(), BulkError>>;

/// The user's Rust handler, together with the function that decodes message bodies for it.
pub(crate) struct RustHandler<T, H> {
    handler: H,
    decode: Decode<T>,
    call: Call<T, H>,
    /// Whether the handler accepts all messages of a set in one call.
    is_bulk: bool,
    /// Whether the handler has written on [another connection](other_connections), after which it
    /// is not called again.
    has_written_outside: Arc<AtomicBool>,
}

impl<T: Send + Sync + 'static, H: Send + Sync> RustHandler<T, H> {
    /// Makes one attempt at a set, as described at [`PostgresHandler::attempt`].
    async fn claim_handle_settle(
        &self,
        worker: &mut Worker<'_>,
        set: &mut RecordSet,
    ) -> Result<(), AttemptError> {
        // Claim: begin a transaction and insert the key. A duplicate ends here.
        let Some((mut claim, messages)) = self.claim(worker, set).await? else {
            return Ok(());
        };
        if self.has_written_outside.load(Relaxed) && !messages.is_empty() {
            let batch = worker.batch;
            worker.return_connection(claim.roll_back(batch.deadline.settle_until()).await);
            let verdict = verdicts::boundary_violation(WRITE_ERROR, &batch.settings.consumer);
            set.set_verdicts(batch, |_| Some(verdict.clone()));
            return Ok(());
        }

        // Handle: run the user's code in that transaction, and roll back unless it succeeds.
        let turn = worker.batch.timekeeper.begin_turn();
        let is_reused_session = claim.has_reused_session();
        let only_record = set.positions.first().filter(|_| !self.is_bulk);
        let calls = Calls::new(
            worker.store(),
            worker.batch,
            &claim,
            turn,
            only_record.copied(),
        );
        let handled = self.handle(worker, set, &messages, &mut claim, turn, &calls);
        let result = match handled.await {
            Err(fault) => Err(failed::roll_back(worker, claim, fault, turn).await),
            // Settle: verify that the transaction is intact, and commit the key together with the
            // handler's writes.
            Ok(()) => {
                let settled = worker.settle(claim, set).await;
                apply_settled(worker, set, settled, is_reused_session)
            }
        };
        calls.finish(worker.batch).await;
        result
    }

    /// Decodes the bodies and claims the keys. Records that must not run, such as poison messages,
    /// duplicates and busy records, get their verdicts and leave the set.
    ///
    /// Returns the open transaction and the messages for the handler, or `None` if no record was
    /// claimed. An ignored record is claimed but has no message, so the list can be empty.
    async fn claim(
        &self,
        worker: &mut Worker<'_>,
        set: &mut RecordSet,
    ) -> Result<Option<(Claim, Vec<Message<T>>)>, AttemptError> {
        // With `LAMBDA_INBOX_ONE_FLUSH`, earlier commits may not be on disk yet. If this set's
        // claim was sent together with the previous COMMIT, committing this set will confirm them
        // too. Otherwise, confirm them now.
        if !worker.was_claimed_in_advance(set) {
            worker.confirm_unflushed().await;
        }
        let decoded = self.decode_bodies(worker, set);
        if set.positions.is_empty() {
            return Ok(None);
        }
        let ClaimResult {
            rows,
            claim_or_connection,
        } = worker.claim(set).await.map_err(AttemptError::Database)?;
        let is_in_transaction = matches!(claim_or_connection, ClaimOrConnection::Claim(_));
        let messages = retain_claimed(worker, set, rows, decoded, is_in_transaction);
        match claim_or_connection {
            ClaimOrConnection::Claim(claim) => {
                // If the response to an earlier attempt's COMMIT was lost, that attempt cannot have
                // committed, because the key could be claimed again.
                set.last_verdict = None;
                Ok(Some((claim, messages)))
            }
            ClaimOrConnection::Connection(connection) => {
                worker.return_connection(connection);
                Ok(None)
            }
        }
    }

    /// Decodes the bodies, and removes a record from the set if it cannot be decoded or its group
    /// is blocked. Returns the message of each remaining record, or `None` if the record is
    /// ignored.
    fn decode_bodies(&self, worker: &Worker<'_>, set: &mut RecordSet) -> Vec<Option<Message<T>>> {
        let batch = worker.batch;
        let mut decoded = Vec::with_capacity(set.positions.len());
        let in_doubt = verdicts::in_doubt(set);
        set.set_verdicts(batch, |record| {
            // Check the group here, because `confirm_unflushed` blocks it if an earlier message's
            // commit could not be confirmed.
            if worker.is_group_blocked(record) {
                return Some(in_doubt.clone().unwrap_or_else(Verdict::group_blocked));
            }
            match record.decode_message(self.decode, &batch.settings, &batch.deadline) {
                Ok(message) => {
                    decoded.push(message);
                    None
                }
                Err(verdict) => Some(verdict),
            }
        });
        decoded
    }

    /// Runs the handler until it returns, panics or times out. Its time limit (its *turn*) leaves
    /// time for the records that are still waiting, unless a call is running when the turn ends.
    async fn handle(
        &self,
        worker: &Worker<'_>,
        set: &RecordSet,
        messages: &[Message<T>],
        claim: &mut Claim,
        turn: Turn,
        calls: &Arc<Calls>,
    ) -> Result<(), Fault<BulkError>> {
        let batch = worker.batch;
        let outbox = self.outbox_scope(batch, set, claim);
        // The async block ensures that a panic before the handler's first await is caught too.
        let work = async {
            let mut result = Ok(());
            if !messages.is_empty() {
                let handler = outbox.enter(self.call_and_check(messages, claim));
                result = Arc::clone(calls).enter(handler).await;
            }
            calls.fail_if_incomplete(result).await
        };
        let stop_time = || match calls.is_any_running() {
            true => batch.timekeeper.latest_stop_time(turn),
            false => worker.stop_time(set, turn),
        };
        let result = supervise(stop_time, work).await;
        if self.has_written_outside.load(Relaxed) {
            tracing::error!("{WRITE_ERROR}");
        }
        result?;
        if !messages.is_empty() {
            batch.timekeeper.record_success(turn);
        }
        Ok(())
    }

    /// Creates the context that the outbox needs if the handler publishes a message.
    fn outbox_scope(&self, batch: &Batch, set: &RecordSet, claim: &mut Claim) -> Scope {
        let scheme = batch.settings.outbox_ids;
        let only_message = if let [position] = set.positions[..] {
            let record = &batch.records[position];
            Some((Arc::clone(record.entry()), Arc::clone(&record.raw)))
        } else {
            None
        };
        let batch_size = batch.records.len();
        Scope::new(
            &batch.published,
            claim,
            only_message,
            batch_size,
            scheme,
            self.is_bulk,
        )
    }

    /// Calls the user's handler and returns its result, unless one of its
    /// [`nested`](crate::nested()) calls has made that result unreliable.
    async fn call_and_check(
        &self,
        messages: &[Message<T>],
        claim: &mut Claim,
    ) -> Result<(), BulkError> {
        let pooler = claim.pooler();
        let work = (self.call)(&self.handler, messages, claim.connection());
        let work = other_connections::watch(work, &self.has_written_outside);
        let (result, nested_calls) = NestedCalls::track(work, pooler).await;
        if let Some(error) = nested_calls.reason_to_retry(claim.has_reused_session()) {
            return Err(BulkError::Whole(error));
        }
        if !nested_calls.has_failed_or_cancelled() {
            result?;
            wait_until_idle(claim.connection()).await;
            return Ok(());
        }

        // The `nested` call may have left a COPY unfinished, after which each query receives the
        // result of the previous one. So before trusting a success, a permanent error or a list of
        // failed messages, check that the connection is still in sync. Any other error needs no
        // check, because it only leads to a retry.
        if matches!(&result, Err(BulkError::Whole(error)) if !error.is_permanent()) {
            return result;
        }
        wait_until_idle(claim.connection()).await;
        // If the handler dropped a nested transaction, sqlx has queued a ROLLBACK for it. That
        // ROLLBACK must stay queued, because the settle step relies on it to detect the dropped
        // transaction. `is_in_sync` would send it, so skip that check.
        if claim.connection().should_flush() {
            return result;
        }
        match claim.is_in_sync().await {
            Ok(true) => result,
            Ok(false) => Err(BulkError::Whole(UNFINISHED_COPY_REASON.into())),
            Err(error) => result.and(Err(error.into())),
        }
    }
}

impl<T: Send + Sync + 'static, H: Send + Sync> PostgresHandler for RustHandler<T, H> {
    fn attempt<'a>(
        &'a self,
        worker: &'a mut Worker<'_>,
        set: &'a mut RecordSet,
    ) -> BoxFuture<'a, Result<(), AttemptError>> {
        self.claim_handle_settle(worker, set).boxed()
    }
}

impl<T: Send + Sync + 'static, H: Handler<T>> RustHandler<T, H> {
    /// Wraps a handler that accepts one message per call.
    pub(crate) fn for_single_messages(decode: Decode<T>, handler: H) -> Self {
        Self {
            handler,
            decode,
            call: |handler, messages, connection| {
                Box::pin(async move {
                    for message in messages {
                        let result = handler.handle(message, connection).await;
                        result.map_err(|error| BulkError::Whole(error.into()))?;
                    }
                    Ok(())
                })
            },
            is_bulk: false,
            has_written_outside: Arc::default(),
        }
    }
}

impl<T, H> RustHandler<T, H> {
    /// Wraps a bulk handler. `call` passes it all messages of a set at once.
    pub(crate) fn for_sets(decode: Decode<T>, handler: H, call: Call<T, H>) -> Self {
        Self {
            handler,
            decode,
            call,
            is_bulk: true,
            has_written_outside: Arc::default(),
        }
    }
}

/// Removes each record from the set unless its key was claimed, and returns the messages of the
/// remaining records. `rows` and `decoded` are in the same order as the set.
///
/// Each removed record gets a verdict: it is a duplicate if its key exists, a mismatch if the key
/// was committed for a different body, and busy if another delivery is working on it. If the
/// existing row may not be on disk yet, the verdict waits in `worker.unflushed`.
fn retain_claimed<T>(
    worker: &mut Worker<'_>,
    set: &mut RecordSet,
    rows: Vec<RowClaim>,
    decoded: Vec<Option<Message<T>>>,
    is_in_transaction: bool,
) -> Vec<Message<T>> {
    let batch = worker.batch;
    let mut messages = Vec::with_capacity(decoded.len());
    let positions = std::mem::take(&mut set.positions);
    for ((position, row), message) in positions.into_iter().zip(rows).zip(decoded) {
        // If the claim's transaction has already ended, the rows that it found are on disk.
        let must_wait_for_flush = row.needs_flush() && is_in_transaction;
        match verdicts::for_unclaimed(batch, set, position, row) {
            Some(verdict) if must_wait_for_flush => worker.unflushed.push(Unflushed {
                position,
                verdict,
                is_existing: true,
                span: Span::none(),
            }),
            Some(verdict) => worker.set_verdict(position, verdict, true),
            None => {
                set.positions.push(position);
                messages.extend(message);
            }
        }
    }
    messages
}

/// Turns the result of the COMMIT into verdicts, or into the error that ends the attempt.
fn apply_settled(
    worker: &mut Worker<'_>,
    set: &mut RecordSet,
    settled: Settled,
    is_reused_session: bool,
) -> Result<(), AttemptError> {
    let batch = worker.batch;
    match settled {
        Settled::Committed(carried_over) => {
            worker.carried_over = carried_over;
            // This COMMIT has also flushed all earlier ones to disk.
            worker.mark_flushed();
            set.set_verdicts(batch, |record| Some(verdicts::committed(record)));
            Ok(())
        }
        Settled::Unflushed(carried_over) => {
            worker.carried_over = carried_over;
            let unflushed = set.positions.drain(..).map(|position| Unflushed {
                position,
                verdict: verdicts::committed(&batch.records[position]),
                is_existing: false,
                span: Span::current(),
            });
            worker.unflushed.extend(unflushed);
            Ok(())
        }
        Settled::Refused(failure) => {
            Err(AttemptError::Database(worker.recover_connection(*failure)))
        }
        Settled::Unknown(error) => Err(AttemptError::Database(error)),
        Settled::Violated(violation) => Err(failed::boundary_violation(
            batch,
            violation,
            is_reused_session,
        )),
    }
}

/// Waits for the results of queries that the handler has abandoned, for example because of its own
/// timeout. Returns immediately if there are none.
///
/// Waiting here keeps these queries within the handler's time limit. Otherwise the COMMIT would
/// have to wait for them, and that limit does not apply to the COMMIT.
async fn wait_until_idle(connection: &mut PgConnection) {
    // sqlx queues a ROLLBACK when a nested transaction is dropped. Do not send it, because the
    // settle step detects the dropped transaction by finding the ROLLBACK still queued.
    while !connection.should_flush() {
        match connection.flush().await {
            // One abandoned query has failed, and more results may follow.
            Err(sqlx::Error::Database(_)) => {}
            Ok(()) | Err(_) => return,
        }
    }
}
