//! The settings, checked before anything runs.

mod budget;
mod error;

pub use error::BuildError;

use self::budget::Budget;
use crate::deadline::{Clock, Timing};
use crate::envelope::{Envelope, PayloadResolver, Resolver};
use crate::inbox::Inbox;
use crate::json::pointer::Pointer;
use crate::key::KeyStrategy;
use crate::outcome::Report;
use crate::postgres::Database;
use crate::settings::{
    MismatchPolicy, OutagePolicy, OutboxIds, OutcomeHook, S3TestEvents, Settings,
};
#[cfg(feature = "sqs")]
use crate::sqs::redelivery::Redelivery;
use lambda_inbox_connect::Connector;
use lambda_inbox_store::{Consumer, Ignored, Layout, Patience, Profile, Schema, Table};
use std::fmt;
use std::num::NonZeroUsize;
use std::sync::Arc;
use std::time::Duration;

/// A handler that gets less cannot even connect to another service.
const TIME_LIMIT_MIN: Duration = Duration::from_secs(1);

/// Builds an [`Inbox`]. Every setting has a default that is safe on a standard queue.
/// "Configuration" in the guide lists them.
#[must_use]
pub struct InboxBuilder {
    pub(super) consumer: String,
    /// `None` only inside of the builders for DynamoDB and Redis.
    pub(super) connector: Option<Connector>,
    pub(super) table: Table,
    /// `None` if the user has chosen no number.
    pub(super) connections: Option<usize>,
    pub(super) key: KeyStrategy,
    pub(super) may_differ: Vec<String>,
    pub(super) envelopes: Vec<Envelope>,
    pub(super) resolver: Option<Resolver>,
    pub(super) s3_test_events: S3TestEvents,
    pub(super) partition_order: bool,
    pub(super) timing: Timing,
    pub(super) outage: OutagePolicy,
    pub(super) mismatch: MismatchPolicy,
    pub(super) outbox_ids: OutboxIds,
    pub(super) hook: Option<OutcomeHook>,
    pub(super) failure_log: bool,
    pub(super) one_flush: bool,
    pub(super) park_after: Duration,
    pub(super) overtake: bool,
    #[cfg(feature = "sqs")]
    pub(super) retry_pause_max: Option<Duration>,
    #[cfg(feature = "sqs")]
    pub(super) sends_outbox: bool,
}

/// Methods that only store their argument in a field.
macro_rules! setters {
    ($($(#[$doc:meta])+ $name:ident($value:ident: $type:ty) => $($field:ident).+;)+) => {$(
        $(#[$doc])+
        pub fn $name(mut self, $value: $type) -> Self {
            self.$($field).+ = $value;
            self
        }
    )+};
}

impl InboxBuilder {
    setters! {
        /// The schema of the inbox table.
        schema(schema: Schema) => table.schema;
        /// The order of the inbox table. [`Layout::TimeOrdered`] is for inboxes of many million keys.
        /// `migrate` creates its table on demand. It takes keys by [`MessageId`](crate::key::MessageId) only, and refuses
        /// records of FIFO queues, Kafka and Amazon MQ, and records without a send time. Drain the queue and its dead letters before you
        /// change the layout, or a message that has committed may run again.
        layout(layout: Layout) => table.layout;
        /// What happens to the test message that S3 sends when notifications are set up.
        s3_test_events(s3_test_events: S3TestEvents) => s3_test_events;
        /// Whether Kafka records without a key keep the order of their partition, as they do by default. If not, they have no
        /// group: they can run at once or in one set, and none waits for another.
        partition_order(partition_order: bool) => partition_order;
        /// How long a claim waits for another delivery of the same message before the record is reported as busy.
        claim_wait(claim_wait: Duration) => timing.claim_wait;
        /// How long before Lambda's deadline handlers are stopped, to leave time for COMMIT, ROLLBACK and the response.
        settle_margin(settle_margin: Duration) => timing.settle_margin;
        /// How much time must be left before Lambda's deadline to start a record. Records that do not start
        /// go back to the queue untouched. Set it above the time that one message usually takes.
        reserve(reserve: Duration) => timing.reserve;
        /// How long a handler may run if Lambda gives no deadline, such as in a container. Then its message
        /// fails, and SQS delivers it again.
        time_limit(time_limit: Duration) => timing.limit;
        /// What an invocation does during a database outage.
        outage_policy(policy: OutagePolicy) => outage;
        /// What happens to a message whose key was committed for another body.
        mismatch_policy(policy: MismatchPolicy) => mismatch;
        /// Whether failed messages are also written to the table `inbox_failure` after the batch is done.
        /// It takes a second at most and never changes an outcome. Error texts are written unchanged: leave it off if they
        /// may quote private data.
        failure_log(failure_log: bool) => failure_log;
        /// Waits for the database's disk once for each batch and connection, not once for each message. Nothing is reported
        /// as done before that. But other readers may see an effect that a crash of the server takes back, before the message
        /// runs again.
        ///
        /// Follow "One flush" in the guide before you switch it on: an earlier release with this consumer's name acknowledges a
        /// duplicate whose key is not on disk yet. You can switch it off at any time. Roles need `EXECUTE` on `flush()`, which
        /// they have by default, as long as keys that were written with it are kept.
        ///
        /// It gains nothing on tables before version 9, behind a pooler, for handlers of many messages, with
        /// `synchronous_commit = remote_apply`, for a message that publishes, or from a message's third receive on.
        ///
        /// If the flush cannot be confirmed, its messages are `unknown`. Those that had committed are duplicates next time, so the
        /// outcome hook never sees them as processed. A slow last handler is stopped as if one more message waited.
        one_flush(one_flush: bool) => one_flush;
        /// How long a record of a source other than SQS may fail before it is parked, and its group goes on without it. It must
        /// also have failed three times. A record that can never succeed is parked at once. While the consumer commits nothing, five
        /// records are parked at most.
        park_after(park_after: Duration) => park_after;
        /// With `false`, a record that has a group is never parked. It is stored with the later records of its group, and tried
        /// again until it succeeds or a person skips it. Other groups go on.
        overtake(overtake: bool) => overtake;
        /// How the ids of [published](crate::outbox::publish) messages are made. Choose [`OutboxIds::Lasting`] for a new
        /// consumer. If you change it, a message that committed before and runs again after a restore publishes under new ids, and
        /// the next service books it twice.
        outbox_ids(ids: OutboxIds) => outbox_ids;
        /// Sends what handlers have [published](crate::outbox::publish) before the response goes out, in two seconds at most.
        /// Without it, and after a failure, those messages wait for the outbox's next scheduled run.
        /// In a program that polls its queue it is on by default, and there it also sends all else that is due, every 10 to
        /// 20 s, on one more connection. So programs that share a schema must each be allowed to send to all destinations.
        ///
        /// The function needs a way to SQS, and the right `sqs:SendMessage` on the queues. Topics need `sns:Publish` and the
        /// feature `sns`.
        #[cfg(feature = "sqs")]
        send_outbox(send_outbox: bool) => sends_outbox;
    }

    /// How many connections an execution environment holds, and so how many messages run at once. With more than one,
    /// a message that hangs does not block the others. Environments times connections must fit the server's
    /// `max_connections`.
    ///
    /// The default is 2. On Lambda Managed Instances it is 2 for each concurrent invocation, up to 32 in all.
    pub fn connections(mut self, connections: usize) -> Self {
        self.connections = Some(connections);
        self
    }

    /// How a message's key is found; by the SQS MessageId by default. Drain the queue and its dead letters before you change it, or a
    /// message that has committed may run again: see "Choosing a key" in the guide. If you want all messages to run again, rename the
    /// consumer too. Rows with the old keys do no harm.
    pub fn key(mut self, key: impl Into<KeyStrategy>) -> Self {
        self.key = key.into();
        self
    }

    /// Fields of a JSON body that may change if the producer sends a message again, such as `/sentAt`. Two messages with
    /// the same key must agree in everything else, or the second is a [mismatch](crate::Outcome::Mismatch), which we
    /// report. The pointers lead through lists: `/items/checkedAt` is that field of each item. Has no effect on keys by EDI,
    /// which compare interchanges by rules of their own.
    ///
    /// In JSON, white space and the order of fields never count. Other bodies are compared byte for byte.
    pub fn may_differ<P: Into<String>>(mut self, pointers: impl IntoIterator<Item = P>) -> Self {
        self.may_differ = pointers.into_iter().map(Into::into).collect();
        self
    }

    /// The envelopes around messages, outermost first, such as `[Envelope::Sns, Envelope::EventBridge]` for EventBridge
    /// through SNS. All are removed before the handler or a key strategy reads the body. If the key is an envelope's id
    /// and you do not name that envelope here, it is added as the innermost.
    ///
    /// A body without the declared envelope is poison. If you add an envelope, a message that was processed before and is
    /// delivered again is a mismatch: drain the queue first.
    pub fn unwrap(mut self, envelopes: impl IntoIterator<Item = Envelope>) -> Self {
        self.envelopes = envelopes.into_iter().collect();
        self
    }

    /// Fetches bodies that SQS's extended client libraries have stored in S3, from these buckets only. Without it, a handler of
    /// records, of text or of `serde_json::Value` gets the pointer, and everything else that reads the body
    /// refuses the message.
    pub fn payload_resolver<B: Into<String>>(
        mut self,
        buckets: impl IntoIterator<Item = B>,
        resolver: impl PayloadResolver,
    ) -> Self {
        self.resolver = Some(Resolver::new(buckets.into_iter().map(Into::into), resolver));
        self
    }

    /// The clock that is compared with Lambda's deadline; the system's by default.
    pub fn clock(mut self, clock: impl Clock) -> Self {
        self.timing.clock = Arc::new(clock);
        self
    }

    /// Called once for each record, as soon as its outcome is known and before the response is sent. It must return
    /// quickly. If it panics, the panic is logged and changes nothing.
    ///
    /// The next message's transaction may be open during the call, and the function may die before it. Use it for what may be
    /// lost, such as a metric, and the [outbox](crate::outbox) for all other work after the commit.
    pub fn on_outcome(mut self, hook: impl Fn(&Report) + Send + Sync + 'static) -> Self {
        self.hook = Some(Arc::new(hook));
        self
    }

    /// Has SQS deliver failed messages again later and later: first after the queue's visibility timeout, then after four
    /// times as long, and so on up to this pause. Without it, each failed message comes back after the visibility timeout,
    /// and [`HandlerError::retry_after`](crate::HandlerError::retry_after) changes nothing.
    ///
    /// The function needs a way to SQS, and the right `sqs:ChangeMessageVisibility`.
    #[cfg(feature = "sqs")]
    pub fn retry_pause_max(mut self, pause: Duration) -> Self {
        self.retry_pause_max = Some(pause);
        self
    }

    /// Checks the settings. Does not connect.
    ///
    /// # Errors
    /// [`BuildError`] that names the setting and its rule.
    #[expect(
        clippy::expect_used,
        reason = "users get no builder without a connector"
    )]
    pub fn build(mut self) -> Result<Inbox, BuildError> {
        let connections =
            Budget::in_this_process(self.connections).ok_or(BuildError::NoConnections)?;
        let connector = self.connector.take().expect("a connector");
        let settings = self.settings(connections.each)?;
        let database = Database::new(connector, Arc::clone(&settings), connections.total);
        Ok(Inbox {
            settings,
            database,
            seen_shards: Arc::default(),
        })
    }

    /// The settings without what needs Postgres. Functions may share an environment, so its variables are no error.
    #[cfg(any(feature = "dynamodb", feature = "redis"))]
    pub(crate) fn without_postgres(mut self) -> Result<Arc<Settings>, BuildError> {
        let concurrency = self.connections.and_then(NonZeroUsize::new);
        let concurrency = concurrency.ok_or(BuildError::NoConcurrency)?;
        (self.table, self.failure_log, self.one_flush) = Default::default();
        self.settings(concurrency)
    }

    fn settings(self, connections: NonZeroUsize) -> Result<Arc<Settings>, BuildError> {
        let consumer = Consumer::new(self.consumer).map_err(BuildError::Consumer)?;
        if self.timing.claim_wait.is_zero() {
            return Err(BuildError::NoClaimWait);
        }
        if self.timing.settle_margin.is_zero() || self.timing.reserve < self.timing.settle_margin {
            return Err(BuildError::Margins {
                settle_margin: self.timing.settle_margin,
                reserve: self.timing.reserve,
            });
        }
        if self.timing.limit < TIME_LIMIT_MIN {
            return Err(BuildError::NoTimeLimit);
        }
        self.key.check().map_err(BuildError::Key)?;
        if self.table.layout == Layout::TimeOrdered && !self.key.has_stable_send_time() {
            return Err(BuildError::Layout);
        }
        #[cfg(feature = "sqs")]
        let redelivery = match self.retry_pause_max {
            Some(max) => Some(Redelivery::new(max).ok_or(BuildError::RetryPause { max })?),
            None => None,
        };
        let may_differ = self.may_differ.into_iter().map(names);
        let may_differ = Ignored::new(may_differ.collect::<Result<_, _>>()?);
        let mut envelopes = self.envelopes;
        if let Some(envelope) = self.key.envelope()
            && !envelopes.contains(&envelope)
        {
            envelopes.push(envelope);
        }
        if self.one_flush && self.table.profile == Profile::Pooled {
            tracing::warn!(
                "LAMBDA_INBOX_ONE_FLUSH gains nothing behind a pooler: each message still waits for the disk"
            );
        }
        let settings = Settings {
            consumer,
            table: self.table,
            connections,
            key: self.key,
            may_differ,
            envelopes,
            resolver: self.resolver,
            s3_test_events: self.s3_test_events,
            partition_order: self.partition_order,
            timing: self.timing,
            outage_policy: self.outage,
            mismatch_policy: self.mismatch,
            outbox_ids: self.outbox_ids,
            hook: self.hook,
            failure_log: self.failure_log,
            one_flush: self.one_flush,
            patience: Patience {
                park_after: self.park_after,
                may_overtake: self.overtake,
            },
            #[cfg(feature = "sqs")]
            redelivery,
            #[cfg(feature = "sqs")]
            sends_outbox: self.sends_outbox,
        };
        Ok(Arc::new(settings))
    }
}

/// The field names in a pointer. The empty pointer would leave out the whole body, and a number is no name of a field.
fn names(pointer: String) -> Result<Vec<String>, BuildError> {
    let names = Pointer::new(&pointer).map(Pointer::into_names);
    names
        .filter(|names| !names.is_empty() && !names.iter().any(|name| name.parse::<u64>().is_ok()))
        .ok_or(BuildError::MayDiffer { pointer })
}

impl fmt::Debug for InboxBuilder {
    // Written by hand, because the connector may hold the password.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("InboxBuilder")
            .field("consumer", &self.consumer)
            .field("table", &self.table)
            .field("connections", &self.connections)
            .field("key", &self.key)
            .finish_non_exhaustive()
    }
}
