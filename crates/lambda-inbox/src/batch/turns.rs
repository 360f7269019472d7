//! The rule for time: which message runs next, whether it may start, and for how long. `docs/guide/time.md` has the rule
//! in words, and `tests/conformance/time` has its cases. Nothing here reads a clock or needs the rest of the crate.

use std::cmp::Reverse;
use std::collections::HashSet;
use std::hash::{BuildHasher, RandomState};
use std::time::Duration;

/// From this receive count on, a message is a suspect. It has failed twice or never had its turn, and its handler may
/// never end.
pub(crate) const SUSPECT_FROM: u32 = 3;

/// From this receive count on, most deliveries run in random order.
pub(crate) const RANDOM_FROM: u32 = 4;

/// After so many receives a message of SQS is overdue, except at each multiple of it.
const OVERDUE_AFTER: u32 = 5;

/// A batch of overdue messages has one worker for so many.
const OVERDUE_PER_WORKER: usize = 10;

/// A turn is at least the function's time divided by this. Otherwise no message of a large batch could finish.
const TURNS_MAX: u32 = 100;

/// For each waiting message we keep the function's time divided by this.
const WAITING_SHARE: u32 = 10;

/// How much of its half a suspect loses at most to the reserve. A large reserve means that good messages take long.
const FIRST_LOSS_MAX: Duration = Duration::from_millis(250);

/// The time of one invocation.
#[derive(Clone, Copy)]
pub(crate) struct Budget {
    /// How much time the invocation had when it began.
    pub(crate) total: Duration,
    /// The part of it in which handlers may run.
    pub(crate) for_handlers: Duration,
    /// The least time that we keep for a waiting message.
    pub(crate) reserve: Duration,
    /// The end of the handlers' time, in which the reserve lets no message start.
    pub(crate) closed: Duration,
}

/// What the handlers of one invocation have shown so far.
#[derive(Clone, Copy, Default)]
pub(crate) struct HandlerStats {
    pub(crate) longest_success: Option<Duration>,
    pub(crate) has_any_started: bool,
    pub(crate) was_any_stopped: bool,
}

/// Who wants to run: one message, and the open messages of other lanes that wait for a worker.
#[derive(Clone, Copy)]
pub(crate) struct Contention {
    pub(crate) receives: u32,
    pub(crate) waiting: usize,
    pub(crate) workers: usize,
}

/// The state of an invocation at one moment.
#[derive(Clone, Copy)]
pub(crate) struct Moment {
    pub(crate) budget: Budget,
    /// What is left of the handlers' time.
    pub(crate) left: Duration,
    pub(crate) shown: HandlerStats,
    pub(crate) is_patient: bool,
}

impl Moment {
    pub(crate) fn may_start(&self) -> bool {
        !self.left.is_zero() && (!self.shown.has_any_started || self.left >= self.needed_to_start())
    }

    /// How long a handler may run if it starts at this moment.
    pub(crate) fn turn(&self, demand: Contention) -> Duration {
        if demand.waiting == 0 || self.is_patient && self.shown.longest_success.is_none() {
            return self.left;
        }
        let turn = self.share(demand).max(self.least_turn());
        let afterwards = self.left.saturating_sub(turn);
        // A stop helps nobody if no message could start after it.
        match afterwards < self.needed_to_start().max(self.budget.closed) {
            true => self.left,
            false => turn,
        }
    }

    /// What a handler gets if we keep time for those that wait.
    fn share(&self, demand: Contention) -> Duration {
        let Self { budget, left, .. } = *self;
        let count = |number: usize| u32::try_from(number).unwrap_or(u32::MAX);
        let ahead = count(demand.waiting.div_ceil(demand.workers));
        let tenth = budget.total / WAITING_SHARE;
        if self.is_patient && !self.shown.was_any_stopped {
            let kept = self.least_turn().saturating_mul(ahead) + tenth;
            return left.saturating_sub(kept).max(budget.for_handlers / 2);
        }
        let kept = tenth
            .max(budget.reserve)
            .saturating_mul(count(demand.waiting));
        let all_but_kept = left.saturating_sub(kept);
        // Suspects share only the time in which another message can still start.
        let open = left.saturating_sub(budget.closed);
        if demand.receives < SUSPECT_FROM {
            all_but_kept.max(left / 2)
        } else if self.shown.was_any_stopped {
            open / ahead.saturating_add(1)
        } else {
            let half = (open / 2).max((left / 2).saturating_sub(FIRST_LOSS_MAX));
            all_but_kept.max(half)
        }
    }

    fn least_turn(&self) -> Duration {
        let longest = self.shown.longest_success.unwrap_or_default();
        (longest * 2).max(self.budget.total / TURNS_MAX)
    }

    fn needed_to_start(&self) -> Duration {
        match (self.is_patient, self.shown.longest_success) {
            (false, _) => self.budget.total / TURNS_MAX,
            (true, None) => self.budget.for_handlers / 2,
            (true, Some(_)) => self.least_turn(),
        }
    }
}

/// Whether a batch starts only the messages that can finish. It always does if a stop is not rolled back. Other sources than SQS
/// do from the third try on, because a third stop can park a record.
pub(crate) fn is_patient(rolls_back: bool, is_sqs: bool, receives: &[u32]) -> bool {
    let highest = receives.iter().copied().max().unwrap_or_default();
    match is_sqs {
        true => !rolls_back || is_overdue(highest),
        false => highest >= SUSPECT_FROM,
    }
}

/// How many messages of a batch may run at once. A message never finishes beside one that blocks the thread or ends the process, so
/// there are fewer if most are overdue.
pub(crate) fn at_once(is_sqs: bool, receives: &[u32], concurrency: usize) -> usize {
    let overdue = receives.iter().filter(|&&it| is_overdue(it)).count();
    match is_sqs && 2 * overdue > receives.len() {
        true => concurrency.min(receives.len().div_ceil(OVERDUE_PER_WORKER)),
        false => concurrency,
    }
}

fn is_overdue(receives: u32) -> bool {
    receives > OVERDUE_AFTER && !receives.is_multiple_of(OVERDUE_AFTER)
}

/// The indices of the lanes in the order in which they run, from the highest receive count of each and the id of its last message.
///
/// SQS may shuffle a batch. So some receives go by id and the next ones backwards, which puts each lane ahead of a blocker once.
pub(crate) fn order(lanes: &[(u32, &str)]) -> Vec<usize> {
    let random = RandomState::new();
    let mut order: Vec<usize> = (0..lanes.len()).collect();
    order.sort_by_cached_key(|&index| match lanes[index] {
        (2, _) => Place::Second(Reverse(index)),
        (0 | 1, _) => Place::First(index),
        (SUSPECT_FROM, _) => Place::Third(Reverse(index)),
        (6 | 7, id) => Place::ById(id),
        (8 | 9, id) => Place::ByIdBackwards(Reverse(id)),
        (RANDOM_FROM.., _) => Place::Random(random.hash_one(index)),
    });
    order
}

#[derive(PartialEq, Eq, PartialOrd, Ord)]
enum Place<'a> {
    Second(Reverse<usize>),
    First(usize),
    Third(Reverse<usize>),
    ById(&'a str),
    ByIdBackwards(Reverse<&'a str>),
    Random(u64),
}

/// What the store says about a message's key.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum KeyStatus {
    /// The key is not known to be done.
    Absent,
    /// The key is done, and on disk.
    Duplicate,
    /// The key is done for another body.
    Mismatch,
}

/// A message of SQS whose key we have looked up.
pub(crate) struct Seen<'a> {
    pub(crate) receives: u32,
    pub(crate) group: Option<&'a str>,
    pub(crate) found: KeyStatus,
}

/// Whether [`held`] can name a message, whatever a look-up finds.
pub(crate) fn needs_lookup_first(receives: impl Iterator<Item = u32> + Clone) -> bool {
    receives.clone().any(|it| it >= SUSPECT_FROM) && receives.filter(|it| *it > 1).count() > 1
}

/// The positions of the duplicates that can be acknowledged, whatever happens to the other messages.
pub(crate) fn finished(messages: &[Seen<'_>]) -> Vec<usize> {
    let (mut finished, mut open_groups) = (Vec::new(), HashSet::new());
    for (position, message) in messages.iter().enumerate() {
        if message.found != KeyStatus::Duplicate {
            open_groups.extend(message.group);
        } else if message.group.is_none_or(|it| !open_groups.contains(it)) {
            finished.push(position);
        }
    }
    finished
}

/// The positions of the messages that do not start, so that the finished ones are acknowledged first. Even receives hold nobody,
/// because a program that fails its invocation for any open message would otherwise never run them.
pub(crate) fn held(messages: &[Seen<'_>]) -> Vec<usize> {
    let counts = finished(messages)
        .into_iter()
        .map(|it| messages[it].receives);
    let highest = counts.max().unwrap_or_default();
    if highest < SUSPECT_FROM || highest.is_multiple_of(2) {
        return Vec::new();
    }
    let is_held = |it: &Seen<'_>| it.found == KeyStatus::Absent && it.receives > 1;
    (0..messages.len())
        .filter(|&position| is_held(&messages[position]))
        .collect()
}
