//! The types of `lambda-inbox`.

use lambda_inbox::BoxError;
use lambda_inbox::aws_lambda_events::sqs::SqsMessage;
use lambda_inbox::connect::{ConnectError, DatabaseEnvError};
use lambda_inbox::emf::{Emf, EmfError, EmfService};
use lambda_inbox::envelope::{Envelope, EventBridgeEnvelope, S3Pointer, SnsAttribute, SnsEnvelope};
use lambda_inbox::key::{
    Attribute, Content, Custom, DeduplicationId, Edi, EventBridge, JsonPointer, Key, KeyError,
    KeyFailure, KeyProblem, KeyStrategy, MessageId, Sns, StrategyError,
};
use lambda_inbox::outbox::{Outgoing, PublishError, RelayError, Relayed};
use lambda_inbox::sqlx;
use lambda_inbox::tables::{
    Layout, LayoutError, MigrateError, Migrated, Schema, SchemaError, TimeOrdered,
};
use lambda_inbox::{
    BuildError, BulkError, Connector, Consumer, EnvError, EventError, HandlerError, Inbox,
    InboxBuilder, InboxError, InboxEvent, InboxService, Message, MismatchPolicy, Outage,
    OutagePolicy, Outcome, Permanent, Report, RetryAfter, S3TestEvents, StatementError,
};
use serde::Serialize;
use serde::de::DeserializeOwned;
use std::collections::HashMap;
use std::error::Error;
use std::fmt::Debug;
use std::fmt::Display;
use std::hash::Hash;
use std::io;
use std::time::Duration;

implements!(InboxError: Error + Send + Sync);
variants!(InboxError:
    Event { consumer: Consumer, source: EventError }, Outage { consumer: Consumer, source: Outage },
    Fifo { consumer: Consumer }, Unidentified { consumer: Consumer, count: usize }; ..
);
implements!(Outage: Clone + Error + Send + Sync);
implements!(RetryAfter: Copy + Eq + Error + Send + Sync);
implements!(BulkError: Debug + Send + Sync);
variants!(BulkError: Whole { 0: HandlerError }, Messages { 0: Vec<(String, HandlerError)> }; ..);
implements!(HandlerError: Display + Debug + Send + Sync);
implements!(Permanent: Copy + Eq + Error + Send + Sync);
implements!(BuildError: Error + Send + Sync);
variants!(BuildError:
    Consumer { 0: KeyError }, Key { 0: StrategyError }, MayDiffer { pointer: String }, Layout, NoConnections,
    NoClaimWait, NoTimeLimit, RetryPause { max: Duration },
    Margins { settle_margin: Duration, reserve: Duration }; ..
);
implements!(EnvError: Error + Send + Sync);
variants!(EnvError:
    Database { 0: DatabaseEnvError }, Invalid { name: &'static str, value: String, expected: &'static str },
    Schema { 0: SchemaError }, Build { 0: BuildError }; ..
);
implements!(Inbox: Clone + Debug + Send + Sync);
implements!(InboxBuilder: Debug + Send + Sync);
implements!(Connector: Debug + Send + Sync);
implements!(Consumer: Clone + Debug + Eq + Hash + Display + Send + Sync);
implements!(StatementError: Clone + Eq + Error + Send + Sync);
variants!(StatementError: Verb, Several; ..);
implements!(Outcome: Copy + Debug + Eq + Hash + Display + Send + Sync);
variants!(Outcome: Processed, Ignored, Duplicate, Mismatch, Busy, NotStarted, Failed, Poison, Unknown);
implements!(Report: Clone + Debug + Send + Sync);
fields!(Report:
    consumer: Consumer, position: usize, message_id: Option<String>, key: Option<Key>, outcome: Outcome,
    reason: Option<String>
);
implements!(EventError: Clone + Eq + Error + Send + Sync);
variants!(EventError:
    NotAnObject, RecordsNotAList, LowerCaseRecords, Unrecognised { what: &'static str },
    OtherSource { event_source: String }; ..
);
implements!(InboxEvent: Clone + Debug + DeserializeOwned + Send + Sync);
implements!(Message<String>: Clone + Debug + Send + Sync);
fields!(Message<String>: body: _);
implements!(InboxService: Clone + Debug + Send + Sync);
implements!(MismatchPolicy: Copy + Debug + Default + Eq + Send + Sync);
variants!(MismatchPolicy: Report, Skip; ..);
implements!(OutagePolicy: Copy + Debug + Default + Eq + Send + Sync);
variants!(OutagePolicy: FailInvocation, ReportEach; ..);
implements!(S3TestEvents: Copy + Debug + Default + Eq + Send + Sync);
variants!(S3TestEvents: Ignore, Handle; ..);
implements!(Layout: Copy + Debug + Default + Eq + Hash + Send + Sync);
variants!(Layout: Keyed, TimeOrdered; ..);
implements!(LayoutError: Error + Send + Sync);
variants!(LayoutError: Database { schema: Schema, source: sqlx::Error }, Partitions { 0: _ }; ..);
implements!(MigrateError: Error + Send + Sync);
implements!(Migrated: Copy + Debug + Eq + Send + Sync);
fields!(Migrated: before: i64, after: i64);
implements!(Schema: Clone + Debug + Eq + Hash + Default + Display + Send + Sync);
implements!(SchemaError: Error + Send + Sync);
implements!(TimeOrdered: Clone + Debug + Default + Eq + Send + Sync);
fields!(TimeOrdered: created: bool, partitions: Vec<String>);
implements!(ConnectError: Error + Send + Sync);
variants!(ConnectError:
    NoAnswer { address: String }, Unreachable { address: String, source: sqlx::Error },
    UnknownIssuer { host: String, source: sqlx::Error }, OtherName { host: String, source: sqlx::Error },
    Certificate { host: String, source: sqlx::Error }, NoTls { host: String, source: sqlx::Error },
    StartUpRefused { source: sqlx::Error },
    SecretsManagerUnreachable { endpoint: String, source: Box<dyn Error + Send + Sync> },
    SecretRefused { arn: String, source: Box<dyn Error + Send + Sync> },
    SecretsManagerFailed { arn: String, source: Box<dyn Error + Send + Sync> },
    SecretMalformed { arn: String }, SecretIncomplete { variable: &'static str, arn: String },
    SecretOfAnotherUser { expected: String, found: String, arn: String },
    NoCredentials { source: Box<dyn Error + Send + Sync> }, Signing { source: Box<dyn Error + Send + Sync> },
    TokenRefused { user: String, source: sqlx::Error }, Driver { 0: sqlx::Error }; ..
);
implements!(DatabaseEnvError: Error + Send + Sync);
variants!(DatabaseEnvError:
    NoDatabase, DatabaseUrl, OtherDatabase { scheme: &'static str }, UrlParameter { name: String },
    Misspelt { name: String, nearest: &'static str }, Conflict { one: &'static str, other: &'static str },
    SaidTwice { variable: &'static str, parameter: &'static str }, NoLogin,
    Missing { name: &'static str, why: &'static str },
    Invalid { name: &'static str, value: String, expected: &'static str },
    NotBuiltIn { variable: &'static str, feature: &'static str }, TokenInTheOpen, PooledOptions,
    CaUnreadable { path: String, source: io::Error }, CaEmpty { path: String }; ..
);
implements!(Emf: Copy + Debug + Send + Sync);
implements!(EmfService<InboxService>: Clone + Debug + Send + Sync);
implements!(EmfError: Error + Send + Sync);
implements!(Envelope: Copy + Debug + Eq + Hash + Send + Sync);
variants!(Envelope: Sns, EventBridge; ..);
implements!(EventBridgeEnvelope: Clone + Debug + Eq + Send + Sync);
fields!(EventBridgeEnvelope:
    id: String, source: String, detail_type: String, time: Option<String>, account: Option<String>,
    replay_name: Option<String>
);
implements!(S3Pointer: Clone + Debug + Eq + DeserializeOwned + Send + Sync);
fields!(S3Pointer: bucket: String, key: String);
implements!(SnsAttribute: Clone + Debug + Eq + DeserializeOwned + Send + Sync);
fields!(SnsAttribute: data_type: String, value: String);
implements!(SnsEnvelope: Clone + Debug + Eq + Send + Sync);
fields!(SnsEnvelope:
    message_id: String, topic_arn: String, subject: Option<String>, timestamp: Option<String>,
    attributes: HashMap<String, SnsAttribute>
);
implements!(Attribute: Clone + Debug + Send + Sync);
implements!(Content<'static>: Copy + Debug + Send + Sync);
fields!(Content<'static>:
    record: &SqsMessage, body: Option<&str>, sns: Option<&SnsEnvelope>,
    event_bridge: Option<&EventBridgeEnvelope>
);
implements!(Custom: Clone + Debug + Send + Sync);
implements!(DeduplicationId: Clone + Debug + Default + Send + Sync);
implements!(Edi: Clone + Debug + Default + Send + Sync);
implements!(EventBridge: Clone + Debug + Default + Send + Sync);
implements!(Sns: Clone + Debug + Default + Send + Sync);
implements!(KeyFailure: Clone + Eq + Error + Send + Sync);
implements!(KeyProblem: Clone + Eq + Error + Send + Sync);
variants!(KeyProblem:
    Missing { field: String }, WrongType { field: String, found: String, expected: &'static str },
    Unusable { field: String, error: KeyError }, Offloaded,
    NotAnIdentity { field: String, problem: &'static str }, Body { 0: String }; ..
);
implements!(StrategyError: Clone + Eq + Error + Send + Sync);
variants!(StrategyError:
    Scope { strategy: String, error: KeyError }, NoAttributeName, Pointer { pointer: String }; ..
);
implements!(JsonPointer: Clone + Debug + Send + Sync);
implements!(Key: Clone + Debug + Eq + Hash + Ord + Send + Sync);
implements!(KeyError: Clone + Eq + Error + Send + Sync);
variants!(KeyError:
    Empty { part: &'static str }, Nul { part: &'static str }, TooLong { part: &'static str, bytes: usize },
    Consumer { name: String }; ..
);
implements!(MessageId: Clone + Debug + Default + Send + Sync);
implements!(KeyStrategy: Clone + Debug + Default + Send + Sync);
variants!(KeyStrategy:
    MessageId { 0: MessageId }, Attribute { 0: Attribute }, Sns { 0: Sns }, EventBridge { 0: EventBridge },
    DeduplicationId { 0: DeduplicationId }, JsonPointer { 0: JsonPointer }, Edi { 0: Edi },
    Custom { 0: Custom }; ..
);
implements!(Outgoing: Clone + Debug + Send + Sync);
implements!(PublishError: Error + Send + Sync);
variants!(PublishError:
    Destination { destination: String }, NoGroup { destination: String }, Group,
    Size { size: usize, max: usize }, GroupInUse { advice: BoxError }, Delay { delay: Duration }, Attributes,
    Body { 0: String }, Database { 0: sqlx::Error }; ..
);
implements!(RelayError: Error + Send + Sync);
implements!(Relayed: Copy + Debug + Default + Eq + Serialize + Send + Sync);
fields!(Relayed: sent: u64, failed: u64, parked: u64);
