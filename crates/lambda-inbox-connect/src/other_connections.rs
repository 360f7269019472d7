//! Detects when a handler writes to the database outside its transaction, for example through a
//! second connection pool.
//!
//! sqlx emits a `tracing` event for each statement, and [`Connector`](crate::Connector) disables
//! those events on the inbox's own connections. An event within a handler therefore always comes
//! from another connection.

use std::cell::Cell;
use std::sync::atomic::{AtomicBool, Ordering::Relaxed};
use tracing::field::{Field, Visit};
use tracing::level_filters::STATIC_MAX_LEVEL;
use tracing::subscriber::Interest;
use tracing::{Event, Level, Subscriber, dispatcher};
use tracing_subscriber::filter::dynamic_filter_fn;
use tracing_subscriber::layer::{Context, SubscriberExt};
use tracing_subscriber::{EnvFilter, Layer};

/// The `tracing` target of the warning about a write on another connection.
pub const WARNING_TARGET: &str = "lambda_inbox::other_connections";

/// The target of sqlx's events.
const SQLX_TARGET: &str = "sqlx::query";

const WRITE_COMMANDS: [&str; 5] = ["INSERT", "UPDATE", "DELETE", "MERGE", "TRUNCATE"];

tokio::task_local! {
    /// The SQL command of the current handler's first write on another connection.
    static FIRST_WRITE: Cell<Option<&'static str>>;
}

/// Runs a handler and watches for writes on other connections. If there were any, calls `on_write`
/// afterwards with the first one's SQL command, such as `INSERT`. Writes are only detected if the
/// subscriber has the [`layer`] or comes from [`with_filter`].
pub async fn watch<T>(handler: impl Future<Output = T>, on_write: impl FnOnce(&'static str)) -> T {
    warn_if_statements_are_hidden();
    let watched = async {
        let output = handler.await;
        if let Some(command) = FIRST_WRITE.with(Cell::get) {
            on_write(command);
        }
        output
    };
    FIRST_WRITE.scope(Cell::new(None), watched).await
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
            target: WARNING_TARGET,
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
        let _ = FIRST_WRITE.try_with(|first| event.record(&mut WriteVisitor(first)));
        self.filter.enabled(event.metadata(), context)
    }
}

/// A visitor that stores the command of the first write in the cell.
struct WriteVisitor<'a>(&'a Cell<Option<&'static str>>);

impl Visit for WriteVisitor<'_> {
    /// Checks the fields that contain SQL. sqlx puts a statement's first four words into `summary`,
    /// and the whole of a longer statement into `db.statement`.
    fn record_str(&mut self, field: &Field, sql: &str) {
        if matches!(field.name(), "summary" | "db.statement") && self.0.get().is_none() {
            self.0.set(write_command(sql));
        }
    }

    fn record_debug(&mut self, _: &Field, _: &dyn std::fmt::Debug) {}
}

/// Returns the SQL command, such as `INSERT`, if the statement or one of its CTEs modifies data.
fn write_command(sql: &str) -> Option<&'static str> {
    let lines: Vec<_> = sql
        .lines()
        .filter(|line| !line.trim_start().starts_with("--"))
        .collect();
    let sql = lines.join(" ");
    let first_word = |text: &str| text.split_whitespace().next().map(str::to_ascii_uppercase);
    let leading_write = |text: &str| {
        let word = first_word(text)?;
        WRITE_COMMANDS.into_iter().find(|command| *command == word)
    };
    match first_word(&sql)?.as_str() {
        "WITH" => sql.split(['(', ')']).find_map(leading_write),
        _ => leading_write(&sql),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_command_that_writes_counts() {
        for (sql, expected) in [
            (
                "\n  -- Restocks.\r\n  update stock SET n = 1",
                Some("UPDATE"),
            ),
            (
                "WITH gone AS (DELETE FROM cart RETURNING id) TABLE gone",
                Some("DELETE"),
            ),
            (
                "WITH one AS (SELECT 1) INSERT INTO sale TABLE one",
                Some("INSERT"),
            ),
            ("WITH one AS (SELECT FROM stock FOR UPDATE) TABLE one", None),
            ("SELECT updated FROM stock", None),
            ("", None),
        ] {
            assert_eq!(write_command(sql), expected, "{sql}");
        }
    }
}
