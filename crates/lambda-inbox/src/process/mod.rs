//! State that applies to the whole process. It lives in statics, because the application's own
//! tower layers may sit between the inbox and the code that feeds it events.

pub(crate) mod connections;
pub(crate) mod log;
#[cfg(feature = "poll")]
pub(crate) mod stop;

use lambda_inbox_connect::table::{AWS_LAMBDA_INITIALIZATION_TYPE, REPORT_BATCH_ITEM_FAILURES};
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

/// Returns whether a response may list failed SQS messages. Lambda ignores that list and deletes
/// them unless the event source mapping has `ReportBatchItemFailures`. The event does not reveal
/// that setting, so the deployment must declare it, even if the inbox is configured in code.
pub(crate) fn may_report_failures() -> bool {
    AWS_LAMBDA_INITIALIZATION_TYPE.in_env().is_none()
        || REPORT_BATCH_ITEM_FAILURES.in_env().as_deref() == Some("on")
}

/// Returns the URL of the queue that this process is configured to poll. It is always `None` on
/// Lambda, which has its own poller.
#[cfg(feature = "poll")]
pub(crate) fn queue_url() -> Option<String> {
    use lambda_inbox_connect::table::{AWS_LAMBDA_RUNTIME_API, QUEUE_URL};

    let is_on_lambda = std::env::var_os(AWS_LAMBDA_RUNTIME_API.name).is_some();
    QUEUE_URL.in_env().filter(|_| !is_on_lambda)
}
