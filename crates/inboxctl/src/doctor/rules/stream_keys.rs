//! Rules for Kinesis streams on which the default message key is unreliable. The doctor cannot tell
//! whether a function uses that key, because the key is chosen in the function's code.

use super::{Finding, Severity};
use crate::doctor::model::stream::StreamMapping;

/// Reports a mapping with enhanced fan-out. Lambda can then spread the user records of one
/// aggregated Kinesis record over two batches, so that two different user records get the same
/// default key. This is only a note, because most producers do not aggregate records.
pub(super) fn fan_out(mapping: &StreamMapping) -> Option<Finding> {
    let texts = [
        "The mapping reads Kinesis with enhanced fan-out.",
        "If a producer aggregates several records into one, as the KPL does, Lambda can spread the \
         parts over two batches. Their default keys then collide, and the inbox parks the later \
         parts.",
        "If your producers aggregate records, use an id from the body as the key, or include the \
         content in the key:\n\
         TypeScript  key: { id: 'message', withContent: true }\n\
         Python      key=MessageId(with_content=True)\n\
         Rust        .key(MessageId::new().with_content())\n\
         Before you change the key of a running consumer, read \"A key from the content\" in docs/guide/other-sources.md.",
    ];
    (mapping.stream_info.has_fan_out && mapping.common.function.has_inbox()).then(|| {
        mapping.finding(
            Severity::Note,
            "fan-out-splits-records",
            "EventSourceArn",
            texts,
        )
    })
}

/// Reports a Kinesis stream that receives a DynamoDB table's changes, which can arrive twice and
/// out of order.
///
/// Source: Amazon DynamoDB Developer Guide, "Using Kinesis Data Streams to capture changes to
/// DynamoDB".
pub(super) fn fed_by_table(mapping: &StreamMapping) -> Option<Finding> {
    let table = mapping.stream_info.source_table.as_ref()?;
    let mut why = "DynamoDB can write a change to Kinesis twice, and out of order.".to_owned();
    let mut severity = Severity::Note;
    if mapping.common.function.has_inbox() {
        why += " Each copy has its own default key, so the change takes effect twice.";
        severity = Severity::Warning;
    }
    let seen = format!("The table {table} writes its changes to this stream.");
    let fix = "Read the table's own stream, which has each change once and in order.\n\
               Or build a key from the body's tableName, dynamodb.Keys and \
               dynamodb.ApproximateCreationDateTime,\n\
               set the precision of that time to MICROSECOND, and accept this finding.";
    Some(mapping.finding(
        severity,
        "table-repeats-changes",
        "EventSourceArn",
        [&seen, &why, fix],
    ))
}
