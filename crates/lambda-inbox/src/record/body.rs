//! Turns a message's body into the type that the handler takes.

use crate::record::decode::DecodeError;
use crate::record::misfit::misfit;
use aws_lambda_events::sqs::SqsMessage;
use lambda_inbox_store::without_bom;
use serde::de::DeserializeOwned;
use std::marker::PhantomData;

/// Turns a record into the body that the handler takes. You choose it by the method:
/// [`Inbox::handler`](crate::Inbox::handler), [`Inbox::text_handler`](crate::Inbox::text_handler) or
/// [`Inbox::record_handler`](crate::Inbox::record_handler).
pub(crate) trait Decode: Send + Sync + 'static {
    /// The type of [`Message::body`](crate::Message::body).
    type Body: Send + Sync + 'static;

    /// Decodes one record. `body` is the innermost body: the text without the envelopes. A failure is permanent,
    /// because the same bytes fail again.
    ///
    /// # Errors
    /// [`DecodeError`] for this record alone.
    fn decode(record: &SqsMessage, body: Option<&str>) -> Result<Self::Body, DecodeError>;
}

/// A JSON body, as any type that serde can read.
#[derive(Debug)]
pub(crate) struct Json<T>(PhantomData<fn() -> T>);

impl<T: DeserializeOwned + Send + Sync + 'static> Decode for Json<T> {
    type Body = T;

    fn decode(_: &SqsMessage, body: Option<&str>) -> Result<T, DecodeError> {
        let body = without_bom(body.ok_or(DecodeError::NoBody)?);
        serde_json::from_str(body).map_err(|error| DecodeError::Body {
            problem: misfit::<T>(body, &error),
            line: error.line(),
            column: error.column(),
        })
    }
}

/// The innermost body, byte for byte.
#[derive(Debug)]
pub(crate) struct Text;

impl Decode for Text {
    type Body = String;

    fn decode(_: &SqsMessage, body: Option<&str>) -> Result<String, DecodeError> {
        body.map(str::to_owned).ok_or(DecodeError::NoBody)
    }
}

/// The whole record as it came, including envelopes. The body may be absent.
#[derive(Debug)]
pub(crate) struct Raw;

impl Decode for Raw {
    type Body = SqsMessage;

    fn decode(record: &SqsMessage, _: Option<&str>) -> Result<SqsMessage, DecodeError> {
        Ok(record.clone())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[derive(Debug, serde::Deserialize)]
    struct Payment {
        #[expect(dead_code, reason = "only its decoding matters")]
        amount: u64,
    }

    #[test]
    fn a_body_that_does_not_fit_is_told_without_quoting_it() {
        let cases = [
            (
                Some(r#"{"amount":"4111-secret"}"#),
                "field `amount`: expected u64",
            ),
            (Some(r#"{"secret":1}"#), "field `amount` is missing"),
            (Some("secret"), "not valid JSON"),
            (Some(r#"{"amount":"#), "ends too early"),
            (Some(""), "ends too early"),
            (None, "no body"),
        ];
        for (body, text) in cases {
            let error = Json::<Payment>::decode(&SqsMessage::default(), body);
            let error = error.unwrap_err().to_string();
            assert!(error.contains(text), "{body:?}: {error}");
            assert!(!error.contains("secret"), "{body:?}: {error}");
        }
    }
}
