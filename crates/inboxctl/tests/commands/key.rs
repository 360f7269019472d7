//! `inboxctl key` gives the key that a consumer gives.

use crate::support::{inboxctl, with_bytes};
use lambda_inbox_testkit::source::{Item, Source};

const RECEIVED: &str = r#"{"Messages": [{"MessageId": "m-1", "Body": "{\"order\": \"o-7\"}", "Attributes": {"SentTimestamp": "1"},
    "MessageAttributes": {"order-id": {"StringValue": "o-8", "DataType": "String"}}}]}"#;
const EVENT: &str = r#"{"Records": [{"messageId": "m-1", "body": "{\"order\": \"o-7\"}", "eventSource": "aws:sqs"},
    {"messageId": "m-2", "body": "{\"order\": 9}", "eventSource": "aws:sqs"}]}"#;
const SNS: &str = r#"{"Type": "Notification", "MessageId": "n-1", "TopicArn": "arn:aws:sns:eu-central-1:111122223333:orders",
    "Message": "{\"order\": \"o-7\"}", "Timestamp": "2026-01-01T00:00:00Z"}"#;
const INVOICE: &str = "UNB+UNOC:3+4012345000009:14+4099999000006:14+260101:1200+4711'\
    UNH+1+INVOIC:D:01B:UN'BGM+380+R-1+9'UNT+3+1'UNZ+1+4711'";

#[test]
fn each_form_of_a_message_has_the_key_that_the_strategy_finds() {
    for (arguments, input, expected) in [
        (&["key"][..], RECEIVED, "sqs\tm-1\n"),
        (
            &["key", "--by", "attribute:order-id"],
            RECEIVED,
            "order-id\to-8\n",
        ),
        (&["key", "--by", "json:/order"], RECEIVED, "/order\to-7\n"),
        (
            &["key", "--by", "json:/order"],
            EVENT,
            "/order\to-7\n/order\t9\n",
        ),
        (
            &["key", "--by", "json:/order"],
            r#"{"order": "o-7"}"#,
            "/order\to-7\n",
        ),
        (
            &["key", "--by", "json:/order", "--unwrap", "sns"],
            SNS,
            "/order\to-7\n",
        ),
        (
            &["key", "--by", "sns"],
            SNS,
            "arn:aws:sns:eu-central-1:111122223333:orders\tn-1\n",
        ),
    ] {
        assert_eq!(
            inboxctl(arguments, Some(input)).good(),
            expected,
            "{arguments:?}"
        );
    }
    let invoice = inboxctl(&["key", "--by", "edi"], Some(INVOICE)).good();
    assert!(
        invoice.contains("4012345000009") && invoice.contains("4711"),
        "{invoice}"
    );
}

#[test]
fn an_event_of_a_stream_or_a_broker_has_a_key_for_each_record() {
    let items = [Item::new(1, r#"{"n": 5}"#), Item::new(2, "{}")];
    for (source, scope) in [
        (Source::Kinesis, "kinesis:orders\t"),
        (Source::DynamoDb, "dynamodb:orders\t"),
        (Source::Kafka, "kafka:orders\t"),
        (Source::RabbitMq, "rabbitmq\t"),
        (Source::ActiveMq, "activemq\t"),
    ] {
        let event = source.event(&items).to_string();
        let said = inboxctl(&["key"], Some(&event)).good();
        assert_eq!(said.matches(scope).count(), 2, "{said}");
    }
    let event = Source::Kafka.event(&items).to_string();
    let by = |strategy| inboxctl(&["key", "--by", strategy], Some(&event));
    assert_ne!(by("content").good(), by("message-id").good());
    let ended = by("json:/n");
    assert_eq!(ended.output, "/n\t5\n");
    assert!(ended.failed(3).contains("record 2"));
}

#[test]
fn a_message_without_the_key_is_refused_with_the_reason_and_without_its_body() {
    let said = inboxctl(&["key", "--by", "json:/id"], Some(r#"{"card": "4111"}"#)).failed(3);
    assert!(
        said.contains(r#""/id" is missing"#) && !said.contains("4111"),
        "{said}"
    );
    let said = inboxctl(&["key", "--by", "jsn:/id"], None).failed(2);
    assert!(said.contains("json:/order/id"), "{said}");
}

#[test]
fn a_body_is_not_taken_for_an_event_by_the_name_of_a_field() {
    for (pointer, body) in [
        ("/ticket", r#"{"ticket": "t-3", "Messages": []}"#),
        (
            "/ticket",
            r#"{"ticket": "t-3", "Messages": [{"Body": "Hello"}]}"#,
        ),
        ("/ticket", r#"{"ticket": "t-3", "Records": [1, 2]}"#),
        ("/messageId", r#"{"messageId": "t-3", "body": "Hello"}"#),
        (
            "/Records/0/eventID",
            r#"{"Records": [{"eventSource": "aws:dynamodb", "eventID": "t-3"}]}"#,
        ),
    ] {
        let said = inboxctl(&["key", "--by", &format!("json:{pointer}")], Some(body));
        assert_eq!(said.good(), format!("{pointer}\tt-3\n"), "{body}");
    }
}

#[test]
fn a_message_that_was_copied_out_of_its_list_is_a_message() {
    for input in [
        r#"{"MessageId": "m-4", "Body": "Hello"}"#,
        r#"[{"MessageId": "m-4", "Body": "Hello", "ReceiptHandle": "r"}]"#,
        r#"{"messageId": "m-4", "body": "Hello", "eventSource": "aws:sqs"}"#,
    ] {
        assert_eq!(inboxctl(&["key"], Some(input)).good(), "sqs\tm-4\n");
    }
}

#[test]
fn input_that_has_a_key_either_way_needs_a_flag() {
    let input = Some(r#"{"id": "outer", "messageId": "m-1", "body": "{\"id\": \"inner\"}"}"#);
    let said = inboxctl(&["key", "--by", "json:/id"], input).failed(3);
    assert!(said.contains("--body or --event"), "{said}");
    for (flag, expected) in [("--body", "/id\touter\n"), ("--event", "/id\tinner\n")] {
        assert_eq!(
            inboxctl(&["key", "--by", "json:/id", flag], input).good(),
            expected
        );
    }
}

#[test]
fn each_record_has_one_line_and_is_read_as_a_consumer_reads_it() {
    let event = r#"{"Records": [
        {"messageId": "m-1", "body": "card 4111"},
        {"messageId": "m-2", "body": "{\"id\": 2}", "attributes": {"SentTimestamp": 17, "SenderId": null}},
        {"messageId": "m-3", "body": 4111},
        {"messageId": "m-4", "body": "\ud800"},
        {"messageId": "m-5", "body": "{\"id\": \"two\\nlines\"}"},
        {"messageId": "m-6", "body": "{\"Service\": \"Amazon S3\", \"Event\": \"s3:TestEvent\", \"Bucket\": \"b\"}"}]}"#;
    let ended = inboxctl(&["key", "--by", "json:/id"], Some(event));
    assert_eq!(ended.output, "/id\t2\n/id\ttwo\\nlines\nsqs\tm-6\n");
    let said = ended.failed(3);
    let records: Vec<_> = said
        .lines()
        .filter_map(|line| line.split(": ").nth(1))
        .collect();
    assert_eq!(records, ["record 1", "record 3", "record 4"], "{said}");
    assert!(!said.contains("4111"), "{said}");
}

#[test]
fn a_file_has_the_same_key_in_each_encoding() {
    for (by, text) in [
        ("edi", INVOICE.replace("4012345000009", "MÜLLER")),
        ("json:/order", RECEIVED.replace("o-7", "MÜLLER")),
    ] {
        let arguments = ["key", "--json", "--by", by];
        let expected = inboxctl(&arguments, Some(&text)).json();
        assert!(expected.to_string().contains("MÜLLER"), "{expected}");
        let marked = format!("\u{feff}{text}");
        for file in [
            marked.clone().into_bytes(),
            marked.encode_utf16().flat_map(u16::to_le_bytes).collect(),
            marked.encode_utf16().flat_map(u16::to_be_bytes).collect(),
        ] {
            assert_eq!(with_bytes(&arguments, &file).json(), expected);
        }
    }
}

#[test]
fn an_interchange_in_latin_1_is_read_but_an_event_must_be_unicode() {
    let arguments = ["key", "--json", "--by", "edi"];
    let latin1 = |text: &str| Vec::from_iter(text.chars().map(|c| u8::try_from(c).unwrap()));
    let text = INVOICE.replace("4012345000009", "SØRENSEN");
    let key = with_bytes(&arguments, &latin1(&text)).json();
    assert!(key.to_string().contains("SØRENSEN"), "{key}");
    assert_eq!(key, inboxctl(&arguments, Some(&text)).json());

    let said = with_bytes(&["key", "--by", "edi"], &latin1("UNB+UNOC:3+SØRENSEN'")).failed(3);
    assert!(said.contains("UNB") && !said.contains("UTF-8"), "{said}");

    let event = serde_json::json!({ "Records": [{ "messageId": "m-1", "body": text }] });
    assert_eq!(key, inboxctl(&arguments, Some(&event.to_string())).json());
    let said = with_bytes(&["key", "--by", "edi"], &latin1(&event.to_string())).failed(3);
    assert!(said.contains("not UTF-8"), "{said}");
}

#[test]
fn input_without_messages_is_refused_with_its_real_cause() {
    for (input, cause) in [
        (&b"\r\n"[..], "is empty"),
        (&EVENT.as_bytes()[..40], "not JSON (EOF"),
        (br#"{"records": []}"#, "capital R"),
        (br#"{"eventSource": "aws:mq"}"#, "lacks messages"),
        (br#"[{"eventSource": "aws:kafka"}]"#, "EventBridge Pipes"),
        (SNS.as_bytes(), "a body alone has no MessageId"),
        (b"\xff\xfe{\0}", "not UTF-8"),
        (b"{\0}\0", "not UTF-8"),
        (b"M\xdcLLER", "not UTF-8"),
        (b"\x1f\x8b\x08\0", "not UTF-8"),
    ] {
        let said = with_bytes(&["key"], input).failed(3);
        assert!(said.contains(cause), "{cause}: {said}");
    }
}

#[test]
fn an_answer_of_sqs_without_attributes_gets_the_options_that_ask_for_them() {
    let bare = r#"{"Messages": [{"MessageId": "m-1", "Body": "x"}]}"#;
    for by in ["attribute:tenant", "deduplication-id"] {
        for (input, has_hint) in [(bare, true), (RECEIVED, false), (EVENT, false)] {
            let said = inboxctl(&["key", "--by", by], Some(input)).failed(3);
            assert_eq!(said.contains("--attribute-names All"), has_hint, "{said}");
        }
    }
}

#[test]
fn an_id_of_zeros_gets_a_note() {
    let event = EVENT.replace("o-7", "00000000-0000-0000-0000-000000000000");
    let ended = inboxctl(&["key", "--by", "json:/order"], Some(&event));
    assert_eq!(ended.log.matches("all-zero id").count(), 1, "{}", ended.log);
    assert_eq!(ended.good(), "sqs\tm-1\n/order\t9\n");
}
