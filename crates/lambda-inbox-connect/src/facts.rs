//! AWS's limits, defaults and rules, each with the documentation page that it comes from. The
//! inbox, the functions, `inboxctl doctor` and the simulator all use these definitions, and
//! `tests/template/test_facts.py` checks the templates against them.

#![expect(missing_docs, reason = "each group cites its AWS documentation page")]

use std::ops::RangeInclusive;
use std::time::Duration;

// Amazon SQS API Reference, "SetQueueAttributes".
pub const VISIBILITY_DEFAULT: Duration = Duration::from_secs(30);
pub const VISIBILITY_MAX: Duration = Duration::from_secs(43_200);
pub const RETENTION_MIN: Duration = Duration::from_secs(60);
pub const RETENTION_DEFAULT: Duration = Duration::from_secs(4 * 86_400);
pub const RETENTION_MAX: Duration = Duration::from_secs(14 * 86_400);
/// The default `maxReceiveCount` of a redrive policy.
pub const RECEIVES_DEFAULT: u64 = 10;
pub const DELAY_MAX: Duration = Duration::from_secs(900);
pub const FIFO_SUFFIX: &str = ".fifo";
/// The lowest allowed value of `MaximumMessageSize`.
pub const MESSAGE_BYTES_LIMIT_MIN: usize = 1024;
/// The highest allowed `MaximumMessageSize` of a queue or a topic, which is also a queue's default.
/// Message attributes count towards the size.
pub const MESSAGE_BYTES_MAX: usize = 1024 * 1024;

// Amazon SNS API Reference, "Publish".
pub const TOPIC_BYTES_DEFAULT: usize = 256 * 1024;

// Amazon SQS Developer Guide, "quotas-messages" and "sqs-message-metadata".
/// The maximum number of messages in one receive, send, delete or change-visibility request. SNS
/// has the same limit for publishing.
pub const ENTRIES_MAX: usize = 10;
pub const ATTRIBUTES_MAX: usize = 10;
/// The maximum length of an attribute's name, and of its data type.
pub const ATTRIBUTE_NAME_CHARS_MAX: usize = 256;
/// The maximum length of a message group id, and of a deduplication id.
pub const ID_CHARS_MAX: usize = 128;

// Amazon SQS Developer Guide, "sqs-configure-dead-letter-queue".
/// The highest allowed `maxReceiveCount`.
pub const RECEIVES_MAX: u64 = 1_000;

// Amazon SQS Developer Guide, "sqs-available-cloudwatch-metrics".
/// On a standard queue, `ApproximateAgeOfOldestMessage` ignores messages that have been received at
/// least this many times.
pub const AGE_IGNORES_RECEIVES: u64 = 3;

// Amazon SQS Developer Guide, "FIFO-queues-exactly-once-processing".
pub const DEDUPLICATION_WINDOW: Duration = Duration::from_secs(300);

// AWS Lambda API Reference, "CreateFunction".
pub const TIMEOUT_DEFAULT: Duration = Duration::from_secs(3);
pub const TIMEOUT_MAX: Duration = Duration::from_secs(1_800);

// AWS Lambda Developer Guide, "configuration-timeout": on Managed Instances.
pub const MANAGED_TIMEOUT_MAX: Duration = Duration::from_secs(5_400);

// AWS Lambda Developer Guide, "with-sqs".
/// The maximum size of an event. Messages that do not fit into the batch stay in the queue.
pub const EVENT_BYTES_MAX: usize = 6 * 1024 * 1024;

// AWS Lambda Developer Guide, "services-sqs-configure".
/// The visibility timeout that AWS recommends is the function's timeout multiplied by this factor,
/// plus the batching window.
pub const TIMEOUTS_ADVISED: u32 = 6;
/// The lowest `maxReceiveCount` that AWS recommends.
pub const RECEIVES_ADVISED: u64 = 5;

// AWS Lambda API Reference, "CreateEventSourceMapping".
pub const BATCH_DEFAULT: u64 = 10;
pub const BATCH_MAX: u64 = 10_000;
/// The maximum batch size for a FIFO queue, outside of provisioned mode.
pub const BATCH_FIFO_MAX: u64 = 10;
pub const BATCH_WITHOUT_WINDOW_MAX: u64 = 10;
/// The shortest batching window that allows a batch size above [`BATCH_WITHOUT_WINDOW_MAX`].
pub const WINDOW_MIN: Duration = Duration::from_secs(1);
pub const WINDOW_MAX: Duration = Duration::from_secs(300);

// AWS Lambda Developer Guide, "services-sqs-scaling".
pub const MAXIMUM_CONCURRENCY: RangeInclusive<u64> = 2..=1_000;
/// Lambda scales an event source mapping up to this many concurrent invocations, unless the mapping
/// has a maximum concurrency or is in provisioned mode.
pub const INVOCATIONS_DEFAULT: u64 = 1_250;
pub const INVOCATIONS_PER_POLLER: u64 = 10;

// AWS Lambda API Reference, "ProvisionedPollerConfig".
pub const MAXIMUM_POLLERS: RangeInclusive<u64> = 2..=10_000;
pub const MAXIMUM_POLLERS_DEFAULT: u64 = 200;
pub const KAFKA_MAXIMUM_POLLERS: RangeInclusive<u64> = 1..=2_000;

// AWS Lambda Developer Guide, "with-kafka-configure".
/// The maximum timeout of a function that reads Kafka or Amazon MQ.
pub const BROKER_TIMEOUT_MAX: Duration = Duration::from_secs(840);

// AWS Lambda Developer Guide, "kafka-retry-configurations" and "polling-kafka-queue".
/// A Kafka event source mapping retries this many times if it has an on-failure destination but no
/// retry limit.
pub const KAFKA_RETRIES_WITH_DESTINATION: u64 = 10;
/// The default of the broker's `group.share.delivery.count.limit`.
pub const KAFKA_QUEUE_DELIVERIES: u64 = 5;

// AWS Lambda Developer Guide, "with-ddb".
/// The number of functions that can read a DynamoDB table's stream without being throttled.
pub const TABLE_READERS_MAX: usize = 2;
pub const GLOBAL_TABLE_READERS_MAX: usize = 1;

// Amazon RDS for PostgreSQL Release Notes, "postgresql-release-calendar".
pub const POSTGRES_14_SUPPORT_END: &str = "28 February 2027";

// Amazon RDS User Guide, "rds-proxy".
/// The IDs of the Availability Zones in which RDS Proxy is not available.
pub const ZONES_WITHOUT_PROXY: &str = "use1-az3 usw1-az2";

// AWS CloudFormation User Guide, "cloudformation-limits".
/// The maximum number of resources that one operation on nested stacks can create, update or
/// delete.
pub const NESTED_RESOURCES_MAX: usize = 2_500;

/// Returns whether a character is allowed in message bodies and attributes, which accept the same
/// characters as XML (Amazon SQS API Reference, "SendMessage").
pub fn is_text_character(character: char) -> bool {
    // Surrogates cannot occur in a `char`.
    matches!(character, '\t' | '\n' | '\r' | ' '..='\u{fffd}' | '\u{10000}'..)
}

/// Returns whether `id` is a valid message group id or deduplication id: 1 to 128 ASCII letters,
/// digits and punctuation marks (Amazon SQS API Reference, "SendMessage").
pub fn is_id(id: &str) -> bool {
    (1..=ID_CHARS_MAX).contains(&id.len()) && id.bytes().all(|byte| byte.is_ascii_graphic())
}

/// Returns whether `name` is a valid message attribute name. The page "sqs-message-metadata" allows
/// only ASCII letters, but a recorded SQS response shows that it also accepts other letters.
pub fn is_attribute_name(name: &str) -> bool {
    let is_valid_segment = |segment: &str| {
        !segment.is_empty()
            && segment
                .chars()
                .all(|c| c.is_alphanumeric() || c == '_' || c == '-')
    };
    let lower = name.to_ascii_lowercase();
    name.chars().count() <= ATTRIBUTE_NAME_CHARS_MAX
        && name.split('.').all(is_valid_segment)
        && !lower.starts_with("aws.")
        && !lower.starts_with("amazon.")
}

/// Returns whether `data_type` is valid for an attribute with a string value: `String` or `Number`,
/// optionally followed by a period and a custom label ("sqs-message-metadata").
pub fn is_text_attribute_type(data_type: &str) -> bool {
    data_type.chars().count() <= ATTRIBUTE_NAME_CHARS_MAX
        && matches!(data_type.split('.').next(), Some("String" | "Number"))
}

/// Removes the `Lineage` field from a trace header. That field counts the invocations that led to a
/// message, and at about 16, Lambda's recursive loop detection stops delivering the message (AWS
/// Lambda Developer Guide, "invocation-recursion"). A redriven message that kept the field would be
/// stopped again.
pub fn without_lineage(trace: &str) -> String {
    let parts = trace
        .split(';')
        .filter(|part| !part.trim().starts_with("Lineage="));
    parts.collect::<Vec<_>>().join(";")
}
