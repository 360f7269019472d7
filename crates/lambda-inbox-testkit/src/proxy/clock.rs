//! Timers that are accurate to within microseconds.
//!
//! Tokio's timer has a resolution of one millisecond, which is too coarse to simulate a network
//! latency of half a millisecond. A dedicated thread sleeps instead. The kernel wakes a thread
//! about 50 microseconds late (Linux's default timer slack), so this thread shortens its sleep by
//! that much, and spins if it wakes too early. It spins only briefly, because on a small machine
//! the database needs the same CPU.

use std::collections::BTreeMap;
use std::io;
use std::sync::{Arc, Condvar, Mutex, MutexGuard, PoisonError};
use std::thread::JoinHandle;
use std::time::{Duration, Instant};

use tokio::sync::oneshot;

/// How late the kernel usually wakes a thread. Each sleep is shortened by this much.
const TIMER_SLACK: Duration = Duration::from_micros(50);
/// If the next alarm (a task's wake-up time) is at most this far away, the thread spins instead of
/// sleeping. Spinning for longer would improve the accuracy by only about this much.
const SPIN_THRESHOLD: Duration = Duration::from_micros(25);

#[derive(Debug)]
pub(super) struct Clock {
    alarms: Arc<Alarms>,
    thread: Option<JoinHandle<()>>,
}

#[derive(Debug, Default)]
struct Alarms {
    state: Mutex<State>,
    changed: Condvar,
}

#[derive(Debug, Default)]
struct State {
    /// The waiting tasks, keyed by wake-up time. Tasks with the same time are kept in arrival
    /// order.
    pending: BTreeMap<Instant, Vec<oneshot::Sender<()>>>,
    stopped: bool,
}

impl Clock {
    pub(super) fn start() -> io::Result<Self> {
        let alarms = Arc::<Alarms>::default();
        let thread_alarms = Arc::clone(&alarms);
        let thread = std::thread::Builder::new()
            .name("proxy-clock".into())
            .spawn(move || thread_alarms.fire_until_stopped())?;
        Ok(Self {
            alarms,
            thread: Some(thread),
        })
    }

    pub(super) async fn wait_until(&self, due: Instant) {
        if due <= Instant::now() {
            return;
        }
        let (wake, woken) = oneshot::channel();
        self.alarms.add(due, wake);
        // An error means that the clock has stopped, because the proxy is shutting down.
        let _ = woken.await;
    }
}

impl Drop for Clock {
    fn drop(&mut self) {
        self.alarms.lock().stopped = true;
        self.alarms.changed.notify_one();
        if let Some(thread) = self.thread.take() {
            let _ = thread.join();
        }
    }
}

impl Alarms {
    fn lock(&self) -> MutexGuard<'_, State> {
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn add(&self, due: Instant, wake: oneshot::Sender<()>) {
        self.lock().pending.entry(due).or_default().push(wake);
        self.changed.notify_one();
    }

    fn fire_until_stopped(&self) {
        while let Some((due, waiting)) = self.sleep_until_next() {
            while Instant::now() < due {
                std::hint::spin_loop();
            }
            for wake in waiting {
                // Sending fails if the task has stopped waiting.
                let _ = wake.send(());
            }
        }
    }

    /// Sleeps until the earliest alarm is at most [`SPIN_THRESHOLD`] away, and then removes and
    /// returns that alarm. Returns `None` if the clock has stopped.
    fn sleep_until_next(&self) -> Option<(Instant, Vec<oneshot::Sender<()>>)> {
        let mut state = self.lock();
        loop {
            if state.stopped {
                return None;
            }
            let Some(due) = state.pending.keys().next() else {
                state = self
                    .changed
                    .wait(state)
                    .unwrap_or_else(PoisonError::into_inner);
                continue;
            };
            let remaining = due.saturating_duration_since(Instant::now());
            if remaining <= SPIN_THRESHOLD {
                return state.pending.pop_first();
            }
            (state, _) = self
                .changed
                .wait_timeout(state, remaining.saturating_sub(TIMER_SLACK))
                .unwrap_or_else(PoisonError::into_inner);
        }
    }
}
