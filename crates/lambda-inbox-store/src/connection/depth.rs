//! sqlx counts how many transactions are open inside each other on a connection. A handler's own `begin()` depends on
//! that count.
//!
//! If a nested `begin()` fails or is cancelled, sqlx 0.9.1 rolls back twice: once for the transaction that did not
//! begin, and once for the one around it. That would be the inbox's own, and what the handler did next would be
//! committed at once and without the message's key. So we make sqlx count more transactions around the handler's than
//! there are. The second roll-back then names a savepoint that does not exist. Postgres refuses it and everything else
//! in the transaction, and the message runs again. A real savepoint would cost each message a subtransaction.
//!
//! Two cases stay unseen. If a handler has leaked a nested transaction (`std::mem::forget`), the second roll-back names its
//! savepoint, which exists. The work since then is gone, and the count is right again.
//!
//! And if a nested `commit()` is cancelled, sqlx releases its savepoint and then rolls back to that name. Postgres refuses that,
//! unless an earlier nested transaction was rolled back: that leaves a savepoint of the same name. The work since then is gone.
//!
//! [`nested`](crate::nested()) has none of these faults.

use crate::connection::{Connection, Session};
use sqlx::postgres::PgTransactionManager;
use sqlx::{AssertSqlSafe, Connection as _, SqlSafeStr};
use sqlx_core::transaction::{TransactionManager, commit_ansi_transaction_sql};
use std::future::{Future, poll_fn};
use std::task::Poll;

/// The depth that sqlx counts for the inbox's transaction. It is enough for one failed `begin()` less than this.
const DEPTH: usize = 16;

/// What sqlx's count says after a handler.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Depth {
    /// The count is unchanged.
    Ours,
    /// A nested transaction is open, or was dropped and its roll-back is queued.
    Nested,
    /// A nested `begin()` failed or was cancelled.
    Lost,
}

impl Session {
    /// Runs `begin`, which must open a transaction, and raises the count in the same round trip. Call it once for each
    /// connection, and close the connection after an error.
    ///
    /// sqlx makes a savepoint for each step. The next query must [release them](release_savepoints), or end the transaction.
    pub(crate) async fn enter(&mut self, begin: String) -> sqlx::Result<()> {
        let mut begin = Some(AssertSqlSafe(begin).into_sql_str());
        for _ in 0..DEPTH {
            let mut step = Box::pin(PgTransactionManager::begin(&mut self.pg, begin.take()));
            match poll_fn(|context| Poll::Ready(step.as_mut().poll(context))).await {
                Poll::Ready(answer) => answer?,
                // sqlx raises the count before it waits, and lowers it again if the future is dropped. So we forget the
                // future. That leaks a few kilobytes for each connection.
                Poll::Pending => std::mem::forget(step),
            }
        }
        self.entered = true;
        // Reads the answers, and returns the first error among them.
        self.pg.flush().await
    }
}

/// The SQL that removes the savepoints of [`Session::enter`], and keeps its transaction.
pub(crate) fn release_savepoints() -> String {
    // Depth 2 is the first savepoint. The later ones go with it.
    commit_ansi_transaction_sql(2).as_str().to_owned()
}

impl Connection {
    pub(crate) fn depth(&self) -> Depth {
        let pg = &self.session.pg;
        let depth = PgTransactionManager::get_transaction_depth(pg);
        if depth < DEPTH {
            Depth::Lost
        } else if depth > DEPTH || pg.should_flush() {
            Depth::Nested
        } else {
            Depth::Ours
        }
    }

    /// The connection, if the next message can use it.
    pub(crate) fn if_usable(self) -> Option<Self> {
        (self.depth() == Depth::Ours).then_some(self)
    }
}
