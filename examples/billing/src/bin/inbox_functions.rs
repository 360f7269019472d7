//! The functions that support the consumer. Lambda passes each function's handler setting as `_HANDLER`.

use lambda_inbox_functions::{Error, run_migrate, run_operate, run_prune};

fn main() -> Result<(), Error> {
    match std::env::var("_HANDLER")?.as_str() {
        // Creates or upgrades the inbox tables, then runs schema.sql. Runs during deployment, before any message arrives.
        "migrate" => run_migrate(include_str!("../../schema.sql")),
        // Deletes this consumer's old keys on a schedule. The deployment sets the retention period.
        "prune" => run_prune(),
        // Runs `inboxctl` commands for someone who can't reach the database. Pass this function's name as `--function`.
        "operate" => run_operate(),
        other => Err(format!("the handler must be migrate, prune or operate, not {other}").into()),
    }
}
