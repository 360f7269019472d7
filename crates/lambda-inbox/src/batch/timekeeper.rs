//! Applies [the rule for time](super::turns) to a running invocation: reads the clock, and notes how handlers end.

use super::turns::{Budget, Contention, HandlerStats, Moment};
use crate::deadline::Deadline;
use std::sync::{Mutex, MutexGuard, PoisonError};
use tokio::time::Instant;

/// Gives the handlers of one batch their turns.
pub(crate) struct Timekeeper {
    deadline: Deadline,
    is_patient: bool,
    shown: Mutex<HandlerStats>,
}

/// A handler's turn.
#[derive(Clone, Copy)]
pub(crate) struct Turn {
    pub(crate) began: Instant,
    /// Whether it follows a handler that was stopped. One that is stopped later does not shorten it.
    is_after_a_stop: bool,
}

impl Timekeeper {
    pub(super) fn new(deadline: Deadline, is_patient: bool) -> Self {
        Self {
            deadline,
            is_patient,
            shown: Mutex::default(),
        }
    }

    /// Whether a message may start now.
    pub(crate) fn may_start(&self) -> bool {
        let now = self.moment(Instant::now());
        self.deadline.may_start() && now.is_none_or(|it| it.may_start())
    }

    /// Notes that a handler starts now.
    pub(crate) fn begin(&self) -> Turn {
        let mut shown = self.shown();
        shown.has_any_started = true;
        Turn {
            began: Instant::now(),
            is_after_a_stop: shown.was_any_stopped,
        }
    }

    /// When a turn ends. Without a deadline each handler has its own time limit.
    pub(crate) fn stop_at(&self, turn: Turn, demand: Contention) -> Instant {
        let Some(mut moment) = self.moment(turn.began) else {
            return turn.began + self.deadline.timing().limit;
        };
        moment.shown.was_any_stopped = turn.is_after_a_stop;
        turn.began + moment.turn(demand)
    }

    /// Notes that a handler has run and succeeded. A duplicate says nothing about how long messages take.
    pub(crate) fn succeeded(&self, turn: Turn) {
        let mut shown = self.shown();
        shown.longest_success = shown.longest_success.max(Some(turn.began.elapsed()));
    }

    pub(crate) fn stopped(&self) {
        self.shown().was_any_stopped = true;
    }

    pub(crate) fn was_any_stopped(&self) -> bool {
        self.shown().was_any_stopped
    }

    /// Whether no record may be parked for a stop. It may be merely slow, and a later delivery gives it all the time.
    pub(crate) fn excuses_stops(&self) -> bool {
        self.is_patient && self.shown().longest_success.is_some()
    }

    fn moment(&self, at: Instant) -> Option<Moment> {
        let timing = self.deadline.timing();
        Some(Moment {
            budget: Budget {
                total: self.deadline.total()?,
                for_handlers: self.deadline.for_handlers(),
                reserve: timing.reserve,
                closed: timing.reserve.saturating_sub(timing.settle_margin),
            },
            left: self.deadline.handler_until().saturating_duration_since(at),
            shown: *self.shown(),
            is_patient: self.is_patient,
        })
    }

    fn shown(&self) -> MutexGuard<'_, HandlerStats> {
        self.shown.lock().unwrap_or_else(PoisonError::into_inner)
    }
}
