//! The isolation level of the messages' transactions. Unless the user chooses one, it is the
//! session's default, as it would be without the inbox.
//!
//! Above READ COMMITTED, the claim takes the transaction's snapshot, which has two consequences:
//!
//! - A claim fails with a serialization error if another delivery commits its key while it waits.
//!   The retry then finds the duplicate.
//! - A handler that takes a lock and then reads gets the rows from before that *late lock*. The
//!   commit trigger therefore rejects such a transaction: see `migrations/01_claims.sql`.
//!
//! A fixed READ COMMITTED would make code that relies on a strict default lose updates. For the
//! same reason, the inbox's own statements choose their level instead of setting it on a pooled
//! role. The check is in the trigger because that serves all languages, and still works after a
//! handler has switched to a role without privileges on the inbox's schema.

/// A transaction's [isolation level](https://www.postgresql.org/docs/current/transaction-iso.html).
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum IsolationLevel {
    /// Each statement sees what was committed before the statement began.
    ReadCommitted,
    /// All statements see what was committed before the message was claimed. Changing a row that
    /// another transaction has changed since then causes a serialization failure.
    RepeatableRead,
    /// Like `RepeatableRead`, but a serialization failure also occurs if concurrent serializable
    /// transactions would have a result that they could not have one after the other.
    Serializable,
}

impl IsolationLevel {
    /// Returns the transaction mode that selects this level.
    pub(crate) const fn mode_sql(self) -> &'static str {
        match self {
            Self::ReadCommitted => "ISOLATION LEVEL READ COMMITTED",
            Self::RepeatableRead => "ISOLATION LEVEL REPEATABLE READ",
            Self::Serializable => "ISOLATION LEVEL SERIALIZABLE",
        }
    }
}

/// The user's choices for the transactions in which handlers run.
#[derive(Clone, Copy, Debug, Default)]
pub struct Isolation {
    /// The isolation level, or `None` for the session's default.
    pub level: Option<IsolationLevel>,
    /// Whether a transaction above READ COMMITTED may commit although its handler took a lock.
    pub allows_late_locks: bool,
}
