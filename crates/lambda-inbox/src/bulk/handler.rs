//! The trait for handlers that process many messages in one transaction.

use crate::handler::body::Decode;
use crate::handler::message::Message;
use crate::handler::{BulkError, ClonePerCall, HandlerFn};
use crate::postgres::RustHandler;
use sqlx::PgConnection;
use std::future::Future;

/// Handles all new messages in a batch at once, inside the transaction that inserted their keys. It
/// is intended for standard queues, whose batches may have up to 10,000 messages.
///
/// Any plain `async fn` with the signature below is a bulk handler. For a closure with state, see
/// [`bulk_handler_fn`].
///
/// ```
/// use lambda_inbox::{BulkError, HandlerError, Message, sqlx::{self, PgConnection}};
/// use std::collections::HashSet;
///
/// #[derive(serde::Deserialize)]
/// struct Sale { item: i64, quantity: i64 }
///
/// async fn decrement(
///     sales: &[Message<Sale>],
///     connection: &mut PgConnection,
/// ) -> Result<(), BulkError> {
///     let items: Vec<i64> = sales.iter().map(|sale| sale.body.item).collect();
///     let quantities: Vec<i64> = sales.iter().map(|sale| sale.body.quantity).collect();
///     // Sum the quantities first, because UPDATE ... FROM updates each row only once, even if
///     // several sales match it.
///     let found: Vec<i64> = sqlx::query_scalar(
///         "UPDATE stock SET quantity = stock.quantity - sold.quantity \
///          FROM (SELECT item, sum(quantity) AS quantity \
///                FROM unnest($1::bigint[], $2::bigint[]) AS s (item, quantity) GROUP BY item) AS sold \
///          WHERE stock.item = sold.item RETURNING stock.item",
///     )
///     .bind(items)
///     .bind(quantities)
///     .fetch_all(connection)
///     .await?;
///     // The UPDATE silently skips items that do not exist, so report those sales as failed.
///     let found: HashSet<i64> = found.into_iter().collect();
///     let unknown: Vec<_> = sales
///         .iter()
///         .filter(|sale| !found.contains(&sale.body.item))
///         .map(|sale| (sale, HandlerError::retry("the item does not exist")))
///         .collect();
///     if !unknown.is_empty() {
///         // Only these messages fail. The handler is called again with the rest.
///         return Err(BulkError::messages(unknown));
///     }
///     Ok(())
/// }
/// ```
///
/// `messages` is never empty, contains no duplicates, and is in the order of arrival. All effects
/// commit together with all keys. The rules for the transaction and for cancellation are the same
/// as for [`Handler`](crate::Handler).
///
/// Redelivered messages are passed to the handler in smaller sets, to isolate a bad one. In a batch
/// of 10, a message is handled on its own once its receive count reaches 3. That takes 5 receives
/// in a batch of 100, and 8 in a batch of 10,000. Set `maxReceiveCount` to at least that count plus
/// two. Otherwise, a message that hangs can take others to the dead-letter queue with it.
#[diagnostic::on_unimplemented(
    message = "`{Self}` does not handle batches of messages with a body of type `{T}`",
    label = "not a bulk handler",
    note = "a bulk handler is an `async fn(&[Message<{T}>], &mut PgConnection) -> Result<(), E>`, passed by name; \
            `E` is `BulkError` or any error type that is `Send + Sync + 'static`",
    note = "if it needs a client or other state, write `bulk_handler_fn(async move |messages: &[Message<{T}>], tx| {{ .. }})`"
)]
pub trait BulkHandler<T>: Send + Sync + 'static {
    /// The handler's error type: [`BulkError`], or any other error type.
    type Error: Into<BulkError>;

    /// Handles the messages. `Err` rolls all of them back, and [`BulkError`] describes which are
    /// retried.
    fn handle(
        &self,
        messages: &[Message<T>],
        connection: &mut PgConnection,
    ) -> impl Future<Output = Result<(), Self::Error>> + Send;
}

impl<T: Sync, F: Send + Sync + 'static> BulkHandler<T> for F
where
    for<'a> &'a F: HandlerFn<(&'a [Message<T>], &'a mut PgConnection), Result<(), BulkError>>
        + HandlerFn<(&'a [Message<T>], &'a mut PgConnection), Result<(), BulkError>, T>,
{
    type Error = BulkError;

    async fn handle(
        &self,
        messages: &[Message<T>],
        connection: &mut PgConnection,
    ) -> Result<(), BulkError> {
        HandlerFn::<_, _>::start(self, (messages, connection)).await
    }
}

/// Creates a [`BulkHandler`] from `async move |messages: &[Message<T>], tx| { .. }`, as
/// [`handler_fn`](crate::handler_fn) does for single messages.
pub fn bulk_handler_fn<T: Sync, F>(closure: F) -> impl BulkHandler<T>
where
    // Write `async move |..| { .. }`, not `|..| async move { .. }`.
    F: AsyncFn(&[Message<T>], &mut PgConnection) -> Result<(), BulkError>,
    F: for<'a> HandlerFn<(&'a [Message<T>], &'a mut PgConnection), Result<(), BulkError>>,
    F: Clone + Send + Sync + 'static,
{
    ClonePerCall(closure)
}

/// Adapts a [`BulkHandler`] to the Postgres engine.
pub(crate) fn rust_bulk_handler<T, H>(decode: Decode<T>, handler: H) -> RustHandler<T, H>
where
    T: Send + Sync + 'static,
    H: BulkHandler<T>,
{
    RustHandler::for_sets(decode, handler, |handler, messages, connection| {
        Box::pin(async move {
            let result = handler.handle(messages, connection).await;
            result.map_err(Into::into)
        })
    })
}
