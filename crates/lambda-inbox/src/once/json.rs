//! [`once_json`] stores a typed result as JSON text.

use super::{CallError, Calls, Format, OnceError, Prepared};
use futures_util::future::BoxFuture;
use serde::{Serialize, de::DeserializeOwned};
use sqlx::PgConnection;
use std::fmt;
use std::time::Duration;

const FOUND_NOTHING: &str = "it returned an empty list or map, None or false: return the call's \
                             result, or CallError::not_done if the search found nothing";

/// Like [`once`](super::once()), but the result can be any type that converts to and from JSON, including `()`.
///
/// ```no_run
/// use lambda_inbox::{HandlerError, Message, once_json, sqlx};
/// # async fn buy_report(_: &serde_json::Value) -> std::io::Result<Report> { unimplemented!() }
///
/// #[derive(serde::Serialize, serde::Deserialize)]
/// struct Report {
///     score: i32,
/// }
///
/// async fn rate(loan: &Message<i64>, tx: &mut sqlx::PgConnection) -> Result<(), HandlerError> {
///     let request = serde_json::json!({ "loan": loan.body });
///     let report = once_json(tx, "report", &request, async { Ok(buy_report(&request).await?) }).await?;
///     sqlx::query("UPDATE loan SET score = $1 WHERE id = $2")
///         .bind(report.score)
///         .bind(loan.body)
///         .execute(tx)
///         .await?;
///     Ok(())
/// }
/// ```
///
/// Every run gets a copy that is decoded from the stored JSON, which can have 256 KiB. If the value
/// cannot be stored or decoded, the call counts as made, and the message fails permanently. The
/// last digit of a float in the copy can differ from the original. NaN and infinity become `null`,
/// so an `f64` fails the message, but an `Option<f64>` becomes `None`.
///
/// If you do not need the result, return `()`, which accepts any finished call, even one whose
/// result could not be stored.
///
/// # Errors
/// As for `once`. If a later run cannot decode the stored result, it fails permanently and never
/// calls again, so give any field that you add to `T` a default. The error names the command that
/// replaces the result.
pub fn once_json<'a, T: Serialize + DeserializeOwned + Send + 'a>(
    _tx: &'a PgConnection,
    name: &str,
    request: &(impl Serialize + ?Sized),
    call: impl Future<Output = Result<T, CallError>> + Send + 'a,
) -> OnceJson<'a, T> {
    OnceJson(Prepared::new(name, request, Box::pin(call), Format::JSON))
}

/// A call that [`once_json`] has prepared. Set its options, and then await it.
#[derive(Debug)]
#[must_use = "the call is not made unless you await it"]
pub struct OnceJson<'a, T>(Prepared<'a, T>);

impl<'a, T: Serialize + Send + 'a> OnceJson<'a, T> {
    /// See [`Once::id`](super::Once::id).
    pub fn id(mut self, id: impl fmt::Display) -> Self {
        self.0.id = Some(id.to_string());
        self
    }

    /// Like [`Once::check`](super::Once::check). The check fails if it returns an empty list or map,
    /// `None` or `false`, because a search that found nothing must return [`CallError::not_done`].
    /// A wrapper such as `{"data": []}` counts as a result.
    pub fn check(mut self, check: impl Future<Output = Result<T, CallError>> + Send + 'a) -> Self {
        self.0.check_by_searching(Box::pin(async move {
            let found = check.await?;
            let json = serde_json::to_string(&found).unwrap_or_default();
            // A type without data, such as `()`, can only mean that the service has acted.
            if size_of::<T>() > 0 && matches!(&*json, "[]" | "{}" | "null" | "false") {
                return Err(FOUND_NOTHING.into());
            }
            Ok(found)
        }));
        self
    }

    /// See [`Once::check_by_repeating`](super::Once::check_by_repeating). Any value counts as a result.
    pub fn check_by_repeating(
        mut self,
        call: impl Future<Output = Result<T, CallError>> + Send + 'a,
    ) -> Self {
        self.0.check_by_repeating(Box::pin(call));
        self
    }

    /// See [`Once::check_after`](super::Once::check_after).
    pub fn check_after(mut self, delay: Duration) -> Self {
        self.0.check_after = delay;
        self
    }

    /// See [`Once::shared`](super::Once::shared).
    pub fn shared(mut self) -> Self {
        self.0.is_shared = true;
        self
    }

    /// See [`Once::independent`](super::Once::independent).
    pub fn independent(mut self) -> Self {
        self.0.is_independent = true;
        self
    }
}

impl<'a, T: Send + 'a> IntoFuture for OnceJson<'a, T> {
    type Output = Result<T, OnceError>;
    type IntoFuture = BoxFuture<'a, Self::Output>;

    fn into_future(self) -> Self::IntoFuture {
        Box::pin(async move { Calls::current()?.run(self.0).await })
    }
}
