//! Writes metrics to the function's log in CloudWatch's embedded metric format (EMF).
//!
//! CloudWatch extracts the metrics from the log, so no invocation waits for another service, and
//! nothing is lost when the execution environment is frozen after the response.
//!
//! On Lambda, the inbox's metrics are written once per invocation, however you start the runtime:
//!
//! - [`run`](crate::run) installs [`Emf`], which also publishes the metrics that your code records
//!   with the `metrics` 0.24 crate. **Metrics of any other version are silently dropped.**
//! - With another runtime, [`InboxService`](crate::InboxService) writes only the inbox's metrics,
//!   for as long as the process has no recorder.
//! - If you install your own `metrics` 0.24 recorder, it receives the metrics instead.
//!
//! To disable the metrics, and the alarms that depend on them, start `main` with this line:
//!
//! ```
//! lambda_inbox::emf::disable()?;
//! # Ok::<(), lambda_inbox::BoxError>(())
//! ```

// We do not use the tower layer from `metrics_cloudwatch_embedded`, because it panics if a line
// cannot be written and its future is not `Send`. We also avoid the `metrics_cloudwatch` crate,
// because it sends metrics through the AWS SDK in the background.

use lambda_inbox_connect::table::{AWS_LAMBDA_FUNCTION_NAME, AWS_LAMBDA_RUNTIME_API};
use metrics_cloudwatch_embedded::{Builder, Collector};
use serde_json::{Value, json};
use std::collections::BTreeMap;
use std::fmt;
use std::future::Future;
use std::io::Write;
use std::pin::Pin;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::{LazyLock, Mutex, OnceLock, PoisonError};
use std::task::{Context, Poll};
use std::time::SystemTime;
use tower::{Layer, Service};

/// The CloudWatch namespace. Alarms and dashboards refer to it.
const NAMESPACE: &str = "lambda-inbox";
/// Every metric has this dimension, so that two stacks in one account can be told apart.
const FUNCTION_DIMENSION: &str = "function_name";

/// A search string and its replacement, which remove the `consumer` dimension from the collector's
/// output. An alarm knows its function's name but not the consumer name, so it could not specify
/// that dimension. The log line still includes the consumer's name.
const DIMENSION_REPLACEMENT: [&str; 2] =
    [r#"["function_name","consumer"]"#, r#"["function_name"]"#];

/// The metrics are written early once this many of the inbox's histogram values are pending,
/// because a log line holds only 100 values per histogram and the collector drops the rest. The
/// threshold is below 100 to leave room for values that other threads record at the same time.
const PENDING_VALUES_MAX: usize = 80;

/// The process-wide recorder.
static INSTALLED: OnceLock<Emf> = OnceLock::new();
/// The number of histogram values that have been recorded since the metrics were last written.
static PENDING_VALUES: AtomicUsize = AtomicUsize::new(0);
/// The inbox's metrics that no recorder has received, by consumer. The service keeps them here
/// instead of installing a recorder, because the application could then no longer install its own.
static UNRECORDED: Mutex<BTreeMap<String, Values<'static>>> = Mutex::new(BTreeMap::new());

/// Metric values by name: a number, or an array for a histogram.
type Values<'a> = BTreeMap<&'a str, Value>;

/// Writes an invocation's metrics to standard output before the response is sent. It writes one
/// line for each set of labels, or several for a large batch. If you record more than 100 values in
/// one of your own histograms between two writes, the extra values are lost.
///
/// With the `emf` feature, [`run`](crate::run) does this automatically, unless the process has
/// another recorder. If you install this recorder and start the runtime yourself, use it as a tower
/// layer, or call [`Emf::write`].
///
/// Source: Amazon CloudWatch User Guide, "Embedding metrics within logs".
#[derive(Clone, Copy)]
pub struct Emf {
    collector: &'static Collector,
}

impl Emf {
    /// Installs the process's recorder for the [`metrics`] 0.24 facade. From then on, its metrics
    /// are published in the namespace `lambda-inbox`, with `function_name` and their labels as
    /// dimensions. The inbox's own metrics have only the dimension `function_name`.
    ///
    /// # Errors
    /// [`EmfError`] if the process already has another recorder.
    pub fn install() -> Result<Self, EmfError> {
        let function = AWS_LAMBDA_FUNCTION_NAME.in_env().unwrap_or_default();
        let installed = Builder::new()
            .cloudwatch_namespace(NAMESPACE)
            .with_dimension(FUNCTION_DIMENSION, function)
            .init();
        let collector = installed.map_err(|_| EmfError)?;
        Ok(*INSTALLED.get_or_init(|| Self { collector }))
    }

    /// Returns the process's recorder, and installs it if there is none. Returns `None` if a
    /// different recorder is already installed.
    pub(crate) fn get_or_install() -> Option<Self> {
        INSTALLED.get().copied().or_else(|| Self::install().ok())
    }

    /// Writes everything that was counted since the previous call, and the latest value of every
    /// gauge. The layer calls this automatically. Without the layer, call it before you respond,
    /// because the execution environment is frozen afterwards.
    ///
    /// If the metrics cannot be written, a warning is logged and the invocation continues.
    pub fn write(self) {
        PENDING_VALUES.store(0, Ordering::Relaxed);
        let mut lines = Vec::new();
        let result = self.collector.flush(&mut lines).and_then(|()| {
            let [original, replacement] = DIMENSION_REPLACEMENT;
            let lines = String::from_utf8_lossy(&lines).replace(original, replacement);
            // Lock stdout, so that other log output is not interleaved with these lines.
            std::io::stdout().lock().write_all(lines.as_bytes())
        });
        if let Err(error) = result {
            tracing::warn!(%error, "metrics were not written");
        }
    }

    /// Writes only the given values, once. Use this in a function that runs two scheduled jobs,
    /// such as pruning and the outbox relay. [`Self::write`] is unsuitable there, because it
    /// repeats the last value of every gauge. If one job stopped running, the other would keep
    /// publishing the stale values, and the stopped job's alarm would not fire.
    #[doc(hidden)]
    pub fn write_only(values: &[(&str, f64)]) {
        Self::write_for(
            &AWS_LAMBDA_FUNCTION_NAME.in_env().unwrap_or_default(),
            values,
        );
    }

    /// Like [`write_only`](Self::write_only), but on behalf of the function with the given name.
    pub(crate) fn write_for(function: &str, values: &[(&str, f64)]) {
        let values = values.iter().map(|(name, value)| (*name, json!(value)));
        write_line(json!({ FUNCTION_DIMENSION: function }), values.collect());
    }
}

/// Discards the inbox's metrics, and those that your code records with the `metrics` 0.24 crate.
/// It needs no dependency on that crate, and does not affect a recorder of another version.
///
/// # Errors
/// [`EmfError`] if the process already has a recorder, so call this at the start of `main`.
pub fn disable() -> Result<(), EmfError> {
    metrics::set_global_recorder(metrics::NoopRecorder).map_err(|_| EmfError)
}

/// Adds the values and their definitions to `line`, which names the function, and writes it.
fn write_line(mut line: Value, values: Values<'_>) {
    let names: Vec<_> = values.keys().map(|name| json!({ "Name": name })).collect();
    let since_epoch = SystemTime::UNIX_EPOCH.elapsed().unwrap_or_default();
    line["_aws"] = json!({
        "Timestamp": since_epoch.as_secs() * 1000,
        "CloudWatchMetrics": [{ "Namespace": NAMESPACE, "Dimensions": [[FUNCTION_DIMENSION]], "Metrics": names }],
    });
    for (name, value) in values {
        line[name] = value;
    }
    if let Err(error) = writeln!(std::io::stdout().lock(), "{line}") {
        tracing::warn!(%error, "metrics were not written");
    }
}

/// Returns whether a recorder is installed, even if it is a `NoopRecorder`.
///
/// The `metrics` crate has no function for this. Its placeholder is a zero-sized static, whereas an
/// installed recorder is boxed, and a zero-sized box has its alignment as its address.
fn has_recorder() -> bool {
    metrics::with_recorder(|recorder| {
        size_of_val(recorder) > 0 || std::ptr::from_ref(recorder).addr() == align_of_val(recorder)
    })
}

/// On Lambda without a recorder, updates a value for [`write_unrecorded`]. It starts as null.
pub(crate) fn update_unrecorded(name: &'static str, consumer: &str, update: impl Fn(&mut Value)) {
    static ON_LAMBDA: LazyLock<bool> = LazyLock::new(|| AWS_LAMBDA_RUNTIME_API.in_env().is_some());
    if !*ON_LAMBDA || has_recorder() {
        return;
    }
    let mut unrecorded = UNRECORDED.lock().unwrap_or_else(PoisonError::into_inner);
    let values = unrecorded.entry(consumer.to_owned()).or_default();
    let value = values.entry(name).or_default();
    update(value);
    if value.as_array().map_or(0, Vec::len) >= PENDING_VALUES_MAX {
        drop(unrecorded);
        write_unrecorded();
    }
}

/// Writes the metrics that no recorder has received, in the same form as [`Emf::write`].
pub(crate) fn write_unrecorded() {
    let mut unrecorded = UNRECORDED.lock().unwrap_or_else(PoisonError::into_inner);
    while let Some((consumer, values)) = unrecorded.pop_first() {
        let function = AWS_LAMBDA_FUNCTION_NAME.in_env().unwrap_or_default();
        let line = json!({ FUNCTION_DIMENSION: function, "consumer": consumer });
        write_line(line, values);
    }
}

/// Counts one recorded histogram value, and writes the metrics before the collector would start to
/// drop values. Call this after recording each value.
pub(crate) fn count_histogram_value() {
    if let Some(emf) = INSTALLED.get()
        && PENDING_VALUES.fetch_add(1, Ordering::Relaxed) + 1 >= PENDING_VALUES_MAX
    {
        emf.write();
    }
}

impl fmt::Debug for Emf {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Emf").finish_non_exhaustive()
    }
}

impl<S> Layer<S> for Emf {
    type Service = EmfService<S>;

    fn layer(&self, inner: S) -> Self::Service {
        EmfService::new(Some(*self), inner)
    }
}

/// A service wrapped by [`Emf`].
#[derive(Clone, Debug)]
pub struct EmfService<S> {
    /// `None` if the process has another recorder, in which case this service writes nothing.
    emf: Option<Emf>,
    inner: S,
}

impl<S> EmfService<S> {
    pub(crate) fn new(emf: Option<Emf>, inner: S) -> Self {
        Self { emf, inner }
    }
}

impl<S, Request> Service<Request> for EmfService<S>
where
    S: Service<Request>,
    S::Future: Send + 'static,
{
    type Response = S::Response;
    type Error = S::Error;
    type Future = Pin<Box<dyn Future<Output = Result<S::Response, S::Error>> + Send>>;

    fn poll_ready(&mut self, cx: &mut Context<'_>) -> Poll<Result<(), Self::Error>> {
        self.inner.poll_ready(cx)
    }

    fn call(&mut self, request: Request) -> Self::Future {
        let emf = self.emf;
        let future = self.inner.call(request);
        Box::pin(async move {
            let result = future.await;
            if let Some(emf) = emf {
                emf.write();
            }
            result
        })
    }
}

/// Returned if the process already has a metrics recorder.
#[derive(thiserror::Error)]
#[error("the process already has a metrics recorder; install only one")]
#[non_exhaustive]
pub struct EmfError;

lambda_inbox_connect::debug_is_text!(EmfError);
