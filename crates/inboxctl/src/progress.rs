//! A spinner that shows that a command is still working. It is drawn only if standard error is a
//! terminal, and never appears on standard output.

use indicatif::ProgressBar;
use std::time::Duration;

/// A spinner with a message, which is erased when this value is dropped.
pub(crate) struct Progress(ProgressBar);

impl Progress {
    pub(crate) fn new(message: &'static str) -> Self {
        let bar = ProgressBar::new_spinner().with_message(message);
        bar.enable_steady_tick(Duration::from_millis(100));
        Self(bar)
    }

    pub(crate) fn set_message(&self, message: String) {
        self.0.set_message(message);
    }
}

impl Drop for Progress {
    fn drop(&mut self) {
        self.0.finish_and_clear();
    }
}
