//! Faults that trigger when a client sends a byte pattern, and handles that let a test observe
//! them.

use std::sync::{Arc, Mutex, PoisonError};

use tokio::sync::watch;

/// The action that the proxy takes on the data that matches a pattern.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Action {
    /// Closes the connection without forwarding the data.
    Cut,
    /// Forwards the data, discards the server's reply, and closes the connection.
    LoseReply,
    /// Holds back the data until the test releases it.
    Hold,
}

/// The state of a fault.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Phase {
    Armed,
    Fired,
    /// The test has released or dropped its `Hold`. Other faults never reach this state.
    Released,
}

/// A handle to a fault that was set on a [`Proxy`](super::Proxy). Dropping the handle does not
/// cancel the fault.
#[derive(Clone, Debug)]
pub struct Trigger {
    phase: Arc<watch::Sender<Phase>>,
}

impl Trigger {
    /// Returns whether the fault has triggered.
    pub fn fired(&self) -> bool {
        *self.phase.borrow() != Phase::Armed
    }

    /// Waits until the fault triggers, without a timeout. This method is cancel safe.
    pub async fn wait(&self) {
        self.wait_for_phase(|phase| phase != Phase::Armed).await;
    }

    pub(super) fn fire(&self) {
        self.phase.send_if_modified(|phase| {
            let armed = *phase == Phase::Armed;
            if armed {
                *phase = Phase::Fired;
            }
            armed
        });
    }

    pub(super) async fn wait_for_release(&self) {
        self.wait_for_phase(|phase| phase == Phase::Released).await;
    }

    fn is_released(&self) -> bool {
        *self.phase.borrow() == Phase::Released
    }

    async fn wait_for_phase(&self, is_wanted: impl Fn(Phase) -> bool) {
        // This cannot fail, because `self` keeps the sender alive.
        let _ = self
            .phase
            .subscribe()
            .wait_for(|phase| is_wanted(*phase))
            .await;
    }
}

/// Holds back a client's data once it matches a pattern. Dropping this value releases the data.
#[derive(Debug)]
#[must_use = "dropping a hold releases it"]
pub struct Hold {
    pub(super) trigger: Trigger,
}

impl Hold {
    /// Waits until data is being held back, without a timeout. This method is cancel safe.
    pub async fn held(&self) {
        self.trigger.wait().await;
    }

    /// Releases the held data and anything that the client has sent since. If no data is held yet,
    /// the hold is cancelled.
    pub fn release(self) {
        drop(self);
    }
}

impl Drop for Hold {
    fn drop(&mut self) {
        self.trigger.phase.send_replace(Phase::Released);
    }
}

/// A fault and the byte pattern that triggers it.
#[derive(Debug)]
pub(super) struct Rule {
    pub(super) action: Action,
    pub(super) trigger: Trigger,
    pattern: Vec<u8>,
}

/// The faults that are still armed, in the order in which they were armed.
#[derive(Debug, Default)]
pub(super) struct Rules(Mutex<Vec<Rule>>);

impl Rules {
    pub(super) fn arm(&self, pattern: &[u8], action: Action) -> Trigger {
        let trigger = Trigger {
            phase: Arc::new(watch::Sender::new(Phase::Armed)),
        };
        let rule = Rule {
            action,
            trigger: trigger.clone(),
            pattern: pattern.to_vec(),
        };
        self.0
            .lock()
            .unwrap_or_else(PoisonError::into_inner)
            .push(rule);
        trigger
    }

    /// Removes and returns the first fault that `chunk` triggers. A match must end within `chunk`,
    /// but may begin in `tail`, the bytes that preceded the chunk.
    pub(super) fn take_matching(&self, tail: &Tail, chunk: &[u8]) -> Option<Rule> {
        let mut rules = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        rules.retain(|rule| !rule.trigger.is_released());
        let index = rules
            .iter()
            .position(|rule| tail.matches_in_next_chunk(chunk, &rule.pattern))?;
        Some(rules.remove(index))
    }
}

/// The most recent bytes in one direction of a connection, for matching patterns that span several
/// chunks. A pattern that is longer than this buffer may be missed if it spans chunks.
#[derive(Debug, Default)]
pub(super) struct Tail(Vec<u8>);

impl Tail {
    const BYTES_MAX: usize = 4096;

    pub(super) fn push(&mut self, chunk: &[u8]) {
        self.0
            .extend_from_slice(&chunk[chunk.len().saturating_sub(Self::BYTES_MAX)..]);
        self.0.drain(..self.0.len().saturating_sub(Self::BYTES_MAX));
    }

    /// Returns whether the bytes end with `pattern` followed by `trailing_len` arbitrary bytes.
    pub(super) fn ends_with(&self, pattern: &[u8], trailing_len: usize) -> bool {
        self.0.len() > trailing_len && self.0[..self.0.len() - trailing_len].ends_with(pattern)
    }

    /// Returns whether `chunk`, which directly follows the buffered bytes, contains or completes a
    /// match of `pattern`.
    fn matches_in_next_chunk(&self, chunk: &[u8], pattern: &[u8]) -> bool {
        if pattern.is_empty() {
            return true;
        }
        // The overlap is one byte shorter than the pattern, so that at least the last byte of a
        // match is in the chunk.
        let overlap = &self.0[self.0.len().saturating_sub(pattern.len() - 1)..];
        [overlap, chunk]
            .concat()
            .windows(pattern.len())
            .any(|window| window == pattern)
    }
}
