//! S3 sends a test message when notifications are set up. There is nothing to do for it. If a consumer fails on it, SQS
//! delivers it again until it lands in the dead-letter queue.
//!
//! Source: S3 User Guide, "Event message structure".

use serde::Deserialize;

#[derive(Deserialize)]
#[serde(rename_all = "PascalCase")]
struct Fields {
    service: Option<String>,
    event: Option<String>,
    r#type: Option<String>,
    message: Option<String>,
}

/// Whether a body is S3's test message, bare or inside an SNS notification.
pub(crate) fn is_s3_test_event(body: &str) -> bool {
    // A quick check, so that we do not parse most bodies.
    if !body.contains("s3:TestEvent") {
        return false;
    }
    let Some(fields) = read(body) else {
        return false;
    };
    match (fields.r#type.as_deref(), &fields.message) {
        (Some("Notification"), Some(message)) => {
            read(message).is_some_and(|fields| is_test(&fields))
        }
        _ => is_test(&fields),
    }
}

/// serde also reads a struct from a list of its values, and a list is never S3's message.
fn read(json: &str) -> Option<Fields> {
    let fields = serde_json::from_str(json).ok();
    fields.filter(|_| json.trim_start().starts_with('{'))
}

fn is_test(fields: &Fields) -> bool {
    fields.service.as_deref() == Some("Amazon S3")
        && fields.event.as_deref() == Some("s3:TestEvent")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_test_message_itself_is_one() {
        let bare = r#"{"Service":"Amazon S3","Event":"s3:TestEvent","Bucket":"b"}"#;
        let inside = serde_json::json!({"Type": "Notification", "Message": bare}).to_string();
        for body in [bare, &inside] {
            assert!(is_s3_test_event(body), "{body}");
        }
        for body in [
            "s3:TestEvent",
            r#"{"note":"s3:TestEvent"}"#,
            r#"{"Service":"Amazon S3","Event":"s3:ObjectCreated:Put","note":"s3:TestEvent"}"#,
            r#"{"Service":"Other","Event":"s3:TestEvent"}"#,
            r#"{"Type":"Notification","Message":"s3:TestEvent"}"#,
        ] {
            assert!(!is_s3_test_event(body), "{body}");
        }
    }
}
