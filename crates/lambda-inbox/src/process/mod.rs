//! State that applies to the whole process. It lives in statics, because the application's own
//! tower layers may sit between the inbox and the code that feeds it events.

pub(crate) mod connections;
pub(crate) mod log;
#[cfg(feature = "poll")]
pub(crate) mod stop;

use lambda_inbox_connect::table::{AWS_LAMBDA_INITIALIZATION_TYPE, REPORT_BATCH_ITEM_FAILURES};
use lambda_inbox_store::Consumer;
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

/// On Lambda, exits the process unless the deployment declares that the event source mapping has
/// `ReportBatchItemFailures`, without which Lambda deletes failed messages. The event does not
/// reveal that setting, so it must be declared even if the inbox is configured in code.
///
/// Returning an error would not be safe, because a wrapper could turn it into a response. Running
/// the batch and then failing it is not safe either: committed messages would follow a failing one
/// to the DLQ, and a redrive would repeat them under new ids.
pub(crate) fn require_partial_responses(consumer: &Consumer) {
    if AWS_LAMBDA_INITIALIZATION_TYPE.in_env().is_none()
        || REPORT_BATCH_ITEM_FAILURES.in_env().as_deref() == Some("on")
    {
        return;
    }
    let message = format!(
        "no message was processed and the process is exiting, because Lambda might delete failed \
         messages; enable ReportBatchItemFailures on every SQS event source mapping of the \
         function, and then set {REPORT_BATCH_ITEM_FAILURES}=on"
    );
    tracing::error!(consumer = consumer.as_str(), "{message}");
    // The application may have no subscriber, or one that buffers its output.
    eprintln!("ERROR consumer {consumer}: {message}");
    std::process::exit(1);
}

/// Returns the URL of the queue that this process is configured to poll. It is always `None` on
/// Lambda, which has its own poller.
#[cfg(feature = "poll")]
pub(crate) fn queue_url() -> Option<String> {
    use lambda_inbox_connect::table::{AWS_LAMBDA_RUNTIME_API, QUEUE_URL};

    let is_on_lambda = std::env::var_os(AWS_LAMBDA_RUNTIME_API.name).is_some();
    QUEUE_URL.in_env().filter(|_| !is_on_lambda)
}
