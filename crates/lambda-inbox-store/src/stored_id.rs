//! Producers and people write one UUID in several ways. The SQL function `stored_id()` has the same rule.

use std::borrow::Cow;
use uuid::Uuid;

/// Only the hyphenated form counts as a UUID, because 32 hexadecimal digits may be something else.
const HYPHENATED: usize = 36;

/// An id as the inbox stores it: a UUID is trimmed and lower-cased, and everything else is kept byte for byte.
pub fn stored_id(id: &str) -> Cow<'_, str> {
    let trimmed = id.trim();
    match (trimmed.len(), Uuid::try_parse(trimmed)) {
        (HYPHENATED, Ok(uuid)) => Cow::Owned(uuid.hyphenated().to_string()),
        _ => Cow::Borrowed(id),
    }
}
