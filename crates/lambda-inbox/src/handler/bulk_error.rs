//! The error of a handler that processes several messages in one transaction.

use super::error::HandlerError;
use super::message::Message;
use crate::error::BoxError;

/// Why a batch was not handled. Any error converts into [`BulkError::Whole`].
#[derive(Debug)]
#[non_exhaustive]
pub enum BulkError {
    /// The batch failed as a whole. It is halved and runs again, down to single messages, so that every message that
    /// can be handled is.
    Whole(HandlerError),
    /// These messages failed, by their SQS MessageIds. They are reported, and the others run again without them.
    Messages(Vec<(String, HandlerError)>),
}

impl BulkError {
    /// Names the messages that failed, for example those whose account does not exist.
    pub fn messages<'m, T: 'm>(
        failed: impl IntoIterator<Item = (&'m Message<T>, HandlerError)>,
    ) -> Self {
        let named = failed.into_iter();
        Self::Messages(
            named
                .map(|(m, error)| (m.message_id().to_owned(), error))
                .collect(),
        )
    }
}

// `BulkError` is not an `Error` itself, for the same reason as `HandlerError`.
impl<E: Into<BoxError>> From<E> for BulkError {
    fn from(error: E) -> Self {
        Self::Whole(HandlerError::retry(error))
    }
}
