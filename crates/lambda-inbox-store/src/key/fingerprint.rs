//! Hashes message bodies, to distinguish a duplicate from a different message with the same key.
//!
//! Two different messages can share a key if the key is not specific enough, or if a sequence of
//! numbers restarts. Skipping the second message as a duplicate would lose its effect.
//!
//! Users list the fields that may differ, so a misspelled field only causes a reported mismatch. In
//! a list of the fields that must match, a misspelling would make all bodies equal.

use crate::key::canonical_json::{self, without_bom};
use crate::key::path_list;
use serde::{Deserialize, Serialize};
use sha2::{Digest, Sha256};
use std::fmt;

/// A hash of a message body, which is stored with the key.
///
/// A fingerprint consists of a version byte, the hash of the body, and optionally the hashes of
/// other forms of the body, such as one without its [ignored fields](Ignored) or EDI padding. It
/// may end with a one-byte [one-flush flag](Fingerprint::for_one_flush). The first hash of a given
/// body must never change, because it is compared with fingerprints that other releases have
/// computed.
///
/// By default, the first hash is the SHA-256 of the [canonical form](Fingerprint::of_body) of a
/// JSON body, or of the bytes of any other body. If a JSON body starts with a byte order mark, the
/// first hash is of its raw bytes, and the second is of its canonical form. A key strategy may hash
/// something else, such as an EDI interchange with normalized line endings, or the id of a DynamoDB
/// Streams record.
///
/// The stored length also tells the commit trigger who may commit the transaction, which needs no
/// extra column. With *n* hashes, padding makes the length one of these:
///
/// | Bytes | Who commits | Written by |
/// |---|---|---|
/// | 1 | The user's code | `claim`, or `claim_message` with `caller_commits` and no hash |
/// | 4 | The library | `claim_message` with no hash |
/// | 32*n* + 1 | The library | Rust, `claim_message` and `claim_set` |
/// | 32*n* + 2 | The library, possibly without waiting for the disk | Rust with one flush |
/// | 32*n* + 3 | The user's code | `claim_message` with `caller_commits` |
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct Fingerprint(Vec<u8>);

impl Fingerprint {
    const VERSION: u8 = 1;
    /// The length of the version byte and the first hash.
    const VERSION_AND_HASH_BYTES: usize = 1 + Self::HASH_BYTES;
    const HASH_BYTES: usize = 32;

    /// Returns the fingerprint of a message body.
    ///
    /// Two JSON bodies match even if they differ in field order, a byte order mark, whitespace or
    /// escapes (`A` or `\u0041`). Numbers are hashed as written, so `1e2` differs from `100`. A
    /// body that is not JSON is hashed byte for byte.
    pub fn of_body(body: &str) -> Self {
        let mut canonical = Vec::with_capacity(body.len());
        let json = without_bom(body);
        match canonical_json::write(json, &[], &mut canonical) {
            Some(()) if json.len() < body.len() => Self::of_bytes(body.as_bytes()).or(&canonical),
            Some(()) => Self::of_bytes(&canonical),
            None => Self::of_bytes(body.as_bytes()),
        }
    }

    /// Like [`Fingerprint::of_body`], but adds a hash that excludes the `ignored` fields. Two
    /// bodies that differ only in those fields then match, if both fingerprints were made with the
    /// same list.
    pub fn of_body_without(body: &str, ignored: &Ignored) -> Self {
        let mut fingerprint = Self::of_body(body);
        if ignored.0.is_empty() {
            return fingerprint;
        }
        let paths: Vec<_> = ignored.0.iter().map(Vec::as_slice).collect();
        // The list itself is hashed too, so that hashes made with different lists never match.
        let mut canonical = path_list::serialize(&ignored.0).into_bytes();
        if canonical_json::write(without_bom(body), &paths, &mut canonical).is_some() {
            fingerprint = fingerprint.or(&canonical);
        }
        fingerprint
    }

    /// Returns the fingerprint of `bytes`, which the caller has already normalized if necessary.
    pub fn of_bytes(bytes: &[u8]) -> Self {
        let mut fingerprint = Vec::with_capacity(Self::VERSION_AND_HASH_BYTES + 1);
        fingerprint.push(Self::VERSION);
        fingerprint.extend(Sha256::digest(bytes));
        Self(fingerprint)
    }

    /// Adds the hash of another form of the same body. Two fingerprints match if they have any hash
    /// in common.
    #[must_use]
    pub fn or(mut self, bytes: &[u8]) -> Self {
        self.0.extend(Sha256::digest(bytes));
        self
    }

    /// Appends the one-flush flag, which allows the row to commit without waiting for the disk
    /// (`LAMBDA_INBOX_ONE_FLUSH`). A flagged row may be visible before it is durable, so code that
    /// acts on the row must first flush the WAL. An unflagged row is already on the local disk when
    /// it becomes visible.
    ///
    /// Call this after all hashes have been added. The flag is backward compatible, because earlier
    /// releases read it as an extra hash that never matches.
    #[must_use]
    pub fn for_one_flush(mut self) -> Self {
        self.0.push(0);
        self
    }

    pub(crate) fn has_one_flush_flag(&self) -> bool {
        has_one_flush_flag(&self.0)
    }

    /// Returns the bytes to store: the version, the hashes, and the one-flush flag if it is set.
    pub fn as_bytes(&self) -> &[u8] {
        &self.0
    }

    /// Returns whether `stored` is the fingerprint of the same body, or of a body that differs only
    /// in ignored fields.
    ///
    /// A fingerprint with a different format version cannot be compared and counts as a match, so
    /// that redeliveries of old messages do not fail after an upgrade.
    pub fn agrees_with(&self, stored: &StoredFingerprint) -> bool {
        self.0.first() != stored.0.first()
            || hashes(&self.0).any(|ours| hashes(&stored.0).any(|theirs| ours == theirs))
    }
}

fn hashes(fingerprint: &[u8]) -> impl Iterator<Item = &[u8]> {
    let after_version = fingerprint.get(1..).unwrap_or_default();
    after_version.chunks_exact(Fingerprint::HASH_BYTES)
}

/// Returns whether the fingerprint ends with the one-flush flag, which is one extra byte after the
/// hashes. With the version byte, that leaves a remainder of two. `migrations/01_claims.sql`
/// applies the same rule.
fn has_one_flush_flag(fingerprint: &[u8]) -> bool {
    fingerprint.len() % Fingerprint::HASH_BYTES == 2
}

/// The fields of a JSON body that may differ between duplicates, such as the producer's timestamp.
///
/// Each field is a path of names, starting at the outermost object. If a path reaches an array, it
/// applies to every element.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Ignored(Vec<Vec<String>>);

impl Ignored {
    /// Creates the list from `paths`, whose order does not matter.
    pub fn new(mut paths: Vec<Vec<String>>) -> Self {
        paths.sort();
        paths.dedup();
        Self(paths)
    }
}

/// A fingerprint that was read from the table. Its format version may differ from this release's.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct StoredFingerprint(pub(crate) Vec<u8>);

impl From<Vec<u8>> for StoredFingerprint {
    fn from(bytes: Vec<u8>) -> Self {
        Self(bytes)
    }
}

impl StoredFingerprint {
    /// Returns whether the row may be visible before it is on disk.
    pub(crate) fn has_one_flush_flag(&self) -> bool {
        has_one_flush_flag(&self.0)
    }
}

/// Writes the version and the first eight bytes of the hash in hexadecimal, which is enough to
/// compare two fingerprints in a log.
fn write_abbreviated(bytes: &[u8], f: &mut fmt::Formatter<'_>) -> fmt::Result {
    const SHOWN_BYTES: usize = 9;
    bytes
        .iter()
        .take(SHOWN_BYTES)
        .try_for_each(|byte| write!(f, "{byte:02x}"))
}

impl fmt::Display for Fingerprint {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write_abbreviated(&self.0, f)
    }
}

impl fmt::Display for StoredFingerprint {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write_abbreviated(&self.0, f)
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
