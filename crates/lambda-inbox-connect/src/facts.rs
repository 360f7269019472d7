//! AWS's numbers and rules, each with the page that it comes from. The inbox, the functions, the doctor and the simulator
//! take them from here, and `tests/template/test_facts.py` holds the templates against them.

#![expect(missing_docs, reason = "the page above each group explains it")]

use std::ops::RangeInclusive;
use std::time::Duration;

// Amazon SQS API Reference, "SetQueueAttributes".
pub const VISIBILITY_DEFAULT: Duration = Duration::from_secs(30);
pub const VISIBILITY_MAX: Duration = Duration::from_secs(43_200);
pub const RETENTION_MIN: Duration = Duration::from_secs(60);
pub const RETENTION_DEFAULT: Duration = Duration::from_secs(4 * 86_400);
pub const RETENTION_MAX: Duration = Duration::from_secs(14 * 86_400);
pub const RECEIVES_DEFAULT: u64 = 10;
pub const DELAY_MAX: Duration = Duration::from_secs(900);
pub const FIFO_SUFFIX: &str = ".fifo";
/// The least `MaximumMessageSize`.
pub const MESSAGE_BYTES_LIMIT_MIN: usize = 1024;
/// The greatest `MaximumMessageSize` of a queue or a topic, and a queue's default. Attributes count too.
pub const MESSAGE_BYTES_MAX: usize = 1024 * 1024;

// Amazon SNS API Reference, "Publish".
pub const TOPIC_BYTES_DEFAULT: usize = 256 * 1024;

// Amazon SQS Developer Guide, "quotas-messages" and "sqs-message-metadata".
/// How many messages one request receives, sends, hides or deletes. SNS takes as many.
pub const ENTRIES_MAX: usize = 10;
pub const ATTRIBUTES_MAX: usize = 10;
/// For an attribute's name, and for its type.
pub const ATTRIBUTE_NAME_CHARS_MAX: usize = 256;
/// For a group, and for a deduplication id.
pub const ID_CHARS_MAX: usize = 128;

// Amazon SQS Developer Guide, "sqs-configure-dead-letter-queue".
pub const RECEIVES_MAX: u64 = 1_000;

// Amazon SQS Developer Guide, "sqs-available-cloudwatch-metrics".
/// On a standard queue, `ApproximateAgeOfOldestMessage` leaves out messages with so many receives.
pub const AGE_IGNORES_RECEIVES: u64 = 3;

// Amazon SQS Developer Guide, "FIFO-queues-exactly-once-processing".
pub const DEDUPLICATION_WINDOW: Duration = Duration::from_secs(300);

// AWS Lambda API Reference, "CreateFunction".
pub const TIMEOUT_DEFAULT: Duration = Duration::from_secs(3);
pub const TIMEOUT_MAX: Duration = Duration::from_secs(1_800);

// AWS Lambda Developer Guide, "configuration-timeout": on Managed Instances.
pub const MANAGED_TIMEOUT_MAX: Duration = Duration::from_secs(5_400);

// AWS Lambda Developer Guide, "with-sqs".
/// The rest of a larger batch stays in the queue.
pub const EVENT_BYTES_MAX: usize = 6 * 1024 * 1024;

// AWS Lambda Developer Guide, "services-sqs-configure".
/// The visibility timeout should be so many timeouts of the function, and the batching window.
pub const TIMEOUTS_ADVISED: u32 = 6;
pub const RECEIVES_ADVISED: u64 = 5;

// AWS Lambda API Reference, "CreateEventSourceMapping".
pub const BATCH_DEFAULT: u64 = 10;
pub const BATCH_MAX: u64 = 10_000;
/// Outside of provisioned mode.
pub const BATCH_FIFO_MAX: u64 = 10;
pub const BATCH_WITHOUT_WINDOW_MAX: u64 = 10;
/// The shortest batching window that allows larger batches.
pub const WINDOW_MIN: Duration = Duration::from_secs(1);
pub const WINDOW_MAX: Duration = Duration::from_secs(300);

// AWS Lambda Developer Guide, "services-sqs-scaling".
pub const MAXIMUM_CONCURRENCY: RangeInclusive<u64> = 2..=1_000;
/// How far Lambda scales a mapping that has no maximum and is not in provisioned mode.
pub const INVOCATIONS_DEFAULT: u64 = 1_250;
pub const INVOCATIONS_PER_POLLER: u64 = 10;

// AWS Lambda API Reference, "ProvisionedPollerConfig".
pub const MAXIMUM_POLLERS: RangeInclusive<u64> = 2..=10_000;
pub const MAXIMUM_POLLERS_DEFAULT: u64 = 200;
pub const KAFKA_MAXIMUM_POLLERS: RangeInclusive<u64> = 1..=2_000;

// AWS Lambda Developer Guide, "with-kafka-configure".
/// For a function that reads Kafka or Amazon MQ.
pub const BROKER_TIMEOUT_MAX: Duration = Duration::from_secs(840);

// AWS Lambda Developer Guide, "kafka-retry-configurations" and "polling-kafka-queue".
/// Kafka's mapping retries so often if it has a destination and no limit of its own.
pub const KAFKA_RETRIES_WITH_DESTINATION: u64 = 10;
/// The default of the broker's `group.share.delivery.count.limit`.
pub const KAFKA_QUEUE_DELIVERIES: u64 = 5;

// AWS Lambda Developer Guide, "with-ddb".
pub const TABLE_READERS_MAX: usize = 2;
pub const GLOBAL_TABLE_READERS_MAX: usize = 1;

// Amazon RDS for PostgreSQL Release Notes, "postgresql-release-calendar".
pub const POSTGRES_14_SUPPORT_END: &str = "28 February 2027";

// Amazon RDS User Guide, "rds-proxy".
pub const ZONES_WITHOUT_PROXY: &str = "use1-az3 usw1-az2";

// AWS CloudFormation User Guide, "cloudformation-limits".
/// A stack with all its nested stacks.
pub const NESTED_RESOURCES_MAX: usize = 2_500;

/// Bodies and attributes may have the characters of XML (Amazon SQS API Reference, "SendMessage").
pub fn is_text_character(character: char) -> bool {
    // Surrogates cannot occur in a `char`.
    matches!(character, '\t' | '\n' | '\r' | ' '..='\u{fffd}' | '\u{10000}'..)
}

/// A group or a deduplication id has ASCII letters, digits and punctuation (Amazon SQS API Reference, "SendMessage").
pub fn is_id(id: &str) -> bool {
    (1..=ID_CHARS_MAX).contains(&id.len()) && id.bytes().all(|byte| byte.is_ascii_graphic())
}

/// The page "sqs-message-metadata" allows only ASCII letters, but a name with others is recorded as accepted.
pub fn is_attribute_name(name: &str) -> bool {
    let is_word = |word: &str| {
        !word.is_empty()
            && word
                .chars()
                .all(|c| c.is_alphanumeric() || c == '_' || c == '-')
    };
    let lower = name.to_ascii_lowercase();
    name.chars().count() <= ATTRIBUTE_NAME_CHARS_MAX
        && name.split('.').all(is_word)
        && !lower.starts_with("aws.")
        && !lower.starts_with("amazon.")
}

/// The type of an attribute with a text value; a label may follow after a point ("sqs-message-metadata").
pub fn is_text_attribute_type(data_type: &str) -> bool {
    data_type.chars().count() <= ATTRIBUTE_NAME_CHARS_MAX
        && matches!(data_type.split('.').next(), Some("String" | "Number"))
}

/// A trace header without `Lineage`. That part counts the invocations that led to a message, and at about 16 Lambda no
/// longer delivers it (AWS Lambda Developer Guide, "invocation-recursion"). A dead letter would die of it again.
pub fn without_lineage(trace: &str) -> String {
    let parts = trace
        .split(';')
        .filter(|it| !it.trim().starts_with("Lineage="));
    parts.collect::<Vec<_>>().join(";")
}
