//! Provides `citus_two_phase.sql`, and checks whether it has been applied. Without this script, a
//! crash of a Citus cluster can cause a message to be processed twice.
//!
//! The script is not a migration, because it changes the cluster's metadata, and this project's
//! tests can only simulate that.

use crate::schema::{Schema, dollar_quote};
use crate::sql::fetch;
use sqlx::PgConnection;

/// The warning that the migration tools show if [`citus_gaps`] finds that the script has not been
/// fully applied. It is interpolated into SQL without escaping, so it must not contain an
/// apostrophe.
pub const CITUS_WARNING: &str = "this database has Citus, where a crash can cause a message to be processed twice until you run \
                                 citus_two_phase.sql on the coordinator. The command `migrate --print-citus` of inboxctl \
                                 or of the package prints it";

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

/// Returns PL/pgSQL that raises [`CITUS_WARNING`] after the migrations if necessary. It also stores
/// the warning in a setting, which the Node and Python packages read, because each driver reports
/// warnings differently.
pub(super) fn warn_sql(schema: &Schema) -> String {
    format!(
        "{}IF {GAPS_SQL} IS NOT NULL THEN\n    \
           RAISE WARNING USING MESSAGE = set_config('inbox.warning', '{CITUS_WARNING}', true);\n\
         END IF;\n",
        find_gaps_sql(schema)
    )
}

/// Returns PL/pgSQL that stores the missing parts in the setting `inbox.citus_gaps`. A plain query
/// would fail if the Citus catalog tables that it refers to did not exist.
fn find_gaps_sql(schema: &Schema) -> String {
    schema.rewrite_script(include_str!("citus_gaps.sql"))
}
