//! The input is an id on its first line, and then a body. A key is what the producer wrote, a copy is a duplicate, and
//! another body is not.
#![no_main]

use lambda_inbox::Inbox;
use lambda_inbox::fuzzing::Reading;
use lambda_inbox::key::{Attribute, DeduplicationId, JsonPointer, MessageId};
use lambda_inbox_fuzz::{
    assert_quotes_nothing, assert_same, inbox, is_duplicate, json, key, read_body, read_record,
};
use serde_json::{Value, json};
use std::sync::LazyLock;

static INBOXES: LazyLock<[Inbox; 6]> = LazyLock::new(|| {
    [
        inbox(MessageId::new()),
        inbox(MessageId::new().ignoring_attributes()),
        inbox(Attribute::new("id")),
        inbox(DeduplicationId::new()),
        inbox(JsonPointer::new("/id")),
        inbox(JsonPointer::new("/items/1/id").scope_at("/kind")).may_differ(["/items/prices"]),
    ]
    .map(|builder| builder.build().unwrap())
});

libfuzzer_sys::fuzz_target!(|bytes: &[u8]| {
    let input = String::from_utf8_lossy(bytes);
    // S3's test message has a key of its own: see the target `envelopes`.
    if let Some((id, body)) = input.split_once('\n')
        && !body.contains("TestEvent")
    {
        check_attributes(id, body);
        check_body(body);
        check_other_body(body, id.len());
    }
});

fn check_attributes(id: &str, body: &str) {
    let [default, ignoring, attribute, deduplication, ..] = &*INBOXES;
    for (inbox, name, expected) in [
        (default, "inbox-id", id),
        (default, "inbox-redrive", id.split(';').nth(1).unwrap_or("")),
        (ignoring, "inbox-redrive", "m"),
        (attribute, "id", id),
        (deduplication, "type", id),
    ] {
        let record = json!({
            "body": body,
            "eventSourceARN": "orders.fifo",
            "attributes": { "MessageGroupId": "g", "MessageDeduplicationId": id },
            "messageAttributes": { name: { "dataType": "String", "stringValue": id } },
        });
        assert_keyed_by(&read_record(inbox, record), expected);
    }
}

fn check_body(body: &str) {
    let [.., flat, nested] = &*INBOXES;
    let copy = json::respelt(body);
    let value: Option<Value> = serde_json::from_str(body).ok();
    for (inbox, pointer) in [(flat, "/id"), (nested, "/items/1/id")] {
        let reading = read_body(inbox, body);
        assert_quotes_nothing(&reading);
        if let Some(copy) = &copy {
            assert_same(&reading, &read_body(inbox, &format!("\u{feff}{copy}")));
        }
        // serde_json's own pointers are the second opinion.
        if let (Some(key), Some(value)) = (key(&reading), &value) {
            match value.pointer(pointer).unwrap() {
                Value::String(id) => assert_keyed_by(&reading, id),
                number => assert_eq!(&key.id().parse::<Value>().unwrap(), number),
            }
        }
    }
}

/// A body that has lost a character is a duplicate only if it means the same.
fn check_other_body(body: &str, position: usize) {
    let Some((at, _)) = body.char_indices().cycle().nth(position) else {
        return;
    };
    let mut other = body.to_owned();
    other.remove(at);
    let [first, second] = [body, &other].map(|it| read_body(&INBOXES[0], it));
    if is_duplicate(&first, &second) {
        let meaning = |it: &str| json::respelt(it.trim_start_matches('\u{feff}').trim_ascii());
        assert_eq!(meaning(body), meaning(&other), "two bodies count as one");
    }
}

fn assert_keyed_by(reading: &Reading, id: &str) {
    assert_quotes_nothing(reading);
    let Some(entry) = &reading.entry else { return };
    // A weak id gives way to the MessageId.
    let found = entry.legacy.as_ref().map_or(&entry.key, |it| &it.key).id();
    let is_uuid = found.len() == 36 && found.split('-').map(str::len).eq([8, 4, 4, 4, 12]);
    assert!(
        found == id || (is_uuid && found == id.trim().to_lowercase()),
        "{id:?} became {found:?}"
    );
}
