//! Recognises an id that is a hash of its message. The look of an id proves nothing, because the hash of an order's number
//! is a good key. So we compute the hash again.

use super::Subject;
use crate::envelope::sns_message;
use crate::source::raw::Raw;
use md5::Md5;
use serde_json::Value;
use sha1_smol::Sha1;
use sha2::{Digest, Sha256, Sha512};
use std::fmt::Write as _;

/// An id that looks like a hash in hexadecimal digits.
pub(super) enum Hash {
    Md5([u8; 16]),
    Sha1([u8; 20]),
    Sha256([u8; 32]),
    Sha512([u8; 64]),
}

impl Hash {
    pub(super) fn parse(id: &str) -> Option<Self> {
        match id.len() {
            32 => bytes(id).map(Self::Md5),
            40 => bytes(id).map(Self::Sha1),
            64 => bytes(id).map(Self::Sha256),
            128 => bytes(id).map(Self::Sha512),
            _ => None,
        }
    }

    pub(super) fn is_of(&self, text: &str) -> bool {
        match self {
            Self::Md5(hash) => Md5::digest(text) == *hash,
            Self::Sha1(hash) => Sha1::from(text).digest().bytes() == *hash,
            Self::Sha256(hash) => Sha256::digest(text) == *hash,
            Self::Sha512(hash) => Sha512::digest(text) == *hash,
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
            || (matches!(self, Self::Sha1(_)) && self.is_of(&symfony(body, message.record)))
    }
}

fn bytes<const N: usize>(id: &str) -> Option<[u8; N]> {
    let mut bytes = [0; N];
    hex::decode_to_slice(id, &mut bytes).ok()?;
    Some(bytes)
}

/// The text that Symfony Messenger hashes: body and headers as JSON. The headers are the type, the stamps and the content
/// type, in this order. The stamps travel together in one attribute.
///
/// Source: `Connection::send` of symfony/amazon-sqs-messenger, and `Serializer::encode` of symfony/messenger.
fn symfony(body: &str, record: &Raw) -> String {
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
