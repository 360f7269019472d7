//! The input is a body. Envelopes give back what was put in, however they are spelt, and no reason quotes them.
#![no_main]

use lambda_inbox::envelope::{BoxFuture, Envelope, PayloadResolver, S3Pointer};
use lambda_inbox::key::{Attribute, EventBridge, MessageId, Sns};
use lambda_inbox::{BoxError, Inbox};
use lambda_inbox_fuzz::{assert_quotes_nothing, assert_same, inbox, json, key, read_body};
use serde_json::json;
use std::sync::LazyLock;

static INBOXES: LazyLock<[Inbox; 6]> = LazyLock::new(|| {
    [
        inbox(Sns::new()),
        inbox(EventBridge::new()),
        inbox(EventBridge::new().replays_run_again()).unwrap([Envelope::Sns]),
        inbox(Attribute::new("id")).unwrap([Envelope::Sns]),
        inbox(MessageId::new()).unwrap([Envelope::Sns]),
        inbox(MessageId::new()).payload_resolver(["allowed"], Bucket),
    ]
    .map(|builder| builder.build().unwrap())
});

struct Bucket;

impl PayloadResolver for Bucket {
    fn fetch<'a>(&'a self, pointer: &'a S3Pointer) -> BoxFuture<'a, Result<String, BoxError>> {
        assert_eq!(pointer.bucket, "allowed");
        Box::pin(async { Ok(pointer.key.clone()) })
    }
}

libfuzzer_sys::fuzz_target!(|bytes: &[u8]| check(&String::from_utf8_lossy(bytes)));

fn check(body: &str) {
    let copy = json::respelt(body);
    for inbox in &*INBOXES {
        let reading = read_body(inbox, body);
        assert_quotes_nothing(&reading);
        if let Some(copy) = &copy {
            assert_same(&reading, &read_body(inbox, copy));
        }
    }

    let [sns, event_bridge, ..] = &*INBOXES;
    let notified =
        json!({ "Type": "Notification", "TopicArn": "t", "MessageId": "n", "Message": body });
    let reading = read_body(sns, &notified.to_string());
    if key(&reading).unwrap().id() == "n" {
        assert_eq!(reading.body.as_deref(), Some(body));
    } else {
        let event = json::text(body, "Event");
        assert_eq!(event.as_deref(), Some("s3:TestEvent"), "it is ignored");
    }
    // An event without a detail is refused.
    if copy.is_some_and(|copy| copy != "null") {
        let put = format!(r#"{{"id":"e","source":"s","detail-type":"t","detail":{body}}}"#);
        let reading = read_body(event_bridge, &put);
        assert_eq!(reading.body.as_deref(), Some(body.trim()));
        let transformed = format!(r#"{{"Data":{put},"SystemMetadata":{{"aws:EventId":"x"}}}}"#);
        assert_same(&reading, &read_body(event_bridge, &transformed));
    }
}
