//! The program `inboxctl`, as `scripts/package` made it.

use serde_json::Value;
use std::path::Path;
use std::process::{Command, Output, Stdio};

/// Runs a command, and returns its answer.
///
/// # Panics
/// If it has none.
pub async fn inboxctl(arguments: &[&str]) -> Value {
    let output = run_inboxctl(&[&["--json"], arguments].concat(), &[]).await;
    let complained = String::from_utf8_lossy(&output.stderr);
    serde_json::from_slice(&output.stdout).expect(&complained)
}

/// Runs a command with additional environment variables.
pub async fn run_inboxctl(arguments: &[&str], variables: &[(&str, &str)]) -> Output {
    let mut command = inboxctl_command(arguments);
    command.envs(variables.iter().copied());
    let output = tokio::task::spawn_blocking(move || command.output()).await;
    output.expect("no panic").expect("inboxctl starts")
}

/// Returns a command that has not been started yet.
pub fn inboxctl_command(arguments: &[&str]) -> Command {
    let folder = std::env::var_os("LAMBDA_INBOX_FUNCTIONS");
    let folder = folder.expect("LAMBDA_INBOX_FUNCTIONS is not set");
    let mut command = Command::new(Path::new(&folder).join("inboxctl"));
    // The database is the function's affair.
    command
        .env_remove("DATABASE_URL")
        .stdin(Stdio::null())
        .args(arguments);
    command
}
