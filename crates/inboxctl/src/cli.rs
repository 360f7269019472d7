//! The commands and their options.

use crate::call::Error;
use crate::commands::completions::Completions;
use crate::commands::explain::Explain;
use crate::commands::failures::Failures;
use crate::commands::forget::Forget;
use crate::commands::key::KeyCommand;
use crate::commands::migrate::Migrate;
use crate::commands::outbox::{self, Outbox};
use crate::commands::prune::Prune;
use crate::commands::redrive::Redrive;
use crate::commands::reopen::Reopen;
use crate::commands::status::Status;
use crate::doctor::Doctor;
use clap::{Args, Parser, Subcommand};
use std::process::ExitCode;

/// A command could not do its work. 1 means that `doctor` has found something.
pub(crate) const FAILED: u8 = 3;

/// Finds settings that lose messages, and tells what happened to each message.
#[derive(Debug, Parser)]
#[command(
    name = "inboxctl",
    version,
    arg_required_else_help = true,
    max_term_width = 100
)]
#[command(
    after_help = "The database is the one of DATABASE_URL. If this machine cannot reach it, --function names the
function lambda-inbox-operate, which can.

Exit codes: 0 done, 1 the doctor has found something, 2 wrong arguments, 3 it failed"
)]
pub(crate) struct Cli {
    #[command(flatten)]
    pub(crate) common: Common,
    #[command(subcommand)]
    pub(crate) command: Command,
}

/// Options of all commands.
#[derive(Args, Debug)]
pub(crate) struct Common {
    /// Ask this function, which can reach the database, instead of DATABASE_URL
    #[arg(long, global = true, value_name = "NAME", display_order = 100)]
    pub(crate) function: Option<String>,
    /// Print JSON
    #[arg(long, global = true, display_order = 101)]
    pub(crate) json: bool,
}

#[derive(Debug, Subcommand)]
pub(crate) enum Command {
    Doctor(Doctor),
    Explain(Explain),
    Status(Status),
    Failures(Failures),
    Forget(Forget),
    Redrive(Redrive),
    Reopen(Reopen),
    Prune(Prune),
    Migrate(Migrate),
    /// Send what is in the outbox, now
    #[command(after_help = "Example:\n  inboxctl relay --function my-stack-OperateFunction-AbCdEf")]
    Relay,
    Outbox(Outbox),
    Key(KeyCommand),
    Completions(Completions),
}

impl Command {
    pub(crate) async fn run(&self, common: &Common) -> Result<ExitCode, Error> {
        match self {
            Self::Doctor(command) => command.run(common).await,
            Self::Explain(command) => command.run(common).await,
            Self::Status(command) => command.run(common).await,
            Self::Failures(command) => command.run(common).await,
            Self::Forget(command) => command.run(common).await,
            Self::Redrive(command) => command.run(common).await,
            Self::Reopen(command) => command.run(common).await,
            Self::Prune(command) => command.run(common).await,
            Self::Migrate(command) => command.run(common).await,
            Self::Relay => outbox::relay(common).await,
            Self::Outbox(command) => command.run(common).await,
            Self::Key(command) => command.run(common).await,
            Self::Completions(command) => Ok(command.run()),
        }
    }
}
