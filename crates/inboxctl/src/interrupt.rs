//! Lets a redrive make its messages visible again when the user presses Ctrl-C.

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

async fn listen(sender: Sender<bool>) {
    while tokio::signal::ctrl_c().await.is_ok() {
        if sender.is_closed() || sender.send_replace(true) {
            std::process::exit(EXIT_INTERRUPTED.into());
        }
        eprintln!("Making the messages visible again. To quit at once, press Ctrl-C again.");
    }
}
