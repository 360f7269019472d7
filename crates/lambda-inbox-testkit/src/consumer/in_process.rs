//! Invokes a function's service in the test's own process, as `lambda_runtime` would. This is the
//! fastest kind of test.

use std::any::Any;
use std::fmt::{self, Display};
use std::marker::PhantomData;
use std::panic::AssertUnwindSafe;
use std::time::{Duration, SystemTime, UNIX_EPOCH};

use futures_util::FutureExt;
use lambda_inbox_connect::other_connections;
use lambda_runtime::{Context, LambdaEvent};
use serde::Serialize;
use serde::de::DeserializeOwned;
use serde_json::Value;
use tower::{Service, ServiceExt};
use tracing::Dispatch;
use tracing::instrument::WithSubscriber;
use tracing::level_filters::LevelFilter;
use tracing::subscriber::NoSubscriber;
use tracing_subscriber::EnvFilter;
use uuid::Uuid;

use super::{Consumer, Invocation};
use crate::event::function_arn;

/// Omits the inbox's spans, whose fields would precede each of the handler's log lines.
const DEFAULT_LOG_FILTER: &str = "info,lambda_inbox::batch::span=off";

/// A [`Consumer`] that runs a service for `LambdaEvent<E>` in the test's own process.
///
/// The event is serialized to JSON and deserialized again. The context has a new request id and a
/// wall-clock deadline. If the event cannot be deserialized, or the service returns an error or
/// panics, the result is an [`Invocation::FunctionError`], as with `lambda_runtime`.
///
/// The service logs to the test's output, which is shown if the test fails. `RUST_LOG` sets the
/// filter, and defaults to `info` without the inbox's spans. If the test has installed its own
/// `tracing` subscriber, that subscriber receives the log instead, including the spans.
///
/// On a timeout, the service's future is dropped. Tasks that the service has spawned keep running,
/// whereas Lambda would kill the whole process.
///
/// # Panics
/// An invocation panics, so that the test fails, if a handler writes through an sqlx connection
/// other than its own, without `lambda_inbox::outside`. If you install your own subscriber, see
/// `lambda_inbox::second_pool_layer`.
pub struct InProcess<S, E> {
    service: S,
    event: PhantomData<fn(E)>,
}

impl<S, E> InProcess<S, E> {
    /// Wraps the service.
    pub fn new(service: S) -> Self {
        Self {
            service,
            event: PhantomData,
        }
    }
}

impl<S: fmt::Debug, E> fmt::Debug for InProcess<S, E> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("InProcess")
            .field("service", &self.service)
            .finish_non_exhaustive()
    }
}

impl<S, E> Consumer for InProcess<S, E>
where
    S: Service<LambdaEvent<E>> + Send,
    S::Future: Send,
    S::Response: Serialize + Send,
    S::Error: Display + Send,
    E: DeserializeOwned + Send,
{
    async fn invoke(&mut self, event: Value, time_left: Duration) -> Invocation {
        // It is fine to assert unwind safety, because the future is never polled again after a
        // panic and so cannot observe its own inconsistent state.
        let run = AssertUnwindSafe(call(&mut self.service, event, time_left))
            .catch_unwind()
            .map(|result| result.unwrap_or_else(|panic| Err(panic_text(&*panic))));
        let run = async {
            match tokio::time::timeout(time_left, run).await {
                Ok(Ok(response)) => Invocation::Response(response),
                Ok(Err(error)) => {
                    tracing::error!("the function failed: {error}");
                    Invocation::FunctionError(error)
                }
                Err(_elapsed) => {
                    tracing::error!("the function timed out after {time_left:?}");
                    Invocation::TimedOut
                }
            }
        };
        let run = run.with_subscriber(log_subscriber());
        let (invocation, has_written_outside) = other_connections::watch_test(run).await;
        assert!(!has_written_outside, "{}", other_connections::WRITE_ERROR);
        invocation
    }
}

/// Returns the test's own subscriber if it has one, and otherwise a subscriber that writes to the
/// test's output.
fn log_subscriber() -> Dispatch {
    let current = tracing::dispatcher::get_default(Clone::clone);
    if !current.is::<NoSubscriber>() {
        return current;
    }
    let directives = std::env::var(EnvFilter::DEFAULT_ENV);
    let filter = EnvFilter::builder()
        .with_default_directive(LevelFilter::INFO.into())
        .parse_lossy(directives.as_deref().unwrap_or(DEFAULT_LOG_FILTER));
    let builder = tracing_subscriber::fmt().with_test_writer().without_time();
    let subscriber = builder.with_max_level(LevelFilter::TRACE).finish();
    crate::log::dispatch(other_connections::with_filter(subscriber, filter))
}

async fn call<S, E>(service: &mut S, event: Value, time_left: Duration) -> Result<Vec<u8>, String>
where
    S: Service<LambdaEvent<E>>,
    S::Response: Serialize,
    S::Error: Display,
    E: DeserializeOwned,
{
    // Parse the event from bytes, as the Lambda runtime does.
    let payload = serde_json::from_slice(event.to_string().as_bytes()).map_err(error_text)?;
    let ready = service.ready().await.map_err(error_text)?;
    let response = ready.call(LambdaEvent::new(payload, context(time_left)));
    serde_json::to_vec(&response.await.map_err(error_text)?).map_err(error_text)
}

fn context(time_left: Duration) -> Context {
    let deadline = SystemTime::now() + time_left;
    let since_epoch = deadline.duration_since(UNIX_EPOCH).unwrap_or_default();
    let mut context = Context::default();
    context.request_id = Uuid::new_v4().to_string();
    context.deadline = u64::try_from(since_epoch.as_millis()).unwrap_or(u64::MAX);
    context.invoked_function_arn = function_arn("in-process");
    context
}

fn panic_text(panic: &(dyn Any + Send)) -> String {
    let literal = panic.downcast_ref::<&str>().copied();
    let text = literal.or_else(|| panic.downcast_ref::<String>().map(String::as_str));
    format!("panicked: {}", text.unwrap_or("(no message)"))
}

fn error_text(error: impl Display) -> String {
    error.to_string()
}

#[cfg(test)]
mod tests {
    use std::convert::Infallible;

    use serde::Deserialize;
    use serde_json::json;
    use serde_json::value::RawValue;
    use tower::service_fn;

    use super::*;

    const TIME_LEFT: Duration = Duration::from_secs(60);

    fn function_error(invocation: Invocation) -> String {
        match invocation {
            Invocation::FunctionError(text) => text,
            other @ (Invocation::Response(_) | Invocation::TimedOut | Invocation::Crashed) => {
                panic!("an error was expected, not {other:?}")
            }
        }
    }

    #[tokio::test]
    async fn a_response_is_its_json() {
        #[derive(Deserialize)]
        struct Event {
            raw: Box<RawValue>,
        }
        let echo = async |event: LambdaEvent<Event>| {
            Ok::<_, Infallible>(json!({ "raw": event.payload.raw.get() }))
        };
        let mut consumer = InProcess::new(service_fn(echo));
        let invocation = consumer.invoke(json!({ "raw": [1, 2] }), TIME_LEFT).await;
        assert_eq!(invocation, Invocation::json(&json!({ "raw": "[1,2]" })));
    }

    #[tokio::test]
    async fn the_context_has_a_fresh_request_id_and_the_deadline() {
        let contexts = async |event: LambdaEvent<Value>| {
            let context = event.context;
            Ok::<_, Infallible>((context.request_id, context.deadline))
        };
        let mut consumer = InProcess::new(service_fn(contexts));
        let mut seen: Vec<(String, u64)> = Vec::new();
        let before = SystemTime::now();
        for _ in 0..2 {
            match consumer.invoke(Value::Null, TIME_LEFT).await {
                Invocation::Response(response) => {
                    seen.push(serde_json::from_slice(&response).unwrap());
                }
                other @ (Invocation::FunctionError(_)
                | Invocation::TimedOut
                | Invocation::Crashed) => panic!("{other:?}"),
            }
        }
        assert_ne!(seen[0].0, seen[1].0);
        let earliest = (before + TIME_LEFT).duration_since(UNIX_EPOCH).unwrap();
        assert!(u128::from(seen[0].1) >= earliest.as_millis());
        let latest = SystemTime::now() + TIME_LEFT;
        let latest = latest.duration_since(UNIX_EPOCH).unwrap();
        assert!(u128::from(seen[1].1) <= latest.as_millis());
    }

    #[tokio::test]
    async fn an_event_of_another_shape_an_error_and_a_panic_are_function_errors() {
        let moody = async |event: LambdaEvent<String>| match event.payload.as_str() {
            "panic" => panic!("no mood"),
            other => Err::<(), _>(format!("no {other}")),
        };
        let mut consumer = InProcess::new(service_fn(moody));
        for (event, text) in [
            (json!("luck"), "no luck"),
            (json!("panic"), "panicked: no mood"),
            (json!(1), "invalid type: integer `1`, expected a string"),
        ] {
            let error = function_error(consumer.invoke(event, TIME_LEFT).await);
            assert!(error.starts_with(text), "{error}");
        }
    }

    /// So a test that fails because the tables are missing says so.
    #[tokio::test]
    async fn the_log_says_why_a_function_failed() {
        let log = tempfile::NamedTempFile::new().unwrap();
        let file = std::sync::Arc::new(log.reopen().unwrap());
        let subscriber = tracing_subscriber::fmt().with_writer(file).finish();
        let _here = crate::log::capture(subscriber);
        let fail = async |_: LambdaEvent<Value>| Err::<(), _>("run the migrations");
        let mut consumer = InProcess::new(service_fn(fail));
        let _ = consumer.invoke(Value::Null, TIME_LEFT).await;
        let text = std::fs::read_to_string(log.path()).unwrap();
        assert!(
            text.contains("the function failed: run the migrations"),
            "{text}"
        );
    }

    #[tokio::test]
    async fn a_service_that_runs_out_of_time_is_dropped() {
        let (sender, dropped) = tokio::sync::oneshot::channel::<()>();
        let mut held = Some(sender);
        let hang = move |_: LambdaEvent<Value>| {
            let held = held.take();
            async move {
                std::future::pending::<()>().await;
                drop(held);
                Ok::<_, Infallible>(())
            }
        };
        let mut consumer = InProcess::new(service_fn(hang));
        let invocation = consumer.invoke(Value::Null, Duration::from_millis(1)).await;
        assert_eq!(invocation, Invocation::TimedOut);
        assert!(dropped.await.is_err());
    }
}
