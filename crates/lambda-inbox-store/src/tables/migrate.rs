//! Creates and upgrades the schema. This is a separate step and never part of a cold start, so that
//! twenty execution environments that start at once do not compete to run DDL.
//!
//! All migrations run in one transaction, using the simple query protocol. This works through a
//! pooler, and never leaves a lock or a partial schema behind. The drawback is that no migration
//! can use `CREATE INDEX CONCURRENTLY`.
//!
//! sqlx's `Migrator` would take a session-level lock, and trusting the schema version alone would
//! repair nothing.

use crate::schema::Schema;
use crate::sql::{execute, fetch};
use crate::tables::ddl::{
    DdlLockTimeouts, HELD_BY_MIGRATION, HELD_BY_TRANSACTION, begin_ddl, commit_or_roll_back,
    fix_hint, retry_delays,
};
use crate::tables::script::{upgrade_sql, version_before_and_after_sql};
use lambda_inbox_connect::sqlstate;
use sqlx::PgConnection;
use tokio::time::sleep;

/// The result of [`migrate`].
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Migrated {
    /// The schema's version before the run, or 0 if it had no tables.
    pub before: i64,
    /// The schema's version after the run.
    pub after: i64,
}

/// Creates or upgrades the tables in `schema`, in one transaction. Concurrent runs are safe, and
/// wait up to a minute for each other. The schema version is recorded in `schema.migration`,
/// separately from the user's own migrations.
///
/// The migration ends by transferring the inbox's objects to the owner of the table `inbox`, unless
/// their current owner would lose access. It is therefore safe to migrate as an administrator.
///
/// This works on a direct connection and through RDS Proxy or PgBouncer. Close the connection if
/// this future is cancelled, because a transaction may be open.
///
/// # Errors
/// [`MigrateError`]. It is safe to retry after fixing the cause.
pub async fn migrate(
    connection: &mut PgConnection,
    schema: &Schema,
) -> Result<Migrated, MigrateError> {
    migrate_with_timeouts(connection, schema, DdlLockTimeouts::DEFAULT).await
}

async fn migrate_with_timeouts(
    connection: &mut PgConnection,
    schema: &Schema,
    lock_timeouts: DdlLockTimeouts,
) -> Result<Migrated, MigrateError> {
    let failed = |source, holder| MigrateError {
        schema: schema.clone(),
        holder,
        source,
    };
    let mut delays = retry_delays();
    loop {
        begin_ddl(connection, schema, lock_timeouts)
            .await
            .map_err(|error| failed(error, HELD_BY_MIGRATION))?;
        let migrated = upgrade(connection, schema).await;
        match (
            commit_or_roll_back(connection, migrated).await,
            delays.next(),
        ) {
            (Err(error), Some(delay)) if is_lock_conflict(&error) => sleep(delay).await,
            (result, _) => return result.map_err(|error| failed(error, HELD_BY_TRANSACTION)),
        }
    }
}

/// Returns whether the error is a lock timeout or a deadlock.
fn is_lock_conflict(error: &sqlx::Error) -> bool {
    matches!(sqlstate(error).as_deref(), Some("55P03" | "40P01"))
}

async fn upgrade(connection: &mut PgConnection, schema: &Schema) -> sqlx::Result<Migrated> {
    execute(connection, &upgrade_sql(schema)).await?;
    let (before, after) = fetch(connection, &version_before_and_after_sql()).await?;
    Ok(Migrated { before, after })
}

/// The schema could not be migrated. The error's source is the database error.
#[derive(thiserror::Error)]
#[error("schema {schema} could not be migrated{}", fix_hint(source, holder))]
pub struct MigrateError {
    schema: Schema,
    /// Who probably holds the lock. The error message includes this after a lock timeout.
    holder: &'static str,
    source: sqlx::Error,
}

lambda_inbox_connect::debug_is_text!(MigrateError);

#[cfg(test)]
mod tests {
    use super::*;
    use crate::tables::ddl::lock_key_sql;
    use lambda_inbox_testkit::postgres::TestDatabase;
    use sqlx::AssertSqlSafe;
    use std::time::Duration;
    use tokio::time::Instant;

    #[tokio::test]
    async fn a_lock_that_somebody_else_holds_is_named_in_bounded_time() {
        let database = TestDatabase::create().await.unwrap();
        let mut connection = database.connect().await.unwrap();
        let schema = Schema::default();
        migrate(&mut connection, &schema).await.unwrap();
        let lock_timeouts = DdlLockTimeouts {
            advisory: Duration::from_millis(200),
            table: Duration::from_millis(50),
        };
        let advisory = format!(
            "SELECT pg_advisory_xact_lock({})",
            lock_key_sql(&schema, "ddl")
        );
        let table = "LOCK TABLE lambda_inbox.migration".to_owned();
        for (lock, holder) in [(advisory, HELD_BY_MIGRATION), (table, HELD_BY_TRANSACTION)] {
            let mut other = database.connect().await.unwrap();
            sqlx::raw_sql(AssertSqlSafe(format!("BEGIN; {lock}")))
                .execute(&mut other)
                .await
                .unwrap();
            let began = Instant::now();
            let error = migrate_with_timeouts(&mut connection, &schema, lock_timeouts)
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
