//! Reads the dumps of earlier schema versions.

use std::fs;

pub(crate) const FOLDER: &str =
    concat!(env!("CARGO_MANIFEST_DIR"), "/../lambda-inbox/tests/formats");

/// Returns SQL that restores the dump, and then resets the settings that the dump has changed.
pub(crate) fn dump(name: &str) -> String {
    let path = format!("{FOLDER}/{name}.sql");
    fs::read_to_string(&path).unwrap_or_else(|error| panic!("{path}: {error}")) + "RESET ALL;"
}
