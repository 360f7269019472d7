//! Recognizes the nil UUID, which a producer sends if it forgets to set an id.

/// Returns whether `value` is the all-zero UUID: with or without hyphens, in braces, or as a URN.
pub(crate) fn is_nil(value: &str) -> bool {
    const URN: &str = "urn:uuid:";
    let value = value.trim().trim_matches(['{', '}']);
    let value = match value.split_at_checked(URN.len()) {
        Some((prefix, rest)) if prefix.eq_ignore_ascii_case(URN) => rest,
        _ => value,
    };
    matches!(
        value,
        "00000000-0000-0000-0000-000000000000" | "00000000000000000000000000000000"
    )
}
