//! Applies `citus_two_phase.sql` if the database has Citus, and checks whether it is in effect.
//! Without this script, a crash of a Citus cluster can cause a message to be processed twice.
//!
//! The script is separate from `migrations/`, which an intact schema skips, because Citus can be
//! installed at any time, and the time-ordered table needs the script's trigger too.

use crate::schema::{Schema, dollar_quote};
use crate::sql::fetch;
use sqlx::PgConnection;

/// An SQL expression that reads the result of `citus_gaps.sql`. It is null if the whole script has
/// been applied.
const GAPS_SQL: &str = "nullif(current_setting('inbox.citus_gaps', true), '')";

/// Returns `citus_two_phase.sql`, rewritten for this schema.
pub fn citus_script(schema: &Schema) -> String {
    schema.rewrite_script(include_str!("../../citus_two_phase.sql"))
}

/// Returns a description of the parts of [`citus_script`] that have not been applied, or `None` if
/// nothing is missing or Citus is not installed.
///
/// # Errors
/// The database error if the catalog query fails.
pub async fn citus_gaps(
    connection: &mut PgConnection,
    schema: &Schema,
) -> sqlx::Result<Option<String>> {
    let quote = dollar_quote("");
    let find_gaps = find_gaps_sql(schema);
    let sql = format!("DO {quote} BEGIN\n{find_gaps}END {quote}; SELECT {GAPS_SQL}");
    let (gaps,) = fetch(connection, &sql).await?;
    Ok(gaps)
}

/// Returns PL/pgSQL that runs [`citus_script`] if the database has Citus and lacks a part of it.
pub(super) fn set_up_sql(schema: &Schema) -> String {
    format!(
        "{find_gaps}IF {GAPS_SQL} IS NOT NULL THEN\nEXECUTE {quote}\n{script}{quote};\nEND IF;\n",
        find_gaps = find_gaps_sql(schema),
        quote = dollar_quote("file"),
        script = citus_script(schema),
    )
}

/// Returns PL/pgSQL that stores the missing parts in the setting `inbox.citus_gaps`. A plain query
/// would fail if the Citus catalog tables that it refers to did not exist.
fn find_gaps_sql(schema: &Schema) -> String {
    schema.rewrite_script(include_str!("citus_gaps.sql"))
}
