//! `inboxctl`, the command-line tool that sets up, checks and operates lambda-inbox consumers.

// This module comes first, because its macros apply only to the modules after it.
#[macro_use]
mod output;

mod advice;
mod aws;
mod call;
mod cli;
mod commands;
mod dispatch;
mod doctor;
mod dynamodb;
mod interrupt;
mod print;
mod progress;
mod prompt;
mod redis;
mod stack;
mod stack_options;
mod store_variables;
mod text;
mod ui;
mod unknown_calls;
mod verify;

use std::io::{ErrorKind, IsTerminal, stderr};
use std::process::ExitCode;

#[tokio::main]
async fn main() -> ExitCode {
    let cli::Cli {
        mut common,
        command,
    } = cli::Cli::from_arguments();
    init_logging();
    aws::configure_clients();
    match run(&mut common, command).await.and_then(check_stdout) {
        Ok(code) => code,
        Err(error) => {
            let message = lambda_inbox_connect::chain(&*error);
            eprintln!("error: {}", common.with_stack(&message));
            ExitCode::from(call::EXIT_FAILURE)
        }
    }
}

async fn run(
    common: &mut call::Common,
    mut command: cli::Command,
) -> Result<ExitCode, call::Error> {
    let stack = Box::pin(stack_options::apply(common, &mut command)).await?;
    command.run(common, stack.as_ref()).await
}

/// Returns the exit code of a command, which is a success only if its output was written too.
fn check_stdout(code: ExitCode) -> Result<ExitCode, call::Error> {
    match output::stdout_error() {
        Some(error) if error.kind() != ErrorKind::BrokenPipe => {
            Err(format!("cannot write to standard output: {error}").into())
        }
        Some(_) if code == ExitCode::SUCCESS => Ok(output::EXIT_CLOSED_PIPE.into()),
        _ => Ok(code),
    }
}

/// Enables logging if standard error is not a terminal. An interactive user needs only the
/// command's output, but a script's log should also record what was changed and when.
fn init_logging() {
    if !stderr().is_terminal() {
        tracing_subscriber::fmt()
            .with_writer(stderr)
            // The subscriber would report a closed standard error with the standard `eprintln!`,
            // which panics.
            .log_internal_errors(false)
            .with_target(false)
            .with_ansi(false)
            // Hide warnings from `aws_config`, which only repeat our own errors, and from the Redis
            // connection, which repeat the doctor's findings.
            .with_env_filter("info,aws_config=error,lambda_inbox::redis=error")
            .init();
    }
}
