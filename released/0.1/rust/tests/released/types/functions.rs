//! The types of `lambda-inbox-functions`.

use lambda_inbox::Consumer;
use lambda_inbox::connect::ConnectError;
use lambda_inbox::connect::DatabaseEnvError;
use lambda_inbox::key::KeyError;
use lambda_inbox::outbox::RelayError;
use lambda_inbox::outbox::Relayed;
use lambda_inbox::sqlx;
use lambda_inbox::tables::LayoutError;
use lambda_inbox::tables::MigrateError;
use lambda_inbox::tables::SchemaError;
use lambda_inbox_functions::examine::{
    CollationChange, Connections, DatabaseFacts, Examine, Facts, KeyAge, Lacking, OpenTransaction,
    TableFacts, Way,
};
use lambda_inbox_functions::inspect::{
    AskFailures, AskStatus, BookedKey, ConsumerStatus, Count, Explain, Explanation, FailedMessages,
    FailedTry, FailureCount, Failures, Forget, Forgotten, OutboxFate, OutboxStatus, Status,
};
use lambda_inbox_functions::{
    AnswerError, CustomResource, DeadLetters, FunctionError, FunctionSettings,
    FunctionSettingsError, KeyKind, Lifetime, MigrateAnswer, NoConnection, OperateAnswer,
    OutboxAnswer, OutboxCommand, PruneAnswer, QueueError, Redrive, Redriven, Relay, RelayAnswer,
    Resend, TooShort,
};
use serde::Serialize;
use serde::de::DeserializeOwned;
use std::collections::BTreeMap;
use std::collections::HashSet;
use std::error::Error;
use std::fmt::Debug;
use std::num::NonZeroU32;
use std::time::Duration;

implements!(NoConnection: Error + Send + Sync);
variants!(NoConnection: Settings { 0: DatabaseEnvError }, Pooled, Connect { 0: ConnectError }; ..);
implements!(AnswerError: Error + Send + Sync);
variants!(AnswerError:
    Url, Unreachable { host: String, source: Box<dyn Error + Send + Sync> }, NoAnswer { host: String },
    Refused { host: String, status: _ }; ..
);
implements!(CustomResource: Clone + Debug + DeserializeOwned + Send + Sync);
implements!(FunctionError: Error + Send + Sync);
variants!(FunctionError:
    Settings { 0: FunctionSettingsError }, Input { 0: serde_json::Error },
    Duration { field: &'static str, value: String }, Consumer { 0: KeyError }, Layout { 0: String },
    BatchRows { 0: _ }, Queue { 0: QueueError }, TooShort { 0: Box<TooShort> }, Connect { 0: NoConnection },
    Prune { 0: _ }, Migrate { 0: MigrateError }, TimeOrdered { 0: LayoutError }, Grant { 0: _ },
    Own { 0: Box<dyn Error + Send + Sync> }, NoKey, DeduplicationId, Swapped { from: String, to: String },
    Address { field: &'static str, value: String }, Sqs { queue: String, reason: String },
    Lookup { 0: sqlx::Error }, Inspect { 0: sqlx::Error }, Outbox { 0: sqlx::Error }, Relay { 0: RelayError },
    OutOfTime, Answer { 0: AnswerError }; ..
);
implements!(MigrateAnswer: Clone + Debug + Eq + Serialize + Send + Sync);
fields!(MigrateAnswer:
    schema: String, before: i64, after: i64, layout: &'static str, partitions_created: Vec<String>,
    roles: Vec<String>
);
implements!(OperateAnswer: Clone + Debug + Serialize + Send + Sync);
variants!(OperateAnswer:
    Redrive { 0: Redriven }, Relay { 0: RelayAnswer }, Outbox { 0: OutboxAnswer }, Explain { 0: Explanation },
    Status { 0: Status }, Failures { 0: Failures }, Forget { 0: Forgotten }, Examine { 0: Box<Facts> }; ..
);
implements!(OutboxAnswer: Clone + Debug + Serialize + Send + Sync);
fields!(OutboxAnswer: retried: u64, skipped: u64, resent: u64, unsent: Vec<_>);
implements!(OutboxCommand: Clone + Debug + Default + DeserializeOwned + Send + Sync);
fields!(OutboxCommand: retry: Vec<String>, retry_all: bool, skip: Vec<String>, resend: Option<Resend>);
implements!(Relay: Copy + Debug + Default + DeserializeOwned + Send + Sync);
implements!(RelayAnswer: Clone + Debug + Serialize + Send + Sync);
fields!(RelayAnswer: relayed: Relayed, all_parked: i64, oldest_seconds: f64);
implements!(Resend: Clone + Debug + DeserializeOwned + Send + Sync);
fields!(Resend: to: String, since: String);
implements!(PruneAnswer: Clone + Debug + Serialize + Send + Sync);
fields!(PruneAnswer: report: _, warnings: Vec<String>);
implements!(DeadLetters: Copy + Debug + Default + Eq + Send + Sync);
variants!(DeadLetters: Stay, ComeBack);
implements!(QueueError: Error + Send + Sync);
variants!(QueueError:
    Unreachable { queue: String, endpoint: String, source: Box<dyn Error + Send + Sync> },
    Refused { queue: String, source: Box<dyn Error + Send + Sync> }, NotBuiltIn; ..
);
implements!(KeyKind: Copy + Debug + Eq + DeserializeOwned + Send + Sync);
variants!(KeyKind: MessageId, Other, DeduplicationId);
implements!(Redrive: Clone + Debug + DeserializeOwned + Send + Sync);
fields!(Redrive:
    from: String, to: String, consumer: String, key: Option<KeyKind>, dry_run: bool,
    only: Option<HashSet<String>>, skip: HashSet<String>, per_second: Option<NonZeroU32>
);
implements!(Redriven: Clone + Debug + Default + Serialize + Send + Sync);
fields!(Redriven:
    sent: u64, booked: u64, left: u64, unseen: u64, would_go_back: Vec<String>,
    reasons: BTreeMap<String, String>, dry_run: bool, finished: bool, error: Option<String>,
    remaining: Option<u64>
);
implements!(Lifetime: Clone + Debug + Eq + Send + Sync);
fields!(Lifetime: consumer: Option<Consumer>, origin: String, queue: Duration, dead_letters: Duration);
implements!(TooShort: Clone + Eq + Error + Send + Sync);
fields!(TooShort: consumer: Option<Consumer>, kept: Duration, needed: Duration, lifetime: Lifetime);
implements!(FunctionSettings: Clone + Debug + Send + Sync);
implements!(FunctionSettingsError: Error + Send + Sync);
variants!(FunctionSettingsError:
    Invalid { name: &'static str, value: String, expected: &'static str },
    Consumer { name: &'static str, source: KeyError }, Role { name: &'static str, source: _ },
    Schema { 0: SchemaError }; ..
);
implements!(CollationChange: Clone + Debug + Eq + Serialize + DeserializeOwned + Send + Sync);
fields!(CollationChange: recorded: String, actual: Option<String>);
implements!(Connections: Copy + Debug + Eq + Serialize + DeserializeOwned + Send + Sync);
fields!(Connections: max: i64, reserved: i64, open: i64);
implements!(DatabaseFacts: Clone + Debug + PartialEq + Serialize + DeserializeOwned + Send + Sync);
fields!(DatabaseFacts:
    database: String, schema: String, role: String, server_version: String, schema_version: Option<i64>,
    missing_migrations: Vec<String>, connections: Connections, tables: Vec<TableFacts>,
    collated_columns: Vec<String>, collation_change: Option<CollationChange>, partition_days: Option<i64>,
    oldest_transaction: Option<OpenTransaction>, oldest_keys: Vec<KeyAge>, unsent_seconds: Option<f64>,
    lacking: Vec<Lacking>
);
implements!(KeyAge: Clone + Debug + PartialEq + Serialize + DeserializeOwned + Send + Sync);
fields!(KeyAge: consumer: String, oldest_seconds: f64, kept_seconds: f64);
implements!(Lacking: Clone + Debug + Eq + Serialize + DeserializeOwned + Send + Sync);
fields!(Lacking: role: String, duty: String, exists: bool, grants: Vec<String>);
implements!(OpenTransaction: Clone + Debug + PartialEq + Serialize + DeserializeOwned + Send + Sync);
fields!(OpenTransaction:
    pid: i32, user: Option<String>, application: Option<String>, state: Option<String>, seconds: f64
);
implements!(TableFacts: Clone + Debug + PartialEq + Serialize + DeserializeOwned + Send + Sync);
fields!(TableFacts:
    table: String, rows: i64, dead_rows: i64, vacuumed_seconds: Option<f64>, has_primary_key: bool,
    is_guarded: Option<bool>
);
implements!(Examine: Clone + Debug + Default + Serialize + DeserializeOwned + Send + Sync);
fields!(Examine: consumer_roles: Vec<String>);
implements!(Facts: Clone + Debug + PartialEq + Serialize + DeserializeOwned + Send + Sync);
fields!(Facts: way: Way, database: DatabaseFacts);
implements!(Way: Clone + Debug + Eq + Serialize + DeserializeOwned + Send + Sync);
fields!(Way:
    is_pooler_declared: bool, has_undeclared_pooler: bool, weak_tls: Option<String>, is_encrypted: bool,
    reaches_sqs: Option<bool>
);
implements!(BookedKey: Clone + Debug + Eq + Serialize + DeserializeOwned + Send + Sync);
fields!(BookedKey:
    consumer: String, source: String, message_id: String, transport_message_id: String,
    sent_at: Option<String>, processed_at: String, status: String, layout: String
);
implements!(ConsumerStatus: Clone + Debug + Eq + Serialize + DeserializeOwned + Send + Sync);
fields!(ConsumerStatus:
    consumer: String, layout: String, keys: Count, last_minute: Count, last_hour: Count, newest_at: String,
    oldest_at: Option<String>
);
implements!(Count: Copy + Debug + Eq + Serialize + DeserializeOwned + Send + Sync);
variants!(Count: Exactly { 0: i64 }, AtLeast { 0: i64 }, About { 0: i64 });
implements!(Explanation: Clone + Debug + Eq + Serialize + DeserializeOwned + Send + Sync);
fields!(Explanation:
    id: String, now: String, keys: Vec<BookedKey>, failures: Vec<FailedTry>, outbox: Option<OutboxFate>,
    is_failure_log_used: bool, keys_searched_back_to: Option<String>,
    failures_searched_back_to: Option<String>
);
implements!(FailedMessages: Clone + Debug + Eq + Serialize + DeserializeOwned + Send + Sync);
fields!(FailedMessages:
    consumer: String, source: Option<String>, message_id: Option<String>,
    transport_message_id: Option<String>, tries: i64, first_at: String, last_at: String, outcome: String,
    sqlstate: Option<String>, error: String
);
implements!(FailedTry: Clone + Debug + Eq + Serialize + DeserializeOwned + Send + Sync);
fields!(FailedTry:
    failed_at: String, consumer: String, source: Option<String>, message_id: Option<String>,
    transport_message_id: Option<String>, outcome: String, sqlstate: Option<String>, error: String,
    receive_count: i32
);
implements!(FailureCount: Clone + Debug + Eq + Serialize + DeserializeOwned + Send + Sync);
fields!(FailureCount: consumer: String, outcome: String, count: i64);
implements!(Failures: Clone + Debug + Eq + Serialize + DeserializeOwned + Send + Sync);
fields!(Failures: now: String, messages: Vec<FailedMessages>, has_more: bool, is_failure_log_used: bool);
implements!(Forgotten: Clone + Debug + Eq + Serialize + DeserializeOwned + Send + Sync);
fields!(Forgotten: keys: Vec<BookedKey>, deleted: u64, searched_back_to: Option<String>);
implements!(OutboxFate: Clone + Debug + Eq + Serialize + DeserializeOwned + Send + Sync);
fields!(OutboxFate:
    id: String, destination: String, group: Option<String>, status: String, published_at: String,
    due_at: String, done_at: Option<String>, refusals: i32, error: Option<String>
);
implements!(OutboxStatus: Clone + Debug + Eq + Serialize + DeserializeOwned + Send + Sync);
fields!(OutboxStatus: waiting: Count, parked: Count, oldest_at: Option<String>);
implements!(Status: Clone + Debug + Eq + Serialize + DeserializeOwned + Send + Sync);
fields!(Status:
    now: String, schema_version: i64, consumers: Vec<ConsumerStatus>, failures: Vec<FailureCount>,
    is_failure_log_used: bool, outbox: OutboxStatus
);
implements!(Explain: Clone + Debug + Serialize + DeserializeOwned + Send + Sync);
fields!(Explain: id: String, consumer: Option<String>, seconds: Option<u64>);
implements!(AskStatus: Copy + Debug + Default + Serialize + DeserializeOwned + Send + Sync);
implements!(AskFailures: Clone + Debug + Default + Serialize + DeserializeOwned + Send + Sync);
fields!(AskFailures: consumer: Option<String>, since: Option<String>, limit: Option<u32>);
implements!(Forget: Clone + Debug + Serialize + DeserializeOwned + Send + Sync);
fields!(Forget: consumer: String, key: String, source: Option<String>, dry_run: bool);
