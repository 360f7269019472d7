//! The settings of a consumer's inbox, fixed at start-up.

use crate::deadline::Timing;
use crate::envelope::{Envelope, Resolver};
use crate::key::KeyStrategy;
use crate::outcome::Report;
#[cfg(feature = "sqs")]
use crate::sqs::redelivery::Redelivery;
use lambda_inbox_store::{Consumer, Ignored, Store, Table};
use std::collections::BTreeMap;
use std::num::NonZeroUsize;
use std::sync::{Arc, Mutex};
use std::time::{Duration, SystemTime};

/// What an invocation does during a database outage: fail, or report each record.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub enum OutagePolicy {
    /// The invocation fails if a record could not use the database and none committed.
    /// That shows in the function's `Errors`. Lambda does not poll slower for it; a program that polls by itself does.
    #[default]
    FailInvocation,
    /// Each record is reported as failed.
    ReportEach,
}

/// What happens to a message whose key was committed for another body.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub enum MismatchPolicy {
    /// It is reported, and goes to the dead-letter queue in the end.
    #[default]
    Report,
    /// It is skipped like a duplicate, with a warning. Its content is lost.
    Skip,
}

/// What happens to the test message that S3 sends when notifications are set up.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub enum S3TestEvents {
    /// It is acknowledged with the outcome `ignored`, and the handler does not run.
    #[default]
    Ignore,
    /// It is handled like any other message.
    Handle,
}

pub(crate) type OutcomeHook = Arc<dyn Fn(&Report) + Send + Sync>;

/// Where the keys are kept.
#[derive(Debug)]
pub(crate) enum Backend {
    Postgres(Store),
    #[cfg(feature = "redis")]
    Redis(Arc<crate::redis::Server>),
}

impl Backend {
    /// What needs a table does nothing without it: the failure log, the outbox, and the check for a shared name.
    pub(crate) fn postgres(&self) -> Option<&Store> {
        match self {
            Self::Postgres(store) => Some(store),
            #[cfg(feature = "redis")]
            Self::Redis(_) => None,
        }
    }

    pub(crate) fn forget_connections(&self) {
        match self {
            Self::Postgres(store) => store.forget_connections(),
            #[cfg(feature = "redis")]
            Self::Redis(server) => server.forget_connection(),
        }
    }
}

pub(crate) struct Settings {
    pub(crate) consumer: Consumer,
    pub(crate) backend: Backend,
    pub(crate) table: Table,
    /// How many messages run at once.
    pub(crate) connections: NonZeroUsize,
    pub(crate) key: KeyStrategy,
    /// Fields that do not count if two bodies are compared.
    pub(crate) may_differ: Ignored,
    /// Outermost first.
    pub(crate) envelopes: Vec<Envelope>,
    pub(crate) resolver: Option<Resolver>,
    pub(crate) s3_test_events: S3TestEvents,
    pub(crate) timing: Timing,
    pub(crate) outage: OutagePolicy,
    pub(crate) mismatch: MismatchPolicy,
    pub(crate) hook: Option<OutcomeHook>,
    pub(crate) failure_log: bool,
    /// Whether a COMMIT may leave the flush to a later one of its connection.
    pub(crate) one_flush: bool,
    /// How long a record of a source other than SQS may fail before it is parked.
    pub(crate) park_after: Duration,
    /// The shards, partitions and queues of sources other than SQS of which this process has begun a batch.
    pub(crate) shards_seen: Mutex<Vec<String>>,
    /// For each queue, when we last asked whether another function uses the consumer's name.
    pub(crate) name_checked: Mutex<BTreeMap<String, SystemTime>>,
    /// `None` if SQS alone decides when it delivers a message again.
    #[cfg(feature = "sqs")]
    pub(crate) redelivery: Option<Redelivery>,
    /// Whether the consumer sends what its messages have published.
    #[cfg(feature = "sqs")]
    pub(crate) sends_outbox: bool,
}
