//! Producers write one UUID in several ways, so a value that is a UUID is trimmed and lower-cased.
//! Everything else is kept byte for byte.

use std::borrow::Cow;
use uuid::Uuid;

/// Only the hyphenated form counts as a UUID, because 32 hexadecimal digits may be something else.
const HYPHENATED: usize = 36;

pub(super) fn uuid_or_as_written(value: &str) -> Cow<'_, str> {
    let trimmed = value.trim();
    match (trimmed.len(), Uuid::try_parse(trimmed)) {
        (HYPHENATED, Ok(uuid)) => Cow::Owned(uuid.hyphenated().to_string()),
        _ => Cow::Borrowed(value),
    }
}

/// Whether a value is the all-zero UUID: with or without hyphens, in braces, or as a URN.
pub(super) fn is_nil(value: &str) -> bool {
    let value = value.trim();
    value.trim_end_matches('}').ends_with("0000")
        && Uuid::try_parse(value).is_ok_and(|uuid| uuid.is_nil())
}
