//! A migrate function that creates the inbox's tables, and then runs sqlx's migrations.

use lambda_inbox::lambda_runtime::{self, service_fn};
use lambda_inbox::{BoxError, install_log};
use lambda_inbox_functions::migrate_with;

async fn migrate_own_tables(owner: &mut sqlx::PgConnection) -> Result<(), BoxError> {
    // `run(owner)` doesn't compile here: "implementation of `Acquire` is not general enough".
    sqlx::migrate!().run_direct(None, owner, false).await?;
    Ok(())
}

#[tokio::main(flavor = "current_thread")]
async fn main() -> Result<(), lambda_runtime::Error> {
    install_log();
    let migrate = |event| migrate_with(event, |owner| Box::pin(migrate_own_tables(owner)));
    lambda_runtime::run(service_fn(migrate)).await
}
