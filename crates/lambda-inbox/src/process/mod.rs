//! State that applies to the whole process. It lives in statics, because the application's own
//! tower layers may sit between the inbox and the code that feeds it events.

pub(crate) mod connections;
pub(crate) mod log;
#[cfg(feature = "poll")]
pub(crate) mod stop;

use std::sync::atomic::{AtomicBool, Ordering::Relaxed};

static EVENT_FILE_MODE: AtomicBool = AtomicBool::new(false);

/// Returns whether the event is read from a file. Outcomes are then printed instead of logged.
pub(crate) fn is_event_file_mode() -> bool {
    EVENT_FILE_MODE.load(Relaxed)
}

/// Makes [`is_event_file_mode`] return `true` for the rest of the process's life.
pub(crate) fn enable_event_file_mode() {
    EVENT_FILE_MODE.store(true, Relaxed);
}

/// Returns the URL of the queue that this process is configured to poll. It is always `None` on
/// Lambda, which has its own poller.
#[cfg(feature = "poll")]
pub(crate) fn queue_url() -> Option<String> {
    use lambda_inbox_connect::table::{AWS_LAMBDA_RUNTIME_API, QUEUE_URL};

    let is_on_lambda = std::env::var_os(AWS_LAMBDA_RUNTIME_API.name).is_some();
    QUEUE_URL.in_env().filter(|_| !is_on_lambda)
}
