//! Defines lambda-inbox's settings as a table, with one row for each environment variable. The rows
//! are the single source for reading the settings, detecting misspelt names, and generating the
//! table in the guide.
//!
//! To add a setting, add a row here and use its constant where the value is read. A failing test
//! then explains how to regenerate the guide.

use crate::setting::Rule::{self, Exact, Text, Word};
use crate::setting::Setting;

const SWITCH: Rule = Word("on or off");
const NUMBER: Rule = Text("a whole number");
const DURATION: Rule = Text("a duration such as 14d or 36h");

/// Defines a constant for each row, and the lists of all rows. A row's doc comment becomes its
/// description in the guide.
macro_rules! table {
    ($($title:literal { $(
        $(#[doc = $text:literal])+ $id:ident = $name:literal, $rule:expr $(, $field:ident: $value:literal)*;
    )+ })+) => {
        $($($(#[doc = $text])+ pub const $id: Setting = Setting {
            $($field: $value,)*
            ..Setting { name: $name, rule: $rule, text: concat!($($text),+), default: "", when: "", feature: "" }
        };)+)+
        /// The settings, grouped under their section titles in the guide.
        pub const SECTIONS: &[(&str, &[Setting])] = &[$(($title, &[$($id),+])),+];
        /// The names of all settings. This list is separate from [`SECTIONS`] so that a Lambda
        /// binary does not have to include the descriptions.
        pub const NAMES: &[&str] = &[$($($name),+),+];
    };
}

/// Returns all settings.
pub fn all() -> impl Iterator<Item = Setting> {
    SECTIONS.iter().flat_map(|(_, rows)| rows.iter().copied())
}

table! {
    "Database" {
        /// `postgres://user:password@host:5432/database`, with the password percent-encoded.
        /// Alternatively, set the individual variables below.
        DATABASE_URL = "DATABASE_URL", Exact("a URL");
        /// The host name of the server.
        DB_HOST = "LAMBDA_INBOX_DB_HOST", Text("a host");
        /// The port of the server.
        DB_PORT = "LAMBDA_INBOX_DB_PORT", Text("a port number"), default: "5432";
        /// The name of the database.
        DB_NAME = "LAMBDA_INBOX_DB_NAME", Exact("a name");
        /// The database role to log in as.
        DB_USER = "LAMBDA_INBOX_DB_USER", Exact("a name");
        /// A [secret](../guide/connecting.md#secrets-and-iam-authentication) in the format that RDS
        /// creates. It may also contain the host, port and database.
        DB_SECRET_ARN = "LAMBDA_INBOX_DB_SECRET_ARN",
            Text("an ARN like arn:aws:secretsmanager:eu-west-1:123456789012:secret:name-AbCdEf"), feature: "secrets-manager";
        /// Logs in with an IAM token instead of a password.
        DB_AUTH = "LAMBDA_INBOX_DB_AUTH", Word("iam or an empty value"), feature: "iam";
        /// The region that the IAM token is signed for.
        DB_REGION = "LAMBDA_INBOX_DB_REGION", Text("a region"), when: "`AWS_REGION`";
        /// How the server's certificate is verified. Use this variable or `sslmode` in the URL.
        DB_TLS = "LAMBDA_INBOX_DB_TLS", Word("verify-full, verify-ca, require, prefer or disable"),
            default: "verify-full", when: "if remote";
        /// A PEM file with CA certificates to trust instead of the RDS bundle. Use this variable or
        /// `sslrootcert` in the URL.
        DB_CA = "LAMBDA_INBOX_DB_CA", Exact("the path of a PEM file");
        /// Enable this if the consumer connects through
        /// [RDS Proxy or PgBouncer](../guide/connecting.md#rds-proxy-and-pgbouncer). Use `tracking`
        /// if PgBouncer tracks prepared statements, so that the Rust library can keep caching them.
        /// Use `session` to let `inboxctl` and the Rust migrate, prune and operate functions
        /// connect through a pooler in [session mode](../guide/connecting.md#session-mode).
        DB_POOLED = "LAMBDA_INBOX_DB_POOLED", Word("on, off, tracking or session"), default: "off";
        /// The Postgres schema that holds the inbox's tables.
        SCHEMA = "LAMBDA_INBOX_SCHEMA", Text("a name"), default: "lambda_inbox";
        /// The [layout](../guide/rust.md#options-for-high-volumes) of the table that stores the
        /// keys.
        LAYOUT = "LAMBDA_INBOX_LAYOUT", Word("keyed or time-ordered"), default: "keyed";
    }
    "Consumers" {
        /// Enable this if every SQS event source mapping of the function has
        /// `ReportBatchItemFailures`. Otherwise, on Lambda,
        /// [the function processes no SQS message](../guide/deploying.md#partial-batch-responses).
        REPORT_BATCH_ITEM_FAILURES = "LAMBDA_INBOX_REPORT_BATCH_ITEM_FAILURES", SWITCH, default: "off";
        /// How many connections each execution environment holds, and so how many messages run at
        /// once. On [Managed Instances](../guide/connecting.md#lambda-managed-instances), the Rust
        /// library's default applies to each concurrent invocation, up to 32 connections in total.
        /// In Rust, `once` opens one more connection.
        CONNECTIONS = "LAMBDA_INBOX_CONNECTIONS", NUMBER, default: "1";
        /// How long to wait if another delivery of the same message is still being processed. After
        /// that, this delivery's outcome is `busy`.
        CLAIM_WAIT_MS = "LAMBDA_INBOX_CLAIM_WAIT_MS", NUMBER, default: "250";
        /// Handlers are stopped this long before Lambda's deadline. The value must not exceed
        /// `LAMBDA_INBOX_RESERVE_MS`.
        SETTLE_MARGIN_MS = "LAMBDA_INBOX_SETTLE_MARGIN_MS", NUMBER, default: "500";
        /// No new message is started if less than this time remains. Set it higher than a message's
        /// usual processing time.
        RESERVE_MS = "LAMBDA_INBOX_RESERVE_MS", NUMBER, default: "1000";
        /// How long a handler may run outside of Lambda.
        TIME_LIMIT_S = "LAMBDA_INBOX_TIME_LIMIT_S", NUMBER, default: "30";
        /// The queue to poll [outside of Lambda](../guide/deploying.md#outside-of-lambda).
        QUEUE_URL = "LAMBDA_INBOX_QUEUE_URL", Text("a queue's URL"), feature: "poll";
        /// Processes the event in this file, and then exits.
        EVENT_FILE = "LAMBDA_INBOX_EVENT_FILE", Text("a file's path");
        /// The maximum [backoff](../guide/retries.md#backoff) before a retry. On Lambda, backoff is
        /// enabled only if you set this variable.
        RETRY_PAUSE_MAX_S = "LAMBDA_INBOX_RETRY_PAUSE_MAX_S", NUMBER,
            default: "3600", when: "if polling", feature: "sqs";
        /// Retries [a poison message](../guide/retries.md#poison-messages) after this delay, so
        /// that it reaches the DLQ sooner and without the rest of its FIFO group.
        POISON_RETRY_S = "LAMBDA_INBOX_POISON_RETRY_S", NUMBER, feature: "sqs";
        /// Whether the consumer [sends](../guide/outbox.md#who-sends) the messages that it has
        /// published. On Lambda, the Rust library defaults to `off`.
        SEND_OUTBOX = "LAMBDA_INBOX_SEND_OUTBOX", SWITCH,
            default: "on", when: "if polling", feature: "sqs";
        /// Tells [`inboxctl verify`](../guide/production.md#verify-a-deployment) that this function passes every message to
        /// an inbox, so it is safe to send a probe (a test message).
        PROBES = "LAMBDA_INBOX_PROBES", SWITCH, default: "off";
        /// How the Rust library generates the ids of published messages. `dated` is for
        /// [a time-ordered receiver](../guide/rust.md#options-for-high-volumes).
        OUTBOX_IDS = "LAMBDA_INBOX_OUTBOX_IDS", Word("lasting or dated"), default: "lasting";
        /// Whether a database outage fails the invocation, which makes it visible in Lambda's
        /// `Errors` metric.
        OUTAGE_POLICY = "LAMBDA_INBOX_OUTAGE_POLICY", Word("fail-invocation or report-each"), default: "fail-invocation";
        /// How to handle a [mismatch](../guide/choosing-a-key.md#mismatches), which is a message
        /// with a known key but a different body.
        MISMATCH_POLICY = "LAMBDA_INBOX_MISMATCH_POLICY", Word("report or skip"), default: "report";
        /// Records failures in the `inbox_failure` table. The stored error messages may contain
        /// private data.
        FAILURE_LOG = "LAMBDA_INBOX_FAILURE_LOG", SWITCH, default: "off";
        /// Waits for commits to be flushed to disk once per batch, instead of once per message.
        /// Read [Options for high volumes](../guide/rust.md#options-for-high-volumes) first.
        ONE_FLUSH = "LAMBDA_INBOX_ONE_FLUSH", SWITCH, default: "off";
        /// How long a [stream or broker record](../guide/other-sources.md) may keep failing before
        /// it is set aside in the database.
        PARK_AFTER_S = "LAMBDA_INBOX_PARK_AFTER_S", NUMBER, default: "300";
        /// Whether later records in a group may overtake a record that keeps failing. See
        /// [Ordering](../guide/other-sources.md#ordering).
        OVERTAKE = "LAMBDA_INBOX_OVERTAKE", SWITCH, default: "off";
    }
    "DynamoDB and Redis" {
        /// The [DynamoDB table](../guide/other-stores.md#the-table) that stores the keys.
        DYNAMODB_TABLE = "LAMBDA_INBOX_DYNAMODB_TABLE", Text("a table's name"), feature: "dynamodb";
        /// The URL of the Redis server or cluster.
        REDIS_URL = "LAMBDA_INBOX_REDIS_URL", Text("a URL"), feature: "redis";
        /// Accepts a Redis server that [can evict keys](../guide/other-stores.md#server-settings).
        /// A message whose key was evicted runs again if it is redelivered.
        REDIS_ALLOW_EVICTION = "LAMBDA_INBOX_REDIS_ALLOW_EVICTION", SWITCH, default: "off", feature: "redis";
        /// How many messages run at once. On DynamoDB the default is 1.
        CONCURRENCY = "LAMBDA_INBOX_CONCURRENCY", NUMBER, default: "100", when: "on Redis";
    }
    "Pruning" {
        /// [How long to keep keys](../guide/pruning.md#how-long-to-keep-keys). A grace period of 12
        /// hours is added. `inboxctl prune` has no default.
        RETENTION = "LAMBDA_INBOX_RETENTION", DURATION, default: "14d";
        /// Overrides the retention for individual consumers on Postgres, such as
        /// `edi=35d,payments=20d`.
        RETENTION_PER_CONSUMER = "LAMBDA_INBOX_RETENTION_PER_CONSUMER",
            Text("consumers with durations, such as edi-invoic=35d,payments=14d");
        /// The [consumers](../guide/pruning.md#pruning-specific-consumers) whose keys and failures
        /// are pruned. The prune requires this list, or `*` for all.
        PRUNE_CONSUMERS = "LAMBDA_INBOX_PRUNE_CONSUMERS", Text("names of consumers, such as payments,edi-invoic");
        /// The prune function
        /// [sends pending outbox messages](../guide/pruning.md#the-prune-function) to these queues
        /// and topics: `ARN,...`
        PUBLISH_TO = "LAMBDA_INBOX_PUBLISH_TO", Text("comma-separated ARNs of queues or topics");
        /// How long entries in the failure log are kept.
        FAILURE_RETENTION = "LAMBDA_INBOX_FAILURE_RETENTION", DURATION, default: "30d";
        /// How long the outbox keeps sent messages. Unsent messages are never deleted.
        OUTBOX_RETENTION = "LAMBDA_INBOX_OUTBOX_RETENTION", DURATION, default: "7d";
        /// How many rows to delete per transaction, up to 100,000.
        PRUNE_BATCH_ROWS = "LAMBDA_INBOX_PRUNE_BATCH_ROWS", Text("a number from 1 to 100000"), default: "5000";
        /// The prune function reads the retention period of these queues, and checks that keys are
        /// kept at least as long: `[consumer=]queue,...`
        QUEUES = "LAMBDA_INBOX_QUEUES", Text("URLs or ARNs of SQS queues");
        /// The former name of `LAMBDA_INBOX_SOURCE_RETENTION`. Only the Rust prune accepts this
        /// name. If both are set, keys must outlive both.
        QUEUE_RETENTION = "LAMBDA_INBOX_QUEUE_RETENTION", DURATION;
        /// The prune function checks that keys are kept at least as long as the records in these
        /// Kinesis or DynamoDB streams: `[consumer=]ARN,...`
        STREAMS = "LAMBDA_INBOX_STREAMS", Text("ARNs of Kinesis or DynamoDB streams");
        /// How long the source can redeliver a message, which for SQS includes the DLQ. The prune
        /// refuses to run with a shorter key retention. Rust also accepts a list, such as
        /// `18d,edi=30d`. The default doesn't apply if `LAMBDA_INBOX_STREAMS` has an entry without
        /// `consumer=`, so set this variable if you also have queues.
        SOURCE_RETENTION = "LAMBDA_INBOX_SOURCE_RETENTION", DURATION, when: "`14d` in Rust";
        /// Set this to `come-back` if you redrive DLQ messages, so that the retention check
        /// includes the time that they spend in the dead-letter queue.
        DEAD_LETTERS = "LAMBDA_INBOX_DEAD_LETTERS", Word("stay or come-back"), default: "stay";
        /// Prunes even if the retention check fails.
        PRUNE_FORCE = "LAMBDA_INBOX_PRUNE_FORCE", SWITCH, default: "off";
    }
    "Migrating" {
        /// The consumers' database roles, which the migration creates and grants privileges to.
        CONSUMER_ROLES = "LAMBDA_INBOX_CONSUMER_ROLES", Text("names, such as payments,edi_invoic");
        /// If the consumers connect through a pooler, set this to their Lambda timeout, such as
        /// `30s`. The migration derives the roles' timeouts from it.
        CONSUMER_POOLED = "LAMBDA_INBOX_CONSUMER_POOLED", Text("off, or the timeout of the functions, such as 30s"), default: "off";
        /// The prune function's database role.
        PRUNE_ROLE = "LAMBDA_INBOX_PRUNE_ROLE", Text("a name");
    }
    "AWS and logging" {
        /// The log level of the built-in JSON logger. It has no effect if you install your own
        /// tracing subscriber.
        AWS_LAMBDA_LOG_LEVEL = "AWS_LAMBDA_LOG_LEVEL", Text("trace, debug, info, warn or error");
        /// The log level to use if `AWS_LAMBDA_LOG_LEVEL` is unset.
        RUST_LOG = "RUST_LOG", Text("a level, or tracing's filters"), default: "info";
        /// Identifies the function in metrics and warnings.
        AWS_LAMBDA_FUNCTION_NAME = "AWS_LAMBDA_FUNCTION_NAME", Exact("a name");
        /// How many invocations run at once on Managed Instances.
        AWS_LAMBDA_MAX_CONCURRENCY = "AWS_LAMBDA_MAX_CONCURRENCY", NUMBER;
        /// Set by Lambda, and used to detect whether the code is running there.
        AWS_LAMBDA_RUNTIME_API = "AWS_LAMBDA_RUNTIME_API", Exact("a host and a port");
        /// Set by Lambda. If it is set, the database login is prepared while the function starts,
        /// and `LAMBDA_INBOX_REPORT_BATCH_ITEM_FAILURES` applies.
        AWS_LAMBDA_INITIALIZATION_TYPE = "AWS_LAMBDA_INITIALIZATION_TYPE", Exact("any value");
        /// The region to use if a URL or ARN does not include one.
        AWS_REGION = "AWS_REGION", Exact("a region");
        /// The region to use for queues if `AWS_REGION` is unset.
        AWS_DEFAULT_REGION = "AWS_DEFAULT_REGION", Exact("a region");
        /// The invocation's trace header, if its context has none. A published message gets this
        /// header unless the incoming message has its own. In a batch of one, it always gets the
        /// header's `Lineage` field.
        TRACE_ID = "_X_AMZN_TRACE_ID", Exact("a trace header");
        /// The endpoint of an emulator. Service-specific variables such as `AWS_ENDPOINT_URL_SQS`
        /// are also supported.
        AWS_ENDPOINT_URL = "AWS_ENDPOINT_URL", Exact("a URL");
    }
}
