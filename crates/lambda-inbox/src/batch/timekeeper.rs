//! Applies the [scheduling rules](super::turns) to a running invocation. The rules keep no state,
//! so this module reads the clock and tracks how each handler ends.

use super::turns::{self, Budget, Contention, HandlerStats, Snapshot};
use crate::deadline::Deadline;
use std::sync::atomic::{AtomicBool, Ordering::Relaxed};
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::Duration;
use tokio::time::Instant;

/// Decides when the handlers of one batch may start, and when they are stopped.
pub(crate) struct Timekeeper {
    deadline: Deadline,
    /// Whether the batch starts fewer messages and lets each run longer. See
    /// [`allows_long_turns`](super::turns::allows_long_turns).
    allows_long_turns: AtomicBool,
    stats: Mutex<HandlerStats>,
    /// The duration of the longest call that a handler has made with `once`.
    longest_call: Mutex<Option<Duration>>,
}

/// Marks the start of a handler's turn, which is the time that it may run before it is stopped.
/// [`Timekeeper::stop_time`] calculates when the turn ends.
#[derive(Clone, Copy)]
pub(crate) struct Turn {
    pub(crate) started_at: Instant,
    /// Whether any handler had been stopped when this turn began. The value is captured at the
    /// start, so that stopping another handler later does not shorten this turn.
    began_after_stop: bool,
}

impl Timekeeper {
    pub(super) fn new(deadline: Deadline, allows_long_turns: bool) -> Self {
        Self {
            deadline,
            allows_long_turns: AtomicBool::new(allows_long_turns),
            stats: Mutex::default(),
            longest_call: Mutex::default(),
        }
    }

    /// Returns whether both the deadline and the scheduling rules allow a message to start now.
    pub(crate) fn may_start(&self) -> bool {
        let snapshot = self.snapshot_at(Instant::now());
        self.deadline.may_start() && snapshot.is_none_or(|snapshot| snapshot.may_start())
    }

    /// Records that a handler starts now, and returns its turn.
    pub(crate) fn begin_turn(&self) -> Turn {
        let mut stats = self.stats();
        stats.has_any_started = true;
        Turn {
            started_at: Instant::now(),
            began_after_stop: stats.was_any_stopped,
        }
    }

    /// Returns the time at which a turn ends. Without a deadline, every turn lasts for the
    /// configured time limit.
    pub(crate) fn stop_time(&self, turn: Turn, contention: Contention) -> Instant {
        let Some(mut snapshot) = self.snapshot_at(turn.started_at) else {
            return turn.started_at + self.deadline.timing().limit;
        };
        snapshot.stats.was_any_stopped = turn.began_after_stop;
        turn.started_at + snapshot.turn_duration(contention)
    }

    /// Returns the time at which a turn ends if no time is reserved for other messages.
    pub(crate) fn latest_stop_time(&self, turn: Turn) -> Instant {
        match self.deadline.total() {
            Some(_) => self.deadline.handler_until(),
            None => turn.started_at + self.deadline.timing().limit,
        }
    }

    /// Returns whether the handler of this turn has enough time to start a call with `once`.
    pub(crate) fn may_start_call(&self, turn: Turn) -> bool {
        let end = self.latest_stop_time(turn);
        let time_left = end.saturating_duration_since(Instant::now());
        let time_at_start = end.saturating_duration_since(turn.started_at);
        let longest_call = *lock(&self.longest_call);
        let Some(total) = self.deadline.total() else {
            // Each handler has its own time limit, so a redelivery would not give it more time. A
            // call may therefore always start in the first half of that time.
            let longest_call = longest_call.map(|longest| longest.min(time_at_start / 4));
            return turns::may_start_call(time_at_start, time_left, Duration::ZERO, longest_call);
        };
        let used_before_handler = self.deadline.handler_time().saturating_sub(time_at_start);
        turns::may_start_call(total, time_left, used_before_handler, longest_call)
    }

    /// Records that a call starts. From now on, a message only starts if it is likely to finish.
    pub(crate) fn record_call_start(&self) {
        self.allows_long_turns.store(true, Relaxed);
    }

    /// Records how long a call took, whether or not it succeeded.
    pub(crate) fn record_call_end(&self, started_at: Instant) {
        let mut longest_call = lock(&self.longest_call);
        *longest_call = (*longest_call).max(Some(started_at.elapsed()));
    }

    /// Records how long a successful handler ran. Do not call this for a duplicate, because its
    /// duration says nothing about how long a real message takes.
    pub(crate) fn record_success(&self, turn: Turn) {
        let mut stats = self.stats();
        stats.longest_success = stats.longest_success.max(Some(turn.started_at.elapsed()));
    }

    /// Records that a handler was stopped, which can shorten the turns that begin afterwards.
    pub(crate) fn record_stop(&self) {
        self.stats().was_any_stopped = true;
    }

    pub(crate) fn was_any_stopped(&self) -> bool {
        self.stats().was_any_stopped
    }

    /// Returns whether a stream record is exempt from parking if its handler is stopped. Parking
    /// sets a failing record aside in a table.
    ///
    /// The record is exempt if long turns are allowed and another handler has already succeeded.
    /// That handler used part of the time, so the stopped record may just be slow, and a later
    /// delivery gives it the full time.
    pub(crate) fn exempts_stops_from_parking(&self) -> bool {
        self.allows_long_turns.load(Relaxed) && self.stats().longest_success.is_some()
    }

    /// Returns the inputs to the scheduling rules at `instant`, or `None` if there is no deadline.
    fn snapshot_at(&self, instant: Instant) -> Option<Snapshot> {
        let timing = self.deadline.timing();
        Some(Snapshot {
            budget: Budget {
                total: self.deadline.total()?,
                handler_time: self.deadline.handler_time(),
                reserve: timing.reserve,
                no_start_period: timing.reserve.saturating_sub(timing.settle_margin),
            },
            time_left: self
                .deadline
                .handler_until()
                .saturating_duration_since(instant),
            stats: *self.stats(),
            allows_long_turns: self.allows_long_turns.load(Relaxed),
        })
    }

    fn stats(&self) -> MutexGuard<'_, HandlerStats> {
        lock(&self.stats)
    }
}

fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}
