//! What can go wrong, and how often it did. Some faults come on a timer (`lanes/`). The others strike by chance, when a
//! function is invoked or SQS is called.

pub(crate) mod scissors;

use crate::lock::lock;
use clap::ValueEnum;
use rand::{RngExt, SeedableRng};
use rand_chacha::ChaCha8Rng;
use std::collections::BTreeMap;
use std::sync::Mutex;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

/// Each comment says what is counted. The report prints it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, ValueEnum)]
pub(crate) enum Fault {
    /// processes killed in an invocation, or just after a receive
    Kill,
    /// processes frozen there for up to 9 s
    Freeze,
    /// programs that poll told to stop
    Sigterm,
    /// invocations with a deadline within the time that the last one took
    ShortDeadline,
    /// handlers that failed after their writes, or ignored an SQL error
    HandlerFails,
    /// handlers that hung after their writes
    HandlerHangs,
    /// connections to Postgres cut before a request
    WireCut,
    /// connections cut before a COMMIT
    CommitLost,
    /// connections cut between a COMMIT and its reply
    CommitReplyLost,
    /// times that the network held requests to Postgres back
    BlackHole,
    /// backends ended inside a transaction
    BackendEnded,
    /// fast shutdowns of Postgres
    Restart,
    /// immediate shutdowns, with crash recovery
    Crash,
    /// power cuts, which lose what Postgres has not flushed
    PowerCut,
    /// times that Postgres could not extend a file
    DiskFull,
    /// times that it could write nothing, not even its write-ahead log
    WalFull,
    /// times that it came back as a standby, and refused a writer
    ReadOnly,
    /// jumps of the binaries' clock that they read, up to two days either way
    ProgramClock,
    /// jumps of Postgres's clock that it read, up to 10 s back and then 40 s ahead
    ServerClock,
    /// jumps of SQS's clock past all visibility timeouts and deduplication
    QueueClock,
    /// copies that SQS made of messages in flight or long deleted
    Duplicate,
    /// deletes that had no effect
    DeleteLost,
    /// connections to SQS cut before it acted
    SqsRequestLost,
    /// connections to SQS cut after it acted
    SqsReplyLost,
    /// single entries that SQS failed
    SqsEntryFails,
    /// dead letters that the redrive sent back
    Redrive,
    /// outbox messages that the relay sent in place of their consumer
    Relay,
    /// rows that the prune deleted
    Prune,
    /// migrations that ran again under load
    Migration,
    /// batches that the older release worked on
    OlderRelease,
    /// checkpoints or acknowledgements that were lost, so that a batch came again with other boundaries
    CheckpointLost,
    /// batches that began before the checkpoint
    Replay,
    /// batches that a second poller took while the first had the same records
    Rebalance,
    /// handlers that lost a deadlock after their call
    #[value(hide = true)]
    HandlerDeadlocks,
    /// messages that a second function received during their call
    #[value(hide = true)]
    Overlap,
    /// calls that the provider refused
    #[value(hide = true)]
    CallRefused,
    /// calls that the provider dropped without charging
    #[value(hide = true)]
    CallLost,
    /// calls that the provider charged without answering
    #[value(hide = true)]
    CallAnswerLost,
    /// checks that the provider did not answer
    #[value(hide = true)]
    SearchFails,
}

impl Fault {
    /// The faults that only `calls` has.
    pub(crate) const OF_CALLS: [Self; 6] = [
        Self::HandlerDeadlocks,
        Self::Overlap,
        Self::CallRefused,
        Self::CallLost,
        Self::CallAnswerLost,
        Self::SearchFails,
    ];

    /// Those that can strike on SQS, or on the other sources.
    pub(crate) fn all(of_sqs: bool) -> Vec<Self> {
        let foreign: &[Self] = match of_sqs {
            true => &[Self::CheckpointLost, Self::Replay, Self::Rebalance],
            false => &[
                Self::Sigterm,
                Self::QueueClock,
                Self::Duplicate,
                Self::DeleteLost,
                Self::SqsRequestLost,
                Self::SqsReplyLost,
                Self::SqsEntryFails,
                Self::Redrive,
                Self::Relay,
                Self::Prune,
                Self::OlderRelease,
            ],
        };
        let all = Self::value_variants().iter().copied();
        all.filter(|it| !foreign.contains(it) && !Self::OF_CALLS.contains(it))
            .collect()
    }
}

/// A defect put in on purpose, which the verdict must notice.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub(crate) enum Plant {
    /// Messages that a function reports as failed are deleted, or their batch counts as done
    Loss,
    /// Functions do not see redrive stamps and the outbox's ids, or each poller gives a record another id; on Redis and DynamoDB, keys are deleted
    Doubling,
    /// Functions do not see which messages share a group
    Disorder,
    /// Some outbox messages count as sent, but never reach their queue
    Unsent,
    /// Handlers leak memory and open files (for the soak)
    Leak,
    /// Two functions do not see each other's claims (for Redis)
    Overlap,
    /// Handlers fail after their effect, which repeats more than the kills explain (for Redis and `time`); in `calls`, the provider's search misses receipts
    Repeats,
    /// Long results lose one character when they are stored (for `calls`)
    AltersResults,
    /// One failed message fails its whole batch, and records are parked without patience (for `time`)
    GoodLetters,
    /// A function fails each invocation after it has met a hanging handler (for `time`)
    Broken,
    /// The rule parks any number of records while nothing commits (for `releases`)
    ParksAll,
    /// Some transactions that were not applied count as done, as if a cancellation were taken for a duplicate (for `dynamodb`)
    IgnoresCancellations,
    /// Handlers send their writes themselves, outside of the key's transaction (for `dynamodb`)
    WritesOutside,
    /// The proxy adds no faults (for `dynamodb`)
    Calm,
}

pub(crate) struct Faults {
    pub(crate) seed: u64,
    /// Has only the faults of this run.
    pub(crate) struck: Mutex<BTreeMap<Fault, u64>>,
    are_on: AtomicBool,
    random: Mutex<ChaCha8Rng>,
}

impl Faults {
    /// They are switched off at first.
    pub(crate) fn new(seed: u64, chosen: &[Fault]) -> Self {
        Self {
            seed,
            struck: Mutex::new(chosen.iter().map(|it| (*it, 0)).collect()),
            are_on: AtomicBool::new(false),
            random: Mutex::new(ChaCha8Rng::seed_from_u64(!seed)),
        }
    }

    pub(crate) fn switch(&self, on: bool) {
        self.are_on.store(on, Ordering::Relaxed);
    }

    pub(crate) fn are_on(&self) -> bool {
        self.are_on.load(Ordering::Relaxed)
    }

    pub(crate) fn has(&self, fault: Fault) -> bool {
        lock(&self.struck).contains_key(&fault)
    }

    pub(crate) fn is_missing(&self, fault: Fault) -> bool {
        lock(&self.struck).get(&fault) == Some(&0)
    }

    /// Whether to try the fault now: once in `odds` times, and more often until it has struck.
    pub(crate) fn rolls(&self, fault: Fault, odds: u32) -> bool {
        let odds = if self.is_missing(fault) {
            odds.min(10)
        } else {
            odds
        };
        self.are_on() && self.has(fault) && lock(&self.random).random_ratio(1, odds)
    }

    /// Rolls and counts a fault that cannot miss.
    pub(crate) fn strikes(&self, fault: Fault, odds: u32) -> bool {
        let strikes = self.rolls(fault, odds);
        self.count(fault, u64::from(strikes));
        strikes
    }

    pub(crate) fn count(&self, fault: Fault, times: u64) {
        lock(&self.struck)
            .entry(fault)
            .and_modify(|it| *it += times);
    }

    pub(crate) fn below(&self, end: usize) -> usize {
        lock(&self.random).random_range(0..end)
    }

    pub(crate) fn up_to(&self, time: Duration) -> Duration {
        time.mul_f64(lock(&self.random).random())
    }
}
