//! Runs a handler, which may fail, panic or never return. None of these ends the batch.

use futures_util::FutureExt;
use std::any::Any;
use std::future::Future;
use std::panic::{AssertUnwindSafe, catch_unwind};
use tokio::time::{Instant, timeout_at};

/// Why a handler did not succeed.
pub(crate) enum Fault<E> {
    Failed(E),
    Panicked(String),
    Stopped,
}

/// Runs a handler until it ends or its time is up, and then drops it. When the time is up we call `until` again,
/// because fewer messages may wait by then.
pub(crate) async fn supervise<E>(
    until: impl Fn() -> Instant,
    work: impl Future<Output = Result<(), E>>,
) -> Result<(), Fault<E>> {
    let mut work = Box::pin(AssertUnwindSafe(work).catch_unwind());
    let ended = loop {
        let at = until();
        match timeout_at(at, &mut work).await {
            Ok(ended) => break ended,
            Err(_) if until() > at => {}
            Err(_) => match catch_unwind(AssertUnwindSafe(|| drop(work))) {
                Ok(()) => return Err(Fault::Stopped),
                // Something that it holds has panicked in its `Drop`.
                Err(panic) => break Err(panic),
            },
        }
    };
    match ended {
        Ok(handled) => handled.map_err(Fault::Failed),
        Err(panic) => Err(Fault::Panicked(panic_text(&*panic))),
    }
}

fn panic_text(panic: &(dyn Any + Send)) -> String {
    let text = panic.downcast_ref::<&str>().map(|text| (*text).to_owned());
    text.or_else(|| panic.downcast_ref::<String>().cloned())
        .unwrap_or_else(|| "(no text)".to_owned())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn a_panic_while_a_stopped_handler_is_dropped_is_its_own_fault() {
        struct Guard;
        impl Drop for Guard {
            fn drop(&mut self) {
                panic!("not finished");
            }
        }
        let work = async {
            let _guard = Guard;
            std::future::pending::<Result<(), ()>>().await
        };
        let now = Instant::now();
        let ended = supervise(|| now, work).await;
        assert!(matches!(ended, Err(Fault::Panicked(text)) if text == "not finished"));
    }
}
