//! The command line of lambda-inbox.

mod ask;
mod call;
mod cli;
mod commands;
mod doctor;
mod dynamodb;
mod print;
mod progress;
mod redis;
mod ui;
mod verify;

use std::io::{IsTerminal, stderr};
use std::process::ExitCode;

#[tokio::main]
async fn main() -> ExitCode {
    let cli = cli::Cli::from_arguments();
    log();
    match cli.command.run(&cli.common).await {
        Ok(code) => code,
        Err(error) => {
            eprintln!("error: {}", lambda_inbox_connect::chain(&*error));
            ExitCode::from(call::FAILED)
        }
    }
}

/// A person sees what a command prints. A log should also say what was changed, and when.
fn log() {
    if !stderr().is_terminal() {
        tracing_subscriber::fmt()
            .with_writer(stderr)
            .with_target(false)
            .with_ansi(false)
            // What aws_config warns of, our own errors say.
            // The doctor says the same as the connection to Redis.
            .with_env_filter("info,aws_config=error,lambda_inbox::redis=error")
            .init();
    }
}
