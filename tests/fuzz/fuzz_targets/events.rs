//! The input is an event. Each record is answered, and none changes what becomes of another.
#![no_main]

use lambda_inbox::Inbox;
use lambda_inbox::key::MessageId;
use lambda_inbox_fuzz::{assert_same, inbox, json, read};
use serde_json::value::RawValue;
use std::collections::BTreeSet;
use std::sync::LazyLock;

static INBOX: LazyLock<Inbox> = LazyLock::new(|| inbox(MessageId::new()).build().unwrap());

libfuzzer_sys::fuzz_target!(|bytes: &[u8]| check(&String::from_utf8_lossy(bytes)));

fn check(event: &str) {
    let (readings, reported) = match read(&INBOX, event) {
        Ok(read) => read,
        Err(error) => return assert!(!error.to_string().contains(char::is_control)),
    };
    let records = json::field(event, "Records").expect("only an object with Records is an event");
    let records: Vec<&RawValue> = serde_json::from_str(records).unwrap();
    assert_eq!(records.len(), readings.len());

    let refused = readings.iter().filter(|it| it.entry.is_none());
    let refused: BTreeSet<_> = refused.filter_map(|it| it.id.as_ref()).collect();
    assert_eq!(refused, reported.iter().collect());
    assert_eq!(refused.len(), reported.len(), "an id is reported twice");

    for (record, reading) in records.iter().zip(&readings) {
        let id = json::text(record.get(), "messageId").filter(|id| !id.trim().is_empty());
        assert!(id.is_none() || id == reading.id, "a record has lost its id");
        assert!(reading.id.is_some() || reading.entry.is_none());
        let beside_a_bad_one = format!(r#"{{"Records":[{record},7]}}"#);
        assert_same(reading, &read(&INBOX, &beside_a_bad_one).unwrap().0[0]);
    }
    if let Some(copy) = json::respelt(event) {
        let (copies, also_reported) = read(&INBOX, &copy).unwrap();
        assert_eq!(reported, also_reported);
        for (reading, copy) in readings.iter().zip(&copies) {
            assert_same(reading, copy);
        }
    }
}
