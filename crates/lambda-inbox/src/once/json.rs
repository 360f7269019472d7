//! [`once_json`] stores a typed result as JSON text.

use super::error::label;
use super::{CallError, Calls, Once, OnceError, once};
use crate::handler::RetryAdvice;
use futures_util::future::BoxFuture;
use serde::{Serialize, de::DeserializeOwned};
use std::fmt;
use std::sync::mpsc::{Receiver, Sender, channel};
use std::time::Duration;

const NOT_STORED: &str = "a call's result cannot be stored as JSON of at most 256 KiB (512 bytes \
                          before schema version 27), so a retry would fail permanently: return only \
                          the fields that you need";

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
/// As for `once`. A later run fails permanently if it cannot decode the stored result, so give any
/// field that you add to `T` a default. The error names the command that replaces the result.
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
}

impl<'a, T: Serialize + Send + 'a> OnceJson<'a, T> {
    /// Like [`Once::check`]. Any `Ok` means that the service has acted, even `None` or an empty list.
    pub fn check(mut self, check: impl Future<Output = Result<T, CallError>> + Send + 'a) -> Self {
        self.once = self.once.check(encode(check, self.sender.clone()));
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

    fn into_future(self) -> Self::IntoFuture {
        Box::pin(async move {
            let name = self.once.name.clone();
            let id = self.once.id.clone();
            let calls = Calls::current()?;
            let stored = calls.run(self.once).await?;
            // serde's error is not reported, because it may quote the result.
            if let Ok(value) = serde_json::from_str(&stored.text) {
                return Ok(value);
            }
            let Ok(original) = self.original.try_recv() else {
                let attempt = calls.find_attempt(&name, &id).await;
                return Err(undecodable(&label(&name, &id), attempt));
            };
            tracing::warn!(name, id, "{NOT_STORED}");
            Ok(original)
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

fn undecodable(label: &str, attempt: Option<String>) -> OnceError {
    let repair = match attempt {
        Some(attempt) => {
            format!(
                "`inboxctl calls done {attempt} --replace --result VALUE` with the result as JSON"
            )
        }
        None => "the migrations if any are pending".to_owned(),
    };
    let reason = format!(
        "the result of {label} is missing or cannot be decoded: run {repair}, and redrive the message"
    );
    OnceError::new(reason).caused_by(RetryAdvice::Never)
}
