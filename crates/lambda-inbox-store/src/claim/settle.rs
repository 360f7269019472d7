//! COMMIT proves nothing by itself. sqlx says `Ok` even if the server answers with ROLLBACK, and a handler may have
//! ended the transaction and begun another. So we send a proof that the transaction is still the claim's in front of
//! the COMMIT, in the same round trip. An UPDATE of the row as proof would leave a dead row for each message. A prepared
//! proof would save the server 6 %, but handlers can drop it, and a pooler can lose it.
//!
//! We can send the claim of the next message behind them. If that claim fails, we ignore it: the next message then
//! claims by itself.

use super::begin::{Limits, Transaction, clean_up_and_begin};
use super::{BoundaryViolation, Claim, ClaimOrConnection, Claimed, Failure, arguments};
use crate::connection::depth::Depth;
use crate::connection::{Connection, Finished};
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

/// How long the next message's claim waits for another delivery. The answer to this message's COMMIT waits with it.
const NEXT_WAIT: Duration = Duration::from_millis(5);

/// The message whose claim is sent behind a COMMIT.
#[derive(Debug)]
pub struct Next {
    /// Its row.
    pub entry: Arc<Entry>,
    /// The limits of its transaction.
    pub limits: Limits,
    /// Whether the COMMIT in front of it may leave the flush to a later one. It does only if both rows are
    /// [marked](crate::Fingerprint::for_one_flush).
    pub may_defer_flush: bool,
}

/// How a claim's transaction ended.
#[derive(Debug)]
#[must_use = "only a committed claim may be reported as success"]
pub enum Settled {
    /// Row and effect are on disk, and so is all that has committed before.
    Committed(CarriedOver),
    /// Row and effect have committed, but a crash of the server may take both back. They are on disk once the claim that is
    /// carried over is; if there is none or it does not commit, ask [`Connection::confirm`].
    Unflushed(CarriedOver),
    /// The server refused the COMMIT; nothing is stored.
    Refused(Box<Failure>),
    /// The transaction was no longer the claim's, or was aborted: the handler ignored an SQL error, ended the
    /// transaction or left a nested one open. Nothing is stored.
    Violated(BoundaryViolation),
    /// The answer did not come back. Row and effect are both there or both not, and another claim of the same message
    /// finds out.
    Unknown(StoreError),
}

/// What a message that has committed hands on to the next one.
#[derive(Debug)]
pub enum CarriedOver {
    /// The connection, outside any transaction; `None` if it had to be closed.
    Connection(Option<Connection>),
    /// The answer to the next message's claim.
    Claimed(Arc<Entry>, Claimed),
}

/// If the server has finished this many statements, the claim has committed, whatever happens to the statements behind
/// them.
const PROOF_AND_COMMIT: usize = 2;

impl Claim {
    /// Proves that the transaction is still this claim's, commits, and claims the `next` message, all in one round
    /// trip.
    ///
    /// Runs in its own task, so that dropping the call neither cancels the COMMIT nor leaves the connection in the
    /// middle of it. If there is no answer by `until`, the socket is closed.
    pub async fn settle(mut self, until: Instant, next: Option<Next>) -> Settled {
        match self.connection.depth() {
            Depth::Ours => {}
            Depth::Nested => return self.violated(BoundaryViolation::OpenNested, until).await,
            Depth::Lost => return self.lost_nested(until).await,
        }
        let task = async move {
            let next = next.and_then(|mut next| {
                next.limits.claim_wait = NEXT_WAIT;
                next.may_defer_flush &= next.entry.fingerprint.needs_flush();
                let sql = self.connection.behind_commit(&next.entry, &next.limits)?;
                Some((next, sql))
            });
            let (id, proof, mark) = (self.transaction_id.0, self.proof(), self.mark());
            let sql = match &next {
                // The trigger reads the comment: see `migrations/0009_one_flush.sql`.
                Some((next, sql)) if next.may_defer_flush => {
                    format!("/*flush later {id}*/ {proof}; {sql}")
                }
                Some((_, sql)) => format!("{proof}; {sql}"),
                None => format!("{proof}; {}", self.connection.commit_sql()),
            };
            let sent = self.connection.finish(sql, &mark);
            let Ok(Finished { count, result }) = timeout_at(until, sent).await else {
                return Settled::Unknown(StoreError::no_answer(Stage::Settle));
            };
            match (count, result) {
                (PROOF_AND_COMMIT.., result) => match next {
                    Some((next, _)) => carry_over(self.connection, next, result).await,
                    None => Settled::Committed(CarriedOver::Connection(
                        result.ok().and_then(|_| self.connection.if_usable()),
                    )),
                },
                (_, Ok(_)) => Settled::Unknown(StoreError::no_answer(Stage::Settle)),
                // The proof divides by zero. A deferred trigger of the user's may do that too, but later.
                (0, Err(error)) if sqlstate(&error).as_deref() == Some("22012") => {
                    self.violated(BoundaryViolation::EndedTransaction, until)
                        .await
                }
                (_, Err(error)) => self.not_committed(error, until).await,
            }
        };
        match tokio::spawn(task.in_current_span()).await {
            Ok(settled) => settled,
            // The runtime is going down, or sqlx panicked: either way the answer is lost.
            Err(_) => Settled::Unknown(StoreError::no_answer(Stage::Settle)),
        }
    }

    /// The server has refused the rest of the transaction, so nothing is stored, and the message may run again at once.
    async fn lost_nested(self, until: Instant) -> Settled {
        let error = StoreError::lost_nested();
        let connection = self.roll_back(until).await;
        Settled::Refused(Box::new(Failure { error, connection }))
    }

    fn mark(&self) -> String {
        format!("settle {}", self.transaction_id.0)
    }

    fn proof(&self) -> String {
        // Dividing by zero fails the SELECT without a function of our own. The server does not run the COMMIT behind a
        // failed statement.
        let (id, mark) = (self.transaction_id.0, self.mark());
        format!("SELECT 1 / (pg_current_xact_id() = '{id}')::int AS \"{mark}\"")
    }

    async fn not_committed(self, error: sqlx::Error, until: Instant) -> Settled {
        if sqlstate(&error).as_deref() == Some("25P02") {
            return self
                .violated(BoundaryViolation::SwallowedError, until)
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

    async fn violated(self, violation: BoundaryViolation, until: Instant) -> Settled {
        // We close the connection afterwards, because we do not know what else the handler did to the session.
        drop(self.roll_back(until).await);
        Settled::Violated(violation)
    }
}

impl Connection {
    /// Also releases the session's locks, which would outlive the response. This comes after the COMMIT, because whoever
    /// waits for a lock must see what it protected. If another claim follows, it does this.
    pub(super) fn commit_sql(&self) -> &'static str {
        match self.table().profile {
            Profile::Direct => "COMMIT; SELECT pg_advisory_unlock_all()",
            Profile::Pooled => "COMMIT",
        }
    }

    /// The SQL that commits and claims the next message. `None` if it might harm the message that commits, or gain
    /// nothing.
    fn behind_commit(&mut self, entry: &Entry, limits: &Limits) -> Option<String> {
        let claim = &self.session.statements.claim;
        let is_prepared = self.session.prepared.contains(&claim.name());
        if self.table().profile == Profile::Pooled || !is_prepared || entry.legacy.is_some() {
            return None;
        }
        let execute = claim.execute(&arguments(entry, limits));
        // The server reads the whole text before it runs the first statement. If the database's encoding lacked a
        // character of the next message's key, the COMMIT would fail too.
        if execute.contains(r"\u") || execute.contains(r"\U") {
            return None;
        }
        // AND CHAIN begins the transaction of the clean-up, with the isolation level of the claim's. A BEGIN takes longer.
        // The claim first waits for a lock on the table, if somebody changes that, and sets its own timeout later.
        let sql = format!(
            "COMMIT AND CHAIN; {}; SET LOCAL lock_timeout = {}; {execute}",
            clean_up_and_begin(),
            milliseconds(NEXT_WAIT)
        );
        self.session.runs_statements = false;
        Some(sql)
    }
}

/// Reads the answer to the claim that was sent behind a COMMIT.
async fn carry_over(
    connection: Connection,
    next: Next,
    result: sqlx::Result<Vec<PgRow>>,
) -> Settled {
    let settled = match next.may_defer_flush {
        true => Settled::Unflushed,
        false => Settled::Committed,
    };
    let Some(connection) = connection.if_usable() else {
        return settled(CarriedOver::Connection(None));
    };
    let rows = result.map_err(|error| StoreError::new(Stage::Claim, error));
    let transaction = Transaction { connection };
    match transaction
        .read_claim(&next.entry, &[], rows, &next.limits)
        .await
    {
        Ok(claimed) => match claimed.claim_or_connection {
            ClaimOrConnection::Claim(_) => settled(CarriedOver::Claimed(next.entry, claimed)),
            // The next message is a duplicate. If it is marked for one flush, its transaction has ended with a flush.
            ClaimOrConnection::Connection(_) => {
                Settled::Committed(CarriedOver::Claimed(next.entry, claimed))
            }
        },
        Err(failure) => settled(CarriedOver::Connection(failure.connection)),
    }
}
