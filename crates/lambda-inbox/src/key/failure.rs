//! The errors for a record without a usable key, and for a misconfigured key strategy.

use lambda_inbox_store::KeyError;

/// The error for a record that has no usable key. It is permanent, because a retry would fail in
/// the same way. The error message identifies the strategy, the field and the message, but never
/// includes the value.
#[derive(Clone, PartialEq, Eq, thiserror::Error)]
#[error("no key by {strategy} for message {}: {problem}", message_id.as_deref().unwrap_or("(without id)"))]
pub struct KeyFailure {
    pub(super) problem: KeyProblem,
    pub(super) strategy: String,
    pub(super) message_id: Option<String>,
}

impl KeyFailure {
    /// Returns the reason for the failure.
    pub fn problem(&self) -> &KeyProblem {
        &self.problem
    }
}

/// The reason why a record has no usable key.
#[derive(Clone, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum KeyProblem {
    /// The record does not have the field.
    #[error("{field} is missing; check the key strategy, and that the producer sets it")]
    Missing {
        /// The field that the strategy reads.
        field: String,
    },
    /// The field has the wrong type.
    #[error("{field} is {found}, expected {expected}")]
    WrongType {
        /// The field that the strategy reads.
        field: String,
        /// The actual type.
        found: String,
        /// The expected type.
        expected: &'static str,
    },
    /// The value cannot be stored as a key.
    #[error("{field} is not usable: {error}")]
    Unusable {
        /// The field that the strategy reads.
        field: String,
        /// Why it cannot be stored.
        error: KeyError,
    },
    /// The strategy needs the body, but the body is stored in S3 and no payload resolver is set.
    #[error(
        "the body is an offloaded payload, a pointer to S3; set a payload resolver, or use the \
         MessageId or Attribute key strategy"
    )]
    Offloaded,
    /// The field's value does not uniquely identify a message.
    #[error("{field} {problem}")]
    NotAnIdentity {
        /// The field that the strategy reads.
        field: String,
        /// Why the value is unsuitable.
        problem: &'static str,
    },
    /// The body is not in the format that the strategy expects, or a custom key function has
    /// returned an error or panicked.
    #[error("{0}")]
    Body(String),
}

/// The error for a misconfigured key strategy.
#[derive(Clone, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum StrategyError {
    /// The scope cannot be part of a key.
    #[error("the scope of {strategy} cannot be used: {error}")]
    Scope {
        /// The strategy.
        strategy: String,
        /// Why the scope is invalid.
        error: KeyError,
    },
    /// A scope was set after `scope_at`.
    #[error(
        "a key has only one scope, so scope_at({pointer:?}) would be ignored: remove it, or \
         combine the fields in a key::Custom function"
    )]
    SecondScope {
        /// The pointer that would be ignored.
        pointer: String,
    },
    /// The attribute name is empty.
    #[error("the attribute strategy needs the name of a message attribute")]
    NoAttributeName,
    /// The string is not a valid JSON pointer.
    #[error(
        "{pointer:?} is not a JSON pointer (RFC 6901); a valid one looks like /order/id, with \
         ~0 for ~ and ~1 for / in a name"
    )]
    Pointer {
        /// The invalid pointer.
        pointer: String,
    },
}

lambda_inbox_connect::debug_is_text!(KeyFailure, KeyProblem, StrategyError);
