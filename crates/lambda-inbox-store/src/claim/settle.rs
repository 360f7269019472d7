//! Settles a claim: verifies that the open transaction is still the claim's, and commits it.
//!
//! A successful COMMIT alone does not show that the key was stored. sqlx returns `Ok` even if the
//! server rolled back an aborted transaction instead, and a handler may have ended the transaction
//! and begun another. So the COMMIT follows a SELECT, *the proof*, in the same query:
//!
//! ```sql
//! SELECT 1 / (pg_current_xact_id() = '1234')::int AS "settle 1234";
//! COMMIT
//! ```
//!
//! If the current transaction is aborted or is not the claim's (here 1234), the proof fails and the
//! server skips the COMMIT. The column name is the *commit token*. The deferred trigger
//! `inbox_commit` rejects a claim's COMMIT unless the query contains this token, so a handler's own
//! COMMIT fails (see `migrations/01_claims.sql` and the [parent module](super)).
//!
//! An UPDATE of the inbox row would also work as a proof, but would leave a dead row for each
//! message. Sending the proof as a prepared statement would save about 6% of the server's CPU
//! instructions per message, but a handler could deallocate it and a pooler could lose it.
//!
//! The next message's claim can follow the COMMIT in the same query. If that claim fails, the error
//! is ignored, and the next message sends a claim of its own.
//!
//! A check after the COMMIT could not replace the proof, because Postgres cannot tell whether a
//! handler's own COMMIT included all of its work.

use super::begin::{CLEAN_UP_SQL, Limits, Transaction, begin_after_clean_up_sql};
use super::early_unlock::EARLY_UNLOCK;
use super::{BoundaryViolation, Claim, ClaimOrConnection, ClaimResult, Failure, claim_arguments};
use crate::connection::depth::Depth;
use crate::connection::{Connection, QueryProgress};
use crate::error::{ErrorKind, Stage, StoreError};
use crate::key::Entry;
use crate::schema::Profile;
use crate::sql::milliseconds;
use lambda_inbox_connect::sqlstate;
use sqlx::postgres::PgRow;
use std::sync::Arc;
use std::time::Duration;
use tokio::time::{Instant, timeout_at};
use tracing::Instrument;

/// How long the next message's claim waits for another delivery that holds its key. The wait is
/// short because it also delays the response to this message's COMMIT.
const NEXT_CLAIM_WAIT: Duration = Duration::from_millis(5);

/// The next message, whose claim is sent in the same query as a COMMIT.
#[derive(Debug)]
pub struct Next {
    /// The inbox row to claim.
    pub entry: Arc<Entry>,
    /// The limits of the next message's transaction.
    pub limits: Limits,
    /// Whether the current message's COMMIT may return without waiting for the WAL flush, so that a
    /// later COMMIT flushes for both messages. The flush is deferred only if both inbox rows have
    /// the [one-flush flag](crate::Fingerprint::for_one_flush).
    pub may_defer_flush: bool,
}

/// How a claim's transaction ended.
#[derive(Debug)]
#[must_use = "only a committed claim may be reported as success"]
pub enum Settled {
    /// The key and the effect are on disk, and so is everything that committed earlier.
    Committed(CarriedOver),
    /// The key and the effect have committed, but a server crash could still undo both. They become
    /// durable when a later COMMIT flushes the WAL. If there is no next claim or it does not
    /// commit, call [`Connection::confirm`].
    Unflushed(CarriedOver),
    /// The COMMIT, the proof or a nested `begin()` failed on the server, and nothing is stored.
    Refused(Box<Failure>),
    /// The handler misused the claim's transaction, which has stored nothing.
    Violated(BoundaryViolation),
    /// The response to the COMMIT did not arrive. Either both key and effect are stored or neither
    /// is, and claiming the message again shows which.
    Unknown(StoreError),
}

/// What a committed message passes on to the next message.
#[derive(Debug)]
pub enum CarriedOver {
    /// The connection, outside any transaction, or `None` if it had to be closed.
    Connection(Option<Connection>),
    /// The next message's entry and the result of its claim.
    Claimed(Arc<Entry>, ClaimResult),
}

/// The number of statements up to and including the COMMIT. Once the server has completed that
/// many, the claim has committed, even if a later statement in the query fails.
const PROOF_AND_COMMIT: usize = 2;

/// The proof fails with this SQLSTATE if the current transaction is not the claim's.
const DIVISION_BY_ZERO: &str = "22012";

/// The proof fails with this SQLSTATE if an earlier error has aborted the transaction.
const IN_FAILED_SQL_TRANSACTION: &str = "25P02";

impl Claim {
    /// Sends the proof, the COMMIT and the claim of the `next` message in one round trip.
    ///
    /// The work runs in its own task, so dropping the future neither cancels the COMMIT nor leaves
    /// the connection in the middle of it. If no response arrives by `until`, the socket is closed.
    pub async fn settle(mut self, until: Instant, next: Option<Next>) -> Settled {
        match self.connection.depth() {
            Depth::Unchanged => {}
            Depth::Nested => {
                return self
                    .close_after_violation(BoundaryViolation::OpenNested, until)
                    .await;
            }
            Depth::BeginFailed => return self.roll_back_after_failed_begin(until).await,
        }
        let task = async move {
            let next = next.and_then(|mut next| {
                next.limits.claim_wait = NEXT_CLAIM_WAIT;
                next.may_defer_flush &= next.entry.fingerprint.has_one_flush_flag();
                let sql = self
                    .connection
                    .commit_and_claim_sql(&next.entry, &next.limits)?;
                Some((next, sql))
            });
            let id = self.transaction_id.0;
            let proof = self.proof();
            let token = self.commit_token();
            let sql = match &next {
                // This SQL comment tells the trigger to skip the flush: see
                // `migrations/01_claims.sql`.
                Some((next, sql)) if next.may_defer_flush => {
                    format!("/*flush later {id}*/ {proof}; {sql}")
                }
                Some((_, sql)) => format!("{proof}; {sql}"),
                None => format!("{proof}; {}", self.connection.commit_sql()),
            };
            let query = self.connection.query_with_progress(sql, &token);
            let Ok(QueryProgress { completed, result }) = timeout_at(until, query).await else {
                return Settled::Unknown(StoreError::no_response(Stage::Settle));
            };
            if completed > 0 {
                self.connection.mark_statements_checked();
            }
            match (completed, result) {
                (PROOF_AND_COMMIT.., result) => match next {
                    Some((next, _)) => carry_over(self.connection, next, result).await,
                    None => Settled::Committed(CarriedOver::Connection(
                        result.ok().and_then(|_| self.connection.into_reusable()),
                    )),
                },
                (_, Ok(_)) => Settled::Unknown(StoreError::no_response(Stage::Settle)),
                // The proof failed. A user's deferred trigger can divide by zero too, but only
                // during the COMMIT, when one statement has already completed.
                (0, Err(error)) if sqlstate(&error).as_deref() == Some(DIVISION_BY_ZERO) => {
                    self.close_after_violation(BoundaryViolation::EndedTransaction, until)
                        .await
                }
                (0, Err(error)) if sqlstate(&error).as_deref() == Some(EARLY_UNLOCK) => {
                    self.close_after_violation(BoundaryViolation::EarlyUnlock, until)
                        .await
                }
                (_, Err(error)) => self.handle_commit_error(error, until).await,
            }
        };
        match tokio::spawn(task.in_current_span()).await {
            Ok(settled) => settled,
            // The runtime is shutting down or sqlx panicked, so the response is lost.
            Err(_) => Settled::Unknown(StoreError::no_response(Stage::Settle)),
        }
    }

    /// Rolls back after a nested `begin()` failed or was cancelled. The server has rejected the
    /// rest of the transaction, so nothing is stored and the message can be retried at once.
    async fn roll_back_after_failed_begin(self, until: Instant) -> Settled {
        let error = StoreError::nested_begin_failed();
        let connection = self.roll_back(until).await;
        Settled::Refused(Box::new(Failure { error, connection }))
    }

    /// Returns the commit token, which the trigger looks for in the committing query. The token is
    /// also the proof's column name, so it identifies the response to that query.
    fn commit_token(&self) -> String {
        format!("settle {}", self.transaction_id.0)
    }

    /// Returns a SELECT that fails unless it runs in the claim's transaction. Dividing by zero
    /// raises an error without needing a function in the database. The comment asks the trigger to
    /// check for late locks.
    fn proof(&self) -> String {
        let id = self.transaction_id.0;
        let token = self.commit_token();
        let check = self.connection.early_unlock_check_sql();
        let proof =
            format!("SELECT 1 / (pg_current_xact_id() = '{id}')::int AS \"{token}\"{check}");
        match self.connection.shared.isolation.allows_late_locks {
            true => proof,
            false => format!("{proof} /*check locks {id}*/"),
        }
    }

    /// Handles an error from the proof or the COMMIT, except for those that the proof raises itself.
    async fn handle_commit_error(self, error: sqlx::Error, until: Instant) -> Settled {
        if sqlstate(&error).as_deref() == Some(IN_FAILED_SQL_TRANSACTION) {
            return self
                .close_after_violation(BoundaryViolation::SwallowedError, until)
                .await;
        }
        let error = StoreError::new(Stage::Settle, error);
        match error.kind() {
            // The server may have committed before the connection broke.
            ErrorKind::Connection => Settled::Unknown(error),
            ErrorKind::Busy | ErrorKind::Conflict | ErrorKind::Setup | ErrorKind::Refused => {
                let connection = self.roll_back(until).await;
                Settled::Refused(Box::new(Failure { error, connection }))
            }
        }
    }

    /// Rolls back and closes the connection, because the handler may have changed the session in
    /// other ways too.
    async fn close_after_violation(self, violation: BoundaryViolation, until: Instant) -> Settled {
        drop(self.roll_back(until).await);
        Settled::Violated(violation)
    }
}

impl Connection {
    /// Returns the COMMIT to send when no claim follows it. On a direct connection, this SQL also
    /// makes the session writable again, and releases its advisory locks, which would otherwise
    /// outlive the invocation because there is no next claim to release them. The unlock follows
    /// the COMMIT, so that the next session to acquire a lock sees this transaction's changes.
    pub(super) fn commit_sql(&self) -> &'static str {
        match self.table().profile {
            Profile::Direct => {
                "COMMIT; RESET default_transaction_read_only; SELECT pg_advisory_unlock_all()"
            }
            Profile::Pooled => "COMMIT",
        }
    }

    /// Returns the SQL that commits and then claims the next message, or `None` if combining the
    /// two could make the COMMIT fail or would gain nothing.
    fn commit_and_claim_sql(&mut self, entry: &Entry, limits: &Limits) -> Option<String> {
        let claim = &self.session.statements.claim;
        let is_prepared = self.session.prepared_names.contains(&claim.name());
        if self.table().profile == Profile::Pooled || !is_prepared || entry.legacy.is_some() {
            return None;
        }
        let execute = claim.execute_sql(&claim_arguments(entry, limits));
        // The server parses the whole query before it runs the first statement. If the next
        // message's key had a character that the database's encoding lacks, the COMMIT would fail
        // too. Such a character is written as a Unicode escape, so a claim with any such escape is
        // sent separately.
        if execute.contains(r"\u") || execute.contains(r"\U") {
            return None;
        }
        // AND CHAIN starts a new transaction at the same isolation level, and is faster than BEGIN.
        // That transaction resets the session for the next message. `lock_timeout` is set here
        // because a schema change can block the next claim on a table lock, before that claim has
        // set its own timeout.
        let sql = format!(
            "COMMIT AND CHAIN; {CLEAN_UP_SQL}; {}; SET LOCAL lock_timeout = {}; {execute}",
            begin_after_clean_up_sql(self.shared.isolation.level),
            milliseconds(NEXT_CLAIM_WAIT)
        );
        self.session.has_statement_settings = false;
        Some(sql)
    }
}

/// Reads the result of the claim that followed a successful COMMIT. Whatever happened to that
/// claim, the first message has committed.
async fn carry_over(
    connection: Connection,
    next: Next,
    result: sqlx::Result<Vec<PgRow>>,
) -> Settled {
    let to_settled = if next.may_defer_flush {
        Settled::Unflushed
    } else {
        Settled::Committed
    };
    let Some(connection) = connection.into_reusable() else {
        return to_settled(CarriedOver::Connection(None));
    };
    let rows = result.map_err(|error| StoreError::new(Stage::Claim, error));
    let transaction = Transaction { connection };
    match transaction
        .read_claim(&next.entry, &[], rows, &next.limits)
        .await
    {
        Ok(claimed) => match claimed.claim_or_connection {
            ClaimOrConnection::Claim(_) => to_settled(CarriedOver::Claimed(next.entry, claimed)),
            // The next message is a duplicate. If it has the one-flush flag, its transaction ended
            // with a flush, which covers the first message too.
            ClaimOrConnection::Connection(_) => {
                Settled::Committed(CarriedOver::Claimed(next.entry, claimed))
            }
        },
        Err(failure) => to_settled(CarriedOver::Connection(failure.connection)),
    }
}
