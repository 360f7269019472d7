//! The supporting functions, with a migrate function that creates the inbox's tables, and then runs sqlx's migrations.

use lambda_inbox::lambda_runtime::{self, service_fn};
use lambda_inbox::{BoxError, install_log};
use lambda_inbox_functions::{Error, migrate_with, run_operate, run_prune};

async fn migrate_own_tables(owner: &mut sqlx::PgConnection) -> Result<(), BoxError> {
    // `run(owner)` doesn't compile here: "implementation of `Acquire` is not general enough".
    sqlx::migrate!().run_direct(None, owner, false).await?;
    Ok(())
}

#[tokio::main(flavor = "current_thread")]
async fn run_migrate() -> Result<(), Error> {
    install_log();
    let migrate = |event| migrate_with(event, |owner| Box::pin(migrate_own_tables(owner)));
    lambda_runtime::run(service_fn(migrate)).await
}

fn main() -> Result<(), Error> {
    match std::env::var("_HANDLER")?.as_str() {
        "migrate" => run_migrate(),
        "prune" => run_prune(),
        "operate" => run_operate(),
        other => Err(format!("the handler must be migrate, prune or operate, not {other}").into()),
    }
}
