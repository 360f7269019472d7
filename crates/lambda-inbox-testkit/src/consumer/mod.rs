//! All that the poller needs of a function: an event goes in, and one of four results comes back.
//!
//! The same scenario can then run against a closure, a service in this process ([`InProcess`]) or the real
//! binary ([`LocalRuntime`](crate::runtime::LocalRuntime)).

mod in_process;

use std::fmt;
use std::future::Future;
use std::time::Duration;

use serde_json::Value;

pub use in_process::InProcess;

/// The result of one invocation, as Lambda reports it to its caller.
#[derive(Clone, PartialEq, Eq)]
pub enum Invocation {
    /// The function returned. These are the bytes of its response, not yet checked.
    Response(Vec<u8>),
    /// The function reported an error; the text is whatever it said.
    FunctionError(String),
    /// The function did not answer in time and was stopped.
    TimedOut,
    /// The process ended without an answer.
    Crashed,
}

impl Invocation {
    /// A response with `value` as its JSON.
    pub fn json(value: &Value) -> Self {
        Self::Response(value.to_string().into_bytes())
    }

    /// The response that reports no message as failed, so that SQS deletes all of them.
    pub fn success() -> Self {
        Self::failures([] as [&str; 0])
    }

    /// The response that reports exactly these message ids as failed. Without any, all messages have succeeded.
    pub fn failures<I>(message_ids: I) -> Self
    where
        I: IntoIterator,
        I::Item: Into<String>,
    {
        let failures: Vec<Value> = message_ids
            .into_iter()
            .map(|id| serde_json::json!({ "itemIdentifier": id.into() }))
            .collect();
        Self::json(&serde_json::json!({ "batchItemFailures": failures }))
    }
}

/// A failed `assert_eq!` shows this, so the response is text.
impl fmt::Debug for Invocation {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Response(bytes) => write!(f, "Response({})", String::from_utf8_lossy(bytes)),
            Self::FunctionError(error) => write!(f, "FunctionError({error})"),
            Self::TimedOut => f.write_str("TimedOut"),
            Self::Crashed => f.write_str("Crashed"),
        }
    }
}

/// A function as its event source sees it.
pub trait Consumer {
    /// Hands over one event; `time_left` is the function's timeout.
    ///
    /// An implementation that can be stopped returns [`Invocation::TimedOut`] once `time_left` has passed; one that
    /// cannot may take longer. Dropping the future abandons the invocation, as a crash of the poller would.
    fn invoke(
        &mut self,
        event: Value,
        time_left: Duration,
    ) -> impl Future<Output = Invocation> + Send;
}

impl<C: Consumer + Send> Consumer for &mut C {
    async fn invoke(&mut self, event: Value, time_left: Duration) -> Invocation {
        (**self).invoke(event, time_left).await
    }
}

/// Turns an async closure into a [`Consumer`].
///
/// ```
/// use lambda_inbox_testkit::consumer::{from_fn, Invocation};
/// let mut invocations = 0;
/// let mut consumer = from_fn(|_event, _time_left| {
///     invocations += 1;
///     async move { Invocation::success() }
/// });
/// # let _ = &mut consumer;
/// ```
pub fn from_fn<F, Fut>(invoke: F) -> FromFn<F>
where
    F: FnMut(Value, Duration) -> Fut + Send,
    Fut: Future<Output = Invocation> + Send,
{
    FromFn(invoke)
}

/// A closure as a [`Consumer`]; made by [`from_fn`].
#[derive(Clone, Copy, Debug)]
pub struct FromFn<F>(F);

impl<F, Fut> Consumer for FromFn<F>
where
    F: FnMut(Value, Duration) -> Fut + Send,
    Fut: Future<Output = Invocation> + Send,
{
    fn invoke(
        &mut self,
        event: Value,
        time_left: Duration,
    ) -> impl Future<Output = Invocation> + Send {
        (self.0)(event, time_left)
    }
}
