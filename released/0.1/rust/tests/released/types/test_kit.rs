//! The types of `lambda-inbox-testkit`.

use lambda_inbox::sqlx;
use lambda_inbox_testkit::consumer::{FromFn, Invocation};
use lambda_inbox_testkit::event::Record;
use lambda_inbox_testkit::postgres::{
    Cluster, ClusterBuilder, OpenTransaction, PgBouncer, PostgresError, TestDatabase,
};
use lambda_inbox_testkit::proxy::{Hold, Proxy, Trigger};
use lambda_inbox_testkit::queue::{
    BatchFailure, ConfigError, Delivery, InvocationTime, Outgoing, PollReport, QueueConfig,
    QueueConfigBuilder, Redriven, SendError, Simulator, Stats, StoredMessage, Summary, Verdict,
};
use lambda_inbox_testkit::runtime::{
    Killer, Lines, LocalRuntime, LocalRuntimeBuilder, Sink, StartError,
};
use lambda_inbox_testkit::tls::{Authority, Identity, TlsError};
use std::error::Error;
use std::fmt::Debug;
use std::io;
use std::path::PathBuf;
use std::process::ExitStatus;
use std::time::Duration;
use std::time::SystemTime;

implements!(Invocation: Clone + Eq + Debug + Send + Sync);
variants!(Invocation: Response { 0: Vec<u8> }, FunctionError { 0: String }, TimedOut, Crashed);
implements!(FromFn<fn()>: Copy + Debug + Send + Sync);
implements!(Record: Clone + Debug + Send + Sync);
implements!(OpenTransaction: Clone + Debug + Eq + Send + Sync);
fields!(OpenTransaction: pid: i32, state: String, query: String);
implements!(Cluster: Debug + Send + Sync);
implements!(ClusterBuilder: Clone + Debug + Send + Sync);
implements!(TestDatabase: Debug + Send + Sync);
implements!(PostgresError: Error + Send + Sync);
variants!(PostgresError:
    NotInstalled, NoAccount, NoPgBouncer, Supervisor { 0: io::Error },
    NotStarted { reason: &'static str, log: String }, Url { 0: sqlx::Error },
    Connect { address: String, source: sqlx::Error }, MayNotCreate { role: String, source: sqlx::Error },
    MayNotSee { role: String }, StillThere { count: i64 },
    Statement { action: &'static str, source: sqlx::Error }; ..
);
implements!(PgBouncer: Debug + Send + Sync);
implements!(Proxy: Debug + Send + Sync);
implements!(Hold: Debug + Send + Sync);
implements!(Trigger: Clone + Debug + Send + Sync);
implements!(ConfigError: Error + PartialEq + Send + Sync);
variants!(ConfigError:
    BatchSize { batch_size: usize, max: usize }, FunctionTimeout { 0: Duration },
    VisibilityTimeout { visibility_timeout: Duration, function_timeout: Duration },
    MaxReceiveCount { 0: u32 }, Retention { 0: Duration }, DuplicateRate { 0: f64 }; ..
);
implements!(InvocationTime: Copy + Debug + Eq + Send + Sync);
variants!(InvocationTime: Zero, Measured, Fixed { 0: Duration });
implements!(QueueConfig: Clone + Debug + Default + Send + Sync);
implements!(QueueConfigBuilder: Clone + Debug + Default + Send + Sync);
implements!(Outgoing: Clone + Debug + Eq + Send + Sync);
implements!(SendError: Error + Eq + Send + Sync);
variants!(SendError:
    GroupMissing, DeduplicationIdMissing, DeduplicationIdOnStandard, EmptyBody, Character { 0: char },
    TooLarge { 0: usize }, TooManyAttributes { 0: usize }; ..
);
implements!(StoredMessage: Clone + Debug + Eq + Send + Sync);
implements!(Delivery: Clone + Debug + Eq + Send + Sync);
fields!(Delivery: message_id: String, receive_count: u32);
implements!(PollReport: Clone + Debug + Eq + Send + Sync);
fields!(PollReport:
    received_at: SystemTime, delivered: Vec<Delivery>, invocation: Option<Invocation>, verdict: Verdict,
    deleted: Vec<String>, returned: Vec<String>, dead_lettered: Vec<String>
);
implements!(Redriven: Clone + Debug + Eq + Send + Sync);
fields!(Redriven: dead_letter_id: String, message_id: String);
implements!(Stats: Copy + Debug + Default + Eq + Send + Sync);
fields!(Stats:
    sent: u64, deduplicated: u64, deliveries: u64, invocations: u64, throttles: u64, failures_returned: u64,
    malformed_responses: u64, function_errors: u64, timeouts: u64, crashes: u64, deleted: u64,
    dead_lettered: u64, redriven: u64, duplicates_injected: u64, expired: u64
);
implements!(Summary: Copy + Debug + Eq + Send + Sync);
fields!(Summary: drained: bool, polls: u64, stats: Stats);
implements!(BatchFailure: Clone + Debug + Eq + Send + Sync);
variants!(BatchFailure:
    Throttled, FunctionError { 0: String }, TimedOut, Crashed, InvalidJson, Malformed { 0: &'static str },
    UnknownIdentifier { 0: String }; ..
);
implements!(Verdict: Clone + Debug + Eq + Send + Sync);
variants!(Verdict: Complete, Partial { 0: Vec<String> }, Failed { 0: BatchFailure });
implements!(Simulator: Debug + Send + Sync);
implements!(LocalRuntimeBuilder: Clone + Debug + Send + Sync);
implements!(LocalRuntime: Debug + Send + Sync);
implements!(StartError: Error + Send + Sync);
variants!(StartError:
    Binary { path: PathBuf, source: io::Error }, Sink { 0: io::Error }, Listen { 0: io::Error },
    Failed { 0: String }, Ended { status: Option<ExitStatus> }, TimedOut; ..
);
implements!(Killer: Clone + Debug + Send + Sync);
implements!(Lines: Clone + Debug + Default + Send + Sync);
implements!(Sink: Clone + Debug + Send + Sync);
variants!(Sink: Inherit, Null, File { 0: PathBuf }, Lines { 0: Lines });
implements!(Authority: Debug + Send + Sync);
implements!(Identity: Clone + Debug + Send + Sync);
implements!(TlsError: Error + Send + Sync);
