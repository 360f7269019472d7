//! Opens and reuses the connections of a process, without a connection pool.
//!
//! Lambda freezes an execution environment between invocations, so a pool's background work (pings,
//! reaping, a ROLLBACK in a spawned task) would run at the wrong time or not at all. A pool would
//! also pass on whatever state a cancelled caller left behind. Here a connection is reused only
//! after [`Connection::keep`], which is called when its transaction is known to have ended. In
//! every other case the socket is closed, and the server rolls back.
//!
//! # The read-only session
//!
//! On a direct connection (one without a pooler), the inbox sets `default_transaction_read_only =
//! on` after a message's transaction has begun, and resets it when that transaction ends. If a
//! handler ends the transaction itself, its later writes therefore fail, instead of committing
//! without the key and being repeated on redelivery. A startup option would hide the user's own
//! value, with which an operator can stop all writes.
//! [`crate::claim`] describes the other two safeguards: a deferred trigger that rejects a handler's
//! COMMIT, and a check of the transaction id before the inbox commits.
//!
//! This safeguard has two limits. A handler can bypass it by asking for another writable
//! transaction, for example with `BEGIN READ WRITE`, `ROLLBACK AND CHAIN`, or ROLLBACK followed by
//! `RESET ALL`. And behind a pooler the setting would reach other clients, so it is not used there:
//! if a handler writes after its own ROLLBACK or rejected COMMIT, that write does commit.

pub(crate) mod depth;
mod insert_strategy;
mod isolation;
mod missing_settings;
mod pooler;
mod progress;
mod session;
mod slot;
mod store;
pub(crate) mod types;

pub use isolation::{Isolation, IsolationLevel};
pub use session::Connection;
pub use slot::Slot;
pub use store::Store;

pub(crate) use progress::{QueryProgress, has_column, out_of_sync_error};
pub(crate) use session::Session;
pub(crate) use store::Shared;
