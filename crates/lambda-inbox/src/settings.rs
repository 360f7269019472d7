//! The settings of a consumer's inbox, fixed at startup.

use crate::deadline::Timing;
use crate::envelope::{Envelope, Resolver};
use crate::error::{EventError, InboxError};
use crate::key::KeyStrategy;
use crate::outcome::Report;
#[cfg(feature = "sqs")]
use crate::sqs::redelivery::Redelivery;
use lambda_inbox_store::{Consumer, Ignored, ParkingPolicy, Table};
use std::num::NonZeroUsize;
use std::sync::Arc;

/// Whether an invocation fails or reports each record during a database outage.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub enum OutagePolicy {
    /// The invocation fails if a record could not use the database and no record committed. The
    /// failure shows in the function's `Errors` metric. An application that polls the queue itself
    /// then backs off, but Lambda keeps polling at the same rate.
    #[default]
    FailInvocation,
    /// Each record is reported as failed.
    ReportEach,
}

/// What happens to a message whose key was committed for a different body.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub enum MismatchPolicy {
    /// The message is reported as failed, and eventually moves to the dead-letter queue.
    #[default]
    Report,
    /// The message is skipped like a duplicate, with a warning. Its content is lost.
    Skip,
}

/// What happens to the test message that S3 sends when notifications are set up.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub enum S3TestEvents {
    /// The message is acknowledged with the outcome `ignored`, and the handler does not run.
    #[default]
    Ignore,
    /// The message is handled like any other.
    Handle,
}

/// How the [outbox](crate::outbox) generates the ids of the messages that a handler publishes.
///
/// The receiving inbox skips an id that it already knows, so a handler that runs again after a
/// database restore must publish with the same ids. Below, *the handled message* is the incoming
/// message that the handler is processing.
///
/// You can change this setting without draining the queue. However, if a message committed before
/// the change and runs again after it, **the receiver processes its publications twice**. This only
/// happens after a restore or `inboxctl forget`. If you restore a backup from before the change,
/// process the older messages with the old setting first, and then the newer ones with the new.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub enum OutboxIds {
    /// The id is derived from a per-database salt, the consumer, the handled message's key and
    /// body, the destination and a publish counter. It never changes over time, does not depend on
    /// the queue, and is the same in Node, Python and SQL.
    ///
    /// The id begins with `ffff`, and ignores the fields that may differ. It also ignores the
    /// published body, so if a second run publishes a different one, the receiver reports a
    /// mismatch. If an input changes, the receiver processes the message twice. That happens if you
    /// forget a key and the producer sends a corrected message, so undo the first at the receiver.
    /// It also happens if your handler rolls a publication back to a savepoint and you switch to or
    /// from Rust or a bulk handler, which skip that publication's number whereas other handlers
    /// reuse it. Outside of a handler, a message gets a random id, as it does from the SQL function
    /// `publish` anywhere but in a Node or Python handler for a single message.
    #[default]
    Lasting,
    /// For a consumer that publishes to a receiver with the time-ordered layout, which rejects
    /// lasting ids. Every consumer upstream of this one must also use dated or
    /// [fresh](crate::outbox::Outgoing::fresh_id) ids, because the timestamp is passed along.
    ///
    /// The id is derived from the consumer, its queue, the handled message's key, the destination
    /// and a publish counter, and contains a recent timestamp. To stay recent, the timestamp
    /// advances every ten days, which changes the id, so **after a restore, the receiver may
    /// process a message twice**. The initial timestamp depends on the handled message's key:
    ///
    /// - For a MessageId on a standard queue, it is the hour in which the message was first sent,
    ///   even after `inboxctl redrive`.
    /// - For an `inbox-id` from another outbox, it is the timestamp in that id. If the `inbox-id`
    ///   is a lasting id, the published id never changes, and a time-ordered receiver rejects it.
    /// - For any other key, it is Monday, 00:00 UTC, of the week in which the message was sent. A
    ///   resent message therefore produces the same ids if it is resent in the same week, and runs
    ///   within ten days of that Monday.
    ///
    /// A message that you process directly from the dead-letter queue has another queue, so it
    /// produces other ids. If producers reuse keys for new events, keep keys for at least a week.
    /// Otherwise a new event can publish with old ids, and the receiver skips it.
    Dated,
}

/// The application's callback, which is called once with each record's verdict.
pub(crate) type OutcomeHook = Arc<dyn Fn(&Report) + Send + Sync>;

/// The validated settings of one consumer, which all of its invocations share.
pub(crate) struct Settings {
    pub(crate) consumer: Consumer,
    pub(crate) table: Table,
    /// The maximum number of messages that one invocation runs at once.
    pub(crate) connections: NonZeroUsize,
    pub(crate) key_strategy: KeyStrategy,
    /// The fields that are ignored when two bodies with the same key are compared.
    pub(crate) may_differ: Ignored,
    /// The envelopes to remove from each body, outermost first.
    pub(crate) envelopes: Vec<Envelope>,
    /// Fetches the bodies that a producer has offloaded to S3.
    pub(crate) resolver: Option<Resolver>,
    pub(crate) s3_test_events: S3TestEvents,
    /// Whether Kafka records without a key are processed in order within each partition.
    pub(crate) partition_order: bool,
    pub(crate) timing: Timing,
    pub(crate) outage_policy: OutagePolicy,
    pub(crate) mismatch_policy: MismatchPolicy,
    pub(crate) outbox_ids: OutboxIds,
    pub(crate) hook: Option<OutcomeHook>,
    /// Whether failed messages are also written to the table `inbox_failure`.
    pub(crate) failure_log: bool,
    /// Whether a COMMIT may skip waiting for the disk flush, and rely on a later COMMIT on the same
    /// connection to wait for it.
    pub(crate) one_flush: bool,
    /// The settings that decide when a failing stream record is parked (set aside in a table).
    pub(crate) parking_policy: ParkingPolicy,
    /// The settings that decide when SQS redelivers a failed message.
    #[cfg(feature = "sqs")]
    pub(crate) redelivery: Redelivery,
    /// Whether the consumer itself sends the messages that its handlers have written to the outbox.
    #[cfg(feature = "sqs")]
    pub(crate) sends_outbox: bool,
}

impl Settings {
    /// Returns the error for an event that this consumer cannot process.
    pub(crate) fn event_error(&self, source: EventError) -> InboxError {
        let consumer = self.consumer.clone();
        InboxError::Event { consumer, source }
    }
}
