//! [`once`] calls a service that has no idempotency keys, and never repeats the call silently.
//!
//! This file has the public interface, and [`calls`] has the protocol.

mod calls;
mod error;

pub use self::error::{CallError, OnceError};

pub(crate) use self::calls::Calls;

use futures_util::future::BoxFuture;
use std::fmt;
use std::time::Duration;

const CHECK_AFTER_DEFAULT: Duration = Duration::from_secs(120);

/// A call, or a check of whether it was made.
type Request<'a> = BoxFuture<'a, Result<String, CallError>>;

/// Calls a service that has no idempotency keys, such as a payment or email API, and returns the
/// call's result. If the consumer has already made the call with this `name` and `id`, this returns
/// the stored result instead.
///
/// ```no_run
/// use lambda_inbox::{CallError, HandlerError, Message, once, sqlx};
/// # #[derive(serde::Deserialize)]
/// # struct Order { id: i64 }
/// # async fn charge_card(_: &Order) -> std::io::Result<String> { unimplemented!() }
/// # async fn find_charge(_: i64) -> std::io::Result<Option<String>> { unimplemented!() }
///
/// async fn pay(message: &Message<Order>, tx: &mut sqlx::PgConnection) -> Result<(), HandlerError> {
///     let order = &message.body;
///     let charge_id = once("charge", order.id, async { Ok(charge_card(order).await?) })
///         .check(async {
///             let found = find_charge(order.id).await?;
///             found.ok_or_else(|| CallError::not_done("the order has no charge"))
///         })
///         .await?;
///     sqlx::query("UPDATE orders SET charge_id = $1 WHERE id = $2")
///         .bind(charge_id)
///         .bind(order.id)
///         .execute(tx)
///         .await?;
///     Ok(())
/// }
/// ```
///
/// `once` commits a record of the attempt on a second connection, awaits `call`, and commits the
/// result. What `call` returns tells `once` what has happened:
///
/// | `call` returns | Meaning | `once` then |
/// |---|---|---|
/// | `Ok` | The service has acted. | Stores and returns the result. One that is longer than 512 bytes becomes empty. |
/// | [`CallError::not_done`] | The service has certainly not acted. | Fails, and the next delivery calls again. |
/// | Any other error, as from `?` | The outcome is unknown. | Fails, and later deliveries use [`check`](Once::check) or wait for an operator. |
///
/// Disable the client's own retries, and give it a timeout. Send the request from within `call`,
/// and not from a spawned task or thread, which would continue after the handler has been stopped.
///
/// # Errors
/// [`OnceError`], which the handler should return with `?`. `once` fails without calling if it is
/// not awaited in the task of a handler for single messages on Postgres.
pub fn once<'a>(
    name: &str,
    id: impl fmt::Display,
    call: impl Future<Output = Result<String, CallError>> + Send + 'a,
) -> Once<'a> {
    Once {
        name: name.to_owned(),
        id: id.to_string(),
        call: Box::pin(call),
        check: None,
        check_after: CHECK_AFTER_DEFAULT,
    }
}

/// A call that [`once`] has prepared. Set its options, and then await it.
#[must_use = "the call is not made unless you await it"]
pub struct Once<'a> {
    name: String,
    id: String,
    call: Request<'a>,
    check: Option<Request<'a>>,
    check_after: Duration,
}

impl<'a> Once<'a> {
    /// Sets how to ask the service about an earlier attempt whose outcome is unknown. Return the
    /// result if the service has acted, or [`CallError::not_done`] if it has not, in which case the
    /// call is made again.
    ///
    /// Without a check, such a message fails permanently until an operator has resolved the call
    /// with `inboxctl calls`.
    pub fn check(
        mut self,
        check: impl Future<Output = Result<String, CallError>> + Send + 'a,
    ) -> Self {
        self.check = Some(Box::pin(check));
        self
    }

    /// Sets how old an attempt must be before it is checked or can be resolved. Until then, its
    /// message is retried. The default is two minutes, and the maximum is 12 hours.
    ///
    /// The delay must exceed the client's timeout plus the time until the check can see a new
    /// result. Otherwise the check can miss a call, which is then repeated.
    pub fn check_after(mut self, delay: Duration) -> Self {
        self.check_after = delay;
        self
    }
}

impl<'a> IntoFuture for Once<'a> {
    type Output = Result<String, OnceError>;
    type IntoFuture = BoxFuture<'a, Self::Output>;

    fn into_future(self) -> Self::IntoFuture {
        Box::pin(async move { Calls::current()?.run(self).await })
    }
}

impl fmt::Debug for Once<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Once")
            .field("name", &self.name)
            .field("id", &self.id)
            .finish_non_exhaustive()
    }
}
