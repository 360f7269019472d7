//! [`once_json`] stores a typed result as JSON text.

use super::error::label;
use super::{CallError, Calls, Once, OnceError, once};
use crate::handler::RetryAdvice;
use futures_util::future::BoxFuture;
use serde::{Serialize, de::DeserializeOwned};
use std::fmt;
use std::sync::mpsc::{Receiver, Sender, channel};
use std::time::Duration;

const NOT_STORED: &str = "a call's result cannot be stored as JSON of at most 256 KiB, so a retry \
                          fails unless a check returns it: return only the fields that you need";

const EMPTY_LIST: &str = "a check returned an empty list, which counts as done: return \
                          CallError::not_done if the search found nothing";

/// Like [`once`](once()), but the result can be any type that converts to and from JSON, including `()`.
///
/// ```no_run
/// use lambda_inbox::{HandlerError, Message, once_json, sqlx};
/// # async fn buy_report(_: i64) -> std::io::Result<Report> { unimplemented!() }
///
/// #[derive(serde::Serialize, serde::Deserialize)]
/// struct Report {
///     score: i32,
/// }
///
/// async fn rate(loan: &Message<i64>, tx: &mut sqlx::PgConnection) -> Result<(), HandlerError> {
///     let report = once_json("report", loan.body, async { Ok(buy_report(loan.body).await?) }).await?;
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
/// cannot be stored or decoded, the run that made the call gets the original, with a warning.
///
/// # Errors
/// As for `once`. If a later run cannot decode the stored result, it gets the result from the
/// [check](OnceJson::check), and never calls again. Without a check, it fails permanently, so give
/// any field that you add to `T` a default. The error names the command that replaces the result.
pub fn once_json<'a, T: Serialize + DeserializeOwned + Send + 'a>(
    name: &str,
    id: impl fmt::Display,
    call: impl Future<Output = Result<T, CallError>> + Send + 'a,
) -> OnceJson<'a, T> {
    let (sender, original) = channel();
    OnceJson {
        once: once(name, id, encode(call, sender.clone())),
        sender,
        original,
        decode,
    }
}

/// A call that [`once_json`] has prepared. Set its options, and then await it.
#[derive(Debug)]
#[must_use = "the call is not made unless you await it"]
pub struct OnceJson<'a, T> {
    once: Once<'a>,
    sender: Sender<T>,
    /// Receives the value that the call or the check returns in this run.
    original: Receiver<T>,
    /// [`decode`], which is stored here so that awaiting does not require `T: Serialize`.
    decode: fn(&str) -> Option<T>,
}

impl<'a, T: Serialize + Send + 'a> OnceJson<'a, T> {
    /// Like [`Once::check`]. Any `Ok` means that the service has acted, even `None` or an empty list.
    /// An empty list logs a warning, because a search that found nothing must return
    /// [`CallError::not_done`].
    pub fn check(mut self, check: impl Future<Output = Result<T, CallError>> + Send + 'a) -> Self {
        let check = encode(check, self.sender.clone());
        let name = self.once.name.clone();
        let id = self.once.id.clone();
        self.once = self.once.check(async move {
            let found = check.await?;
            if found == "[]" {
                tracing::warn!(name, id, "{EMPTY_LIST}");
            }
            Ok(found)
        });
        self
    }

    /// See [`Once::check_after`].
    pub fn check_after(mut self, delay: Duration) -> Self {
        self.once = self.once.check_after(delay);
        self
    }
}

impl<'a, T: DeserializeOwned + Send + 'a> IntoFuture for OnceJson<'a, T> {
    type Output = Result<T, OnceError>;
    type IntoFuture = BoxFuture<'a, Self::Output>;

    fn into_future(mut self) -> Self::IntoFuture {
        Box::pin(async move {
            let name = self.once.name.clone();
            let id = self.once.id.clone();
            let calls = Calls::current()?;
            let stored = calls.run(&mut self.once).await?;
            if !stored.is_discarded
                && let Some(value) = (self.decode)(&stored.text)
            {
                return Ok(value);
            }
            if let Ok(original) = self.original.try_recv() {
                tracing::warn!(name, id, "{NOT_STORED}");
                return Ok(original);
            }
            let Some(check) = self.once.check else {
                let error = undecodable(&calls, &name, &id).await;
                return Err(error.caused_by(RetryAdvice::Never));
            };
            let found = match check.await {
                Ok(text) => (self.decode)(&text).or_else(|| self.original.try_recv().ok()),
                Err(error) if error.is_not_done => None,
                Err(error) => return Err(error.into_check_error(&name, &id)),
            };
            match found {
                Some(value) => Ok(value),
                // The search may not show the result yet, so the message is retried.
                None => Err(undecodable(&calls, &name, &id).await),
            }
        })
    }
}

/// A value that cannot be serialized becomes an empty result, because the service has still acted.
async fn encode<T: Serialize>(
    request: impl Future<Output = Result<T, CallError>>,
    original: Sender<T>,
) -> Result<String, CallError> {
    let value = request.await?;
    let text = serde_json::to_string(&value).unwrap_or_default();
    let _ = original.send(value);
    Ok(text)
}

/// Decodes a stored result. serde's error is not reported, because it may quote the result.
///
/// If any crate enables serde_json's `arbitrary_precision`, a float in a tagged, untagged or
/// flattened type can only be decoded from a `Value`. From text, it fails or selects the wrong
/// variant. But a `Value` can reorder keys or round numbers, so it is preferred only if it lost
/// nothing.
fn decode<T: Serialize + DeserializeOwned>(text: &str) -> Option<T> {
    let is_exact = |value: &T| serde_json::to_string(value).is_ok_and(|json| json == text);
    match text.parse().and_then(serde_json::from_value).ok() {
        Some(value) if is_exact(&value) => Some(value),
        inexact => serde_json::from_str(text).ok().or(inexact),
    }
}

async fn undecodable(calls: &Calls, name: &str, id: &str) -> OnceError {
    let repair = match calls.find_attempt(name, id).await {
        Some(attempt) => format!(
            "`inboxctl calls done {attempt} --replace --result VALUE` with the fields that the \
             handler needs, as JSON under 128 KiB"
        ),
        None => "the migrations if any are pending".to_owned(),
    };
    OnceError::new(format!(
        "the result of {} is missing or cannot be decoded: let a check return it, or run {repair}, \
         and redrive the message",
        label(name, id)
    ))
}

#[cfg(test)]
mod tests {
    use super::decode;
    use serde_json::value::RawValue;

    #[test]
    fn a_result_keeps_the_order_of_its_keys_and_all_its_digits() {
        let text = r#"{"z":1.10,"a":2}"#;
        assert_eq!(decode::<Box<RawValue>>(text).unwrap().get(), text);
        assert_eq!(decode(&u128::MAX.to_string()), Some(u128::MAX));
    }
}
