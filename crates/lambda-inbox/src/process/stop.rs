//! The process is told to stop: by SIGTERM, as containers are, or by Ctrl-C.

use std::process::exit;
use std::sync::LazyLock;
use std::time::Duration;
use tokio::signal::ctrl_c;
use tokio::sync::watch;
use tokio::time::timeout;

/// Like the signals themselves, it concerns the whole process.
static STOPPING: LazyLock<watch::Sender<bool>> = LazyLock::new(|| watch::Sender::new(false));

/// What a shell reports for a program that Ctrl-C has ended.
const INTERRUPTED: i32 = 130;

/// Whether no further message may start.
pub(crate) fn is_stopping() -> bool {
    *STOPPING.borrow()
}

/// Waits, but not longer than until the process is told to stop.
pub(crate) async fn pause(time: Duration) {
    let mut stopping = STOPPING.subscribe();
    let _ = timeout(time, stopping.wait_for(|stopping| *stopping)).await;
}

/// Listens for the signals from now on. The second one ends the process at once, which loses no message either.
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
                    "stopping: running messages end first; a second signal stops at once"
                );
                STOPPING.send_replace(true);
            }
        }
        exit(INTERRUPTED);
    });
    Ok(())
}
