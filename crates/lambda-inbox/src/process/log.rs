//! Sets up logging for the process.

use lambda_inbox_connect::other_connections;
use lambda_inbox_connect::table::{AWS_LAMBDA_LOG_LEVEL, RUST_LOG};
use tracing::level_filters::LevelFilter;
use tracing::{Level, Metadata, Subscriber};
use tracing_subscriber::filter::filter_fn;
use tracing_subscriber::layer::SubscriberExt;
use tracing_subscriber::util::SubscriberInitExt;
use tracing_subscriber::{EnvFilter, Layer};

/// Installs a `tracing` subscriber that writes JSON lines to standard output, unless the process
/// already has one. The level is read from `AWS_LAMBDA_LOG_LEVEL` or else from `RUST_LOG`, and
/// defaults to `info`. A filter such as `shop=debug` keeps other crates' warnings, unless it has a
/// level for them, as in `error,shop=debug`. [`run`](crate::run) calls this.
///
/// This subscriber includes [`second_pool_layer`].
///
/// Each line has a timestamp, because Lambda treats a line without one as INFO, and drops it if the
/// function's level is above that (AWS Lambda Developer Guide, "Log-level filtering").
///
/// The inbox's two spans add about 700 bytes to each line that a handler logs. To omit them, set
/// `RUST_LOG=info,lambda_inbox::batch::span=off`. Your own lines then lose their `message_id`, and
/// your traces lose the spans. With Lambda's JSON log format, which sets `AWS_LAMBDA_LOG_LEVEL`,
/// that needs your own subscriber. If you export traces, give that subscriber
/// `.json().with_span_list(false)` instead, which also omits the request ID.
pub fn install_log() {
    let level = AWS_LAMBDA_LOG_LEVEL.in_env().or_else(|| RUST_LOG.in_env());
    let level = level.as_deref().unwrap_or(RUST_LOG.default);
    if subscriber(level).try_init().is_err() {
        tracing::debug!("a tracing subscriber is already installed");
    }
}

/// Returns a layer to add to your own `tracing` subscriber. It lets the inbox detect a handler that
/// writes through an sqlx connection other than its own, without [`outside`](crate::outside). That
/// message may still commit, but the process fails all later ones before their handler runs.
///
/// [`run`](crate::run) adds the layer to its own subscriber. `docs/guide/rust.md` lists the
/// subscribers with which the detection works. In yours, add the layer in place of your filter:
///
/// ```
/// use tracing_subscriber::{EnvFilter, fmt, prelude::*};
///
/// tracing_subscriber::registry()
///     .with(fmt::layer())
///     .with(lambda_inbox::second_pool_layer(EnvFilter::new("info")))
///     .init();
/// ```
///
/// The layer reads sqlx's DEBUG events before it applies `filter`, so they stay out of your log
/// unless `filter` enables them. A span directive such as `[checkout]=debug` does not enable them;
/// use `sqlx::query=debug`. **Your filters must allow `lambda_inbox=info`**, or they hide the
/// inbox's messages.
///
/// Any other global filter, such as the default level of `tracing_subscriber::fmt()`, can hide
/// sqlx's events from the layer. The inbox then logs a warning that explains the fix, provided that
/// your filters allow it. If each layer has its own `.with_filter(..)`, keep those and add
/// `.with(second_pool_layer(EnvFilter::new("trace")))`.
///
/// The layer misses a write if the pool's statement logging is disabled, a `max_level` feature of
/// `tracing` has removed DEBUG events, or a spawned task writes. It also misses COPY, SQL functions
/// that write, and statements that begin with a block comment or BEGIN.
pub fn second_pool_layer<S: Subscriber>(filter: EnvFilter) -> impl Layer<S> {
    other_connections::layer(filter)
}

fn subscriber(level: &str) -> impl Subscriber + Send + Sync + use<> {
    let filter = EnvFilter::builder()
        .with_default_directive(LevelFilter::INFO.into())
        .parse_lossy(filter_directives(level));
    let subscriber = tracing_subscriber::fmt()
        .json()
        // The list of spans already includes the current one.
        .with_current_span(false)
        .with_max_level(LevelFilter::TRACE)
        .finish()
        .with(filter_fn(|metadata| !may_contain_bodies(metadata)));
    other_connections::with_filter(subscriber, add_own_directives(filter))
}

/// Converts a log level into filter directives.
///
/// If a filter names only modules, `tracing` logs nothing from any other, which would hide failed
/// messages. It also treats an unknown word as a module. So this function translates the level names
/// that Lambda and other languages use, and keeps warnings enabled unless the filter has a level.
fn filter_directives(level: &str) -> String {
    let is_level = |part: &str| !part.is_empty() && part.parse::<LevelFilter>().is_ok();
    match &*level.to_ascii_lowercase() {
        "fatal" | "critical" => "error".to_owned(),
        "warning" => "warn".to_owned(),
        filter if filter.split(',').any(is_level) => level.to_owned(),
        _ => format!("warn,{level}"),
    }
}

/// Returns whether this is TRACE output of lambda_runtime or the AWS SDK, which includes whole
/// events and responses.
fn may_contain_bodies(metadata: &Metadata<'_>) -> bool {
    let crates = [
        "lambda_runtime",
        "aws_runtime",
        "aws_sigv4",
        "aws_smithy_runtime",
    ];
    *metadata.level() == Level::TRACE
        && crates
            .iter()
            .any(|name| metadata.target().starts_with(name))
}

/// Keeps the runtime's errors and its span with the request ID, even if the filter names only other
/// crates. Also suppresses the warnings of aws_config, which only repeat the inbox's own errors.
fn add_own_directives(filter: EnvFilter) -> EnvFilter {
    let level = filter.max_level_hint().unwrap_or(LevelFilter::INFO);
    let runtime = format!("lambda_runtime::layers={}", level.min(LevelFilter::INFO));
    let directives = [&runtime, "aws_config=error"].into_iter();
    let directives = directives.filter_map(|text| text.parse().ok());
    directives.fold(filter, EnvFilter::add_directive)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_sdk_logs_at_debug_only_on_request_and_never_at_trace() {
        use tracing::enabled;
        for (level, has_debug) in [
            ("shop=trace", false),
            ("info,shop=debug", false),
            ("trace", true),
            ("warn,aws_smithy_runtime::client=trace", true),
        ] {
            let _here = lambda_inbox_testkit::log::capture(subscriber(level));
            const SDK: &str = "aws_smithy_runtime::client";
            assert_eq!(enabled!(target: SDK, Level::DEBUG), has_debug, "{level}");
            assert!(!enabled!(target: SDK, Level::TRACE), "{level}");
            assert!(enabled!(target: "lambda_runtime::layers::trace", Level::INFO));
        }
    }

    #[test]
    fn a_filter_without_a_known_level_keeps_the_warnings() {
        for (level, warns) in [
            ("WARNING", true),
            ("verbose", true),
            ("shop=info", true),
            ("shop=info,sqlx=debug,", true),
            ("shop=info,error", false),
            ("lambda_inbox=off", false),
            ("fatal", false),
            ("off", false),
        ] {
            let log = tracing_subscriber::fmt()
                .with_env_filter(filter_directives(level))
                .finish();
            let _here = lambda_inbox_testkit::log::capture(log);
            let is_on = tracing::enabled!(tracing::Level::WARN);
            assert_eq!(is_on, warns, "{level}");
        }
    }
}
