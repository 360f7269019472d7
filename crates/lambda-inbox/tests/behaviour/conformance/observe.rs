//! Turns a case's settings into an inbox, and what the inbox reads into a case's words.

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use lambda_inbox::aws_lambda_events::sqs::SqsMessageAttribute;
use lambda_inbox::envelope::Envelope;
use lambda_inbox::key::{Attribute, DeduplicationId, EventBridge, JsonPointer, MessageId, Sns};
use lambda_inbox::sqlx::postgres::PgConnectOptions;
use lambda_inbox::{Inbox, InboxBuilder, InboxEvent, Message, Reading, S3TestEvents};
use serde_json::{Map, Value, json};
use std::time::UNIX_EPOCH;

pub(super) type Settings = Map<String, Value>;

/// All that a case can expect of each record, or why the event is refused.
pub(super) async fn observe(settings: &Settings, event: &str) -> Result<Vec<Value>, String> {
    let inbox = Inbox::builder("payments", PgConnectOptions::new_without_pgpass());
    let inbox = configured(inbox, settings).build().unwrap();
    let readings = inbox.read(InboxEvent::from_json(event).unwrap()).await;
    let readings = readings.map_err(|error| error.to_string())?;
    Ok(readings.iter().map(of_record).collect())
}

pub(super) fn configured(mut inbox: InboxBuilder, settings: &Settings) -> InboxBuilder {
    let mut rest = settings.clone();
    let mut take = |name: &str| rest.remove(name);
    let text = |value: &Value| value.as_str().unwrap().to_owned();
    let texts = |list: Value| {
        list.as_array()
            .unwrap()
            .iter()
            .map(text)
            .collect::<Vec<_>>()
    };
    // Calls the method of the same name if the case has the setting.
    macro_rules! with {
        ($key:expr $(, $flag:ident)* $(; $($valued:ident),*)?) => {{
            let key = $key;
            $(let key = if take(stringify!($flag)).is_some() { key.$flag() } else { key };)*
            $($(let key = match take(stringify!($valued)) {
                Some(value) => key.$valued(text(&value)),
                None => key,
            };)*)?
            inbox.key(key)
        }};
    }
    inbox = if let Some(name) = take("attribute") {
        with!(Attribute::new(text(&name)); scope)
    } else if let Some(pointer) = take("json_pointer") {
        with!(JsonPointer::new(text(&pointer)); scope, scope_at)
    } else if take("sns_id").is_some() {
        with!(Sns::new())
    } else if take("event_bridge_id").is_some() {
        with!(EventBridge::new(), replays_run_again)
    } else if take("deduplication_id").is_some() {
        with!(DeduplicationId::new(), asserted_unique)
    } else {
        with!(MessageId::new(), ignoring_attributes, with_content)
    };
    #[cfg(feature = "edi")]
    if take("edi").is_some() {
        inbox = with!(lambda_inbox::key::Edi::new(), base64, with_date_time; within);
    }
    if let Some(names) = take("unwrap") {
        inbox = inbox.unwrap(texts(names).iter().map(|name| match name.as_str() {
            "sns" => Envelope::Sns,
            "event_bridge" => Envelope::EventBridge,
            other => panic!("there is no envelope {other}"),
        }));
    }
    if let Some(pointers) = take("may_differ") {
        inbox = inbox.may_differ(texts(pointers));
    }
    if take("handles_s3_test_events").is_some() {
        inbox = inbox.s3_test_events(S3TestEvents::Handle);
    }
    if let Some(keeps) = take("partition_order") {
        inbox = inbox.partition_order(keeps == true);
    }
    assert!(rest.is_empty(), "there are no such settings: {rest:?}");
    inbox
}

fn of_record(reading: &Reading) -> Value {
    let (entry, message) = (reading.entry.as_ref(), reading.message.as_ref());
    let hex = |bytes: &[u8]| {
        bytes
            .iter()
            .map(|it| format!("{it:02x}"))
            .collect::<String>()
    };
    let mut seen = message.map_or(json!({}), of_message);
    seen["poison"] = json!(entry.is_none());
    seen["reason"] = json!(reading.reason);
    seen["ignored"] = json!(entry.is_some() && message.is_none());
    seen["key"] = json!(entry.map(|it| [it.key.source(), it.key.id()]));
    seen["fingerprint"] = json!(entry.map(|it| hex(it.fingerprint.as_bytes())));
    seen["detects_resends"] = json!(reading.detects_resends);
    seen["group"] = json!(reading.group.as_deref());
    seen["row_id"] = json!(reading.row_id.map(|it| it.to_string()));
    seen["parked"] = serde_json::from_str(reading.parked.as_deref().unwrap_or("null")).unwrap();
    seen
}

fn of_message(message: &Message<()>) -> Value {
    let attribute = |it: &SqsMessageAttribute| match (&it.string_value, &it.binary_value) {
        (None, Some(bytes)) => json!({"base64": STANDARD.encode(&**bytes)}),
        (text, _) => json!(text),
    };
    let attributes = message.record().message_attributes.iter();
    let attributes = attributes.map(|(name, it)| (name.clone(), attribute(it)));
    let body = message.bytes().map(|bytes| match str::from_utf8(bytes) {
        Ok(text) => json!(text),
        Err(_) => json!({"base64": STANDARD.encode(bytes)}),
    });
    let sent_at = message.sent_at().map(|it| it.duration_since(UNIX_EPOCH));
    let schemas = [
        "KeySchemaId",
        "KeyDataFormat",
        "ValueSchemaId",
        "ValueDataFormat",
    ];
    json!({
        "kafka_key": message.kafka_key().map(hex::encode),
        "schemas": schemas.map(|name| message.system_attribute(name)),
        "id": message.message_id(),
        "body": body,
        "json": message.bytes().and_then(|it| serde_json::from_slice::<Value>(it).ok()),
        "attributes": attributes.collect::<Map<_, _>>(),
        "sent_at": sent_at.map(|it| it.unwrap().as_millis()),
        "idempotency_key": message.idempotency_key(),
    })
}
