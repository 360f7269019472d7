//! Detects when a handler writes to the database outside its transaction, for example through a
//! second connection pool.
//!
//! sqlx emits a `tracing` event for each statement, and [`Connector`](crate::Connector) disables
//! those events on the inbox's own connections. An event within a handler therefore always comes
//! from another connection.
//!
//! sqlx emits the event after the write, which has usually committed by then. Failing the message
//! would repeat the write with each delivery, so the inbox lets that message commit, and stops
//! calling the handler instead.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering::Relaxed};
use tracing::field::{Field, Visit};
use tracing::level_filters::STATIC_MAX_LEVEL;
use tracing::subscriber::Interest;
use tracing::{Event, Level, Subscriber, dispatcher};
use tracing_subscriber::filter::dynamic_filter_fn;
use tracing_subscriber::layer::{Context, SubscriberExt};
use tracing_subscriber::{EnvFilter, Layer};

/// Describes a write on another connection, and its remedies.
pub const WRITE_ERROR: &str = "the handler has written through a connection other than tx, such as \
     one from a pool, and that write HAPPENS AGAIN with each retry, so this process no longer runs \
     the handler: write through tx, or if the write may be repeated, wrap it in \
     lambda_inbox::outside";

/// The target of sqlx's events.
const SQLX_TARGET: &str = "sqlx::query";

const WRITE_COMMANDS: [&str; 5] = ["INSERT", "UPDATE", "DELETE", "MERGE", "TRUNCATE"];

tokio::task_local! {
    /// The flag of the running handler, or `None` within [`outside`].
    static HANDLER: Option<Arc<AtomicBool>>;
    /// The flag of the test kit's invocation.
    static TEST: Arc<AtomicBool>;
}

/// Runs a handler, and sets `has_written` as soon as it writes on another connection. Writes are
/// only detected if the subscriber has the [`layer`] or comes from [`with_filter`].
pub async fn watch<T>(handler: impl Future<Output = T>, has_written: &Arc<AtomicBool>) -> T {
    warn_if_statements_are_hidden();
    HANDLER.scope(Some(Arc::clone(has_written)), handler).await
}

/// Runs a test's invocation, and also returns whether a handler wrote on another connection.
pub async fn watch_test<T>(invocation: impl Future<Output = T>) -> (T, bool) {
    let has_written = Arc::<AtomicBool>::default();
    let output = TEST.scope(Arc::clone(&has_written), invocation).await;
    (output, has_written.load(Relaxed))
}

/// Returns whether the caller is in a handler, and not within [`outside`].
pub fn is_watched() -> bool {
    HANDLER.try_with(Option::is_some).unwrap_or(false)
}

/// Lets `work` write through a connection other than the handler's, for example to keep a record of
/// a failed attempt. **These writes survive a rollback, and are repeated with each retry.**
///
/// ```
/// # mod lambda_inbox { pub use lambda_inbox_connect::other_connections::outside; pub use ::sqlx; }
/// use lambda_inbox::{outside, sqlx};
///
/// async fn note_attempt(pool: &sqlx::PgPool, order: i64) -> sqlx::Result<()> {
///     let insert = sqlx::query("INSERT INTO attempt (order_id) VALUES ($1)").bind(order);
///     outside(insert.execute(pool)).await?;
///     Ok(())
/// }
/// ```
///
/// Without `outside`, such a write stops the handler: its message may still commit, but the process
/// fails all later messages. The other connection cannot see the message's writes, and blocks if it
/// updates a row that the message has changed. Outside of a handler, this only awaits `work`.
pub async fn outside<T>(work: impl Future<Output = T>) -> T {
    HANDLER.scope(None, work).await
}

/// Adds `filter` and write detection to `subscriber`, which must accept all levels and have no
/// per-layer filters.
pub fn with_filter(
    subscriber: impl Subscriber + Send + Sync,
    filter: EnvFilter,
) -> impl Subscriber + Send + Sync {
    subscriber.with(detecting_filter(filter))
}

/// Returns a layer that applies `filter` and detects writes. Unlike [`with_filter`], it also works
/// in a subscriber that has per-layer filters.
///
/// There is one limitation. If `filter` has a span directive such as `[refund]=info`, the per-layer
/// filters may miss a span that directly follows an sqlx event that `filter` discards.
pub fn layer<S: Subscriber>(filter: EnvFilter) -> impl Layer<S> {
    // When `WriteDetector` discards an event, per-layer filters are left with a stale decision,
    // which they could apply to the next event or span. `Interest::sometimes` prevents this by
    // forcing them to evaluate every event and span. However, spans need `Interest::always` if
    // `filter` has a span directive such as `[refund]=info`. Otherwise `EnvFilter` would not enable
    // a DEBUG span named `refund`.
    let has_span_directive = filter.to_string().contains('[');
    let reevaluate = dynamic_filter_fn(|_, _| true).with_callsite_filter(move |metadata| {
        if has_span_directive && metadata.is_span() {
            Interest::always()
        } else {
            Interest::sometimes()
        }
    });
    reevaluate.and_then(detecting_filter(filter))
}

/// Returns a layer that filters like `filter`, but inspects sqlx's events before it discards them.
fn detecting_filter<S: Subscriber>(filter: EnvFilter) -> impl Layer<S> {
    let sqlx_directive = format!("{SQLX_TARGET}=trace").parse().unwrap_or_default();
    let filter_with_sqlx = filter.clone().add_directive(sqlx_directive);
    let is_visibility_checked = AtomicBool::new(false);
    WriteDetector {
        filter,
        is_visibility_checked,
    }
    .and_then(filter_with_sqlx)
}

/// Warns once if the subscriber has the [`layer`], but another filter hides sqlx's events from it.
fn warn_if_statements_are_hidden() {
    let needs_check = dispatcher::get_default(|subscriber| {
        let detector = subscriber.downcast_ref::<WriteDetector>();
        detector.is_some_and(|detector| !detector.is_visibility_checked.swap(true, Relaxed))
    });
    let is_debug_compiled_in = Level::DEBUG <= STATIC_MAX_LEVEL;
    if needs_check && is_debug_compiled_in && !tracing::enabled!(target: SQLX_TARGET, Level::DEBUG)
    {
        tracing::warn!(
            target: "lambda_inbox::other_connections",
            "another filter hides sqlx's statements from second_pool_layer, so writes through a \
             pool are not detected: add the layer to tracing_subscriber::registry(), and pass \
             your filter only to the layer"
        );
    }
}

/// A layer that checks sqlx's events for writes, and then applies the user's filter to them.
struct WriteDetector {
    /// A copy of the user's filter. It is not notified of spans, so its span directives never
    /// match.
    filter: EnvFilter,
    /// Whether [`warn_if_statements_are_hidden`] has already run for this subscriber.
    is_visibility_checked: AtomicBool,
}

impl<S: Subscriber> Layer<S> for WriteDetector {
    fn event_enabled(&self, event: &Event<'_>, context: Context<'_, S>) -> bool {
        if event.metadata().target() != SQLX_TARGET {
            return true;
        }
        // Outside of a handler, the task-local is not set and there is nothing to record.
        let _ = HANDLER.try_with(|flag| {
            flag.as_ref()
                .map(|flag| event.record(&mut WriteVisitor(flag)))
        });
        self.filter.enabled(event.metadata(), context)
    }
}

/// A visitor that sets the handler's flag, and the test's, if the statement is a write.
struct WriteVisitor<'a>(&'a AtomicBool);

impl Visit for WriteVisitor<'_> {
    /// Checks the fields that contain SQL. sqlx puts a statement's first four words into `summary`,
    /// and the whole of a longer statement into `db.statement`.
    fn record_str(&mut self, field: &Field, sql: &str) {
        if matches!(field.name(), "summary" | "db.statement") && is_write(sql) {
            self.0.store(true, Relaxed);
            let _ = TEST.try_with(|flag| flag.store(true, Relaxed));
        }
    }

    fn record_debug(&mut self, _: &Field, _: &dyn std::fmt::Debug) {}
}

/// Returns whether the statement or one of its CTEs modifies data.
fn is_write(sql: &str) -> bool {
    // Remove line comments and strings, whose words are not commands.
    let lines: Vec<_> = sql
        .lines()
        .filter_map(|line| line.split("--").next())
        .collect();
    let sql: String = lines.join(" ").split('\'').step_by(2).collect();
    let starts_with = |text: &str, commands: &[&str]| {
        let word = text.split_whitespace().next().unwrap_or_default();
        commands
            .iter()
            .any(|command| command.eq_ignore_ascii_case(word))
    };
    let starts_with_write = |text: &str| starts_with(text, &WRITE_COMMANDS);
    starts_with_write(&sql)
        || (starts_with(&sql, &["WITH"]) && sql.split(['(', ')']).any(starts_with_write))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_command_that_writes_counts() {
        for (sql, expected) in [
            ("\n  -- Restocks.\r\n  update stock SET n = 1", true),
            (
                "WITH gone AS (DELETE FROM cart RETURNING id) TABLE gone",
                true,
            ),
            ("WITH one AS (SELECT 'a') INSERT INTO sale TABLE one", true),
            (
                "WITH one AS (SELECT FROM stock FOR UPDATE) TABLE one",
                false,
            ),
            (
                "WITH one AS (SELECT 'Lamp (update pending)') TABLE one",
                false,
            ),
            (
                "WITH one AS (SELECT 1) -- (Delete this later.)\nTABLE one",
                false,
            ),
            ("SELECT updated FROM stock", false),
            ("", false),
        ] {
            assert_eq!(is_write(sql), expected, "{sql}");
        }
    }
}
