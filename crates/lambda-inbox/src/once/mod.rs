//! [`once`] calls another service, and never repeats the call silently.
//!
//! This file has the public interface, and [`calls`] has the protocol.

mod calls;
mod error;
mod json;
mod progress;
mod request;
mod result;

pub use self::error::{CallError, OnceError};
pub use self::json::{OnceJson, once_json};

pub(crate) use self::calls::Calls;

use self::request::Prepared;
use self::result::Format;
use futures_util::future::BoxFuture;
use serde::Serialize;
use sqlx::PgConnection;
use std::fmt;
use std::time::Duration;

/// Calls another service, such as a payment or email API, and returns the
/// call's result. If the message has already made the call with this `name`, this returns the
/// stored result instead. For a result that is not a string, use [`once_json`].
///
/// ```no_run
/// use lambda_inbox::{CallError, HandlerError, Message, once, sqlx};
/// # #[derive(serde::Deserialize, serde::Serialize)]
/// # struct Payment { attempt_id: i64 }
/// # async fn charge_card(_: &Payment) -> std::io::Result<String> { unimplemented!() }
/// # async fn find_charge(_: i64) -> std::io::Result<Option<String>> { unimplemented!() }
///
/// async fn pay(message: &Message<Payment>, tx: &mut sqlx::PgConnection) -> Result<(), HandlerError> {
///     let payment = &message.body;
///     let charge_id = once(tx, "charge", payment, async { Ok(charge_card(payment).await?) })
///         .check(async {
///             let found = find_charge(payment.attempt_id).await?;
///             found.ok_or_else(|| CallError::not_done("no charge found"))
///         })
///         .await?;
///     sqlx::query("UPDATE payment SET charge_id = $1 WHERE attempt_id = $2")
///         .bind(charge_id)
///         .bind(payment.attempt_id)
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
/// | `Ok` | The service has acted. | Stores and returns the result. If it is longer than 256 KiB, the message fails permanently. |
/// | [`CallError::not_done`] | The service has certainly not acted. | Fails, and the next delivery calls again. |
/// | Any other error, as from `?` | The outcome is unknown. | Fails, and later deliveries use [`check`](Once::check) or wait for an operator. |
///
/// Disable the client's own retries, unless it sends an idempotency key, and give the client a
/// timeout. Send the request from within `call`, and not from a spawned task or thread, which would
/// continue after the handler has been stopped. Use `once` even with an idempotency key, because
/// services forget their keys: send the key inside `call`, and pass the same request to
/// [`check_by_repeating`](Once::check_by_repeating). If `call` has a fallback, a check must instead
/// search every provider.
///
/// The call belongs to its message, so the inbox needs a key that a producer's resend keeps, such
/// as a [`JsonPointer`](crate::key::JsonPointer). With a key that AWS assigns, or for several calls
/// with one name, set an [`id`](Once::id). Never change a call's name.
///
/// `request` is everything that `call` sends, as a struct, a map or a list, or `()` if it sends
/// nothing. Only the hash of its JSON is stored. If the service may have acted and a retry has a
/// different request, the message fails permanently. So take a reference from the body and not from
/// a sequence, and keep the time and the order of a `HashSet` out of the request.
///
/// Write and publish after `once`, because a retry skips `call`. `once` borrows `tx`, so a call or
/// a check that uses it does not compile:
///
/// ```compile_fail,E0502
/// # use lambda_inbox::{CallError, HandlerError, once, sqlx::PgConnection};
/// # async fn charge_and_save(_: &mut PgConnection) -> Result<String, CallError> { unimplemented!() }
/// # async fn pay(request: &serde_json::Value, tx: &mut PgConnection) -> Result<(), HandlerError> {
/// once(tx, "charge", request, charge_and_save(tx)).await?;
/// # Ok(())
/// # }
/// ```
///
/// ```compile_fail,E0502
/// # use lambda_inbox::{CallError, HandlerError, once, sqlx::PgConnection};
/// # async fn charge() -> Result<String, CallError> { unimplemented!() }
/// # async fn find_and_save(_: &mut PgConnection) -> Result<String, CallError> { unimplemented!() }
/// # async fn pay(request: &serde_json::Value, tx: &mut PgConnection) -> Result<(), HandlerError> {
/// once(tx, "charge", request, charge()).check(find_and_save(tx)).await?;
/// # Ok(())
/// # }
/// ```
///
/// Return a final answer, such as a declined card, as the result.
///
/// # Retries
/// If `once` fails, or you drop it before it has ended, the message fails even if the handler
/// returns `Ok`, and no further call starts. So put a fallback, a retry loop or an optional call
/// inside one call.
///
/// A retry must reach every call that its message has made, before it starts a new call or commits.
/// Otherwise the message fails until an operator accepts the earlier call. A new call first waits
/// for concurrent work to reach the earlier ones: up to four seconds while no call is running, or on
/// every fifth receive, half of the handler's remaining time. If that work needs longer, raise the
/// function's timeout. [`independent`](Once::independent) relaxes both rules. Calls behind a lock
/// or limiter need it, because a waiting call keeps the others from arriving.
///
/// # Concurrent calls
/// Use `join_all`, and look at the errors only after all calls have ended:
///
/// ```no_run
/// # use lambda_inbox::{CallError, HandlerError, once, sqlx::PgConnection};
/// # async fn send(_: &str) -> Result<String, CallError> { unimplemented!() }
/// # async fn notify(order: i64, recipients: &[String], tx: &mut PgConnection) -> Result<(), HandlerError> {
/// let calls = recipients.iter().map(|to| {
///     let notice = once(tx, "notice", &[to], send(to)).id(format!("{order}/{to}"));
///     notice.independent().into_future()
/// });
/// for result in futures_util::future::join_all(calls).await {
///     result?;
/// }
/// # Ok(())
/// # }
/// ```
///
/// **Do not use `try_join!`, `try_join_all`, `try_collect`, or `?` in a loop over a buffered
/// stream.** At the first error they drop the other calls, whose outcomes are then unknown.
///
/// # Postponed calls
/// A call is postponed if too little time is left, if its attempt cannot be recorded, or if an
/// earlier attempt may still be running. The message is then
/// retried, even after a permanent error. After its first call, a handler starts another only if
/// twice the time of its longest call remains. So make the function's timeout at least four times
/// the client's, or one slow failure could postpone the other calls on every delivery.
///
/// To delay the retry after status 429, enable backoff and pass a
/// `RetryAfter` to [`CallError::not_done`]. Returning it or a permanent error
/// directly leaves the outcome unknown.
///
/// # Logs
/// Log lines about calls have the fields `name` and, if it is set, `id`. A stored result is logged
/// as "a call was skipped, and its stored result was used".
///
/// # Errors
/// [`OnceError`], which the handler should return with `?`. `once` fails without calling if it is
/// not awaited in the task of a handler for single messages on Postgres.
pub fn once<'a>(
    _tx: &'a PgConnection,
    name: &str,
    request: &(impl Serialize + ?Sized),
    call: impl Future<Output = Result<String, CallError>> + Send + 'a,
) -> Once<'a> {
    Once(Prepared::new(name, request, Box::pin(call), Format::TEXT))
}

/// A call that [`once`] has prepared. Set its options, and then await it.
#[derive(Debug)]
#[must_use = "the call is not made unless you await it"]
pub struct Once<'a>(Prepared<'a, String>);

impl<'a> Once<'a> {
    /// Identifies the call by `id` instead of the message's key. Use it if a message makes several
    /// calls with one name, if several messages share a call, or if the key changes with a resend.
    ///
    /// The ID must be unique among all of the consumer's calls with this name, not only the
    /// message's. Build it from the body, such as an order and a recipient, and never from the time
    /// or a sequence. Removing an ID or changing its form makes it a different call. If you add an
    /// ID, a retry still uses its message's earlier call with the same name and request.
    pub fn id(mut self, id: impl fmt::Display) -> Self {
        self.0.id = Some(id.to_string());
        self
    }

    /// Sets how to search the service for an earlier attempt whose outcome is unknown. Return the
    /// result if the service has acted, or [`CallError::not_done`] if it has not, in which case the
    /// call is made again, with a warning.
    ///
    /// Without a check, such a message fails permanently until an operator has resolved the call
    /// with `inboxctl calls`.
    pub fn check(
        mut self,
        check: impl Future<Output = Result<String, CallError>> + Send + 'a,
    ) -> Self {
        self.0.check_by_searching(Box::pin(check));
        self
    }

    /// Resolves an unknown outcome by sending the request again, instead of with a
    /// [`check`](Self::check). This is only safe if `call` sends an idempotency key, so that the
    /// service answers with its first result.
    ///
    /// [`CallError::not_done`] leaves the outcome unknown, because a refusal says nothing about the
    /// earlier attempt. Only the message that made the attempt repeats it. Another message with the
    /// same [`id`](Self::id) would send a different idempotency key, so that message fails until
    /// the first one has stored a result.
    pub fn check_by_repeating(
        mut self,
        call: impl Future<Output = Result<String, CallError>> + Send + 'a,
    ) -> Self {
        self.0.check_by_repeating(Box::pin(call));
        self
    }

    /// Sets how old an attempt must be before it is checked or can be resolved. Until then, its
    /// message is retried. The default is two minutes, and the maximum is 12 hours.
    ///
    /// The delay must exceed the client's timeout plus the time until the check can see a new
    /// result. Otherwise the check can miss a call, which is then repeated.
    pub fn check_after(mut self, delay: Duration) -> Self {
        self.0.check_after = delay;
        self
    }

    /// Lets messages with different scopes share this call and its result, as when several event
    /// types concern the same order. The call must have an [`id`](Self::id).
    ///
    /// If the key strategy reads its scope from the message, as `scope_at`, `Custom` and `Edi` do,
    /// a message otherwise fails if another scope has recorded the call. Do not use this option if
    /// the scopes are tenants. Put the tenant in the call's ID instead.
    pub fn shared(mut self) -> Self {
        self.0.is_shared = true;
        self
    }

    /// Lets a retry skip or reorder this call, and lets other independent calls start after its
    /// error, which still fails the message. Use it for notices to many recipients, or a charge that
    /// the provider's webhook can overtake. It is only safe if the [`id`](Self::id) is from the body.
    pub fn independent(mut self) -> Self {
        self.0.is_independent = true;
        self
    }
}

impl<'a> IntoFuture for Once<'a> {
    type Output = Result<String, OnceError>;
    type IntoFuture = BoxFuture<'a, Self::Output>;

    fn into_future(self) -> Self::IntoFuture {
        Box::pin(async move { Calls::current()?.run(self.0).await })
    }
}
