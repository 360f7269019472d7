//! What holds for the whole process. It is in statics, because the user's own layers may hide the inbox from its host.

pub(crate) mod connections;
pub(crate) mod log;
#[cfg(feature = "poll")]
pub(crate) mod stop;

use std::sync::atomic::{AtomicBool, Ordering::Relaxed};

static RUNS_A_FILE: AtomicBool = AtomicBool::new(false);

/// Whether the event is from a file. Outcomes are then printed for a person, instead of logged.
pub(crate) fn runs_event_file() -> bool {
    RUNS_A_FILE.load(Relaxed)
}

pub(crate) fn begin_event_file() {
    RUNS_A_FILE.store(true, Relaxed);
}

/// The queue that this process polls. `None` on Lambda, which has a poller of its own.
#[cfg(feature = "poll")]
pub(crate) fn queue_url() -> Option<String> {
    use lambda_inbox_connect::table::{AWS_LAMBDA_RUNTIME_API, QUEUE_URL};

    let is_on_lambda = std::env::var_os(AWS_LAMBDA_RUNTIME_API.name).is_some();
    QUEUE_URL.in_env().filter(|_| !is_on_lambda)
}
