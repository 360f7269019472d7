//! The scheduling rules: which message runs next, whether it may start, and for how long.
//!
//! A handler's **turn** is how long it may run before it is stopped to let other messages run.
//! The Node and Python packages follow the same rules, and `tests/conformance/time` has the test
//! cases.
//!
//! By default, a batch is in **sharing mode**: time is reserved for each waiting message, and the
//! running handler gets the rest. With a 30 s timeout, the first of three handlers is stopped after
//! 23 s, and the first of ten after 14.5 s. In **patient mode** (see [`allows_long_turns`]), fewer
//! messages start, and each can use at least half of the handlers' time if that much is left.
//!
//! Two costs are accepted. One slow success or a slow connection attempt can make a patient
//! invocation return quick messages that would have fit. And a message that blocks the thread also
//! stops those that run beside it, so they do not finish before their sixth receive.
//!
//! This file never reads the clock. A test compiles it on its own, so it must not import anything
//! from the crate.
//!
//! With equal shares, no message would finish if the batch does not fit, and a fixed limit would
//! stop a long message on every delivery. A table of stopped messages would need its own privileges
//! and pruning. A FIFO group never continues past a stuck message, because that needs
//! `maxReceiveCount`, and a wrong value would break the order.

use std::cmp::Reverse;
use std::collections::HashSet;
use std::hash::{BuildHasher, RandomState};
use std::time::Duration;

/// A message with this receive count or higher is a **suspect**. At least two of its deliveries
/// have already failed or never started, so its handler may be hanging.
pub(crate) const SUSPECT_RECEIVE_COUNT: u32 = 3;

/// At this receive count or higher, messages usually run in random order. See [`order`].
pub(crate) const RANDOM_ORDER_RECEIVE_COUNT: u32 = 4;

/// An SQS message with a receive count above this is [overdue](is_overdue).
const OVERDUE_AFTER_RECEIVES: u32 = 5;

/// If most of a batch is overdue, it gets only one worker per this many messages.
const OVERDUE_PER_WORKER: usize = 10;

/// A turn lasts at least the function's timeout divided by this number, if that much time is left.
/// Without that minimum, no message of a large batch could finish.
const MINIMUM_TURN_DIVISOR: u32 = 100;

/// The time reserved for each waiting message is normally the function's timeout divided by this
/// number, or `Budget::reserve` if that is longer.
const WAITING_RESERVE_DIVISOR: u32 = 10;

/// Limits how much [`Budget::no_start_period`] can shorten a suspect's turn.
///
/// Until a handler has been stopped, a suspect gets at least
/// `time_left / 2 - min(no_start_period / 2, SUSPECT_DEDUCTION_MAX)`. The cap matters if
/// [`Budget::reserve`] is large, which suggests that even healthy messages are slow. The no-start
/// period is then long too, and would otherwise shorten the turn that those messages need.
const SUSPECT_DEDUCTION_MAX: Duration = Duration::from_millis(250);

/// The time that one invocation has, and how it is divided.
#[derive(Clone, Copy)]
pub(crate) struct Budget {
    /// The time that was available when the invocation began, which is about the function's
    /// timeout.
    pub(crate) total: Duration,
    /// The part of `total` that is available to handlers.
    pub(crate) handler_time: Duration,
    /// The minimum time to reserve for each waiting message when the time is shared among messages.
    pub(crate) reserve: Duration,
    /// The period at the end of `handler_time` when no message may start, because less than
    /// `reserve` remains before the deadline.
    pub(crate) no_start_period: Duration,
}

/// What has happened to the handlers of one invocation so far.
#[derive(Clone, Copy, Default)]
pub(crate) struct HandlerStats {
    /// The duration of the slowest handler that succeeded, or `None` if none has.
    pub(crate) longest_success: Option<Duration>,
    pub(crate) has_any_started: bool,
    pub(crate) was_any_stopped: bool,
}

/// Describes a running message and the messages that are competing with it for time.
#[derive(Clone, Copy)]
pub(crate) struct Contention {
    /// The running message's receive count.
    pub(crate) receive_count: u32,
    /// The number of messages that are waiting for a worker. It excludes those that must run after
    /// the running message in any case, such as the rest of its FIFO group.
    pub(crate) waiting: usize,
    /// The number of workers that share the waiting messages.
    pub(crate) workers: usize,
}

/// A snapshot of an invocation's state, which is used to calculate a turn.
#[derive(Clone, Copy)]
pub(crate) struct Snapshot {
    pub(crate) budget: Budget,
    /// The time that is still available to handlers.
    pub(crate) time_left: Duration,
    pub(crate) stats: HandlerStats,
    /// The result of [`allows_long_turns`] for the batch.
    pub(crate) allows_long_turns: bool,
}

impl Snapshot {
    /// Returns whether a message may start. The batch's first message may start if any time is
    /// left.
    pub(crate) fn may_start(&self) -> bool {
        let is_first = !self.stats.has_any_started;
        !self.time_left.is_zero() && (is_first || self.time_left >= self.time_needed_to_start())
    }

    /// Returns how long a handler may run if it starts at this moment.
    pub(crate) fn turn_duration(&self, contention: Contention) -> Duration {
        let is_duration_unknown = self.stats.longest_success.is_none();
        if contention.waiting == 0 || (self.allows_long_turns && is_duration_unknown) {
            return self.time_left;
        }
        let turn = self.share(contention).max(self.minimum_turn());
        let left_after_turn = self.time_left.saturating_sub(turn);
        // Stopping the handler is pointless if no other message could start afterwards.
        if left_after_turn < self.time_needed_to_start().max(self.budget.no_start_period) {
            self.time_left
        } else {
            turn
        }
    }

    /// Returns a handler's share of the remaining time, after reserving some for the waiting
    /// messages.
    fn share(&self, contention: Contention) -> Duration {
        let budget = self.budget;
        let time_left = self.time_left;
        let to_u32 = |number: usize| u32::try_from(number).unwrap_or(u32::MAX);
        let waiting_per_worker = to_u32(contention.waiting.div_ceil(contention.workers));
        let base_reserve = budget.total / WAITING_RESERVE_DIVISOR;
        if self.allows_long_turns && !self.stats.was_any_stopped {
            let reserved = self.minimum_turn().saturating_mul(waiting_per_worker) + base_reserve;
            let unreserved = time_left.saturating_sub(reserved);
            return unreserved.max(budget.handler_time / 2);
        }
        let reserved_per_message = base_reserve.max(budget.reserve);
        let reserved = reserved_per_message.saturating_mul(to_u32(contention.waiting));
        let unreserved = time_left.saturating_sub(reserved);
        // A suspect's share excludes the no-start period, because no waiting message could use it.
        let shareable = time_left.saturating_sub(budget.no_start_period);
        if contention.receive_count < SUSPECT_RECEIVE_COUNT {
            unreserved.max(time_left / 2)
        } else if self.stats.was_any_stopped {
            // Divide the time equally. If each suspect got half of what is left, a few that hang
            // would use up nearly all of it.
            shareable / waiting_per_worker.saturating_add(1)
        } else {
            let minimum_share =
                (shareable / 2).max((time_left / 2).saturating_sub(SUSPECT_DEDUCTION_MAX));
            unreserved.max(minimum_share)
        }
    }

    /// Returns the shortest allowed turn: twice the duration of the slowest successful handler, and
    /// at least a hundredth of the function's timeout.
    fn minimum_turn(&self) -> Duration {
        let longest = self.stats.longest_success.unwrap_or_default();
        (longest * 2).max(self.budget.total / MINIMUM_TURN_DIVISOR)
    }

    /// Returns the time that must be left to start any message but the first.
    fn time_needed_to_start(&self) -> Duration {
        match (self.allows_long_turns, self.stats.longest_success) {
            (false, _) => self.budget.total / MINIMUM_TURN_DIVISOR,
            (true, None) => self.budget.handler_time / 2,
            (true, Some(_)) => self.minimum_turn(),
        }
    }
}

/// Returns whether a handler may start a call with `once`. If time runs out during a call, its
/// outcome is unknown.
///
/// The call needs twice the duration of the invocation's longest call. Until one has been measured,
/// it needs as much time as was used before its handler started, because the handler would otherwise
/// have more than twice the time at the start of a later invocation.
pub(crate) fn may_start_call(
    total: Duration,
    time_left: Duration,
    used_before_handler: Duration,
    longest_call: Option<Duration>,
) -> bool {
    let needed = longest_call.map_or(used_before_handler, |longest| longest * 2);
    !time_left.is_zero() && time_left >= needed.max(total / MINIMUM_TURN_DIVISOR)
}

/// Returns whether a batch starts fewer messages and lets each run longer, instead of sharing the
/// time among all of them. This is patient mode.
///
/// For SQS, this mode applies if stopping a handler does not roll back its work, as on Redis. It
/// also applies if the highest receive count is [overdue](is_overdue), because a slow message might
/// otherwise never finish. For a stream, it applies from a record's third attempt onward, because a
/// third timeout can get the record parked (set aside in a table). Any batch also enters this mode
/// when a handler starts a call with `once`.
pub(crate) fn allows_long_turns(rolls_back: bool, is_sqs: bool, receive_counts: &[u32]) -> bool {
    let highest = receive_counts.iter().copied().max().unwrap_or_default();
    if is_sqs {
        !rolls_back || is_overdue(highest)
    } else {
        highest >= SUSPECT_RECEIVE_COUNT
    }
}

/// Returns how many messages of a batch may run at once.
///
/// On SQS, the number is reduced if most messages are overdue, because a healthy message can never
/// finish while it runs alongside one that blocks the thread or crashes the process.
pub(crate) fn worker_count(is_sqs: bool, receive_counts: &[u32], concurrency: usize) -> usize {
    let overdue = receive_counts.iter().filter(|&&count| is_overdue(count));
    let is_mostly_overdue = 2 * overdue.count() > receive_counts.len();
    if is_sqs && is_mostly_overdue {
        concurrency.min(receive_counts.len().div_ceil(OVERDUE_PER_WORKER))
    } else {
        concurrency
    }
}

/// Returns whether a message is **overdue**, which means that it is past its fifth receive.
///
/// Receives 10, 15, 20 and so on are exceptions, because long turns starve the healthy messages if
/// many others hang. On those receives, the batch shares its time among all messages again.
fn is_overdue(receive_count: u32) -> bool {
    receive_count > OVERDUE_AFTER_RECEIVES && !receive_count.is_multiple_of(OVERDUE_AFTER_RECEIVES)
}

/// Returns the indices of `lanes` in run order. A lane is a list of messages that must run
/// sequentially, and is represented here by its highest receive count and its last message's id.
///
/// The order changes with the receive count, so that a message that hangs does not block the same
/// neighbors each time. Reversing the batch is not enough, because SQS may shuffle it. Lanes are
/// therefore sorted by id on the sixth and seventh receives, and in reverse on the eighth and
/// ninth, so that every lane runs before the hanging one at least once.
pub(crate) fn order(lanes: &[(u32, &str)]) -> Vec<usize> {
    let random = RandomState::new();
    let mut order: Vec<usize> = (0..lanes.len()).collect();
    order.sort_by_cached_key(|&index| match lanes[index] {
        (2, _) => SortKey::SecondReceive(Reverse(index)),
        (0 | 1, _) => SortKey::FirstReceive(index),
        (SUSPECT_RECEIVE_COUNT, _) => SortKey::ThirdReceive(Reverse(index)),
        (6 | 7, id) => SortKey::ById(id),
        (8 | 9, id) => SortKey::ByIdReversed(Reverse(id)),
        (RANDOM_ORDER_RECEIVE_COUNT.., _) => SortKey::Random(random.hash_one(index)),
    });
    order
}

/// The sort key of a lane. The variants are declared in run order.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
enum SortKey<'a> {
    SecondReceive(Reverse<usize>),
    FirstReceive(usize),
    ThirdReceive(Reverse<usize>),
    ById(&'a str),
    ByIdReversed(Reverse<&'a str>),
    Random(u64),
}

/// The result of looking up a message's key.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum KeyStatus {
    /// The key is not known to have committed.
    Absent,
    /// The key has committed, and is on disk.
    Duplicate,
    /// The key has committed for a different body.
    Mismatch,
}

/// An SQS message whose key was looked up before any handler ran.
pub(crate) struct LookedUpMessage<'a> {
    pub(crate) receive_count: u32,
    pub(crate) group: Option<&'a str>,
    pub(crate) status: KeyStatus,
}

/// Returns whether to look up the batch's keys before any handler runs. The lookup is useful only
/// if it could lead to [postponed messages](postponed_positions), which requires a suspect and at
/// least one other redelivered message.
pub(crate) fn needs_lookup_first(receive_counts: impl Iterator<Item = u32> + Clone) -> bool {
    let has_suspect = receive_counts
        .clone()
        .any(|count| count >= SUSPECT_RECEIVE_COUNT);
    has_suspect && receive_counts.filter(|&count| count > 1).count() > 1
}

/// Returns the positions of the duplicates that can be acknowledged whatever happens to the other
/// messages. A duplicate is excluded if an earlier message in its group is unfinished.
pub(crate) fn finished_positions(messages: &[LookedUpMessage<'_>]) -> Vec<usize> {
    let mut finished = Vec::new();
    let mut unfinished_groups = HashSet::new();
    for (position, message) in messages.iter().enumerate() {
        let group = message.group;
        if message.status != KeyStatus::Duplicate {
            unfinished_groups.extend(group);
        } else if group.is_none_or(|group| !unfinished_groups.contains(group)) {
            finished.push(position);
        }
    }
    finished
}

/// Returns the positions of the messages that are **postponed**: they do not start in this
/// invocation.
///
/// If a handler crashes or blocks the function, SQS also redelivers the messages that had already
/// finished. Postponing the unfinished ones lets this invocation respond, so that the finished ones
/// are acknowledged.
///
/// Redelivered messages whose keys are absent are postponed if the highest receive count of a
/// finished message is 3, 5, 7 and so on. Nothing is postponed on even counts, because some
/// applications fail the whole invocation if any message is unfinished, and the postponed messages
/// would then never run. Starting at the second receive would cost a receive after every ordinary
/// crash, and most functions cannot reach SQS to delete the finished messages themselves.
pub(crate) fn postponed_positions(messages: &[LookedUpMessage<'_>]) -> Vec<usize> {
    let highest = finished_positions(messages)
        .into_iter()
        .map(|position| messages[position].receive_count)
        .max()
        .unwrap_or_default();
    if highest < SUSPECT_RECEIVE_COUNT || highest.is_multiple_of(2) {
        return Vec::new();
    }
    let is_postponed = |message: &LookedUpMessage<'_>| {
        message.status == KeyStatus::Absent && message.receive_count > 1
    };
    (0..messages.len())
        .filter(|&position| is_postponed(&messages[position]))
        .collect()
}
