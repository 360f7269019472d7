//! Handles requests to stop the process: SIGTERM, which container runtimes send, and Ctrl-C.

use std::process::exit;
use std::sync::LazyLock;
use std::time::Duration;
use tokio::signal::ctrl_c;
use tokio::sync::watch;
use tokio::time::timeout;

/// Whether a stop signal has arrived. This is a static, because signals apply to the whole process.
static STOPPING: LazyLock<watch::Sender<bool>> = LazyLock::new(|| watch::Sender::new(false));

/// The exit code that a shell reports for a process that was ended by Ctrl-C.
const EXIT_CODE_INTERRUPTED: i32 = 130;

/// Returns whether the process has been asked to stop, in which case it must not start any more
/// messages.
pub(crate) fn is_stopping() -> bool {
    *STOPPING.borrow()
}

/// Sleeps for `duration`, but returns early if the process is asked to stop.
pub(crate) async fn sleep_unless_stopping(duration: Duration) {
    let mut stopping = STOPPING.subscribe();
    let _ = timeout(duration, stopping.wait_for(|stopping| *stopping)).await;
}

/// Starts listening for the signals. The first signal begins a graceful stop. A second one exits
/// the process immediately, which is also safe: no message is lost.
pub(crate) fn listen() -> std::io::Result<()> {
    #[cfg(unix)]
    let mut terminated = {
        use tokio::signal::unix::{SignalKind, signal};
        signal(SignalKind::terminate())?
    };
    tokio::spawn(async move {
        for is_first in [true, false] {
            #[cfg(unix)]
            tokio::select! {
                _ = ctrl_c() => {}
                _ = terminated.recv() => {}
            }
            #[cfg(not(unix))]
            let _ = ctrl_c().await;
            if is_first {
                tracing::info!(
                    "stopping: waiting for running handlers to finish; send a second signal to \
                     exit immediately"
                );
                STOPPING.send_replace(true);
            }
        }
        exit(EXIT_CODE_INTERRUPTED);
    });
    Ok(())
}
