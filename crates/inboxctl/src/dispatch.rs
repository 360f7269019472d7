//! Runs the command that was parsed.

use crate::call::{Common, Error, STACK_VARIABLE, has_database};
use crate::cli::{Cli, Command};
use crate::commands::env::Env;
use crate::commands::{
    calls, causes, explain, failures, forget, migrate, outbox, parked, prune, redrive, reopen,
    status,
};
use crate::stack::Stack;
use crate::{dynamodb, redis};
use clap::error::ErrorKind;
use std::process::ExitCode;

impl Command {
    pub(crate) async fn run(
        self,
        common: &Common,
        stack: Option<&Stack>,
    ) -> Result<ExitCode, Error> {
        self.check_engine_support(common, stack.is_some())?;
        let required_stack = || {
            stack.unwrap_or_else(|| {
                let message = format!(
                    "pass --stack NAME, or set {STACK_VARIABLE}; with Terraform, copy the output \
                     on_call from a newly generated project, which sets it\n"
                );
                clap::Error::raw(ErrorKind::MissingRequiredArgument, message).exit()
            })
        };
        match self {
            Self::Doctor(command) => command.run(common).await,
            Self::Verify(command) => Box::pin(command.run(common)).await,
            Self::Ui(command) => command.run(common).await,
            Self::Explain {
                command,
                source,
                queue,
                is_queue_from_stack,
                show_body,
            } => {
                explain::run(
                    common,
                    command,
                    source,
                    queue,
                    is_queue_from_stack,
                    show_body,
                )
                .await
            }
            Self::Status { watch } => Box::pin(status::run(common, stack, watch)).await,
            Self::Failures(command) => failures::run(common, command).await,
            Self::Causes(command) => causes::run(common, command).await,
            Self::Release(command) => Box::pin(command.run(common)).await,
            Self::Discard(command) => Box::pin(command.run(common)).await,
            Self::Pause(command) => command.run(common, required_stack(), false).await,
            Self::Resume(command) => command.run(common, required_stack(), true).await,
            Self::Env(_) => Box::pin(Env::run(common, required_stack())).await,
            Self::Forget { command, yes } => forget::run(common, command, yes).await,
            Self::Redrive {
                command,
                only,
                skip,
                yes,
            } => redrive::run(common, command, only, skip, yes).await,
            Self::Reopen { command, yes } => reopen::run(common, command, yes).await,
            Self::Prune { command, yes } => prune::run(common, command, yes).await,
            Self::Migrate { print: true, .. } => migrate::print_script(common),
            Self::Migrate { command, yes, .. } => migrate::run(common, command, yes).await,
            Self::Relay => outbox::relay(common).await,
            Self::Outbox { command, yes } => outbox::run(common, command, yes).await,
            Self::Parked { command, yes } => parked::run(common, command, yes).await,
            Self::Calls { command, yes } => calls::run(common, command, yes).await,
            Self::Key(command) => command.run(common).await,
            Self::Init(command) => command.run(common),
            Self::Add(command) => command.run(common),
            Self::Sandbox(command) => command.run(common),
            Self::Completions { shell } => {
                // `generate` panics if it cannot write.
                let mut script = Vec::new();
                clap_complete::generate(shell, &mut Cli::definition(), "inboxctl", &mut script);
                print!("{}", String::from_utf8(script)?);
                Ok(ExitCode::SUCCESS)
            }
        }
    }

    /// Warns the user if this command reads only Postgres, but the environment configures an inbox
    /// on DynamoDB or Redis. Fails instead if there is no Postgres database to read.
    fn check_engine_support(&self, common: &Common, has_stack: bool) -> Result<(), Error> {
        match self {
            Self::Doctor(_)
            | Self::Verify(_)
            | Self::Migrate { print: true, .. }
            | Self::Key(_)
            | Self::Init(_)
            | Self::Add(_)
            | Self::Sandbox(_)
            | Self::Redrive { .. }
            | Self::Release(_)
            | Self::Discard(_)
            | Self::Pause(_)
            | Self::Resume(_)
            | Self::Env(_)
            | Self::Completions { .. } => {}
            Self::Explain { .. } | Self::Forget { .. }
                if dynamodb::table_name(common).is_some() => {}
            Self::Status { .. } if has_stack => {}
            Self::Explain { queue: Some(_), .. }
                if common.function.is_none() && !has_database() => {}
            Self::Ui(_)
            | Self::Explain { .. }
            | Self::Status { .. }
            | Self::Failures(_)
            | Self::Causes(_)
            | Self::Forget { .. }
            | Self::Reopen { .. }
            | Self::Prune { .. }
            | Self::Migrate { .. }
            | Self::Relay
            | Self::Outbox { .. }
            | Self::Parked { .. }
            | Self::Calls { .. } => {
                dynamodb::report_unsupported(common)?;
                redis::report_unsupported(common)?;
            }
        }
        Ok(())
    }
}
