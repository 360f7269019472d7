//! Creates and upgrades the schema. This is a separate step, never part of a cold start: twenty environments that start
//! at once must not fight over DDL.
//!
//! All of it is one transaction of simple queries. So it works through a pooler too, and neither a lock
//! nor half a schema can be left behind. The price is that no migration can use `CREATE INDEX CONCURRENTLY`.

use crate::schema::Schema;
use crate::sql::{execute, fetch};
use crate::tables::ddl::{DdlWaits, OTHERS, TABLE_USERS, begin_ddl, finish, fix, pauses};
use crate::tables::script::{upgrade_sql, versions_sql};
use lambda_inbox_connect::sqlstate;
use sqlx::PgConnection;
use tokio::time::sleep;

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
/// Each run ends by giving the inbox's objects to the owner of the table `inbox`, so an administrator may migrate too.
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

async fn upgrade(connection: &mut PgConnection, schema: &Schema) -> sqlx::Result<Migrated> {
    execute(connection, &upgrade_sql(schema)).await?;
    let (before, after) = fetch(connection, &versions_sql()).await?;
    Ok(Migrated { before, after })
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
