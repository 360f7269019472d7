//! Lets a command undo its temporary changes to a queue when the user presses Ctrl-C.

use std::sync::LazyLock;
use tokio::sync::watch::{Receiver, Sender};

/// The exit code that shells report for a command that Ctrl-C has ended.
pub(crate) const EXIT_INTERRUPTED: u8 = 130;

/// Returns a receiver whose value becomes `true` at the first Ctrl-C. The process still exits
/// immediately at a second Ctrl-C, or if no receiver is left.
pub(crate) fn subscribe() -> Receiver<bool> {
    static SENDER: LazyLock<Sender<bool>> = LazyLock::new(|| {
        let sender = Sender::new(false);
        tokio::spawn(listen(sender.clone()));
        sender
    });
    SENDER.subscribe()
}

/// Returns a future that completes if the process is asked to terminate, or its terminal is closed.
/// From this call on, neither ends the process.
#[cfg(unix)]
pub(crate) fn termination() -> std::io::Result<impl Future<Output = ()>> {
    use tokio::signal::unix::{SignalKind, signal};
    let mut terminate = signal(SignalKind::terminate())?;
    let mut hangup = signal(SignalKind::hangup())?;
    Ok(async move {
        tokio::select! {
            _ = terminate.recv() => {}
            _ = hangup.recv() => {}
        }
    })
}

/// Returns a future that completes if the console is closed.
#[cfg(windows)]
pub(crate) fn termination() -> std::io::Result<impl Future<Output = ()>> {
    let mut close = tokio::signal::windows::ctrl_close()?;
    Ok(async move { _ = close.recv().await })
}

async fn listen(sender: Sender<bool>) {
    while tokio::signal::ctrl_c().await.is_ok() {
        if sender.is_closed() || sender.send_replace(true) {
            std::process::exit(EXIT_INTERRUPTED.into());
        }
        eprintln!("Cleaning up. To quit at once, press Ctrl-C again.");
    }
}
