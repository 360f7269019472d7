//! Creates and upgrades the schema. This is a separate step, never part of a cold start: twenty environments that start
//! at once must not fight over DDL.
//!
//! All of it is one transaction of simple queries. So it works through a pooler too, and neither a lock
//! nor half a schema can be left behind.

use crate::sql::{execute, fetch, holds};
use crate::tables::Schema;
use crate::tables::ddl::{DdlWaits, OTHERS, TABLE_USERS, begin_ddl, finish, fix, pauses};
use lambda_inbox_connect::sqlstate;
use sqlx::PgConnection;
use tokio::time::sleep;

/// Forward only. A number that has been released never changes.
///
/// A new file ends with the INSERT of its own row into the table `migration`. If it changes a table, change `shape.txt` too.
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
];

/// The version of the tables that this build makes.
pub const LATEST_VERSION: i64 = MIGRATIONS[MIGRATIONS.len() - 1].0;

/// The migrations that a schema of this version lacks: their numbers and names.
pub(crate) fn missing(version: i64) -> impl Iterator<Item = String> {
    let missing = MIGRATIONS.iter().filter(move |it| it.0 > version);
    missing.map(|(number, name, _)| format!("{number} {name}"))
}

/// The migrations with functions and triggers, which a restore may have left out. Each run repeats them in their order, so
/// the latest definition of a function wins. A new migration that replaces a function belongs here.
const REPEATED: &[i64] = &[3, 5, 6, 7, 8];

/// What a migration did.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Migrated {
    /// The schema's version before, 0 if there was none.
    pub before: i64,
    /// The schema's version now.
    pub after: i64,
}

/// Creates or upgrades the tables in `schema`, all in one transaction. Safe if many run at once: they wait
/// for each other, for up to a minute. Which migrations have run is kept in `schema.migration`, apart
/// from the user's own.
///
/// It works on a direct connection and through RDS Proxy or PgBouncer. If you cancel it, close the
/// connection: a transaction may be open.
///
/// # Errors
/// [`MigrateError`]. Run it again once the cause is gone.
pub async fn migrate(
    connection: &mut PgConnection,
    schema: &Schema,
) -> Result<Migrated, MigrateError> {
    migrate_within(connection, schema, DdlWaits::USUAL).await
}

async fn migrate_within(
    connection: &mut PgConnection,
    schema: &Schema,
    waits: DdlWaits,
) -> Result<Migrated, MigrateError> {
    let failed = |source, holder| MigrateError {
        schema: schema.clone(),
        holder,
        source,
    };
    let mut pauses = pauses();
    loop {
        begin_ddl(connection, schema, waits)
            .await
            .map_err(|error| failed(error, OTHERS))?;
        let migrated = upgrade(connection, schema).await;
        match (finish(connection, migrated).await, pauses.next()) {
            (Err(error), Some(pause)) if is_in_the_way(&error) => sleep(pause).await,
            (result, _) => return result.map_err(|error| failed(error, TABLE_USERS)),
        }
    }
}

/// Whether somebody else's transaction was in the way: a lock that did not come, or a deadlock.
fn is_in_the_way(error: &sqlx::Error) -> bool {
    matches!(sqlstate(error).as_deref(), Some("55P03" | "40P01"))
}

/// Runs the migrations that are newer than the schema, and those that are repeated, as one simple query.
async fn upgrade(connection: &mut PgConnection, schema: &Schema) -> sqlx::Result<Migrated> {
    let found = version(connection, schema).await?;
    let before = found.unwrap_or(0);
    let after = before.max(LATEST_VERSION);
    // A version from a later release stays: every migration leaves a schema that the release before can still use.
    if before > LATEST_VERSION {
        return Ok(Migrated { before, after });
    }
    let mut script = match found {
        // Not with IF NOT EXISTS, which needs CREATE on the database even if the schema exists.
        None => format!("CREATE SCHEMA {};\n", schema.quoted()),
        Some(_) => String::new(),
    };
    for (version, _, sql) in MIGRATIONS {
        // Consumers work without these two tables, so people leave them out or drop them.
        let is_due = match version {
            2 => holds(connection, &lacks(schema, FAILURES)).await?,
            4 => holds(connection, &lacks(schema, OUTBOX)).await?,
            _ => *version > before || REPEATED.contains(version),
        };
        if is_due && *version == 4 && before >= 4 {
            // It outlives its table.
            let sequence = schema.table("outbox_position");
            script += &format!("DROP SEQUENCE IF EXISTS {sequence};\n");
        }
        if is_due {
            script += &schema.in_script(sql);
        }
    }
    execute(connection, &script).await?;
    Ok(Migrated { before, after })
}

/// `None` if there is no schema.
async fn version(connection: &mut PgConnection, schema: &Schema) -> sqlx::Result<Option<i64>> {
    let table = schema.table("migration");
    let sql = format!(
        "SELECT to_regnamespace('{}') IS NOT NULL, to_regclass('{table}') IS NOT NULL",
        schema.quoted()
    );
    let (has_schema, is_noted): (bool, bool) = fetch(connection, &sql).await?;
    if !has_schema {
        return Ok(None);
    }
    let (version,): (Option<i64>,) = fetch(connection, &version_sql(schema, is_noted)).await?;
    Ok(Some(version.unwrap_or(0)))
}

/// SQL for `version`, which is null if there are no tables. `is_noted` says whether the table `migration` exists.
///
/// Files 1 to 5 note no version if another tool runs them, so we also look at what they make. A table must have a column of
/// ours: one of the user's may have the same name.
pub(crate) fn version_sql(schema: &Schema, is_noted: bool) -> String {
    let noted = match is_noted {
        true => format!("(SELECT max(version) FROM {})", schema.table("migration")),
        false => "NULL".to_owned(),
    };
    format!(
        "SELECT greatest({noted}, CASE WHEN {} THEN NULL WHEN {} THEN 1 WHEN {} THEN 2 \
           WHEN to_regproc('{schema}.has_committed') IS NULL THEN 4 ELSE 5 END)::int8 AS version",
        lacks(schema, INBOX),
        lacks(schema, FAILURES),
        lacks(schema, OUTBOX),
        schema = schema.quoted(),
    )
}

const INBOX: [&str; 2] = ["inbox", "transport_message_id"];
const FAILURES: [&str; 2] = ["inbox_failure", "transport_message_id"];
const OUTBOX: [&str; 2] = ["outbox", "refusals"];

fn lacks(schema: &Schema, [table, column]: [&str; 2]) -> String {
    let schema = schema.quoted();
    format!(
        "NOT EXISTS (SELECT FROM pg_attribute WHERE attrelid = to_regclass('{schema}.{table}') AND attname = '{column}')"
    )
}

/// The schema could not be brought up to date. Its source is the server's answer.
#[derive(thiserror::Error)]
#[error("schema {schema} could not be migrated{}", fix(source, holder))]
pub struct MigrateError {
    schema: Schema,
    /// Who holds the lock, if the migration had to wait for one.
    holder: &'static str,
    source: sqlx::Error,
}

lambda_inbox_connect::debug_is_text!(MigrateError);

#[cfg(test)]
mod tests {
    use super::*;
    use crate::tables::ddl::lock_key;
    use lambda_inbox_testkit::postgres::TestDatabase;
    use sqlx::AssertSqlSafe;
    use std::time::Duration;
    use tokio::time::Instant;

    #[test]
    fn every_table_moves_to_the_configured_schema() {
        let schema = Schema::new("Other").unwrap();
        for (_, name, sql) in MIGRATIONS {
            let moved = schema.in_script(sql);
            assert!(moved.contains("\"Other\"."), "{name}");
            assert!(!moved.contains(Schema::DEFAULT), "{name}");
        }
    }

    #[tokio::test]
    async fn a_lock_that_somebody_else_holds_is_named_in_bounded_time() {
        let database = TestDatabase::create().await.unwrap();
        let mut connection = database.connect().await.unwrap();
        let schema = Schema::default();
        migrate(&mut connection, &schema).await.unwrap();
        let waits = DdlWaits {
            others: Duration::from_millis(200),
            table: Duration::from_millis(50),
        };
        let advisory = format!("SELECT pg_advisory_xact_lock({})", lock_key(&schema, "ddl"));
        let table = "LOCK TABLE lambda_inbox.migration".to_owned();
        for (lock, holder) in [(advisory, OTHERS), (table, TABLE_USERS)] {
            let mut other = database.connect().await.unwrap();
            sqlx::raw_sql(AssertSqlSafe(format!("BEGIN; {lock}")))
                .execute(&mut other)
                .await
                .unwrap();
            let began = Instant::now();
            let error = migrate_within(&mut connection, &schema, waits)
                .await
                .unwrap_err()
                .to_string();
            assert!(began.elapsed() < Duration::from_secs(10), "{error}");
            assert!(
                error.contains(holder) && !error.contains("CREATE"),
                "{error}"
            );

            sqlx::raw_sql("ROLLBACK").execute(&mut other).await.unwrap();
            migrate(&mut connection, &schema).await.unwrap();
        }
    }
}
