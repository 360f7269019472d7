//! The migration function, which a deployment runs before the consumer. It creates the inbox's
//! tables and roles, and then the example's own tables. Run your own migrations here. For
//! `sqlx::migrate!`, see `examples/recipes/examples/sqlx_migrate.rs`.

use lambda_inbox::install_log;
use lambda_inbox::sqlx::{self, AssertSqlSafe, PgConnection};
use lambda_inbox_functions::migrate_with;
use lambda_runtime::service_fn;

// These scripts are idempotent, because they run on every migration.
const TABLES: &str = include_str!("../../schema.sql");
const GRANTS: &str = include_str!("../../grants.sql");
const ACCOUNTS: &str = include_str!("../../accounts.sql");

/// The role name that `grants.sql` uses. It is replaced with each configured role, because a second
/// stack on the same database has a role with a different name.
const ROLE: &str = "lambda_inbox_consumer";

async fn create_example_tables(
    owner: &mut PgConnection,
) -> Result<(), Box<dyn std::error::Error + Send + Sync>> {
    sqlx::raw_sql(TABLES).execute(&mut *owner).await?;
    // The inbox's migration has already validated these names, so they are safe to use in SQL.
    let roles = std::env::var("LAMBDA_INBOX_CONSUMER_ROLES").unwrap_or_else(|_| ROLE.to_owned());
    for role in roles
        .split(',')
        .map(str::trim)
        .filter(|role| !role.is_empty())
    {
        let grants = GRANTS.replace(ROLE, role);
        sqlx::raw_sql(AssertSqlSafe(grants))
            .execute(&mut *owner)
            .await?;
    }
    sqlx::raw_sql(ACCOUNTS).execute(&mut *owner).await?;
    Ok(())
}

#[tokio::main(flavor = "current_thread")]
async fn main() -> Result<(), lambda_runtime::Error> {
    install_log();
    let migrate = |event| migrate_with(event, |owner| Box::pin(create_example_tables(owner)));
    lambda_runtime::run(service_fn(migrate)).await
}
