//! Two different messages can have the same key: the key was chosen too coarsely, or a range of numbers started over.
//! The fingerprint tells a duplicate, which we skip, from a different message with the same key. Skipping that one
//! would lose money.

use crate::key::canonical_json::{self, without_bom};
use crate::key::path_list;
use sha2::{Digest, Sha256};
use std::fmt;

/// A version byte and a hash of the body, and perhaps more hashes that leave out padding or [some fields](Ignored).
/// The first hash of a body never changes, because other releases compare it. One more byte at the end
/// [marks a row](Fingerprint::for_one_flush) that may commit without a flush.
///
/// The hash is the SHA-256 of the [canonical form](Fingerprint::of_body) of a JSON body, and of the bytes of any other.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct Fingerprint(Vec<u8>);

impl Fingerprint {
    const VERSION: u8 = 1;
    /// The version and the hash of the whole body.
    const WHOLE_BYTES: usize = 1 + Self::HASH_BYTES;
    const HASH_BYTES: usize = 32;

    /// The fingerprint of a message's body. For JSON, the order of fields, a byte order mark, white space and the
    /// spelling of characters (`A` or `\u0041`) do not matter, while numbers count as written: `1e2`
    /// is not `100`. A body that is not JSON is taken byte for byte.
    pub fn of_body(body: &str) -> Self {
        let mut canonical = Vec::with_capacity(body.len());
        let json = without_bom(body);
        match canonical_json::write(json, &[], &mut canonical) {
            Some(()) if json.len() < body.len() => Self::of_bytes(body.as_bytes()).or(&canonical),
            Some(()) => Self::of_bytes(&canonical),
            None => Self::of_bytes(body.as_bytes()),
        }
    }

    /// Like [`Fingerprint::of_body`]. Bodies that differ in ignored fields only have fingerprints that agree, if both were
    /// made with the same list of such fields.
    pub fn of_body_without(body: &str, ignored: &Ignored) -> Self {
        let mut fingerprint = Self::of_body(body);
        if ignored.0.is_empty() {
            return fingerprint;
        }
        let paths: Vec<_> = ignored.0.iter().map(Vec::as_slice).collect();
        // The list is part of the hash, so hashes without other fields differ.
        let mut canonical = path_list::write(&ignored.0).into_bytes();
        if canonical_json::write(without_bom(body), &paths, &mut canonical).is_some() {
            fingerprint = fingerprint.or(&canonical);
        }
        fingerprint
    }

    /// The fingerprint of bytes from which differences without meaning have already been removed.
    pub fn of_bytes(bytes: &[u8]) -> Self {
        let mut fingerprint = Vec::with_capacity(Self::WHOLE_BYTES + 1);
        fingerprint.push(Self::VERSION);
        fingerprint.extend(Sha256::digest(bytes));
        Self(fingerprint)
    }

    /// Adds another form of the same body. Two fingerprints agree if they share a form.
    #[must_use]
    pub fn or(mut self, bytes: &[u8]) -> Self {
        self.0.extend(Sha256::digest(bytes));
        self
    }

    /// Marks the row as one that may commit without a flush. Only for such rows do readers flush, so the others cost
    /// nothing. Call it last. Earlier releases take the byte for a hash that equals none of theirs.
    #[must_use]
    pub fn for_one_flush(mut self) -> Self {
        self.0.push(0);
        self
    }

    pub(crate) fn has_one_flush_flag(&self) -> bool {
        has_one_flush_flag(&self.0)
    }

    /// The bytes as stored: the version, then the hashes.
    pub fn as_bytes(&self) -> &[u8] {
        &self.0
    }

    /// Whether a stored fingerprint is of the same body, or of one that differs in ignored fields only. A fingerprint of
    /// another version cannot be compared, so we assume that it is: after an upgrade, redeliveries of old messages must not
    /// turn into failures.
    pub fn agrees_with(&self, stored: &StoredFingerprint) -> bool {
        self.0.first() != stored.0.first()
            || hashes(&self.0).any(|ours| hashes(&stored.0).any(|theirs| ours == theirs))
    }
}

fn hashes(fingerprint: &[u8]) -> impl Iterator<Item = &[u8]> {
    let after_version = fingerprint.get(1..).unwrap_or_default();
    after_version.chunks_exact(Fingerprint::HASH_BYTES)
}

/// `migrations/0009_one_flush.sql` has the same rule.
fn has_one_flush_flag(fingerprint: &[u8]) -> bool {
    fingerprint.len() % Fingerprint::HASH_BYTES == 2
}

/// Fields of a JSON body that do not count for its [`Fingerprint`], such as the time at which the producer sent it. Each is
/// a list of field names, from the outermost object inwards, and leads through lists into each element.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Ignored(Vec<Vec<String>>);

impl Ignored {
    /// The order does not matter.
    pub fn new(mut paths: Vec<Vec<String>>) -> Self {
        paths.sort();
        paths.dedup();
        Self(paths)
    }
}

/// A fingerprint from the table, perhaps of another version.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct StoredFingerprint(pub(crate) Vec<u8>);

impl From<Vec<u8>> for StoredFingerprint {
    fn from(bytes: Vec<u8>) -> Self {
        Self(bytes)
    }
}

impl StoredFingerprint {
    /// Whether its row may be visible without being on disk.
    pub(crate) fn has_one_flush_flag(&self) -> bool {
        has_one_flush_flag(&self.0)
    }
}

/// The version and the first eight bytes, in hexadecimal: enough to compare two of them by eye.
fn abbreviated(bytes: &[u8], f: &mut fmt::Formatter<'_>) -> fmt::Result {
    const SHOWN: usize = 9;
    bytes
        .iter()
        .take(SHOWN)
        .try_for_each(|byte| write!(f, "{byte:02x}"))
}

impl fmt::Display for Fingerprint {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        abbreviated(&self.0, f)
    }
}

impl fmt::Display for StoredFingerprint {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        abbreviated(&self.0, f)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn agree(a: &str, b: &str) -> bool {
        let stored = StoredFingerprint(Fingerprint::of_body(b).as_bytes().to_vec());
        Fingerprint::of_body(a).agrees_with(&stored)
    }

    /// A relay that re-serialises must not send good messages to the dead-letter queue.
    #[test]
    fn a_reordered_json_body_has_the_same_fingerprint() {
        assert!(agree(r#"{"a":1,"b":2}"#, r#"{ "b":2, "a":1 }"#));
        assert!(!agree(r#"{"a":1,"b":2}"#, r#"{"a":1,"b":3}"#));
    }

    #[test]
    fn a_body_that_is_not_json_counts_byte_for_byte() {
        assert!(agree("a b", "a b"));
        assert!(!agree("a b", "a  b"));
    }

    #[test]
    fn the_mark_for_one_flush_is_no_part_of_the_comparison() {
        let marked = |body| {
            Fingerprint::of_body(body)
                .or(body.as_bytes())
                .for_one_flush()
        };
        let stored = StoredFingerprint(marked("x").0);
        assert!(
            stored.has_one_flush_flag() && !Fingerprint::of_body("x").or(b"y").has_one_flush_flag()
        );
        assert!(Fingerprint::of_body("x").agrees_with(&stored));
        assert!(!marked("y").agrees_with(&stored));
    }

    #[test]
    fn another_version_cannot_disagree() {
        let stored = StoredFingerprint(vec![9, 1, 2, 3]);
        assert!(Fingerprint::of_body("x").agrees_with(&stored));
    }

    #[test]
    fn a_field_that_may_differ_does_not_count_and_the_others_do() {
        let ignored = Ignored::new(vec![vec!["sentAt".to_owned()]]);
        let of = |body| Fingerprint::of_body_without(body, &ignored);
        let stored = StoredFingerprint(of(r#"{"id":1,"sentAt":1}"#).as_bytes().to_vec());
        assert!(of(r#"{"id":1,"sentAt":2}"#).agrees_with(&stored));
        assert!(!of(r#"{"id":2,"sentAt":1}"#).agrees_with(&stored));
        // After a change of the list, the same body still agrees, and another one does not.
        let other = Ignored::new(vec![vec!["sent".to_owned()]]);
        for ignored in [Ignored::default(), other] {
            let of = |body| Fingerprint::of_body_without(body, &ignored);
            assert!(of(r#"{"id":1,"sentAt":1}"#).agrees_with(&stored));
            assert!(!of(r#"{"id":1,"sentAt":2}"#).agrees_with(&stored));
        }
    }

    #[test]
    fn a_fingerprint_is_shown_short_enough_to_compare_by_eye() {
        assert_eq!(Fingerprint::of_body("x").to_string(), "012d711642b726b044");
    }
}
