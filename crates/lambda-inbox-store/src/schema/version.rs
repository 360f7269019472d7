//! The oldest schema version that this release works with.
//!
//! Deployments migrate before they update a function, so the code has no fallbacks for older
//! tables. Newer tables are accepted, because a rollback needs that. Raise the version only when
//! the code needs a later migration.

use super::Schema;

/// The oldest schema version that this release works with.
pub const SCHEMA_VERSION_MIN: i64 = 40;

/// A function that the migration to [`SCHEMA_VERSION_MIN`] creates.
const NEWEST_FUNCTION: &str = "prove_without_calls";

impl Schema {
    /// Returns an SQL condition that is true if the schema has [`SCHEMA_VERSION_MIN`] or later.
    ///
    /// It looks for a function instead of reading the table `migration`, because a consumer's role
    /// cannot read that table, and a logical subscriber has its rows without the functions.
    pub(crate) fn is_supported_sql(&self) -> String {
        let schema = self.quoted();
        format!("to_regproc('{schema}.{NEWEST_FUNCTION}') IS NOT NULL")
    }

    /// Returns an SQL condition that raises [`SCHEMA_OUTDATED`](super::SCHEMA_OUTDATED) on an older
    /// schema. Plain SQL has no RAISE, so it evaluates `ln(0)`.
    pub(crate) fn require_supported_sql(&self) -> String {
        format!("ln(({})::int::float8) = 0", self.is_supported_sql())
    }
}

/// The inbox's tables must be migrated before this release can use them.
#[derive(thiserror::Error)]
#[error(
    "the inbox's tables are older than schema version {SCHEMA_VERSION_MIN}, which this release \
     needs: run `inboxctl migrate`, or the migrate function"
)]
pub struct OutdatedSchema;

lambda_inbox_connect::debug_is_text!(OutdatedSchema);
