//! A function that exports its spans through lambda_runtime's OpenTelemetry layer.
//!
//! Enable the `otel` feature of lambda-inbox, `opentelemetry` of lambda_runtime and `util` of tower.

use lambda_inbox::{BoxError, InboxService};
use lambda_runtime::Runtime;
use lambda_runtime::layers::{OpenTelemetryFaasTrigger, OpenTelemetryLayer};
use opentelemetry::trace::TracerProvider;
use opentelemetry_sdk::trace::SdkTracerProvider;
use tower::ServiceExt;
use tracing_subscriber::{EnvFilter, fmt, prelude::*};

/// Replaces `lambda_inbox::run`. Create the provider with
/// `SdkTracerProvider::builder().with_batch_exporter(exporter).build()`.
///
/// A flush blocks its thread, so an exporter that runs on tokio needs the multi-threaded runtime.
/// The OpenTelemetry layer does not support `run_concurrent`, so invocations run one at a time.
///
/// # Errors
/// Fails if the Runtime API is unreachable.
pub async fn run(service: InboxService, provider: SdkTracerProvider) -> Result<(), BoxError> {
    tracing_subscriber::registry()
        .with(fmt::layer().json().with_current_span(false))
        .with(tracing_opentelemetry::layer().with_tracer(provider.tracer("sales")))
        .with(lambda_inbox::second_pool_layer(EnvFilter::new("info")))
        .init();
    let flush = || {
        if let Err(error) = provider.force_flush() {
            tracing::warn!(%error, "spans were not exported");
        }
    };
    // Exports the inbox's and the handler's spans before the response.
    let service = service.map_result(|result| {
        flush();
        result
    });
    // The invocation's span includes the response. This layer exports it before the runtime asks
    // for the next event, which is when Lambda freezes the process.
    let layer = OpenTelemetryLayer::new(flush).with_trigger(OpenTelemetryFaasTrigger::PubSub);
    Runtime::new(service).layer(layer).run().await
}
