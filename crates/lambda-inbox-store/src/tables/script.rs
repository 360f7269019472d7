//! Combines the migrations into one script. The script itself decides which migrations to apply, so
//! the Rust library, the Node and Python packages and `psql` all run the same SQL, and each can
//! upgrade a schema that another has created.
//!
//! The schema name is substituted into the SQL with a plain text replacement. Relying on
//! `search_path` could put an unqualified CREATE in the user's schema, and a template language
//! would make the files invalid SQL.

use crate::schema::{Schema, dollar_quote};
use crate::tables::citus;
use crate::tables::ddl::{DdlLockTimeouts, begin_ddl_sql};
use crate::tables::owner::block_with_owner_fix;
use crate::tables::up_to_date::unless_intact_sql;

/// The migrations, each with its version, name and SQL. There are no down migrations, and a
/// released version never changes.
///
/// A new file must end by inserting its own row into the table `migration`. It must not set owners:
/// add the objects that it creates to `wrong_owners.sql` instead. Then run `make generate` to
/// update `schema.sql` and the script in the Node and Python packages.
const MIGRATIONS: &[(i64, &str, &str)] = &[
    (1, "inbox", include_str!("../../migrations/0001_inbox.sql")),
    (
        2,
        "inbox failure",
        include_str!("../../migrations/0002_inbox_failure.sql"),
    ),
    (
        3,
        "only the inbox commits",
        include_str!("../../migrations/0003_only_the_inbox_commits.sql"),
    ),
    (
        4,
        "outbox",
        include_str!("../../migrations/0004_outbox.sql"),
    ),
    (5, "claim", include_str!("../../migrations/0005_claim.sql")),
    (
        6,
        "one shape",
        include_str!("../../migrations/0006_one_shape.sql"),
    ),
    (
        7,
        "outbox places",
        include_str!("../../migrations/0007_outbox_places.sql"),
    ),
    (
        8,
        "readers",
        include_str!("../../migrations/0008_readers.sql"),
    ),
    (
        9,
        "one flush",
        include_str!("../../migrations/0009_one_flush.sql"),
    ),
    (
        10,
        "parked",
        include_str!("../../migrations/0010_parked.sql"),
    ),
    (
        11,
        "claim without a write",
        include_str!("../../migrations/0011_claim_without_a_write.sql"),
    ),
    (
        12,
        "claim message",
        include_str!("../../migrations/0012_claim_message.sql"),
    ),
    (
        13,
        "publish",
        include_str!("../../migrations/0013_publish.sql"),
    ),
    (
        14,
        "send outbox",
        include_str!("../../migrations/0014_send_outbox.sql"),
    ),
    (15, "prune", include_str!("../../migrations/0015_prune.sql")),
    (
        16,
        "prune and parked",
        include_str!("../../migrations/0016_prune_and_parked.sql"),
    ),
    (17, "blame", include_str!("../../migrations/0017_blame.sql")),
    (18, "sets", include_str!("../../migrations/0018_sets.sql")),
    (
        19,
        "standbys",
        include_str!("../../migrations/0019_standbys.sql"),
    ),
    (
        20,
        "retentions",
        include_str!("../../migrations/0020_retentions.sql"),
    ),
    (
        21,
        "consumer checks",
        include_str!("../../migrations/0021_consumer_checks.sql"),
    ),
    (
        22,
        "own source",
        include_str!("../../migrations/0022_own_source.sql"),
    ),
    (
        23,
        "traceparent",
        include_str!("../../migrations/0023_traceparent.sql"),
    ),
    (
        24,
        "cheap checks",
        include_str!("../../migrations/0024_cheap_checks.sql"),
    ),
    (
        25,
        "look-up plans",
        include_str!("../../migrations/0025_look_up_plans.sql"),
    ),
    (26, "calls", include_str!("../../migrations/0026_calls.sql")),
    (
        27,
        "long results",
        include_str!("../../migrations/0027_long_results.sql"),
    ),
    (
        28,
        "expired results",
        include_str!("../../migrations/0028_expired_results.sql"),
    ),
    (
        29,
        "late locks",
        include_str!("../../migrations/0029_late_locks.sql"),
    ),
    (
        30,
        "result kinds",
        include_str!("../../migrations/0030_result_kinds.sql"),
    ),
    (
        31,
        "result cursor",
        include_str!("../../migrations/0031_result_cursor.sql"),
    ),
    (
        32,
        "required result",
        include_str!("../../migrations/0032_required_result.sql"),
    ),
];

/// The schema version that this build migrates to.
pub const LATEST_VERSION: i64 = MIGRATIONS[MIGRATIONS.len() - 1].0;

/// Returns the number and name of each migration that is newer than `version`.
pub(crate) fn missing_migrations(version: i64) -> impl Iterator<Item = String> {
    let missing = MIGRATIONS
        .iter()
        .filter(move |(number, ..)| *number > version);
    missing.map(|(number, name, _)| format!("{number} {name}"))
}

/// These migrations define functions and triggers, which may be missing after a restore. They run
/// again whenever the schema has changed since the last run. They run in order, so the latest
/// definition of each function wins. Add every new migration that replaces a function to this list.
const REPEATABLE_MIGRATIONS: &[i64] = &[
    3, 5, 6, 7, 8, 9, 10, 11, 12, 13, 14, 15, 16, 17, 18, 19, 20, 21, 22, 23, 24, 25, 26, 27, 28,
    29, 30, 31, 32,
];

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

/// Returns a statement that applies the pending migrations, reruns the [`REPEATABLE_MIGRATIONS`],
/// and then transfers each object to its correct owner. No migration runs if the schema is newer
/// than this build, or is up to date and unchanged since the last run.
pub(super) fn upgrade_sql(schema: &Schema) -> String {
    let quote = dollar_quote("file");
    let steps = MIGRATIONS.iter().map(|(version, name, sql)| {
        // Migrations 2 and 4 run whenever their table is missing, because these tables are optional
        // and users may have omitted or dropped them.
        let run_condition = match version {
            2 => lacks_table_sql(schema, FAILURE_LOG_SIGNATURE),
            4 => lacks_table_sql(schema, OUTBOX_SIGNATURE),
            _ if REPEATABLE_MIGRATIONS.contains(version) => "true".to_owned(),
            _ => format!("found_version < {version}"),
        };
        let sql = schema.rewrite_script(sql);
        format!(
            "\n-- {version}: {name}\nIF {run_condition} THEN EXECUTE {quote}\n{sql}{quote}; END IF;\n"
        )
    });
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
        || 'follow \"The table of keys is gone\" in docs/guide/repairs.md';
END IF;
-- The sequence outlives its table.
IF found_version >= 4 AND {lacks_outbox} THEN
    DROP SEQUENCE IF EXISTS {name}.outbox_position;
END IF;
{steps}
{restore_role}
{citus_warning}END;",
        first_user = include_str!("first_user.sql"),
        restore_role = "IF current_setting('role') <> role_before THEN PERFORM set_config('role', role_before, true); END IF;",
        citus_warning = citus::warn_sql(schema),
        name = schema.quoted(),
        inferred_version = version_sql(schema, false),
        lacks_outbox = lacks_table_sql(schema, OUTBOX_SIGNATURE),
        steps = unless_intact_sql(schema, LATEST_VERSION, &String::from_iter(steps)),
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
/// Migrations 1 to 5 do not record their version if another tool runs them, so the query also
/// checks for the objects that they create. It recognizes a table by one of its columns, because a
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
        let schema = Schema::new("Other").unwrap();
        for (_, name, sql) in MIGRATIONS {
            let moved = schema.rewrite_script(sql);
            assert!(moved.contains("\"Other\"."), "{name}");
            assert!(!moved.contains(Schema::DEFAULT), "{name}");
        }
    }

    #[test]
    fn every_migration_that_replaces_a_function_is_repeatable() {
        for (version, name, sql) in MIGRATIONS {
            let replaces_function = sql.to_uppercase().contains("OR REPLACE FUNCTION");
            assert!(
                !replaces_function || REPEATABLE_MIGRATIONS.contains(version),
                "add {version} ({name}) to REPEATABLE_MIGRATIONS, or a repair restores an older function"
            );
        }
    }

    #[test]
    fn the_packages_bring_this_script() {
        let script = migration_script(&Schema::default());
        let packages = Path::new(env!("CARGO_MANIFEST_DIR")).join("../../packages");
        // Bundlers include JSON files but not SQL files. For printable text, Rust's `Debug` quoting
        // is valid JSON.
        let json = format!("{script:?}\n");
        let citus = citus::citus_script(&Schema::default());
        for (file, script) in [
            ("node/cli/citus_two_phase.sql", citus.as_str()),
            (
                "python/lambda_inbox/_cli/citus_two_phase.sql",
                citus.as_str(),
            ),
            ("node/migrate/migrations.json", json.as_str()),
            ("node/cli/migrate.sql", script.as_str()),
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
