//! Applies the [scheduling rules](super::turns) to a running invocation. The rules keep no state,
//! so this module reads the clock and tracks how each handler ends.

use super::turns::{Budget, Contention, HandlerStats, Snapshot};
use crate::deadline::Deadline;
use std::sync::{Mutex, MutexGuard, PoisonError};
use tokio::time::Instant;

/// Decides when the handlers of one batch may start, and when they are stopped.
pub(crate) struct Timekeeper {
    deadline: Deadline,
    /// Whether the batch starts fewer messages and lets each run longer. See
    /// [`allows_long_turns`](super::turns::allows_long_turns).
    allows_long_turns: bool,
    stats: Mutex<HandlerStats>,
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
            allows_long_turns,
            stats: Mutex::default(),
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
        self.allows_long_turns && self.stats().longest_success.is_some()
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
            allows_long_turns: self.allows_long_turns,
        })
    }

    fn stats(&self) -> MutexGuard<'_, HandlerStats> {
        self.stats.lock().unwrap_or_else(PoisonError::into_inner)
    }
}
