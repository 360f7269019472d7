//! Why a claim was not made, or did not commit.

use crate::connection::Connection;
use crate::error::StoreError;

/// A statement failed.
#[derive(Debug)]
pub struct Failure {
    /// What happened.
    pub error: StoreError,
    /// The connection, outside any transaction; `None` if it had to be closed.
    pub connection: Option<Connection>,
}

impl Failure {
    pub(crate) fn without_connection(error: StoreError) -> Box<Self> {
        let connection = None;
        Box::new(Self { error, connection })
    }
}

/// What a handler did to the transaction. Always a bug in the handler.
#[derive(Clone, Copy, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum BoundaryViolation {
    /// An SQL error had aborted the transaction, but the handler returned `Ok`.
    #[error(
        "the handler ignored an SQL error and returned Ok; return the error instead, or if the statement may fail use ON \
         CONFLICT DO NOTHING, or run it in lambda_inbox::nested"
    )]
    SwallowedError,
    /// The transaction is not the one that holds the claim.
    #[error(
        "the handler ended the inbox's transaction; remove its COMMIT or ROLLBACK, the inbox \
         commits after the handler returns"
    )]
    EndedTransaction,
    /// A nested transaction was neither committed nor rolled back, or the guard of an advisory lock or a COPY was
    /// dropped: sqlx shows no difference. We refuse a dropped transaction, because its usual cause is a forgotten `commit()`.
    #[error(
        "the handler left a nested transaction open: call commit().await or rollback().await on every way out, also \
         before an early return; two others look the same if they are dropped: a PgAdvisoryLockGuard, so call its \
         release_now().await, and a COPY, so call its finish().await or abort().await"
    )]
    OpenNested,
}

lambda_inbox_connect::debug_is_text!(BoundaryViolation);
