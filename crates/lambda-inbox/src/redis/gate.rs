//! Ensures that a finished message's *mark* (the command that marks it as done) is sent before
//! another handler can block the thread.
//!
//! All handlers of a batch run in one task, and the Redis client writes its commands in another
//! task, possibly on the same thread. If a handler blocked that thread before the commands were
//! written, the messages that had already finished would remain unmarked, and would run again.

use futures_util::{pending, poll};
use std::pin::pin;
use std::task::Poll;
use tokio::sync::Mutex;
use tokio::task::yield_now;

/// A lock that a handler must hold while it is polled.
#[derive(Default)]
pub(super) struct HandlerGate(Mutex<()>);

impl HandlerGate {
    /// Runs a handler, and returns its output together with a future that releases the lock.
    ///
    /// The other handlers are suspended until that future is awaited. It yields once, which lets
    /// the client's task write the mark, and does not wait for the server's reply.
    pub(super) async fn run<T>(
        &self,
        handler: impl Future<Output = T>,
    ) -> (T, impl Future<Output = ()>) {
        let mut handler = pin!(handler);
        loop {
            let guard = self.0.lock().await;
            if let Poll::Ready(output) = poll!(&mut handler) {
                let release_lock = async move {
                    yield_now().await;
                    drop(guard);
                };
                return (output, release_lock);
            }
            drop(guard);
            pending!();
        }
    }
}
