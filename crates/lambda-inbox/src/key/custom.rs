//! The key strategy that calls a user-supplied function.

use super::{FoundKey, KeyInput, KeyProblem};
use crate::envelope::{EventBridgeEnvelope, SnsEnvelope};
use crate::error::BoxError;
use aws_lambda_events::sqs::SqsMessage;
use std::fmt;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::sync::Arc;

/// The user's function, which returns the key's scope and id.
type KeyFunction = dyn Fn(&Content<'_>) -> Result<(String, String), BoxError> + Send + Sync;

/// Uses your own function to compute the key's scope and id. The id must be unique within the
/// scope. The pair must be the same for every delivery of a message, and different for different
/// messages.
///
/// If the function returns an error or panics, the record fails permanently. The error message is
/// logged, so it must not include the body.
#[derive(Clone)]
pub struct Custom {
    find: Arc<KeyFunction>,
}

/// The parts of a message that are passed to a key function.
#[derive(Clone, Copy, Debug)]
#[non_exhaustive]
pub struct Content<'a> {
    /// The original record.
    pub record: &'a SqsMessage,
    /// The innermost body, or `None` if the message has no body or its body is in S3 and was not
    /// fetched.
    pub body: Option<&'a str>,
    /// The SNS envelope that was removed.
    pub sns: Option<&'a SnsEnvelope>,
    /// The EventBridge envelope that was removed.
    pub event_bridge: Option<&'a EventBridgeEnvelope>,
}

impl Custom {
    /// Creates a strategy from a function that returns `(scope, id)`.
    pub fn new(
        find: impl Fn(&Content<'_>) -> Result<(String, String), BoxError> + Send + Sync + 'static,
    ) -> Self {
        Self {
            find: Arc::new(find),
        }
    }

    pub(super) fn find(&self, message: &KeyInput<'_>) -> Result<FoundKey, KeyProblem> {
        let content = Content {
            record: message.record.sqs_message(),
            body: message
                .content
                .body(message.record)
                .filter(|_| message.content.offloaded.is_none()),
            sns: message.content.sns.as_ref(),
            event_bridge: message.content.event_bridge.as_ref(),
        };
        let result = catch_unwind(AssertUnwindSafe(|| (self.find)(&content)))
            .map_err(|_| KeyProblem::Body("the key function panicked".to_owned()))?;
        let (scope, id) =
            result.map_err(|error| KeyProblem::Body(lambda_inbox_connect::chain(&*error)))?;
        FoundKey::new(scope, &id, || "the key function's result".to_owned())
            .map(FoundKey::with_scope_from_message)
    }
}

impl fmt::Debug for Custom {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Custom").finish_non_exhaustive()
    }
}
