//! The builder, which validates an inbox's settings at startup.

mod budget;
mod error;

pub use error::BuildError;

use self::budget::ConnectionBudget;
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
use crate::sqs::redelivery::{Redelivery, VALID_DELAYS};
use lambda_inbox_connect::Connector;
use lambda_inbox_store::{
    Consumer, Ignored, Isolation, IsolationLevel, Layout, ParkingPolicy, Profile, Schema, Table,
};
use std::fmt;
use std::num::NonZeroUsize;
use std::sync::Arc;
use std::time::Duration;

/// The minimum for a handler's `time_limit`. With less time, a handler could not even connect to
/// another service.
const TIME_LIMIT_MIN: Duration = Duration::from_secs(1);

/// Configures an [`Inbox`]. See [`Inbox::builder`] for an example.
///
/// Every default is safe on a standard queue. [`Inbox::builder_from_env`] starts from the
/// environment variables (see `docs/reference/configuration.md`), and these methods override them.
#[must_use]
pub struct InboxBuilder {
    pub(super) consumer: String,
    /// `None` only if this builder is wrapped by the DynamoDB or Redis builder.
    pub(super) connector: Option<Connector>,
    pub(super) table: Table,
    pub(super) isolation: Isolation,
    /// `None` if the user has not set the number of connections.
    pub(super) connections: Option<usize>,
    pub(super) key_strategy: KeyStrategy,
    pub(super) may_differ: Vec<String>,
    pub(super) envelopes: Vec<Envelope>,
    pub(super) resolver: Option<Resolver>,
    pub(super) s3_test_events: S3TestEvents,
    pub(super) partition_order: bool,
    pub(super) timing: Timing,
    pub(super) outage_policy: OutagePolicy,
    pub(super) mismatch_policy: MismatchPolicy,
    pub(super) outbox_ids: OutboxIds,
    pub(super) hook: Option<OutcomeHook>,
    pub(super) failure_log: bool,
    pub(super) one_flush: bool,
    pub(super) park_after: Duration,
    pub(super) overtake: bool,
    #[cfg(feature = "sqs")]
    pub(super) retry_pause_max: Option<Duration>,
    #[cfg(feature = "sqs")]
    pub(super) poison_retry: Option<Duration>,
    #[cfg(feature = "sqs")]
    pub(super) sends_outbox: bool,
}

/// Generates the builder methods that only store their argument in a field.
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
        /// Sets the schema of the inbox's tables. Defaults to `lambda_inbox`.
        schema(schema: Schema) => table.schema;
        /// Selects the table that stores the keys. Defaults to [`Layout::Keyed`].
        ///
        /// [`Layout::TimeOrdered`] makes pruning cheaper, which pays off at about 100 million keys.
        /// Its table, `inbox_by_time`, has one partition per day, and pruning drops whole
        /// partitions. It supports only the default key, [`MessageId`](crate::key::MessageId), on
        /// standard queues, Kinesis and DynamoDB Streams, and rejects records without a send time.
        ///
        /// Partitions are created only by `inboxctl` and by the migrate and prune Lambda functions
        /// that are written in Rust. Pruning from Node, Python or SQL does not create them. **If
        /// seven days pass without a prune by the Rust prune function or `inboxctl`, all new
        /// messages fail.**
        ///
        /// # Switching to the time-ordered layout
        /// 1. Run the migrate function with `LAMBDA_INBOX_LAYOUT=time-ordered`.
        /// 2. Run the statements that `inboxctl doctor` prints, so that the prune role owns the
        ///    table. **Otherwise it cannot create partitions.** On RDS, never grant the prune role
        ///    to the owner of the other tables, because the owner would inherit `rds_iam` and could
        ///    no longer log in with a password.
        /// 3. If the messages come from an outbox, have the sender use `OutboxIds::Dated` or
        ///    `Outgoing::fresh_id`, because the default ids contain no send time.
        /// 4. Drain the queue and its dead-letter queue (DLQ), and then switch the consumer. **The
        ///    consumer no longer finds its old keys**, so a redelivered message would be processed
        ///    again.
        ///
        /// # Limits of the time-ordered layout
        /// - Partitions cover the period from 15 days before the last prune to 7 days after it. An
        ///   older message fails, because it may already have been processed. See
        ///   `inboxctl reopen --help` for how to recover it.
        /// - A partition is not dropped while it holds the key of a parked record, or any key of a
        ///   consumer that the prune job does not list. With this layout, use a single prune job
        ///   for all consumers.
        /// - Any reader of the table, such as `pg_dump`, blocks pruning. To find such a reader, run
        ///   the query in `docs/guide/repairs.md#long-running-transactions`, without its condition on
        ///   `mode`. Wherever the guide's runbooks refer to the table `inbox`, use `inbox_by_time`.
        /// - To tell whether a stream consumer is still committing, the inbox reads only the
        ///   table's 5,000 newest keys. A consumer that lags far behind the others has no key among
        ///   them, so it appears to have stopped committing. As a result, parking usually stops
        ///   after five of its records. Further failing records get the status `stored`, so they
        ///   are retried automatically instead of waiting for an operator.
        /// - A sender who forges the time in the `inbox-redrive` message attribute can get a
        ///   message processed again. If senders are untrusted, use
        ///   [`ignoring_attributes`](crate::key::MessageId::ignoring_attributes).
        layout(layout: Layout) => table.layout;
        /// Sets what happens to the test message that S3 sends when you configure notifications. By
        /// default, it is acknowledged without running the handler.
        s3_test_events(s3_test_events: S3TestEvents) => s3_test_events;
        /// Sets whether Kafka records without a key are processed in partition order. Defaults to
        /// `true`. With `false`, they have no group, so they can run concurrently or in one bulk
        /// call.
        partition_order(partition_order: bool) => partition_order;
        /// Sets how long to wait for another delivery of the same message before reporting this one
        /// as busy. Defaults to 250 ms, and must not be zero.
        claim_wait(claim_wait: Duration) => timing.claim_wait;
        /// Sets the time reserved before Lambda's deadline for the COMMIT or ROLLBACK and the
        /// response. Handlers that are still running at that point are stopped. Defaults to 500 ms,
        /// and must not exceed `reserve`.
        settle_margin(settle_margin: Duration) => timing.settle_margin;
        /// Sets how much time must remain before Lambda's deadline for a message to start. Messages
        /// that do not start are retried. Defaults to 1 s. Set it above a typical message's
        /// duration.
        reserve(reserve: Duration) => timing.reserve;
        /// Sets how long a handler may run if there is no Lambda deadline, as in a container. After
        /// that, its message fails and is retried. Defaults to 30 s, and must be at least 1 s.
        time_limit(time_limit: Duration) => timing.limit;
        /// Sets how a database outage is reported. By default, the invocation fails.
        outage_policy(policy: OutagePolicy) => outage_policy;
        /// Sets what happens if a known key arrives with a different body. By default, the message
        /// is reported as failed.
        mismatch_policy(policy: MismatchPolicy) => mismatch_policy;
        /// Sets whether failures are recorded in the `inbox_failure` table after each batch. This
        /// takes at most a second and never changes an outcome. Defaults to `false`. Error messages
        /// are stored unchanged, so leave it disabled if they may contain private data.
        failure_log(failure_log: bool) => failure_log;
        /// Sets whether each connection waits for the disk flush once per batch instead of once per
        /// message, which helps if the disk is slow. No message is acknowledged before that flush.
        /// Defaults to `false`. The environment variable is `LAMBDA_INBOX_ONE_FLUSH`.
        ///
        /// **Other readers can see rows that are not yet on disk.** If the server crashes, those
        /// rows disappear until their messages have run again, so leave this disabled if anything
        /// acts on new rows. If you export rows to another system, check it for duplicates after a
        /// crash.
        ///
        /// # Enabling and disabling it
        /// Programs in other languages that use this consumer name must call `has_committed()` in
        /// autocommit mode. In Node, the `query` function that you pass to `exactlyOnce` must use
        /// autocommit. Check that before you enable this setting. **Otherwise a crash can lose a
        /// message.**
        ///
        /// You can disable it at any time. Roles need `EXECUTE` on `flush()` until all keys written
        /// with this setting have been pruned. They have that privilege by default.
        ///
        /// # Limits
        /// It has no benefit behind a pooler, for bulk handlers, with `synchronous_commit =
        /// remote_apply`, for a message whose handler publishes to the outbox, or from a message's
        /// third receive onward.
        ///
        /// If the flush cannot be confirmed, the affected messages have the outcome `unknown`. If
        /// such a message did commit, it is a duplicate on its next delivery, so the outcome hook
        /// never sees it as processed. The last handler of a batch may be stopped earlier than
        /// usual, because time is reserved for the flush as if it were one more message.
        one_flush(one_flush: bool) => one_flush;
        /// Sets how long a stream or broker record may keep failing before it is set aside in a
        /// table, so that other groups can continue. Defaults to 300 s. Its own group waits for it,
        /// unless you enable [`overtake`](Self::overtake). The record must also have failed three
        /// times, unless its error is permanent. If all of the consumer's records are failing,
        /// parking stops after five records, and resumes once a record succeeds.
        park_after(park_after: Duration) => park_after;
        /// Sets whether later records in a group may overtake a record that keeps failing. Defaults
        /// to `false`: that record and the rest of its group wait in the parking table, and the
        /// record is retried until it succeeds or an operator skips it. Other groups continue. With
        /// `true`, the record is parked, and its group continues without it.
        overtake(overtake: bool) => overtake;
        /// Sets how the ids of [published](crate::outbox::publish) messages are generated. Defaults
        /// to [`OutboxIds::Lasting`]. If you change this setting, a handler that runs again after a
        /// database restore publishes its messages with different ids, so the receiver processes
        /// them twice.
        outbox_ids(ids: OutboxIds) => outbox_ids;
        /// Sets whether [published](crate::outbox::publish) messages are sent before the function
        /// responds, which takes at most 2.3 s. Otherwise, or if sending fails, they wait for the
        /// outbox relay. Defaults to `false` on Lambda.
        ///
        /// In an application that polls its queue, it defaults to `true`, and the application also
        /// acts as the relay: every 10 to 20 s, it uses an extra connection to send all other
        /// messages that are due. Applications that share a schema must therefore each have
        /// permission to send to every destination.
        ///
        /// The function needs network access to SQS and the `sqs:SendMessage` permission. Topics
        /// require `sns:Publish` and the `sns` feature.
        #[cfg(feature = "sqs")]
        send_outbox(send_outbox: bool) => sends_outbox;
    }

    /// Sets how many connections an execution environment holds, and therefore how many messages
    /// run at the same time. With more than one, a batch finishes sooner and a message that hangs
    /// does not delay the others, but at READ COMMITTED, handlers that read a row and then update
    /// it must lock that row with `FOR UPDATE`.
    /// [`once`](crate::once()) opens one more connection. The total across all environments must
    /// stay below the server's `max_connections`.
    ///
    /// Defaults to 1. On Lambda Managed Instances, the default is 1 per concurrent invocation, up
    /// to 32.
    pub fn connections(mut self, connections: usize) -> Self {
        self.connections = Some(connections);
        self
    }

    /// Sets the isolation level of each message's transaction, which begins before the handler
    /// runs. Defaults to the session's `default_transaction_isolation`.
    ///
    /// ```
    /// # use lambda_inbox::{Inbox, IsolationLevel, sqlx::postgres::PgConnectOptions};
    /// # let options = PgConnectOptions::new();
    /// let inbox = Inbox::builder("payments", options)
    ///     .isolation_level(IsolationLevel::Serializable)
    ///     .build()?;
    /// # Ok::<(), lambda_inbox::BuildError>(())
    /// ```
    ///
    /// If the handler returns a serialization failure, or the COMMIT has one, the message is retried
    /// up to three times and then left for redelivery. At `SERIALIZABLE`, the search for a message's
    /// earlier calls of [`once`](crate::once()) can cause such failures too, mostly while the
    /// database has only a few thousand calls.
    pub fn isolation_level(mut self, level: IsolationLevel) -> Self {
        self.isolation.level = Some(level);
        self
    }

    /// Sets whether a message may commit above READ COMMITTED although its handler has locked a
    /// table, or at REPEATABLE READ has taken an advisory lock. Defaults to `false`.
    ///
    /// At these levels, the claim takes the transaction's snapshot before the handler runs, so a
    /// read after such a lock returns the rows from before it. Enable this if no read relies on the
    /// lock, as with TRUNCATE or DDL. Otherwise choose [`IsolationLevel::ReadCommitted`], and make
    /// sure that a lock or `FOR UPDATE` covers every row that the handler reads and then updates.
    ///
    /// Enabling it also skips the check, which reads `pg_locks` at each commit above READ COMMITTED
    /// and so takes longer the more locks the server has.
    ///
    /// ANALYZE and REFRESH MATERIALIZED VIEW lock tables too. Temporary and new tables do not
    /// count, unless the handler drops them.
    pub fn allow_late_locks(mut self, allow: bool) -> Self {
        self.isolation.allows_late_locks = allow;
        self
    }

    /// Sets the key strategy, which selects the id that is used to detect duplicates. Defaults to
    /// the SQS MessageId.
    ///
    /// Drain the queue and its dead-letter queue before you change the key, or a committed message
    /// may be processed again. See `docs/guide/choosing-a-key.md`. If you want all messages to run
    /// again, rename the consumer too. Rows with the old keys are harmless.
    pub fn key(mut self, key: impl Into<KeyStrategy>) -> Self {
        self.key_strategy = key.into();
        self
    }

    /// Lists JSON pointers to fields that may change when the producer resends a message, such as
    /// `/sentAt`. Any other difference between two messages with the same key is a
    /// [mismatch](crate::Outcome::Mismatch). A pointer applies to every element of an array, as in
    /// `/items/checkedAt`. Defaults to none.
    ///
    /// Whitespace and field order never matter in JSON. Other bodies are compared byte for byte,
    /// except with EDI keys, which have their own rules and ignore this setting.
    ///
    /// Bodies are compared by their hashes, and a key that was stored without one matches any body.
    /// A 128 MB function is too small to hash several megabytes of JSON. Rust hashes a DynamoDB
    /// stream record's timestamp differently from Node and Python, so if you take the key from such
    /// a record and change languages, list `/dynamodb/ApproximateCreationDateTime` in both.
    pub fn may_differ<P: Into<String>>(mut self, pointers: impl IntoIterator<Item = P>) -> Self {
        self.may_differ = pointers.into_iter().map(Into::into).collect();
        self
    }

    /// Lists the envelopes to remove before the key and the body are read, outermost first. For
    /// example, use `[Envelope::Sns, Envelope::EventBridge]` for EventBridge events that arrive
    /// through SNS. Defaults to none. If the key strategy reads its id from an envelope that you do
    /// not list, that envelope is added as the innermost one.
    ///
    /// If a listed envelope is missing from a body, the message is poison. Drain the queue before
    /// you add an envelope, or the redelivery of an already processed message becomes a mismatch.
    pub fn unwrap(mut self, envelopes: impl IntoIterator<Item = Envelope>) -> Self {
        self.envelopes = envelopes.into_iter().collect();
        self
    }

    /// Fetches bodies that the SQS extended client libraries have stored in S3, but only from these
    /// buckets. Without a resolver, a handler that accepts raw records, text or a
    /// `serde_json::Value` receives the S3 pointer instead of the body. If there is no resolver and
    /// anything needs the actual body, such as a typed handler, an SQL statement or a key strategy
    /// that reads it, the message is rejected.
    pub fn payload_resolver<B: Into<String>>(
        mut self,
        buckets: impl IntoIterator<Item = B>,
        resolver: impl PayloadResolver,
    ) -> Self {
        self.resolver = Some(Resolver::new(buckets.into_iter().map(Into::into), resolver));
        self
    }

    /// Sets the clock that is compared with Lambda's deadline. Defaults to the system clock.
    pub fn clock(mut self, clock: impl Clock) -> Self {
        self.timing.clock = Arc::new(clock);
        self
    }

    /// Registers a hook that is called once per record, as soon as its outcome is known and before
    /// the response is sent. It must return quickly. A panic is logged and otherwise ignored.
    ///
    /// The next message's transaction may be open during the call, and the function may crash
    /// before the hook is called. So use the hook only for work that may be lost, such as a metric,
    /// and use the [outbox](crate::outbox) for anything else that must follow the commit.
    pub fn on_outcome(mut self, hook: impl Fn(&Report) + Send + Sync + 'static) -> Self {
        self.hook = Some(Arc::new(hook));
        self
    }

    /// Enables exponential backoff and sets its longest delay, which can be up to 11 hours. The
    /// first delay is the queue's visibility timeout, and each later one is four times as long. By
    /// default, every failed message is retried after the visibility timeout, and
    /// [`HandlerError::retry_after`](crate::HandlerError::retry_after) has no effect. An
    /// application that polls its queue defaults to a maximum of one hour instead.
    ///
    /// The last delays are shortened, so that a message reaches the dead-letter queue before it
    /// expires. Poison and mismatched messages get no backoff.
    ///
    /// The function needs network access to SQS and the `sqs:ChangeMessageVisibility` permission.
    #[cfg(feature = "sqs")]
    pub fn retry_pause_max(mut self, pause: Duration) -> Self {
        self.retry_pause_max = Some(pause);
        self
    }

    /// Retries a [poison](crate::Outcome::Poison) or [mismatched](crate::Outcome::Mismatch) message
    /// after `delay`, so that it reaches `maxReceiveCount` sooner, and SQS moves it to the
    /// dead-letter queue without the rest of its FIFO group. The delay must be at least one second.
    /// By default, such a message is retried after the queue's visibility timeout. See
    /// `docs/guide/retries.md#poison-messages`.
    ///
    /// The function needs network access to SQS and the `sqs:ChangeMessageVisibility` permission.
    /// This does not enable backoff, and has no effect on a queue without a dead-letter queue.
    ///
    /// On a FIFO queue, each poison message costs the messages behind it in its batch one receive
    /// and one visibility timeout, so they survive up to `maxReceiveCount` - 1 such messages. It
    /// costs more if `delay` times `maxReceiveCount` exceeds the visibility timeout. With our
    /// templates' settings and 30 s, a group waits about 14 minutes for the first one.
    #[cfg(feature = "sqs")]
    pub fn poison_retry(mut self, delay: Duration) -> Self {
        self.poison_retry = Some(delay);
        self
    }

    /// Validates the settings and creates the inbox, without connecting to the database.
    ///
    /// # Errors
    /// Returns a [`BuildError`] that describes the invalid setting.
    #[expect(
        clippy::expect_used,
        reason = "every public constructor sets the connector"
    )]
    pub fn build(mut self) -> Result<Inbox, BuildError> {
        let connections = ConnectionBudget::for_this_process(self.connections)
            .ok_or(BuildError::NoConnections)?;
        let connector = self.connector.take().expect("the connector is set");
        let isolation = self.isolation;
        let settings = self.into_settings(connections.per_invocation)?;
        let database = Database::new(
            connector,
            Arc::clone(&settings),
            connections.total,
            isolation,
        );
        Ok(Inbox {
            settings,
            database,
            seen_shards: Arc::default(),
        })
    }

    /// Validates the settings for an inbox on DynamoDB or Redis. Postgres-only settings are reset
    /// rather than rejected, because several functions may share the same environment variables.
    #[cfg(any(feature = "dynamodb", feature = "redis"))]
    pub(crate) fn into_non_postgres_settings(mut self) -> Result<Arc<Settings>, BuildError> {
        let concurrency = self.connections.and_then(NonZeroUsize::new);
        let concurrency = concurrency.ok_or(BuildError::NoConcurrency)?;
        self.table = Table::default();
        self.failure_log = false;
        self.one_flush = false;
        self.into_settings(concurrency)
    }

    /// Validates the settings. `connections` is the number of messages that one invocation may run
    /// at once.
    fn into_settings(self, connections: NonZeroUsize) -> Result<Arc<Settings>, BuildError> {
        let consumer = Consumer::new(self.consumer.clone()).map_err(BuildError::Consumer)?;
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
        self.key_strategy.check().map_err(BuildError::Key)?;
        if self.table.layout == Layout::TimeOrdered && !self.key_strategy.has_stable_send_time() {
            return Err(BuildError::Layout);
        }
        #[cfg(feature = "sqs")]
        let redelivery = self.redelivery()?;
        let may_differ = self.may_differ.into_iter().map(field_names);
        let may_differ = Ignored::new(may_differ.collect::<Result<_, _>>()?);
        let mut envelopes = self.envelopes;
        if let Some(envelope) = self.key_strategy.envelope()
            && !envelopes.contains(&envelope)
        {
            envelopes.push(envelope);
        }
        if self.one_flush && self.table.profile == Profile::Pooled {
            tracing::warn!(
                "LAMBDA_INBOX_ONE_FLUSH has no benefit behind a pooler: each message still waits \
                 for the disk"
            );
        }
        let settings = Settings {
            consumer,
            table: self.table,
            connections,
            key_strategy: self.key_strategy,
            may_differ,
            envelopes,
            resolver: self.resolver,
            s3_test_events: self.s3_test_events,
            partition_order: self.partition_order,
            timing: self.timing,
            outage_policy: self.outage_policy,
            mismatch_policy: self.mismatch_policy,
            outbox_ids: self.outbox_ids,
            hook: self.hook,
            failure_log: self.failure_log,
            one_flush: self.one_flush,
            parking_policy: ParkingPolicy {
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

    #[cfg(feature = "sqs")]
    fn redelivery(&self) -> Result<Redelivery, BuildError> {
        let is_invalid = |delay: &Duration| !VALID_DELAYS.contains(delay);
        if let Some(max) = self.retry_pause_max.filter(is_invalid) {
            return Err(BuildError::RetryPause { max });
        }
        if let Some(delay) = self.poison_retry.filter(is_invalid) {
            return Err(BuildError::PoisonRetry { delay });
        }
        Ok(Redelivery {
            backoff_max: self.retry_pause_max,
            poison_delay: self.poison_retry,
            queues: crate::sqs::QueueCache::default(),
        })
    }
}

/// Returns the field names in a `may_differ` pointer. The empty pointer is rejected because it
/// would ignore the whole body, and a number is rejected because it is an array index rather than a
/// field name.
fn field_names(pointer: String) -> Result<Vec<String>, BuildError> {
    let names = Pointer::new(&pointer).map(Pointer::into_names);
    names
        .filter(|names| !names.is_empty() && !names.iter().any(|name| name.parse::<u64>().is_ok()))
        .ok_or(BuildError::MayDiffer { pointer })
}

impl fmt::Debug for InboxBuilder {
    // This is not derived, because the clock and the outcome hook do not implement `Debug`.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("InboxBuilder")
            .field("consumer", &self.consumer)
            .field("table", &self.table)
            .field("connections", &self.connections)
            .field("key", &self.key_strategy)
            .finish_non_exhaustive()
    }
}
