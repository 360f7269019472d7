//! Sends a message's mark before another handler can block the thread.
//!
//! All handlers of a batch run in one task, and the client writes its commands in another, perhaps on the same thread. If a
//! handler blocked that thread first, its finished neighbours would stay unmarked, and run again.

use futures_util::{pending, poll};
use std::pin::pin;
use std::task::Poll;
use tokio::sync::Mutex;
use tokio::task::yield_now;

/// A handler is polled only while it has the floor.
#[derive(Default)]
pub(super) struct Floor(Mutex<()>);

impl Floor {
    /// Runs a handler. The others then pause until the second result is awaited, which lets the client's task write. They do
    /// not wait for the server's answer.
    pub(super) async fn run<T>(
        &self,
        handler: impl Future<Output = T>,
    ) -> (T, impl Future<Output = ()>) {
        let mut handler = pin!(handler);
        loop {
            let floor = self.0.lock().await;
            if let Poll::Ready(ended) = poll!(&mut handler) {
                let pause = async move {
                    yield_now().await;
                    drop(floor);
                };
                return (ended, pause);
            }
            drop(floor);
            pending!();
        }
    }
}
