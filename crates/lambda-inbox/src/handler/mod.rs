//! The user's code, and the message that it gets.

pub(crate) mod body;
mod bulk;
mod error;
pub(crate) mod message;

pub use bulk::{BulkError, BulkHandler};
#[cfg(feature = "sqs")]
pub use error::RetryAfter;
pub use error::{HandlerError, Permanent};

pub(crate) use error::Advice;

use self::message::Message;
use sqlx::PgConnection;
use std::future::Future;

/// Handles one message on the connection that holds its claim.
///
/// Any `async fn(&Message<T>, &mut PgConnection) -> Result<(), E>` is one. `E` may be [`HandlerError`],
/// `anyhow::Error`, [`sqlx::Error`] or an error type of your own.
///
/// If the handler needs something besides its message, such as an HTTP client, put that into a struct:
///
/// ```
/// use lambda_inbox::{Handler, Message, sqlx::{self, PgConnection}};
///
/// struct Fulfil { warehouse: i64 }
///
/// impl Handler<String> for Fulfil {
///     type Error = sqlx::Error;
///
///     async fn handle(&self, order: &Message<String>, connection: &mut PgConnection) -> Result<(), sqlx::Error> {
///         sqlx::query("INSERT INTO picking (warehouse, item) VALUES ($1, $2)")
///             .bind(self.warehouse)
///             .bind(&order.body)
///             .execute(connection)
///             .await?;
///         Ok(())
///     }
/// }
/// ```
///
/// A closure that captures something cannot be a handler. The compiler says "async closure does not implement `Fn`
/// because it captures state from its environment", or "lifetime may not live long enough". Write such a struct instead.
///
/// What a handler does on `connection` is committed together with the message's key, after it has returned `Ok`. It
/// cannot end that transaction: its own COMMIT fails, and after its own ROLLBACK nothing can be stored. An SQL error
/// that it ignores and a nested transaction that it leaves open are detected too. Each is logged as a bug, and the
/// message fails. A nested `connection.begin()` is a savepoint and is allowed.
/// Pass `&mut *connection` to a statement, so that you can use the connection again.
///
/// Behind RDS Proxy or PgBouncer ([`Connector::pooled`](crate::Connector::pooled)) run queries with
/// `.persistent(false)`, and send no SET, because other clients share the session.
///
/// Effects elsewhere (HTTP, other connections) happen at least once: give remote services the message's
/// [`idempotency_key`](Message::idempotency_key).
///
/// # Traps
/// - End a savepoint with `commit()` or `rollback()`. If you drop it and run another statement, its work is rolled back
///   silently.
/// - End a COPY with `finish()` or `abort()`, and a `PgAdvisoryLockGuard` with `release_now()`. A dropped one counts as a
///   nested transaction left open.
/// - A timeout in Rust does not stop a statement, and the next one waits for it: use `SET LOCAL statement_timeout = '2s'`. If a
///   timeout cancels `begin()`, the message runs again from the start.
/// - A statement fails if it waits too long for a lock. Set `lock_timeout` for the role, or with `SET LOCAL`. Keep it below
///   the function's timeout, or the log cannot tell that it was a lock.
/// - Postgres refuses `SET CONSTRAINTS ALL IMMEDIATE`, because it runs the inbox's trigger too early. Name your constraints.
/// - Settings, the role, temporary tables, cursors and advisory locks do not reach the next message.
/// - If a handler breaks the transaction and then returns a later statement's error, the log names the bug, but the metric
///   `boundary_violations` does not count it.
///
/// # Cancellation
/// If its time is up, the future is dropped and its work is rolled back. That may be long before Lambda's deadline if
/// other messages wait. A usual batch should fit into half of the function's time with one connection, and into all of it
/// with two. Each handler that is stopped in the database also costs a new connection.
#[diagnostic::on_unimplemented(
    message = "`{Self}` does not handle messages with a body of type `{T}`",
    label = "not a handler",
    note = "a handler is an `async fn(&Message<{T}>, &mut PgConnection) -> Result<(), E>`, passed by name; \
            `E` is `HandlerError` or any error type that is `Send + Sync + 'static`",
    note = "if it needs a client or other state, write a struct that implements `Handler<{T}>`"
)]
pub trait Handler<T>: Send + Sync + 'static {
    /// The error of this handler: [`HandlerError`], or any other error type.
    type Error: Into<HandlerError>;

    /// Handles one message. `Ok` commits its effect; `Err` rolls it back and reports the message.
    fn handle(
        &self,
        message: &Message<T>,
        connection: &mut PgConnection,
    ) -> impl Future<Output = Result<(), Self::Error>> + Send;
}

/// The signature of a plain `async fn`. The lifetime is on the trait because the future borrows both arguments, which a
/// bound on `Fn` alone cannot express.
#[doc(hidden)]
pub trait HandlerFn<'a, T>: Send + Sync + 'static {
    type Error: Into<HandlerError>;
    type Future: Future<Output = Result<(), Self::Error>> + Send + 'a;

    fn call(&self, message: &'a Message<T>, connection: &'a mut PgConnection) -> Self::Future;
}

impl<'a, T, F, R, E> HandlerFn<'a, T> for F
where
    T: 'a,
    F: Fn(&'a Message<T>, &'a mut PgConnection) -> R + Send + Sync + 'static,
    R: Future<Output = Result<(), E>> + Send + 'a,
    E: Into<HandlerError>,
{
    type Error = E;
    type Future = R;

    fn call(&self, message: &'a Message<T>, connection: &'a mut PgConnection) -> R {
        self(message, connection)
    }
}

impl<T, F> Handler<T> for F
where
    T: Sync,
    F: for<'a> HandlerFn<'a, T>,
{
    type Error = HandlerError;

    async fn handle(
        &self,
        message: &Message<T>,
        connection: &mut PgConnection,
    ) -> Result<(), HandlerError> {
        self.call(message, connection).await.map_err(Into::into)
    }
}
