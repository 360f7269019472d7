//! Recognises an id that is a hash of its message. The look of an id proves nothing, because the hash of an order's number
//! is a good key. So we compute the hash again.

use super::Subject;
use crate::envelope::sns_message;
use crate::source::raw::RawRecord;
use base64::Engine as _;
use base64::engine::general_purpose::STANDARD_NO_PAD;
use md5::Md5;
use serde_json::Value;
use sha1_smol::Sha1;
use sha2::{Digest, Sha256, Sha384, Sha512};
use std::fmt::Write as _;

/// A producer may write one of these before the hash, in either case, and then `:`, `-` or `=`.
const LABELS: [&str; 9] = [
    "md5", "sha1", "sha-1", "sha256", "sha-256", "sha384", "sha-384", "sha512", "sha-512",
];

/// An id that looks like a hash, in hexadecimal digits or in base64.
pub(super) struct Hash {
    pub(super) algorithm: Algorithm,
    pub(super) is_hex: bool,
    bytes: Vec<u8>,
}

#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Algorithm {
    Md5,
    Sha1,
    Sha256,
    Sha384,
    Sha512,
}

impl Algorithm {
    fn with_length(bytes: usize) -> Option<Self> {
        match bytes {
            16 => Some(Self::Md5),
            20 => Some(Self::Sha1),
            32 => Some(Self::Sha256),
            48 => Some(Self::Sha384),
            64 => Some(Self::Sha512),
            _ => None,
        }
    }
}

impl Hash {
    pub(super) fn parse(id: &str) -> Option<Self> {
        let text = without_label(id);
        // Hexadecimal digits come first, because 64 of them are also the base64 of 48 bytes.
        Self::from_hex(text).or_else(|| Self::from_base64(text))
    }

    fn from_hex(text: &str) -> Option<Self> {
        Some(Self {
            algorithm: Algorithm::with_length(text.len() / 2)?,
            is_hex: true,
            bytes: hex::decode(text).ok()?,
        })
    }

    /// Takes the standard and the URL-safe alphabet, with or without padding.
    fn from_base64(text: &str) -> Option<Self> {
        let text = text.trim_end_matches('=');
        let algorithm = Algorithm::with_length(text.len() * 3 / 4)?;
        let standard = text.replace('-', "+").replace('_', "/");
        Some(Self {
            algorithm,
            is_hex: false,
            bytes: STANDARD_NO_PAD.decode(standard).ok()?,
        })
    }

    pub(super) fn is_of(&self, text: &str) -> bool {
        match self.algorithm {
            Algorithm::Md5 => Md5::digest(text)[..] == self.bytes,
            Algorithm::Sha1 => Sha1::from(text).digest().bytes()[..] == self.bytes,
            Algorithm::Sha256 => Sha256::digest(text)[..] == self.bytes,
            Algorithm::Sha384 => Sha384::digest(text)[..] == self.bytes,
            Algorithm::Sha512 => Sha512::digest(text)[..] == self.bytes,
        }
    }

    /// Whether it is the hash of the body, with or without its envelopes.
    pub(super) fn is_of_message(&self, message: &Subject<'_>) -> bool {
        let body = message.record.body.as_deref().unwrap_or_default();
        let inner = message.content.inner.as_deref();
        self.is_of(body)
            || inner.is_some_and(|text| self.is_of(text))
            // The SNS envelope may be undeclared, or have another one in it.
            || sns_message(body).is_some_and(|text| self.is_of(&text))
            || (self.algorithm == Algorithm::Sha1 && self.is_of(&symfony(body, message.record)))
    }
}

fn without_label(id: &str) -> &str {
    let behind = |label: &str| {
        let (start, rest) = id.split_at_checked(label.len())?;
        let hash = rest.strip_prefix([':', '-', '='])?;
        start.eq_ignore_ascii_case(label).then_some(hash)
    };
    LABELS.into_iter().find_map(behind).unwrap_or(id)
}

/// The text that Symfony Messenger hashes: body and headers as JSON. The headers are the type, the stamps and the content
/// type, in this order. The stamps travel together in one attribute.
///
/// Source: `Connection::send` of symfony/amazon-sqs-messenger, and `Serializer::encode` of symfony/messenger.
fn symfony(body: &str, record: &RawRecord) -> String {
    let attribute = |name: &str| record.message_attributes.get(name)?.string_value.as_deref();
    let header = |name: &str| Some(format!("\"{name}\":{}", php_json(attribute(name)?)));
    let stamps = attribute("X-Symfony-Messenger")
        .and_then(|stamps| stamps.strip_prefix('{')?.strip_suffix('}'));
    let headers = [
        header("type"),
        stamps.map(str::to_owned),
        header("Content-Type"),
    ];
    let headers: Vec<_> = headers.into_iter().flatten().collect();
    let headers = match headers.as_slice() {
        [] => "[]".to_owned(),
        some => format!("{{{}}}", some.join(",")),
    };
    format!(r#"{{"body":{},"headers":{headers}}}"#, php_json(body))
}

/// PHP also escapes slashes, and everything beyond ASCII.
fn php_json(text: &str) -> String {
    let mut json = String::with_capacity(text.len());
    for unit in Value::from(text).to_string().encode_utf16() {
        match u8::try_from(unit) {
            Ok(b'/') => json.push_str(r"\/"),
            Ok(byte) if byte.is_ascii() => json.push(char::from(byte)),
            Ok(_) | Err(_) => {
                // Writing to a String cannot fail.
                let _ = write!(json, r"\u{unit:04x}");
            }
        }
    }
    json
}
