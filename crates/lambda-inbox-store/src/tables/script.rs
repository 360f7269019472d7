//! Wraps the SQL of `migrations/` in one script. The script itself decides whether that SQL needs
//! to run, so the Rust library, the Node and Python packages and `psql` all run the same
//! statements, and each can upgrade a schema that another has created.
//!
//! The schema name is substituted into the SQL with a plain text replacement. Relying on
//! `search_path` could put an unqualified CREATE in the user's schema, and a template language
//! would make the files invalid SQL.

use crate::schema::{Schema, dollar_quote};
use crate::tables::citus;
use crate::tables::ddl::{DdlLockTimeouts, begin_ddl_sql};
use crate::tables::owner::block_with_owner_fix;
use crate::tables::up_to_date::unless_intact_sql;

/// The files of `migrations/`, which `make generate` concatenates, because a published crate cannot
/// include files from outside its folder.
const MIGRATIONS: &str = include_str!("../../migrations.sql");

/// The schema version that this build migrates to. `migrations/README.md` says when to raise it.
pub const LATEST_VERSION: i64 = 40;

/// Returns the SQL that [`migrate`](crate::migrate()) runs, as a script for `psql`. The script is
/// one transaction, and works on a schema of any version.
pub fn migration_script(schema: &Schema) -> String {
    // Keep the version query and COMMIT as the script's last two lines, because the Node and Python
    // packages run those lines as separate queries.
    format!(
        "-- Creates or upgrades the tables of lambda-inbox, to version {LATEST_VERSION}. You can run it again at any time.\n\
         -- Generated from the migrations: do not edit.\n\n{};\n\n{};\n\n{};\nCOMMIT;\n",
        begin_ddl_sql(schema, DdlLockTimeouts::DEFAULT).replace("; ", ";\n"),
        upgrade_sql(schema),
        version_before_and_after_sql(),
    )
}

/// Returns a statement that runs the migrations, sets up Citus if the database has it, and then
/// transfers each object to its correct owner. The migrations are skipped if the schema is up to
/// date and unchanged since the last run. A schema that is newer than this build is left alone.
pub(super) fn upgrade_sql(schema: &Schema) -> String {
    let quote = dollar_quote("file");
    let steps = format!(
        "EXECUTE {quote}\n{}{quote};",
        schema.rewrite_script(MIGRATIONS)
    );
    let block = format!(
        "DECLARE
    found_version bigint;
    our_schema oid := to_regnamespace('{name}');
    role_before text := current_setting('role');
BEGIN
{first_user}-- Not with IF NOT EXISTS, which needs CREATE on the database even if the schema exists.
IF our_schema IS NULL THEN
    CREATE SCHEMA {name};
    our_schema := to_regnamespace('{name}');
END IF;
IF to_regclass('{name}.migration') IS NOT NULL THEN
    found_version := (SELECT max(version) FROM {name}.migration);
END IF;
found_version := greatest(0, found_version, ({inferred_version}));
PERFORM set_config('inbox.found_version', found_version::text, true);
-- A version from a later release stays: every migration leaves a schema that the release before can still use.
IF found_version > {LATEST_VERSION} THEN
    {restore_role}
    RETURN;
END IF;
IF found_version > 0 AND to_regclass('{name}.inbox') IS NULL THEN
    RAISE undefined_table USING MESSAGE = 'the table {name}.inbox is missing, and an empty one would let messages be processed twice: '
        || 'follow \"The table was dropped\" in docs/runbooks/restore.md';
END IF;
-- The sequence outlives its table.
IF found_version >= 4 AND {lacks_outbox} THEN
    DROP SEQUENCE IF EXISTS {name}.outbox_position;
END IF;
{steps}
{set_up_citus}{restore_role}
END;",
        first_user = include_str!("first_user.sql"),
        restore_role = "IF current_setting('role') <> role_before THEN PERFORM set_config('role', role_before, true); END IF;",
        set_up_citus = citus::set_up_sql(schema),
        name = schema.quoted(),
        inferred_version = version_sql(schema, false),
        lacks_outbox = lacks_table_sql(schema, OUTBOX_SIGNATURE),
        steps = unless_intact_sql(schema, LATEST_VERSION, &steps),
    );
    block_with_owner_fix(schema, &block)
}

/// Returns a query for the schema version before and after the upgrade. Run it in the same
/// transaction as [`upgrade_sql`].
pub(super) fn version_before_and_after_sql() -> String {
    let found = "current_setting('inbox.found_version')::int8";
    format!(
        "SELECT {found} AS version_before, greatest({found}, {LATEST_VERSION}) AS version_after"
    )
}

/// Returns a query for the schema's `version`, which is null if there are no tables.
///
/// A schema of versions 1 to 5 has no `migration` table if another tool has created it, so the query
/// also checks for their objects. It recognizes a table by one of its columns, because a
/// user's table may have the same name.
pub(crate) fn version_sql(schema: &Schema, has_migration_table: bool) -> String {
    let recorded = match has_migration_table {
        true => format!("(SELECT max(version) FROM {})", schema.table("migration")),
        false => "NULL".to_owned(),
    };
    format!(
        "SELECT greatest({recorded}, CASE WHEN {} THEN NULL WHEN {} THEN 1 WHEN {} THEN 2 \
           WHEN to_regproc('{schema}.has_committed') IS NULL THEN 4 ELSE 5 END)::int8 AS version",
        lacks_table_sql(schema, INBOX_SIGNATURE),
        lacks_table_sql(schema, FAILURE_LOG_SIGNATURE),
        lacks_table_sql(schema, OUTBOX_SIGNATURE),
        schema = schema.quoted(),
    )
}

/// Each of these three constants is a table name and a column name. The column distinguishes our
/// table from a user's table of the same name.
const INBOX_SIGNATURE: [&str; 2] = ["inbox", "transport_message_id"];
const FAILURE_LOG_SIGNATURE: [&str; 2] = ["inbox_failure", "transport_message_id"];
const OUTBOX_SIGNATURE: [&str; 2] = ["outbox", "refusals"];

/// Returns an SQL condition that is true unless the table exists and has the column.
fn lacks_table_sql(schema: &Schema, [table, column]: [&str; 2]) -> String {
    let schema = schema.quoted();
    format!(
        "NOT EXISTS (SELECT FROM pg_attribute WHERE attrelid = to_regclass('{schema}.{table}') AND attname = '{column}')"
    )
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::path::Path;
    use std::{env, fs};

    #[test]
    fn every_table_moves_to_the_configured_schema() {
        let moved = Schema::new("Other").unwrap().rewrite_script(MIGRATIONS);
        assert!(moved.contains("\"Other\"."));
        assert!(!moved.contains(Schema::DEFAULT));
    }

    #[test]
    fn the_packages_bring_this_script() {
        let script = migration_script(&Schema::default());
        let packages = Path::new(env!("CARGO_MANIFEST_DIR")).join("../../packages");
        // Bundlers include JSON files but not SQL files. For printable text, Rust's `Debug` quoting
        // is valid JSON.
        let json = format!("{script:?}\n");
        for (file, script) in [
            ("node/migrate/migrations.json", json.as_str()),
            ("python/lambda_inbox/_cli/migrate.sql", script.as_str()),
        ] {
            if env::var_os("REWRITE_SCRIPT").is_some() {
                fs::write(packages.join(file), script).unwrap();
            }
            assert!(
                fs::read_to_string(packages.join(file)).unwrap() == script,
                "packages/{file} is stale: run `make generate`"
            );
        }
    }
}
