//! Classifies DynamoDB errors by their codes. DynamoDB's error messages can quote a value from the
//! body, so they are never copied into a verdict's reason.
//!
//! <https://docs.aws.amazon.com/amazondynamodb/latest/APIReference/API_TransactWriteItems.html>
//!
//! If a transaction is cancelled, only the first reason refers to the key. Treating any other
//! reason as a duplicate would lose the message.

use super::item::Item;
use aws_sdk_dynamodb::error::{ProvideErrorMetadata, SdkError};
use aws_sdk_dynamodb::types::{CancellationReason, TransactWriteItem};
use lambda_inbox_connect::chain;
use std::error::Error;

const CONDITION_FAILED: &str = "ConditionalCheckFailed";

/// Cancellation reasons that are transient, so the transaction may succeed if it is retried.
const TRANSIENT_CANCELLATION_CODES: &[&str] = &[
    "TransactionConflict",
    "ThrottlingError",
    "ProvisionedThroughputExceeded",
];

/// Request-level error codes that are transient, so the request may succeed if it is retried.
const TRANSIENT_ERROR_CODES: &[&str] = &[
    "TransactionInProgressException",
    "ThrottlingException",
    "ProvisionedThroughputExceededException",
    "RequestLimitExceeded",
];

/// The error codes for missing permissions and invalid credentials.
const AUTH_ERROR_CODES: &[&str] = &[
    "AccessDeniedException",
    "UnrecognizedClientException",
    "InvalidSignatureException",
    "ExpiredTokenException",
];

/// Phrases that are safe to copy from DynamoDB's error messages into the log. DynamoDB uses the
/// same error code for every kind of invalid write, so the matching phrase tells the user what is
/// wrong.
const SAFE_PHRASES: &[&str] = &[
    "reserved keyword",
    "Syntax error",
    "is not defined",
    "unused in expressions",
    "multiple operations on one item",
    "does not match the schema",
    "Missing the key",
    "does not exist in the item",
    "incorrect data type",
    "Type mismatch",
    "exceeded the maximum allowed size",
];

/// The reason why a request to DynamoDB did not succeed.
pub(super) struct RequestFailure {
    pub(super) kind: FailureKind,
    /// A description for the log, which never quotes the body.
    pub(super) detail: String,
}

#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum FailureKind {
    /// The request may have been applied, or may still be applied later. This covers timeouts,
    /// network and server errors, and the [`TRANSIENT_ERROR_CODES`].
    InDoubt,
    /// The transaction was cancelled because of a conflict or throttling.
    Busy,
    /// The key already exists, but the response does not include its item.
    ItemNotReturned,
    /// A condition in one of the handler's writes was not met.
    ConditionFailed,
    /// The function lacks a permission or valid credentials.
    Denied,
    /// The request was rejected for any other reason, such as an invalid expression.
    Refused,
}

impl RequestFailure {
    /// Returns the failure for a request that got no response in time.
    pub(super) fn timed_out() -> Self {
        Self {
            kind: FailureKind::InDoubt,
            detail: "no answer before the timeout".into(),
        }
    }

    /// Classifies the error of a request that failed as a whole.
    pub(super) fn from_sdk_error<E: ProvideErrorMetadata + Error + 'static>(
        error: &SdkError<E>,
    ) -> Self {
        let status = error.raw_response().map(|response| response.status());
        let code = error.code().unwrap_or_default();
        let kind = if AUTH_ERROR_CODES.contains(&code) {
            FailureKind::Denied
        } else if matches!(error, SdkError::ConstructionFailure(_))
            || status.is_some_and(|status| status.is_client_error())
                && !TRANSIENT_ERROR_CODES.contains(&code)
        {
            FailureKind::Refused
        } else {
            FailureKind::InDoubt
        };
        let detail = match status {
            // There was no response, so the error concerns the network or the credentials and
            // cannot quote the body.
            None => chain(error),
            Some(status) if code.is_empty() => format!("status {status}"),
            Some(_) => describe_code(code, error.message()),
        };
        Self { kind, detail }
    }
}

/// Interprets a cancelled transaction, which has one cancellation reason for each of its `writes`.
/// Returns the existing item if the key had already been stored, and otherwise the failure.
///
/// The first write stores the key, so only its failed condition indicates a duplicate. Treating any
/// other failed condition as a duplicate would lose the message.
pub(super) fn read_cancellation(
    reasons: &[CancellationReason],
    writes: &[TransactWriteItem],
) -> Result<Item, RequestFailure> {
    let mut codes = Vec::new();
    let mut details = Vec::new();
    for (position, (reason, write)) in reasons.iter().zip(writes).enumerate() {
        if let Some(code) = reason.code().filter(|code| *code != "None") {
            let table = table_name(write);
            let problem = describe_code(code, reason.message());
            details.push(match position {
                0 => format!("the key (table {table}): {problem}"),
                _ => format!("write {position} (table {table}): {problem}"),
            });
            codes.push(code);
        }
    }
    let kind = match reasons.first().map(|reason| (reason.code(), reason.item())) {
        Some((Some(CONDITION_FAILED), Some(item))) => return Ok(item.clone()),
        Some((Some(CONDITION_FAILED), None)) => FailureKind::ItemNotReturned,
        _ if codes.is_empty() => {
            details.push("TransactionCanceledException without a reason".into());
            FailureKind::Refused
        }
        _ if codes
            .iter()
            .all(|code| TRANSIENT_CANCELLATION_CODES.contains(code)) =>
        {
            FailureKind::Busy
        }
        _ if codes.iter().all(|code| {
            TRANSIENT_CANCELLATION_CODES.contains(code) || *code == CONDITION_FAILED
        }) =>
        {
            FailureKind::ConditionFailed
        }
        _ => FailureKind::Refused,
    };
    Err(RequestFailure {
        kind,
        detail: details.join(", "),
    })
}

/// Returns the name of the table that a write applies to.
pub(super) fn table_name(write: &TransactWriteItem) -> &str {
    let tables = [
        write.put().map(|put| put.table_name()),
        write.update().map(|update| update.table_name()),
        write.delete().map(|delete| delete.table_name()),
        write.condition_check().map(|check| check.table_name()),
    ];
    tables.into_iter().flatten().next().unwrap_or_default()
}

/// Returns an error code, followed by the first of the [`SAFE_PHRASES`] that its message contains.
fn describe_code(code: &str, message: Option<&str>) -> String {
    let message = message.unwrap_or_default();
    match SAFE_PHRASES
        .iter()
        .find(|phrase| message.contains(**phrase))
    {
        Some(phrase) => format!("{code} ({phrase})"),
        None => code.to_owned(),
    }
}
