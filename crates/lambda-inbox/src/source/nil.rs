//! An id that a producer has forgotten to set.

use uuid::Uuid;

/// Whether a value is the all-zero UUID: with or without hyphens, in braces, or as a URN.
pub(crate) fn is_nil(value: &str) -> bool {
    let value = value.trim().trim_matches(['{', '}']);
    value.ends_with("0000") && Uuid::try_parse(value).is_ok_and(|uuid| uuid.is_nil())
}
