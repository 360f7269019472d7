//! Captures one test's log while other tests run in the same process. This module is for this
//! project's own tests and is not stable.

use std::sync::LazyLock;

use tracing::dispatcher::DefaultGuard;
use tracing::level_filters::LevelFilter;
use tracing::{Dispatch, Subscriber};
use tracing_subscriber::layer::SubscriberExt;

/// Sends this thread's log to `subscriber` until the guard is dropped.
pub fn capture(subscriber: impl Subscriber + Send + Sync) -> DefaultGuard {
    tracing::dispatcher::set_default(&dispatch(subscriber))
}

/// Registers a subscriber that will not be the global one.
///
/// While only one subscriber exists, `tracing` asks the thread that first reaches a log statement
/// whether it is enabled, and caches the answer for all threads. Another test could then disable
/// the statement, so this keeps a second subscriber alive.
pub(crate) fn dispatch(subscriber: impl Subscriber + Send + Sync) -> Dispatch {
    static SECOND: LazyLock<Dispatch> =
        LazyLock::new(|| Dispatch::new(tracing_subscriber::registry().with(LevelFilter::OFF)));
    LazyLock::force(&SECOND);
    Dispatch::new(subscriber)
}
