//! The reasons why a claim fails or does not commit.

use crate::connection::Connection;
use crate::error::StoreError;

/// The error of a failed statement, together with the connection if it is still usable.
#[derive(Debug)]
pub struct Failure {
    /// The cause of the failure.
    pub error: StoreError,
    /// The connection, outside any transaction, or `None` if it had to be closed.
    pub connection: Option<Connection>,
}

impl Failure {
    pub(crate) fn without_connection(error: StoreError) -> Box<Self> {
        let connection = None;
        Box::new(Self { error, connection })
    }
}

/// A handler's misuse of the claim's transaction. This is always a bug in the handler.
#[derive(Clone, Copy, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum BoundaryViolation {
    /// An SQL error had aborted the transaction, but the handler returned `Ok`.
    #[error(
        "the handler ignored an SQL error and returned Ok; return the error instead, or if the \
         statement may fail use ON CONFLICT DO NOTHING, or run it in lambda_inbox::nested"
    )]
    SwallowedError,
    /// The current transaction is not the one that inserted the key.
    #[error(
        "the handler ended the inbox's transaction; remove its COMMIT or ROLLBACK, because the \
         inbox commits after the handler returns"
    )]
    EndedTransaction,
    /// A nested transaction was neither committed nor rolled back. Dropping an advisory lock guard
    /// or an unfinished COPY causes this error too, because it leaves sqlx in the same state. A
    /// dropped transaction counts as a violation because its usual cause is a forgotten `commit()`.
    #[error(
        "the handler left a nested transaction open: call commit().await or rollback().await on \
         every code path, including early returns. A PgAdvisoryLockGuard or an unfinished COPY \
         also causes this error: replace the guard with SELECT pg_advisory_xact_lock(..), and call \
         finish().await or abort().await on the COPY"
    )]
    OpenNested,
    /// The handler released a session advisory lock while its changes were not committed yet.
    #[error(
        "the handler released an advisory lock before the inbox committed, so the lock's next \
         holder could overwrite its changes; use SELECT pg_advisory_xact_lock(..), which needs no \
         unlock, instead of PgAdvisoryLock or pg_advisory_unlock. For sqlx's Migrator, call \
         set_locking(false)"
    )]
    EarlyUnlock,
}

lambda_inbox_connect::debug_is_text!(BoundaryViolation);
