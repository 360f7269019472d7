//! The key strategy for EDI. The key stays the same when a trading partner resends an interchange.

use super::json_pointer::BodyLocation;
use super::{FoundKey, Key, KeyInput, KeyProblem, StrategyError};
use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use lambda_inbox_connect::chain;
use lambda_inbox_edi::{
    Interchange, KeyOptions, identity, line_end_blind, padded_header, without_padding,
};
use lambda_inbox_store::{Fingerprint, LegacyKey};
use std::borrow::Cow;

/// Builds the key from the header of an X12 or EDIFACT interchange: the sender and receiver with
/// their qualifiers, the production or test indicator, and the control number (ISA13, 0020). See
/// [`lambda_inbox_edi`] for the rules and their sources.
///
/// Each body must contain exactly one interchange. The body is either the interchange itself, or a
/// JSON document that contains it as a plain or base64 string.
///
/// A truncated interchange still has a header, and therefore a key. The handler must return an
/// error if the interchange is incomplete, or the complete one will be reported as a mismatch when
/// it arrives.
#[derive(Clone, Debug, Default)]
pub struct Edi {
    options: KeyOptions,
    within: Option<BodyLocation>,
    base64: bool,
}

impl Edi {
    /// Creates a strategy that reads the whole body as the interchange.
    pub fn new() -> Self {
        Self::default()
    }

    /// Reads the interchange from the string at this JSON pointer (RFC 6901) in the body.
    #[must_use]
    pub fn within(mut self, pointer: impl Into<String>) -> Self {
        self.within = Some(BodyLocation::new(pointer.into()));
        self
    }

    /// Decodes the interchange from base64 (RFC 4648, with padding). Latin-1 interchanges are often
    /// sent this way.
    #[must_use]
    pub fn base64(mut self) -> Self {
        self.base64 = true;
        self
    }

    /// Adds the header's date and time to the key. Use this if a partner reuses control numbers
    /// within the keys' retention period.
    #[must_use]
    pub fn with_date_time(mut self) -> Self {
        self.options.with_date_time = true;
        self
    }

    /// Excludes the UNB segment's internal routing ids (0008, 0014, 0042, 0046) from the key.
    #[must_use]
    pub fn ignoring_internal_routing(mut self) -> Self {
        self.options.ignore_internal_routing = true;
        self
    }

    pub(super) fn check(&self) -> Result<(), StrategyError> {
        self.within.as_ref().map_or(Ok(()), BodyLocation::check)
    }

    pub(super) fn find(&self, message: &KeyInput<'_>) -> Result<FoundKey, KeyProblem> {
        let bytes = self.interchange(message.body()?)?;
        let header = identity(&bytes).map_err(|error| KeyProblem::Body(chain(&error)))?;
        let mut found_key = self.key_from_header(&header)?;
        let mut fingerprint = Fingerprint::of_bytes(&without_line_ends(&bytes));
        // A resent interchange may differ from the original only in its padding. Add the hash of
        // the normalized form to the fingerprint, so that the copy counts as a duplicate rather
        // than a mismatch.
        if let Some(unpadded) = without_padding(&bytes) {
            fingerprint = fingerprint.or(&without_line_ends(&unpadded));
            if str::from_utf8(&bytes).is_err() {
                // The body is Latin-1, but `unpadded` is UTF-8. A copy with standard padding would
                // arrive in Latin-1 too, so also add the fingerprint of that encoding.
                let text = String::from_utf8_lossy(&unpadded);
                let latin1: Result<Vec<u8>, _> = text.chars().map(u8::try_from).collect();
                fingerprint =
                    fingerprint.or(&without_line_ends(latin1.as_ref().unwrap_or(&unpadded)));
            }
            let legacy = self
                .legacy_padded_key(&bytes)
                .filter(|key| *key != found_key.key);
            found_key.legacy = legacy.map(|key| {
                Box::new(LegacyKey {
                    key,
                    deliveries: None,
                })
            });
        }
        found_key.fingerprint = Some(fingerprint);
        Ok(found_key)
    }

    fn key_from_header(&self, header: &Interchange) -> Result<FoundKey, KeyProblem> {
        let source = header.source(&self.options);
        let id = header.message_id(&self.options);
        FoundKey::new(source, &id, || "the interchange".to_owned())
            .map(FoundKey::with_scope_from_message)
    }

    /// Returns the key as an earlier release computed it, without removing the padding from the
    /// header's ids.
    fn legacy_padded_key(&self, bytes: &[u8]) -> Option<Key> {
        Some(self.key_from_header(&padded_header(bytes).ok()?).ok()?.key)
    }

    /// Extracts the interchange from the body, and decodes it if it is in base64.
    fn interchange<'a>(&self, body: &'a str) -> Result<Cow<'a, [u8]>, KeyProblem> {
        let text = match &self.within {
            None => Cow::Borrowed(body),
            Some(location) => {
                let raw = location.raw(body).map_err(|_| KeyProblem::Missing {
                    field: location.field(),
                })?;
                Cow::Owned(location.text(raw, "the text of an interchange")?)
            }
        };
        if !self.base64 {
            return Ok(match text {
                Cow::Borrowed(text) => Cow::Borrowed(text.as_bytes()),
                Cow::Owned(text) => Cow::Owned(text.into_bytes()),
            });
        }
        let decoded = STANDARD.decode(text.trim());
        decoded
            .map(Cow::Owned)
            .map_err(|_| KeyProblem::Body("the interchange is not base64".into()))
    }
}

/// Normalizes an interchange for its fingerprint, so that line endings make no difference.
fn without_line_ends(bytes: &[u8]) -> Vec<u8> {
    let mut normalized = Vec::with_capacity(bytes.len());
    line_end_blind(bytes, |chunk| normalized.extend_from_slice(chunk));
    normalized
}
