//! The [`Handler`] trait that the user's code implements, with its message and error types.

pub(crate) mod body;
mod bulk_error;
mod error;
mod function;
pub(crate) mod message;
pub(crate) mod nested;

pub use bulk_error::BulkError;
#[cfg(feature = "sqs")]
pub use error::RetryAfter;
pub use error::{HandlerError, Permanent};
pub use function::HandlerFn;

pub(crate) use error::RetryAdvice;
pub(crate) use function::ClonePerCall;

use self::message::Message;
use sqlx::PgConnection;
use std::future::Future;

/// Handles one message inside a database transaction. The inbox stores the message's key in the
/// same transaction.
///
/// Any `async fn(&Message<T>, &mut PgConnection) -> Result<(), E>` is a handler. `E` may be
/// [`HandlerError`], `anyhow::Error`, [`sqlx::Error`] or an error type of your own.
///
/// If the handler needs an HTTP client or settings, pass a closure to [`handler_fn`]. You can also
/// implement this trait, for example to wrap another handler:
///
/// ```
/// use lambda_inbox::{Handler, Message, sqlx::PgConnection};
///
/// struct Timed<H>(H);
///
/// impl<T: Sync, H: Handler<T>> Handler<T> for Timed<H> {
///     type Error = H::Error;
///
///     async fn handle(
///         &self,
///         message: &Message<T>,
///         connection: &mut PgConnection,
///     ) -> Result<(), H::Error> {
///         let began = std::time::Instant::now();
///         let result = self.0.handle(message, connection).await;
///         println!("{} took {:?}", message.message_id(), began.elapsed());
///         result
///     }
/// }
/// ```
///
/// A handler's writes on `connection` are committed together with the message's key after the
/// handler has returned `Ok`. The handler cannot end that transaction. Its own COMMIT fails, and
/// its own ROLLBACK leaves the session read-only. (Behind a pooler, or after the handler's own
/// `RESET ALL`, the session is writable, so a write after the ROLLBACK commits by itself and is
/// repeated on each delivery.) The inbox also detects an ignored SQL error and a nested transaction
/// that was left open. Each of these is logged as a bug and fails the message.
///
/// If a statement is allowed to fail, run it in [`nested`](crate::nested()). Pass
/// `&mut *connection` to a statement, so that you can use the connection again.
///
/// Behind RDS Proxy or PgBouncer ([`Connector::pooled`](crate::Connector::pooled)), do not send
/// SET, because other clients share the session.
///
/// Effects outside of the transaction, such as HTTP requests and writes on other connections,
/// happen at least once. Call remote services through [`once`](crate::once()), even if you pass
/// them the message's [`idempotency_key`](Message::idempotency_key). If the inbox
/// [detects](crate::second_pool_layer) a write on another sqlx connection, it fails all later
/// messages, so wrap a deliberate write in [`outside`](crate::outside).
///
/// # Traps
/// - **Do not let a `timeout` or `select!` cancel a transaction from `connection.begin()`.** If the
///   `commit()` is cancelled, sqlx 0.9.1 can also undo all writes since an earlier nested
///   transaction that was rolled back. The inbox cannot detect this, so the message commits without
///   those writes. [`nested`](crate::nested()) is safe to cancel.
/// - End a transaction from `connection.begin()` with `commit()` or `rollback()`. If you drop it
///   and run another statement, its work is rolled back silently.
/// - End a COPY with `finish()` or `abort()`. Dropping it counts as leaving a nested transaction
///   open.
/// - **Take advisory locks with `pg_advisory_xact_lock`.** `PgAdvisoryLock` and
///   `pg_advisory_unlock` release the lock before the inbox commits, so its next holder could
///   overwrite your changes, and the message fails. The inbox finds the unlock among sqlx's
///   prepared statements. It therefore misses one behind a pooler, in an SQL function, or in an
///   unprepared statement such as `raw_sql`, and can miss one if you have lowered the capacity of
///   the statement cache, or if you drop a guard and then run another statement.
/// - A client-side timeout, such as `tokio::time::timeout`, does not stop a running statement, and
///   the next statement waits for it. Use `SET LOCAL statement_timeout = '2s'` instead.
/// - A statement fails if it waits too long for a lock. Set `lock_timeout` for the role or with
///   `SET LOCAL`. Keep it below the function's timeout, so that the log reports a lock timeout
///   instead of a handler that ran out of time.
/// - `SET CONSTRAINTS ALL IMMEDIATE` fails, because it also fires the deferred trigger that the
///   inbox uses to reject a handler's own COMMIT. List your constraints by name instead.
/// - Settings, the role, temporary tables, cursors and advisory locks do not carry over to the next
///   message, except behind a pooler.
/// - If a handler ends or aborts the inbox's transaction, and then returns the error from a later
///   statement, the log message describes the bug, but the `boundary_violations` metric does not
///   count it.
/// - After a migration replaces an enum type, one message fails on each connection, which the inbox
///   then replaces. Inside `nested`, the handler is rerun instead. If you convert that error to
///   your own type and ignore it, those writes keep failing until the connection is recycled after
///   30 minutes.
/// - If you run one SQL string with an `i64` and later with an `f64`, sqlx reuses the first
///   statement, and stores 10.5 as 4622100592565682176. A plain sqlx pool does the same.
/// - At SERIALIZABLE, `publish` locks its FIFO group until the commit, so publish to groups in a
///   fixed order.
/// - Above READ COMMITTED, messages that often change the same row use up their immediate retries.
///   Run one at a time, or read that row with `FOR UPDATE` at READ COMMITTED instead.
///
/// # Cancellation
/// When a handler runs out of time, its future is dropped and its work is rolled back. That can
/// happen long before Lambda's deadline if other messages are waiting, so a typical batch should
/// fit into half of the function's timeout. If a handler is stopped during a statement, the inbox
/// also has to open a new connection.
#[diagnostic::on_unimplemented(
    message = "`{Self}` does not handle messages with a body of type `{T}`",
    label = "not a handler",
    note = "a handler is an `async fn(&Message<{T}>, &mut PgConnection) -> Result<(), E>`, passed by name; \
            `E` is `HandlerError` or any error type that is `Send + Sync + 'static`",
    note = "if it needs a client or other state, write `handler_fn(async move |message: &Message<{T}>, tx| {{ .. }})`"
)]
pub trait Handler<T>: Send + Sync + 'static {
    /// The handler's error type: [`HandlerError`], or any other error type.
    type Error: Into<HandlerError>;

    /// Handles one message. `Ok` commits its effect, and `Err` rolls the effect back and reports
    /// the message as failed.
    fn handle(
        &self,
        message: &Message<T>,
        connection: &mut PgConnection,
    ) -> impl Future<Output = Result<(), Self::Error>> + Send;
}

impl<T: Sync, F: Send + Sync + 'static> Handler<T> for F
where
    for<'a> &'a F: HandlerFn<(&'a Message<T>, &'a mut PgConnection), Result<(), HandlerError>>
        + HandlerFn<(&'a Message<T>, &'a mut PgConnection), Result<(), HandlerError>, T>,
{
    type Error = HandlerError;

    async fn handle(
        &self,
        message: &Message<T>,
        connection: &mut PgConnection,
    ) -> Result<(), HandlerError> {
        HandlerFn::<_, _>::start(self, (message, connection)).await
    }
}

/// Creates a [`Handler`] from an async closure, which may capture an HTTP client, settings or other
/// state.
///
/// ```no_run
/// use lambda_inbox::{Inbox, Message, handler_fn, sqlx};
///
/// #[tokio::main]
/// async fn main() -> Result<(), lambda_runtime::Error> {
///     let warehouse = std::env::var("WAREHOUSE")?;
///     let pick = handler_fn(async move |item: &Message<String>, tx| {
///         sqlx::query("INSERT INTO picking (warehouse, item) VALUES ($1, $2)")
///             .bind(&warehouse)
///             .bind(&item.body)
///             .execute(tx)
///             .await?;
///         Ok(())
///     });
///     lambda_inbox::run(Inbox::from_env("picking")?.text_handler(pick)).await
/// }
/// ```
///
/// Write `async move |..| { .. }` rather than `|..| async move { .. }`, whose future cannot borrow
/// the arguments.
///
/// The closure is cloned for each message, so put its state into an `Arc` if the state is large, is
/// not `Clone`, or must be shared.
pub fn handler_fn<T: Sync, F>(closure: F) -> impl Handler<T>
where
    // Write `async move |..| { .. }`, not `|..| async move { .. }`.
    F: AsyncFn(&Message<T>, &mut PgConnection) -> Result<(), HandlerError>,
    F: for<'a> HandlerFn<(&'a Message<T>, &'a mut PgConnection), Result<(), HandlerError>>,
    F: Clone + Send + Sync + 'static,
{
    ClonePerCall(closure)
}
