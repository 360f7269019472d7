//! The user's code, and the message that it gets.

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

pub(crate) use error::Advice;
pub(crate) use function::Cloned;

use self::message::Message;
use sqlx::PgConnection;
use std::future::Future;

/// Handles one message on the connection that holds its claim.
///
/// Any `async fn(&Message<T>, &mut PgConnection) -> Result<(), E>` is one. `E` may be [`HandlerError`],
/// `anyhow::Error`, [`sqlx::Error`] or an error type of your own.
///
/// If the handler needs an HTTP client or settings, pass a closure to [`handler_fn`]. You can also implement this trait, for
/// example to wrap any other handler:
///
/// ```
/// use lambda_inbox::{Handler, Message, sqlx::PgConnection};
///
/// struct Timed<H>(H);
///
/// impl<T: Sync, H: Handler<T>> Handler<T> for Timed<H> {
///     type Error = H::Error;
///
///     async fn handle(&self, message: &Message<T>, connection: &mut PgConnection) -> Result<(), H::Error> {
///         let began = std::time::Instant::now();
///         let result = self.0.handle(message, connection).await;
///         println!("{} took {:?}", message.message_id(), began.elapsed());
///         result
///     }
/// }
/// ```
///
/// What a handler does on `connection` is committed together with the message's key, after it has returned `Ok`. It
/// cannot end that transaction: its own COMMIT fails, and after its own ROLLBACK nothing can be stored. An SQL error
/// that it ignores and a nested transaction that it leaves open are detected too. Each is logged as a bug, and the
/// message fails. Run a statement that may fail in [`nested`](crate::nested()).
/// Pass `&mut *connection` to a statement, so that you can use the connection again.
///
/// Behind RDS Proxy or PgBouncer ([`Connector::pooled`](crate::Connector::pooled)) send no SET,
/// because other clients share the session.
///
/// Effects elsewhere (HTTP, other connections) happen at least once: give remote services the message's
/// [`idempotency_key`](Message::idempotency_key).
///
/// # Traps
/// - **Do not let a `timeout` or `select!` cancel a transaction of `connection.begin()`.** If it cancels the `commit()`, sqlx 0.9.1
///   can also undo all writes since an earlier nested transaction that was rolled back. The inbox cannot see that, and the message
///   commits without those writes. [`nested`](crate::nested()) may be cancelled.
/// - End a transaction of `connection.begin()` with `commit()` or `rollback()`. If you drop it and run another statement, its work
///   is rolled back silently.
/// - End a COPY with `finish()` or `abort()`, and a `PgAdvisoryLockGuard` with `release_now()`. A dropped one counts as a
///   nested transaction left open.
/// - A timeout in Rust does not stop a statement, and the next one waits for it: use `SET LOCAL statement_timeout = '2s'`.
/// - A statement fails if it waits too long for a lock. Set `lock_timeout` for the role, or with `SET LOCAL`. Keep it below
///   the function's timeout, or the log cannot tell that it was a lock.
/// - Postgres refuses `SET CONSTRAINTS ALL IMMEDIATE`, because it runs the inbox's trigger too early. Name your constraints.
/// - Settings, the role, temporary tables, cursors and advisory locks do not reach the next message, except behind a pooler.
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
    note = "in place of `&PgPool` or `&mut Transaction`, take `tx: &mut PgConnection`, which is in the message's transaction",
    note = "if it needs a client or other state, write `handler_fn(async move |message: &Message<{T}>, tx| {{ .. }})`"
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

#[diagnostic::do_not_recommend]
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

/// Makes a [`Handler`] of an async closure, which may capture an HTTP client, settings or other state.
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
/// Write `async move |..| { .. }`, and not `|..| async move { .. }`, whose future cannot borrow the arguments.
///
/// The closure is cloned for each message. Put state into an `Arc` if it is large, is not `Clone`, or must be shared.
pub fn handler_fn<T: Sync, F>(closure: F) -> impl Handler<T>
where
    F: AsyncFn(&Message<T>, &mut PgConnection) -> Result<(), HandlerError>,
    F: for<'a> HandlerFn<(&'a Message<T>, &'a mut PgConnection), Result<(), HandlerError>>,
    F: Clone + Send + Sync + 'static,
{
    Cloned(closure)
}
