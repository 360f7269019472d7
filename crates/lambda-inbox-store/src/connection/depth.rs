//! Protects the claim's transaction from sqlx's handling of nested transactions.
//!
//! sqlx counts the open transactions on a connection, and uses this depth to choose between BEGIN
//! and SAVEPOINT. If a nested `begin()` fails or is cancelled, sqlx 0.9.1 rolls back twice: once
//! for the transaction that did not begin, and once for the enclosing one. That would end the
//! claim's transaction, and the handler's next statements would run outside it, without the
//! message's key.
//!
//! So this module raises sqlx's depth above the real one. The second rollback then names a
//! savepoint that does not exist, Postgres aborts the transaction, and the message is retried.
//! Protecting the claim with a real savepoint instead would cost a subtransaction for each message.
//!
//! In two cases, sqlx's rollback finds an older savepoint, and silently undoes all work since then:
//!
//! - If a handler has leaked a nested transaction (`std::mem::forget`), the second rollback names
//!   that transaction's savepoint, which exists. The depth then looks unchanged, so the inbox
//!   cannot detect this.
//! - If a nested `commit()` is cancelled, sqlx releases its savepoint and then rolls back to the
//!   same name. Postgres rejects that, unless an earlier nested transaction was rolled back and so
//!   left a savepoint with this name.
//!
//! [`nested`](crate::nested()) has none of these problems.
//!
//! Raising the depth takes 15 round trips for each new connection. Doing it in one leaks memory and
//! depends on the order of two statements inside sqlx, and with a lower depth, writes escape behind
//! a pooler after a few failed `begin()` calls. It needs `sqlx-core`, which has no semver
//! guarantee. Pinning that crate would block users' sqlx updates, so a weekly job tests it.

use crate::connection::{Connection, Session};
use sqlx::postgres::PgTransactionManager;
use sqlx::{AssertSqlSafe, Connection as _, SqlSafeStr};
use sqlx_core::transaction::{TransactionManager, commit_ansi_transaction_sql};

/// The value that sqlx's transaction depth is raised to. Each failed `begin()` lowers it by one, so
/// the transaction stays protected for up to 15 failures.
const RAISED_DEPTH: usize = 16;

/// The state of sqlx's transaction depth after a handler has run.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Depth {
    /// The handler ended every nested transaction that it began.
    Unchanged,
    /// A nested transaction is open, or was dropped and its rollback is queued.
    Nested,
    /// A nested `begin()` failed or was cancelled.
    BeginFailed,
}

impl Session {
    /// Runs `begin`, which must open a transaction, and raises the depth. Call this once for each
    /// connection, and close the connection after an error. Each level takes one round trip.
    ///
    /// sqlx creates a savepoint for each level. The next query must [release
    /// them](release_savepoints_sql) or end the transaction.
    pub(crate) async fn begin_and_raise_depth(&mut self, begin: String) -> sqlx::Result<()> {
        let mut begin = Some(AssertSqlSafe(begin).into_sql_str());
        for _ in 0..RAISED_DEPTH {
            PgTransactionManager::begin(&mut self.pg, begin.take()).await?;
        }
        self.has_raised_depth = true;
        Ok(())
    }
}

/// Returns the SQL that releases the savepoints of [`Session::begin_and_raise_depth`] and leaves
/// its transaction open.
pub(crate) fn release_savepoints_sql() -> String {
    // Depth 2 is the first savepoint, and releasing it also releases the later ones.
    commit_ansi_transaction_sql(2).as_str().to_owned()
}

impl Connection {
    /// Compares sqlx's current depth with [`RAISED_DEPTH`].
    pub(crate) fn depth(&self) -> Depth {
        let pg = &self.session.pg;
        let depth = PgTransactionManager::get_transaction_depth(pg);
        if depth < RAISED_DEPTH {
            Depth::BeginFailed
        } else if depth > RAISED_DEPTH || pg.should_flush() {
            Depth::Nested
        } else {
            Depth::Unchanged
        }
    }

    /// Returns the connection if the next message can use it, and otherwise closes it.
    pub(crate) fn into_reusable(self) -> Option<Self> {
        (self.depth() == Depth::Unchanged).then_some(self)
    }
}
