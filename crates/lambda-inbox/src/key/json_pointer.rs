//! The key strategy that reads a business id from a JSON body.

use super::attribute::check_scope;
use super::{FoundKey, Key, KeyInput, KeyProblem, StrategyError};
use crate::json::pointer::{NotFound, Pointer};
use serde_json::value::RawValue;

/// Uses a value from a JSON body as the key. The value is selected by a JSON pointer (RFC 6901)
/// such as `/order/id`.
///
/// Strings are compared after JSON escapes are decoded. Numbers are compared exactly as written, so
/// `1e2` and `100` are different keys, as are `12345678901234567890123` and
/// `12345678901234567890124`. The number `100` and the string `"100"` are the same key. If the
/// field appears twice in an object, the record is rejected.
#[derive(Clone, Debug)]
pub struct JsonPointer {
    value: BodyLocation,
    scope: Scope,
    /// The pointer of a `scope_at` that a later call has replaced, which is a mistake.
    replaced_scope: Option<String>,
}

/// A location in a JSON body, given as a JSON pointer.
#[derive(Clone, Debug)]
pub(super) struct BodyLocation {
    pointer: String,
    /// `None` if `pointer` is invalid. Building the inbox then fails.
    parsed: Option<Pointer>,
}

/// The namespace in which the values are unique.
#[derive(Clone, Debug)]
enum Scope {
    /// A fixed name.
    Named(String),
    /// A value that is read from each body.
    FromBody(BodyLocation),
}

impl JsonPointer {
    /// Creates a strategy that reads the value at `pointer`. The pointer is also the key's default
    /// scope. [`InboxBuilder::build`](crate::InboxBuilder::build) returns an error if it is not a
    /// valid JSON pointer.
    pub fn new(pointer: impl Into<String>) -> Self {
        let pointer = pointer.into();
        Self {
            scope: Scope::Named(pointer.clone()),
            value: BodyLocation::new(pointer),
            replaced_scope: None,
        }
    }

    /// Sets the scope, which is the namespace in which the values are unique, such as `orders`.
    #[must_use]
    pub fn scope(self, scope: impl Into<String>) -> Self {
        self.with_scope(Scope::Named(scope.into()))
    }

    /// Reads the scope from the body as well. For example, if a queue carries several message types
    /// for the same order, `JsonPointer::new("/order/id").scope_at("/type")` gives each type its
    /// own scope.
    ///
    /// A key has one scope, so building the inbox fails if you set another one afterwards. To
    /// combine several fields, such as a tenant and a type, use [`Custom`](super::Custom).
    #[must_use]
    pub fn scope_at(self, pointer: impl Into<String>) -> Self {
        self.with_scope(Scope::FromBody(BodyLocation::new(pointer.into())))
    }

    fn with_scope(mut self, scope: Scope) -> Self {
        if let Scope::FromBody(location) = std::mem::replace(&mut self.scope, scope) {
            self.replaced_scope = Some(location.pointer);
        }
        self
    }

    pub(super) fn name(&self) -> String {
        format!("JsonPointer({})", self.value.pointer)
    }

    pub(super) fn check(&self) -> Result<(), StrategyError> {
        self.value.check()?;
        if let Some(pointer) = self.replaced_scope.clone() {
            return Err(StrategyError::SecondScope { pointer });
        }
        match &self.scope {
            Scope::Named(scope) => check_scope(scope, self.name()),
            Scope::FromBody(location) => location.check(),
        }
    }

    pub(super) fn find(&self, message: &KeyInput<'_>) -> Result<FoundKey, KeyProblem> {
        let body = message.body()?;
        let scope = match &self.scope {
            Scope::Named(scope) => scope.clone(),
            Scope::FromBody(location) => location.scope(body)?,
        };
        let found_key = FoundKey::new(scope, &self.value.find(body)?, || self.value.field())?;
        Ok(match self.scope {
            Scope::Named(_) => found_key,
            Scope::FromBody(_) => found_key.with_scope_from_message(),
        })
    }
}

impl BodyLocation {
    pub(super) fn new(pointer: String) -> Self {
        Self {
            parsed: Pointer::new(&pointer),
            pointer,
        }
    }

    /// Checks that the pointer is valid.
    pub(super) fn check(&self) -> Result<(), StrategyError> {
        match self.parsed {
            Some(_) => Ok(()),
            None => Err(StrategyError::Pointer {
                pointer: self.pointer.clone(),
            }),
        }
    }

    /// Returns the value at this location, exactly as it is written in the body.
    pub(super) fn raw<'a>(&self, body: &'a str) -> Result<&'a RawValue, NotFound> {
        self.parsed.as_ref().ok_or(NotFound::Missing)?.find(body)
    }

    /// Converts a JSON string or number to a string. Any other type is an error, and `expected`
    /// describes the expected type in the error message.
    pub(super) fn text(
        &self,
        raw: &RawValue,
        expected: &'static str,
    ) -> Result<String, KeyProblem> {
        text_or_number(raw).map_err(|found| KeyProblem::WrongType {
            field: self.field(),
            found: found.to_owned(),
            expected,
        })
    }

    /// Returns the string or number at this location.
    fn find(&self, body: &str) -> Result<String, KeyProblem> {
        match self.raw(body) {
            Ok(raw) => self.text(raw, "a string or a number"),
            Err(NotFound::Missing) => Err(KeyProblem::Missing {
                field: self.field(),
            }),
            Err(NotFound::Ambiguous) => Err(KeyProblem::NotAnIdentity {
                field: self.field(),
                problem: "occurs more than once in its object",
            }),
            Err(NotFound::NotJson) => Err(KeyProblem::Body("the body is not JSON".to_owned())),
        }
    }

    /// Reads the scope from this location, and checks that it is valid in a key.
    fn scope(&self, body: &str) -> Result<String, KeyProblem> {
        let scope = self.find(body)?;
        // Build a key with a valid placeholder id, so that any error is caused by the scope.
        match Key::new(scope.clone(), "id") {
            Ok(_) => Ok(scope),
            Err(error) => Err(KeyProblem::Unusable {
                field: self.field(),
                error,
            }),
        }
    }

    /// Describes the location for an error message.
    pub(super) fn field(&self) -> String {
        format!("body field {:?}", self.pointer)
    }
}

/// Returns a JSON string with its escapes decoded, or a number as it is written. For any other
/// value, the error describes its type.
fn text_or_number(value: &RawValue) -> Result<String, &'static str> {
    let json = value.get();
    match json.as_bytes().first() {
        Some(b'"') => serde_json::from_str(json).map_err(|_| "a string with an unpaired surrogate"),
        Some(b'-' | b'0'..=b'9') => Ok(json.to_owned()),
        Some(b'n') => Err("null"),
        Some(b't' | b'f') => Err("a boolean"),
        Some(b'[') => Err("a list"),
        _ => Err("an object"),
    }
}
