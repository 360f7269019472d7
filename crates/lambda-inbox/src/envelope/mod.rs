//! Removes the envelopes around a message's body.
//!
//! Most SQS messages are wrapped by SNS, EventBridge or S3. You declare the envelopes, and the
//! inbox never guesses them, because a producer's own body may look like an envelope.

mod event_bridge;
mod offloaded;
mod s3_test_event;
mod sns;

pub use event_bridge::EventBridgeEnvelope;
pub use offloaded::{BoxFuture, PayloadResolver, S3Pointer};
pub use sns::{SnsAttribute, SnsEnvelope};

pub(crate) use offloaded::{ResolveError, Resolver};
pub(crate) use s3_test_event::is_s3_test_event;

use crate::source::raw::RawRecord;

/// A service that wraps messages.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
#[non_exhaustive]
pub enum Envelope {
    /// An SNS notification, whose content is its `Message`. Subscriptions with raw message delivery
    /// send no envelope.
    Sns,
    /// An EventBridge event, whose content is its `detail`. Events that EventBridge delivers in its
    /// `WITH_METADATA` format are supported too. For a raw event (from `PutRawEvents`) in that
    /// format, the content is its `Data`.
    EventBridge,
}

impl Envelope {
    /// Returns the name of the service, for error messages.
    pub(crate) fn name(self) -> &'static str {
        match self {
            Self::Sns => "SNS",
            Self::EventBridge => "EventBridge",
        }
    }
}

/// [`undeclared_envelope_hint`] looks through at most this many nested envelopes. Real messages
/// have at most two, and a malicious one with thousands must not keep the thread busy.
const UNDECLARED_ENVELOPES_MAX: usize = 3;

/// Checks whether an unreadable body is still wrapped in an envelope, and if so, returns a hint
/// that tells the user which envelopes to declare. `declared` lists the envelopes that were already
/// removed from `body`.
pub(crate) fn undeclared_envelope_hint(
    body: Option<&str>,
    declared: &[Envelope],
) -> Option<String> {
    let mut envelopes = declared.to_vec();
    let mut inner = body?.to_owned();
    for _ in 0..UNDECLARED_ENVELOPES_MAX {
        if let Ok((_, message)) = sns::parse(&inner) {
            envelopes.push(Envelope::Sns);
            inner = message;
        } else if let Ok((_, detail)) = event_bridge::parse(&inner) {
            envelopes.push(Envelope::EventBridge);
            inner = detail;
        } else {
            break;
        }
    }
    let names = envelopes
        .iter()
        .map(|envelope| format!("Envelope::{envelope:?}"));
    let names = names.collect::<Vec<_>>().join(", ");
    (envelopes.len() > declared.len()).then(|| {
        format!(
            "the body is in an envelope; remove it with .unwrap([{names}]) on the inbox's builder"
        )
    })
}

/// Returns the published message if `body` is an SNS notification.
pub(crate) fn sns_message(body: &str) -> Option<String> {
    sns::parse(body).ok().map(|(_, message)| message)
}

/// The innermost body, and the envelopes that were removed.
#[derive(Clone, Debug, Default)]
pub(crate) struct Unwrapped {
    /// The innermost body, if an envelope was removed or the body was fetched from S3.
    pub(crate) inner: Option<String>,
    /// The innermost SNS envelope that was removed.
    pub(crate) sns: Option<SnsEnvelope>,
    /// The innermost EventBridge envelope that was removed.
    pub(crate) event_bridge: Option<EventBridgeEnvelope>,
    /// The location of the body, if it is stored in S3 and was not fetched.
    pub(crate) offloaded: Option<S3Pointer>,
}

impl Unwrapped {
    /// Returns the innermost body, or `None` if the record has no text body.
    pub(crate) fn body<'a>(&'a self, record: &'a RawRecord) -> Option<&'a str> {
        self.inner.as_deref().or(record.body.as_deref())
    }
}

/// Removes the declared envelopes, outermost first. If there is a resolver, it also fetches the
/// body from S3 at every level where it finds a pointer.
pub(crate) async fn unwrap(
    record: &RawRecord,
    envelopes: &[Envelope],
    resolver: Option<&Resolver>,
) -> Result<Unwrapped, ContentError> {
    let mut content = Unwrapped::default();
    resolve_offloaded(&mut content, record, resolver).await?;
    for envelope in envelopes {
        let envelope_error = |problem| EnvelopeError {
            envelope: *envelope,
            problem,
        };
        if content.offloaded.is_some() {
            return Err(envelope_error(EnvelopeProblem::Offloaded).into());
        }
        let body = content
            .body(record)
            .ok_or_else(|| envelope_error(EnvelopeProblem::NoBody))?;
        let inner = match envelope {
            Envelope::Sns => {
                let (sns, message) = sns::parse(body).map_err(envelope_error)?;
                content.sns = Some(sns);
                message
            }
            Envelope::EventBridge => {
                let (event, detail) = event_bridge::parse(body).map_err(envelope_error)?;
                content.event_bridge = Some(event);
                detail
            }
        };
        content.inner = Some(inner);
        resolve_offloaded(&mut content, record, resolver).await?;
    }
    Ok(content)
}

/// If the current body is a pointer to S3, replaces it with the payload. Without a resolver, only
/// records the pointer in `content.offloaded`.
async fn resolve_offloaded(
    content: &mut Unwrapped,
    record: &RawRecord,
    resolver: Option<&Resolver>,
) -> Result<(), ContentError> {
    let pointer = content
        .body(record)
        .and_then(|body| offloaded::pointer(body, record));
    match (pointer, resolver) {
        (Some(pointer), Some(resolver)) => {
            content.inner = Some(resolver.fetch(&pointer).await?);
            content.offloaded = None;
        }
        (pointer, _) => content.offloaded = pointer,
    }
    Ok(())
}

/// The reason why a record's innermost body is unavailable.
#[derive(Debug, thiserror::Error)]
pub(crate) enum ContentError {
    #[error(transparent)]
    Envelope(#[from] EnvelopeError),
    #[error(transparent)]
    Resolve(#[from] ResolveError),
}

/// Returned if a body is not wrapped in the declared envelope. Its message never quotes the body.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("the body is not an envelope from {}: {problem}", envelope.name())]
pub(crate) struct EnvelopeError {
    envelope: Envelope,
    problem: EnvelopeProblem,
}

/// How a body differs from the declared envelope.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub(crate) enum EnvelopeProblem {
    #[error("there is no body")]
    NoBody,
    #[error(
        "it is an offloaded payload, a pointer to S3; set a payload resolver, or use the \
         MessageId or Attribute key strategy without unwrapping"
    )]
    Offloaded,
    #[error("it is not a JSON object")]
    NotAnObject,
    #[error("{0} is missing or has the wrong type")]
    Field(&'static str),
    #[error("its Type is not Notification; check that the subscription is confirmed")]
    NotANotification,
    #[error("the Type field is missing; check whether the subscription uses raw message delivery")]
    RawDelivery,
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn advice_on_a_body_in_endless_envelopes_looks_at_the_outermost_only() {
        let mut body = "1".to_owned();
        for _ in 0..50 {
            body = format!(r#"{{"id":"e","source":"s","detail-type":"t","detail":{body}}}"#);
        }
        let advice = undeclared_envelope_hint(Some(&body), &[]).unwrap();
        assert_eq!(
            advice.matches("Envelope::EventBridge").count(),
            UNDECLARED_ENVELOPES_MAX
        );
    }
}
