//! The key strategy that reads a message attribute. The producer chooses the value once, and uses
//! the same value if it resends the message.

use super::{FoundKey, Key, KeyInput, KeyProblem, StrategyError, legacy_key};
use aws_lambda_events::sqs::SqsMessageAttribute;
use uuid::Uuid;

const EXPECTED_TYPES: &str = "a string, or the 16 bytes of a UUID";

/// Uses a message attribute as the key.
///
/// The value of a String or Number attribute is used unchanged, except that a hyphenated UUID is
/// trimmed and lower-cased. A Binary attribute must contain the 16 bytes of a UUID. A float in an
/// Amazon MQ header is converted to its shortest form, so `17.0` becomes `17`. If the inbox removes
/// an SNS envelope, it also looks in the envelope's attributes, but the record's own attributes
/// take precedence.
#[derive(Clone, Debug)]
pub struct Attribute {
    name: String,
    scope: String,
}

impl Attribute {
    /// Creates a strategy that reads the attribute `name`, which is case-sensitive. The name is
    /// also the key's default scope.
    pub fn new(name: impl Into<String>) -> Self {
        let name = name.into();
        Self {
            scope: name.clone(),
            name,
        }
    }

    /// Sets the scope, which is the namespace in which the attribute's values are unique. If two
    /// producers can send the same value, they need separate scopes. This strategy has only one
    /// scope, so each producer then needs its own consumer.
    #[must_use]
    pub fn scope(mut self, scope: impl Into<String>) -> Self {
        self.scope = scope.into();
        self
    }

    pub(super) fn name(&self) -> String {
        format!("Attribute({})", self.name)
    }

    pub(super) fn check(&self) -> Result<(), StrategyError> {
        if self.name.trim().is_empty() {
            return Err(StrategyError::NoAttributeName);
        }
        check_scope(&self.scope, self.name())
    }

    /// Reads the key from the record's own attributes, and falls back to those of its SNS envelope.
    pub(super) fn find(&self, message: &KeyInput<'_>) -> Result<FoundKey, KeyProblem> {
        let attributes = &message.record.message_attributes;
        let sns = message.content.sns.as_ref();
        let in_sns = sns.and_then(|sns| sns.attributes.get(&self.name));
        let field = || self.field();
        let value = match (attributes.get(&self.name), in_sns) {
            (Some(attribute), _) => self.value(attribute)?,
            (None, Some(attribute)) if attribute.data_type != "Binary" => attribute.value.clone(),
            (None, Some(_)) => return Err(self.wrong_type("a binary SNS attribute".to_owned())),
            (None, None) => return Err(KeyProblem::Missing { field: field() }),
        };
        let mut found_key = FoundKey::new(self.scope.clone(), &value, field)?;
        // An earlier release formatted some Amazon MQ header values differently, and may have
        // committed this message with a key in the old format.
        let stream_record = message.record.stream().into_iter();
        let mut legacy_headers = stream_record.flat_map(|stream| &stream.legacy_headers);
        if let Some((_, legacy_value)) = legacy_headers.find(|(name, _)| *name == self.name) {
            found_key.legacy = legacy_key(&found_key.key, legacy_value);
        }
        Ok(found_key)
    }

    /// Returns the attribute's string value, or formats its binary value as a UUID.
    fn value(&self, attribute: &SqsMessageAttribute) -> Result<String, KeyProblem> {
        match (&attribute.string_value, &attribute.binary_value) {
            (Some(text), _) => Ok(text.clone()),
            (None, Some(bytes)) => match Uuid::from_slice(bytes) {
                Ok(uuid) => Ok(uuid.hyphenated().to_string()),
                Err(_) => Err(self.wrong_type(format!("{} bytes of binary", bytes.len()))),
            },
            (None, None) => Err(self.wrong_type("empty".to_owned())),
        }
    }

    fn wrong_type(&self, found: String) -> KeyProblem {
        KeyProblem::WrongType {
            field: self.field(),
            found,
            expected: EXPECTED_TYPES,
        }
    }

    /// Describes the attribute for an error message.
    fn field(&self) -> String {
        format!(
            "message attribute {:?} (names are case-sensitive)",
            self.name
        )
    }
}

/// Checks that `scope` is valid in a key. `strategy` is the strategy's name, for the error
/// message.
pub(super) fn check_scope(scope: &str, strategy: String) -> Result<(), StrategyError> {
    // The id is always valid, so an error can only be about the scope.
    Key::new(scope.to_owned(), "id")
        .map(drop)
        .map_err(|error| StrategyError::Scope { strategy, error })
}
