//! The destinations for a function's output. For example, a test collects the output, a demo shows
//! it, and a benchmark discards it.

use std::fs::OpenOptions;
use std::path::PathBuf;
use std::process::Stdio;
use std::sync::{Arc, Mutex, PoisonError};

use tokio::io::{AsyncBufReadExt, AsyncRead, BufReader};
use tokio::sync::Notify;

/// The destination of the function's standard output or standard error.
#[derive(Clone, Debug)]
pub enum Sink {
    /// Writes to the corresponding stream of the current process.
    Inherit,
    /// Discards the output.
    Null,
    /// Appends to a file, which is created if it does not exist.
    File(PathBuf),
    /// Collects the lines in memory.
    Lines(Lines),
}

impl Sink {
    pub(super) fn stdio(&self) -> std::io::Result<Stdio> {
        match self {
            Self::Inherit => Ok(Stdio::inherit()),
            Self::Null => Ok(Stdio::null()),
            Self::File(path) => {
                let file = OpenOptions::new().create(true).append(true).open(path)?;
                Ok(file.into())
            }
            Self::Lines(_) => Ok(Stdio::piped()),
        }
    }

    /// Starts a task that collects the lines of `stream`, if this sink is [`Sink::Lines`].
    pub(super) fn collect(&self, stream: Option<impl AsyncRead + Unpin + Send + 'static>) {
        let (Self::Lines(lines), Some(stream)) = (self, stream) else {
            return;
        };
        let lines = lines.clone();
        // The task ends when the pipe closes, which happens once all processes that write to it
        // have exited.
        tokio::spawn(async move {
            let mut stream = BufReader::new(stream).split(b'\n');
            while let Ok(Some(line)) = stream.next_segment().await {
                lines.push(String::from_utf8_lossy(&line).trim_end_matches('\r'));
            }
        });
    }
}

/// The lines that a process has written. Clones share the same buffer.
#[derive(Clone, Debug, Default)]
pub struct Lines {
    shared: Arc<Shared>,
}

#[derive(Debug, Default)]
struct Shared {
    lines: Mutex<Vec<String>>,
    line_added: Notify,
}

impl Lines {
    /// Returns all lines so far, oldest first, including those from before a restart.
    pub fn all(&self) -> Vec<String> {
        self.lock().clone()
    }

    /// Waits for a line that contains `text` and returns it. Lines that were written before the
    /// call also match.
    ///
    /// It waits forever if no line matches, so wrap it in a timeout. This method is cancel safe.
    pub async fn line_with(&self, text: &str) -> String {
        loop {
            // Register for the notification before searching, so that a line that arrives in
            // between is not missed.
            let line_added = self.shared.line_added.notified();
            let found = self.lock().iter().find(|line| line.contains(text)).cloned();
            if let Some(line) = found {
                return line;
            }
            line_added.await;
        }
    }

    fn push(&self, line: &str) {
        self.lock().push(line.to_owned());
        self.shared.line_added.notify_waiters();
    }

    fn lock(&self) -> std::sync::MutexGuard<'_, Vec<String>> {
        self.shared
            .lines
            .lock()
            .unwrap_or_else(PoisonError::into_inner)
    }
}
