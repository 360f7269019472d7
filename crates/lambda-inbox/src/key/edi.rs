//! A key that stays the same however often a partner sends an interchange.

use super::json_pointer::Place;
use super::{Key, KeyProblem, Keyed, StrategyError, Subject};
use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use lambda_inbox_connect::chain;
use lambda_inbox_edi::{
    Interchange, KeyOptions, identity, line_end_blind, padded_header, without_padding,
};
use lambda_inbox_store::{Fingerprint, LegacyKey};
use std::borrow::Cow;

/// Keys by the header of an X12 or EDIFACT interchange: sender and receiver with their qualifiers, production or test,
/// and the control number (ISA13, 0020). See [`lambda_inbox_edi`] for the rules and their sources.
///
/// One body must hold one interchange. The body is the interchange itself, or a JSON document with the interchange at a
/// pointer, as text or as base64.
///
/// An interchange that was cut off still has its header, and so a key. If the handler finds it incomplete, it must
/// fail: otherwise the complete one is a mismatch when it arrives.
#[derive(Clone, Debug, Default)]
pub struct Edi {
    options: KeyOptions,
    within: Option<Place>,
    base64: bool,
}

impl Edi {
    /// The body is the interchange.
    pub fn new() -> Self {
        Self::default()
    }

    /// The interchange is the text at a JSON pointer (RFC 6901) of a JSON body.
    #[must_use]
    pub fn within(mut self, pointer: impl Into<String>) -> Self {
        self.within = Some(Place::new(pointer.into()));
        self
    }

    /// The text is base64 (RFC 4648, with padding) of the interchange's bytes. Latin-1 interchanges are often sent this
    /// way.
    #[must_use]
    pub fn base64(mut self) -> Self {
        self.base64 = true;
        self
    }

    /// Adds the header's date and time to the key, for partners whose control numbers start again while the old keys
    /// are still kept.
    #[must_use]
    pub fn with_date_time(mut self) -> Self {
        self.options.with_date_time = true;
        self
    }

    /// Leaves the internal routing ids of UNB (0008, 0014, 0042, 0046) out of the key.
    #[must_use]
    pub fn ignoring_internal_routing(mut self) -> Self {
        self.options.ignore_internal_routing = true;
        self
    }

    pub(super) fn check(&self) -> Result<(), StrategyError> {
        self.within.as_ref().map_or(Ok(()), Place::check)
    }

    pub(super) fn find(&self, message: &Subject<'_>) -> Result<Keyed, KeyProblem> {
        let bytes = self.interchange(message.body()?)?;
        let found = identity(&bytes).map_err(|error| KeyProblem::Body(chain(&error)))?;
        let mut keyed = self.keyed(&found)?;
        let mut fingerprint = Fingerprint::of_bytes(&blind(&bytes));
        if let Some(plain) = without_padding(&bytes) {
            fingerprint = fingerprint.or(&blind(&plain));
            if str::from_utf8(&bytes).is_err() {
                // A copy without padding has only the hash of its own bytes, which are Latin-1.
                let text = String::from_utf8_lossy(&plain);
                let latin1: Result<Vec<u8>, _> = text.chars().map(u8::try_from).collect();
                fingerprint = fingerprint.or(&blind(latin1.as_ref().unwrap_or(&plain)));
            }
            let legacy = self.padded_key(&bytes).filter(|key| *key != keyed.key);
            keyed.legacy = legacy.map(|key| {
                Box::new(LegacyKey {
                    key,
                    deliveries: None,
                })
            });
        }
        keyed.fingerprint = Some(fingerprint);
        Ok(keyed)
    }

    fn keyed(&self, found: &Interchange) -> Result<Keyed, KeyProblem> {
        let (source, id) = (found.source(&self.options), found.message_id(&self.options));
        Keyed::new(source, &id, || "the interchange".to_owned())
    }

    fn padded_key(&self, bytes: &[u8]) -> Option<Key> {
        Some(self.keyed(&padded_header(bytes).ok()?).ok()?.key)
    }

    fn interchange<'a>(&self, body: &'a str) -> Result<Cow<'a, [u8]>, KeyProblem> {
        let text = match &self.within {
            None => Cow::Borrowed(body),
            Some(place) => {
                let raw = place.raw(body).map_err(|_| KeyProblem::Missing {
                    field: place.field(),
                })?;
                Cow::Owned(place.text(raw, "the text of an interchange")?)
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

fn blind(bytes: &[u8]) -> Vec<u8> {
    let mut blind = Vec::with_capacity(bytes.len());
    line_end_blind(bytes, |piece| blind.extend_from_slice(piece));
    blind
}
