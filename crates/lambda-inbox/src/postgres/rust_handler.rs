//! One attempt: claim, handler, settle. The same code runs one message or many.

use super::record_set::RecordSet;
use super::retry::{AttemptError, HandlerKind};
use super::worker::{Unflushed, Worker};
use super::{failed, verdicts};
use crate::batch::supervise::supervise;
use crate::handler::body::Decode;
use crate::handler::message::Message;
use crate::handler::nested::NestedCalls;
use crate::handler::{BulkError, Handler};
use crate::outbox::Scope;
use crate::outcome::Verdict;
use futures_util::FutureExt;
use futures_util::future::BoxFuture;
use lambda_inbox_connect::other_connections::{self, WARNING_TARGET};
use lambda_inbox_store::{Claim, ClaimOrConnection, Claimed, Settled};
use sqlx::{Connection, PgConnection};
use std::sync::{Arc, Once};
use tracing::Span;

const UNFINISHED_COPY: &str = "a nested() ended during a COPY, so later queries got the wrong results and nothing was stored: call \
    the COPY's finish().await or abort().await on every code path, and put no timeout around it";

/// Calls the user's handler with the claimed messages of a set, on the transaction's connection.
type Call<T, H> = for<'a> fn(
    &'a H,
    &'a [Message<T>],
    &'a mut PgConnection,
) -> BoxFuture<'a, Result<(), BulkError>>;

/// A handler in Rust, for one message or for many. The other kind is an SQL statement.
pub(crate) struct RustHandler<T, H> {
    handler: H,
    decode: Decode<T>,
    call: Call<T, H>,
    takes_many: bool,
    other_connection_warning: Once,
}

impl<T: Send + Sync + 'static, H: Send + Sync> RustHandler<T, H> {
    async fn run(&self, worker: &mut Worker<'_>, set: &mut RecordSet) -> Result<(), AttemptError> {
        let Some((mut claim, messages)) = self.claim(worker, set).await? else {
            return Ok(());
        };
        let batch = worker.batch;
        // How long the handler may run depends on when it began, and on who waits.
        let turn = batch.turns.begin();
        let is_used = claim.has_reused_session();
        let rule = batch.settings.outbox_ids;
        let alone = set
            .records(batch)
            .next()
            .filter(|_| set.positions.len() == 1);
        let alone = alone.map(|it| (Arc::clone(it.entry()), Arc::clone(&it.raw)));
        let outbox = Scope::new(&batch.published, &mut claim, alone, rule, self.takes_many);
        // In an async block, so that a panic before the first await is caught too.
        let work = async {
            if !messages.is_empty() {
                outbox.run(self.handle(&messages, &mut claim)).await?;
            }
            Ok(())
        };
        if let Err(fault) = supervise(|| worker.stop_at(set, turn), work).await {
            return Err(failed::roll_back(worker, claim, set, fault, turn).await);
        }
        if !messages.is_empty() {
            batch.turns.succeeded(turn);
        }
        match worker.settle(claim, set).await {
            Settled::Committed(carried_over) => {
                worker.carried_over = carried_over;
                worker.complete_unflushed();
                set.set_verdicts(batch, |record| Some(verdicts::committed(record)));
                Ok(())
            }
            Settled::Unflushed(carried_over) => {
                worker.carried_over = carried_over;
                worker
                    .unflushed
                    .extend(set.positions.drain(..).map(|position| Unflushed {
                        position,
                        verdict: verdicts::committed(&batch.records[position]),
                        span: Span::current(),
                    }));
                Ok(())
            }
            Settled::Refused(failure) => {
                Err(AttemptError::Database(worker.recover_connection(*failure)))
            }
            Settled::Unknown(error) => Err(AttemptError::Database(error)),
            Settled::Violated(violation) => Err(failed::violated(batch, violation, is_used)),
        }
    }

    /// Runs the handler, and fails unless its work may commit.
    async fn handle(&self, messages: &[Message<T>], claim: &mut Claim) -> Result<(), BulkError> {
        let pooler = claim.pooler();
        let work = (self.call)(&self.handler, messages, claim.connection());
        let work = other_connections::watch(work, |command| self.warn_of_other_connection(command));
        let (result, nested_calls) = NestedCalls::track(work, pooler).await;
        if let Some(error) = nested_calls.reason_to_retry(claim.has_reused_session()) {
            return Err(BulkError::Whole(error));
        }
        if !nested_calls.has_failed_or_cancelled() {
            result?;
            until_idle(claim.connection()).await;
            return Ok(());
        }
        // After an unfinished COPY the handler has read wrong results, so we trust neither its success nor its blame.
        if matches!(&result, Err(BulkError::Whole(error)) if !error.is_permanent()) {
            return result;
        }
        until_idle(claim.connection()).await;
        // A queued ROLLBACK must stay queued, because it shows that a nested transaction was dropped.
        if claim.connection().should_flush() {
            return result;
        }
        match claim.is_in_sync().await {
            Ok(true) => result,
            Ok(false) => Err(BulkError::Whole(UNFINISHED_COPY.into())),
            Err(error) => result.and(Err(error.into())),
        }
    }

    fn warn_of_other_connection(&self, command: &str) {
        self.other_connection_warning.call_once(|| {
            tracing::warn!(
                target: WARNING_TARGET,
                command,
                "the handler writes through a connection other than tx, such as one from a pool, so that write HAPPENS AGAIN \
                 with each retry: write through tx, unless the write must survive a rollback"
            );
        });
    }

    /// Decodes the bodies and claims the keys. Poison, duplicates and busy records get their verdicts and leave the set.
    /// Returns the open transaction and the messages for the handler, if any record is left.
    async fn claim(
        &self,
        worker: &mut Worker<'_>,
        set: &mut RecordSet,
    ) -> Result<Option<(Claim, Vec<Message<T>>)>, AttemptError> {
        let batch = worker.batch;
        if !worker.has_claimed(set) {
            worker.confirm_unflushed().await;
        }
        let mut decoded = Vec::with_capacity(set.positions.len());
        let in_doubt = verdicts::in_doubt(set);
        set.set_verdicts(batch, |record| {
            // An earlier message of its group could not be confirmed.
            if worker.is_group_blocked(record) {
                return Some(in_doubt.clone().unwrap_or_else(Verdict::group_blocked));
            }
            let message = record.message(self.decode, &batch.settings, &batch.deadline);
            message.map(|message| decoded.push(message)).err()
        });
        if set.positions.is_empty() {
            return Ok(None);
        }
        let Claimed {
            rows,
            claim_or_connection,
        } = worker.claim(set).await.map_err(AttemptError::Database)?;
        // A key that was there makes its record a duplicate, or a mismatch if it was committed for another body.
        let mut messages = Vec::with_capacity(decoded.len());
        let claimed = std::mem::take(&mut set.positions).into_iter().zip(rows);
        for ((position, row), message) in claimed.zip(decoded) {
            let waits =
                row.needs_flush() && matches!(claim_or_connection, ClaimOrConnection::Claim(_));
            match verdicts::unless_claimed(batch, set, position, row) {
                Some(verdict) if waits => {
                    let span = Span::none();
                    worker.unflushed.push(Unflushed {
                        position,
                        verdict,
                        span,
                    });
                }
                Some(verdict) => batch.set_verdict(position, verdict),
                None => {
                    set.positions.push(position);
                    messages.extend(message);
                }
            }
        }
        match claim_or_connection {
            ClaimOrConnection::Claim(claim) => {
                // We hold the claim, so an earlier attempt whose answer was lost did not commit.
                set.last_verdict = None;
                Ok(Some((claim, messages)))
            }
            ClaimOrConnection::Connection(connection) => {
                worker.return_connection(connection);
                Ok(None)
            }
        }
    }
}

impl<T: Send + Sync + 'static, H: Send + Sync> HandlerKind for RustHandler<T, H> {
    fn attempt<'a>(
        &'a self,
        worker: &'a mut Worker<'_>,
        set: &'a mut RecordSet,
    ) -> BoxFuture<'a, Result<(), AttemptError>> {
        self.run(worker, set).boxed()
    }
}

impl<T: Send + Sync + 'static, H: Handler<T>> RustHandler<T, H> {
    pub(crate) fn for_single_messages(decode: Decode<T>, handler: H) -> Self {
        Self {
            handler,
            decode,
            call: |handler, messages, connection| {
                Box::pin(async move {
                    for message in messages {
                        let handled = handler.handle(message, connection).await;
                        handled.map_err(|error| BulkError::Whole(error.into()))?;
                    }
                    Ok(())
                })
            },
            takes_many: false,
            other_connection_warning: Once::new(),
        }
    }
}

impl<T, H> RustHandler<T, H> {
    /// Creates a handler for which `call` passes all messages of a set at once.
    pub(crate) fn for_sets(decode: Decode<T>, handler: H, call: Call<T, H>) -> Self {
        Self {
            handler,
            decode,
            call,
            takes_many: true,
            other_connection_warning: Once::new(),
        }
    }
}

/// Waits for answers that the handler no longer waits for, such as to a query in a timeout of its own. Otherwise the
/// COMMIT would have to wait for them, without a limit. Costs nothing if there are none.
async fn until_idle(connection: &mut PgConnection) {
    // Do not flush a queued ROLLBACK: it shows that a nested transaction was dropped.
    while !connection.should_flush() {
        match connection.flush().await {
            // The server's answer to one query; there may be more.
            Err(sqlx::Error::Database(_)) => {}
            Ok(()) | Err(_) => return,
        }
    }
}
