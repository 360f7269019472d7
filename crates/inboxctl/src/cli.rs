//! Declares the commands and their options. Options that are passed on to a Lambda function
//! unchanged are declared with their command's struct in `lambda-inbox-functions`.

use crate::call::{Common, STACK_VARIABLE};
use crate::commands::discard::Discard;
use crate::commands::env::Env;
use crate::commands::init::Init;
use crate::commands::init::add::Add;
use crate::commands::key::KeyCommand;
use crate::commands::pause::{PAUSE_HELP, PauseOptions, RESUME_HELP};
use crate::commands::release::Release;
use crate::commands::sandbox::Sandbox;
use crate::commands::{
    calls, causes, explain, failures, forget, migrate, outbox, parked, prune, redrive, reopen,
    status,
};
use crate::doctor::Doctor;
use crate::redis;
use crate::ui::Ui;
use crate::verify::Verify;
use clap::builder::Resettable;
use clap::{Arg, ArgMatches, CommandFactory, FromArgMatches, Parser, Subcommand};
use clap_complete::Shell;
use lambda_inbox_functions::inspect::{Explain, FailuresRequest, Forget};
use lambda_inbox_functions::parked::ParkedCommand;
use lambda_inbox_functions::redrive::{CausesRequest, Redrive};
use lambda_inbox_functions::{Migrate, OutboxCommand, Overrides, Reopen};

const HELP: &str = "To work on a deployment, pass --stack NAME or set LAMBDA_INBOX_STACK. In a generated Terraform project, run eval \"$(terraform output -raw on_call)\" instead. Commands then find the consumer, its queues and its functions, and --consumer chooses among several consumers. --stack overrides DATABASE_URL and the other database variables, but with LAMBDA_INBOX_STACK they are an error. Besides a command's own permissions, this needs:
  cloudformation  DescribeStacks and ListStackResources, also on nested stacks, and
                  GetTemplate if a CDK stack has several inbox constructs
  lambda          ListEventSourceMappings on *, GetFunctionConfiguration on the stack's
                  functions, and InvokeFunction on its operate, migrate or prune function
  sqs             GetQueueUrl and GetQueueAttributes

Without a stack, commands connect to DATABASE_URL, or use the same variables as your consumer. If this machine cannot reach the database, use --function to run them in the deployed lambda-inbox-operate function, as --stack does. Keep that function at the same version as inboxctl, because an older one may not report a failure. If the tables are too old for this release, only migrate and doctor can use them.

AWS credentials come from the environment, AWS_PROFILE or a role, as in the AWS CLI. A request waits for up to 30 seconds, and an invocation that might have run is never repeated. Three of the CLI's settings need a replacement:
  mfa_serial    eval \"$(aws configure export-credentials --profile NAME --format env)\"
                (needs version 2 of the CLI; the credentials are not renewed)
  ca_bundle     SSL_CERT_FILE, which replaces the system's certificates and AWS_CA_BUNDLE
  endpoint_url  AWS_ENDPOINT_URL

Requests to AWS follow HTTPS_PROXY and NO_PROXY, or HTTP_PROXY if the endpoint begins with http:. Database connections use no proxy, nor does a local prune that asks Kinesis for its retention.

Exit codes: 0 success, 1 doctor or verify found a problem, 2 invalid arguments, 3 the command failed, 130 Ctrl-C, 141 success, but the output's pipe was closed. A closed pipe never interrupts a change.";

/// Set up, check and operate lambda-inbox consumers.
#[derive(Debug, Parser)]
#[command(
    name = "inboxctl",
    version,
    arg_required_else_help = true,
    max_term_width = 100
)]
#[command(after_help = HELP)]
pub(crate) struct Cli {
    #[command(flatten)]
    pub(crate) common: Common,
    #[command(subcommand)]
    pub(crate) command: Command,
}

impl Cli {
    /// Parses the command line. Exits the process if the arguments are invalid, or after printing
    /// the help or the version.
    pub(crate) fn from_arguments() -> Self {
        let matches = Self::definition().get_matches();
        let mut cli = Self::from_arg_matches(&matches).unwrap_or_else(|error| error.exit());
        if cli.command.stack_name(&cli.common).is_some() {
            cli.common.consumer = consumer_option(&matches);
        } else if let Err(error) = Self::with_visible_options().try_get_matches() {
            // Without a stack, the options that it would have supplied are required.
            _ = error.print();
            eprintln!("To work on a deployment, pass --stack NAME or set {STACK_VARIABLE}.");
            std::process::exit(error.exit_code());
        }
        cli
    }

    /// Returns the command-line definition in which a stack can supply the required options.
    pub(crate) fn definition() -> clap::Command {
        // The options keep their type, so an empty string stands for one that was left out.
        let optional = |option: Arg| {
            option
                .required(false)
                .default_value("")
                .hide_default_value(true)
        };
        let without_requirements = |option: Arg| option.requires(Resettable::Reset);
        let consumer = Arg::new("consumer")
            .long("consumer")
            .value_name("NAME")
            .display_order(99)
            .help("Choose among the consumers of the stack");
        Self::with_visible_options().mut_subcommands(|command| match command.get_name() {
            "explain" => command.mut_arg("show_body", without_requirements),
            "forget" => command.mut_arg("consumer", optional),
            "redrive" => command.mut_args(|option| match option.get_id().as_str() {
                "from" | "to" | "consumer" => optional(option),
                _ => option,
            }),
            "release" | "discard" => command
                .mut_arg("queue", optional)
                .mut_arg("consumer", optional),
            "parked" => command.mut_subcommands(|action| match action.get_name() {
                "retry" | "drop" | "skip" => action.mut_arg("all", without_requirements),
                _ => action,
            }),
            "verify" => command
                .mut_arg("consumer_function", optional)
                .arg(&consumer),
            "doctor" | "ui" | "status" | "reopen" | "migrate" | "relay" | "outbox" | "pause"
            | "resume" | "env" => command.arg(&consumer),
            _ => command,
        })
    }

    /// Returns the command-line definition with the global options added to each command's help.
    /// `--stack`, `--function` and `--json` are accepted everywhere but hidden, so each command that
    /// uses one of them gets a visible copy.
    fn with_visible_options() -> clap::Command {
        let root = Self::command();
        let global_options: Vec<_> = root
            .get_arguments()
            .filter(|option| option.is_global_set())
            .cloned()
            .collect();
        root.mut_subcommands(|command| {
            let name = command.get_name().to_owned();
            let used = global_options.iter().filter_map(|option| {
                let visible = option.clone().hide(false);
                match (name.as_str(), option.get_id().as_str()) {
                    ("completions", _)
                    | ("key" | "init" | "add" | "sandbox", "stack")
                    | ("key" | "init" | "sandbox" | "pause" | "resume" | "env", "function") => None,
                    ("add", "function") => Some(visible.value_name("ID").help(
                        "The consumer's logical ID, if several functions read SQS queues",
                    )),
                    ("verify", "function") => Some(visible.help(
                        "The optional lambda-inbox-operate function (not the consumer), which is used to check the database",
                    )),
                    ("redrive" | "release" | "discard", "function") => Some(visible.help(
                        "Read the database through this operate function; this machine still calls SQS",
                    )),
                    _ => Some(visible),
                }
            });
            command.args(used)
        })
    }
}

/// Returns the value of `--consumer`, which each command declares for itself.
fn consumer_option(matches: &ArgMatches) -> Option<String> {
    if let Some((_, matches)) = matches.subcommand() {
        return consumer_option(matches);
    }
    let value = |id| matches.try_get_one::<String>(id).ok().flatten();
    let name = value("consumer").or(value("consumers"));
    name.filter(|name| !name.is_empty()).cloned()
}

#[derive(Debug, Subcommand)]
pub(crate) enum Command {
    Doctor(Doctor),
    Verify(Verify),
    Ui(Ui),
    /// Show what happened to a message
    #[command(after_help = redis::insert_before_examples(explain::HELP, redis::UNSUPPORTED_HELP))]
    Explain {
        #[command(flatten)]
        command: Explain,
        /// The key's source, if the inbox is on DynamoDB and the key is not the MessageId
        #[arg(long, value_name = "NAME")]
        source: Option<String>,
        /// Also search the dead-letter queue (DLQ) of this queue, given by name, URL or ARN
        #[arg(long, value_name = "QUEUE")]
        queue: Option<String>,
        #[arg(skip)]
        is_queue_from_stack: bool,
        /// Also print the body, if the message is in the DLQ. Reading its queue would use up its receives
        #[arg(long, requires = "queue")]
        show_body: bool,
    },
    /// Show the queues, and the recent activity of the consumers and the outbox
    #[command(after_help = status::HELP)]
    Status {
        /// Refresh every two seconds, until Ctrl-C
        #[arg(long)]
        watch: bool,
    },
    /// List the messages that failed, and why
    #[command(after_help = failures::HELP)]
    Failures(FailuresRequest),
    /// Show why unprocessed messages are failing, with their tenants and FIFO groups
    #[command(after_help = causes::HELP)]
    Causes(CausesRequest),
    Release(Release),
    Discard(Discard),
    /// Stop a consumer from reading messages
    #[command(after_help = PAUSE_HELP)]
    Pause(PauseOptions),
    /// Let a paused consumer read messages again
    #[command(after_help = RESUME_HELP)]
    Resume(PauseOptions),
    Env(Env),
    /// Delete a message's key, so that it can be processed again
    #[command(after_help = redis::insert_before_examples(forget::HELP, redis::UNSUPPORTED_HELP))]
    Forget {
        #[command(flatten)]
        command: Forget,
        /// Skip the confirmation prompt
        #[arg(long)]
        yes: bool,
    },
    /// Show why messages are in the DLQ, and move them back without processing any twice
    #[command(after_help = redis::insert_before_examples(redrive::HELP, redis::REDRIVE_HELP))]
    Redrive {
        #[command(flatten)]
        command: Redrive,
        /// Redrive only the message with this MessageId; can be repeated
        #[arg(long, value_name = "ID")]
        only: Vec<String>,
        /// Skip the message with this MessageId; can be repeated
        #[arg(long, value_name = "ID")]
        skip: Vec<String>,
        /// Skip the confirmation prompt
        #[arg(long, display_order = 12)]
        yes: bool,
    },
    /// Accept messages from a day whose keys were pruned (time-ordered layout only)
    #[command(after_help = reopen::HELP)]
    Reopen {
        #[command(flatten)]
        command: Reopen,
        /// Skip the confirmation prompt
        #[arg(long)]
        yes: bool,
    },
    /// Delete old keys
    #[command(after_help = prune::HELP)]
    Prune {
        #[command(flatten)]
        command: Overrides,
        /// Skip the confirmation prompt
        #[arg(long)]
        yes: bool,
    },
    /// Create or upgrade the tables
    #[command(after_help = migrate::HELP)]
    Migrate {
        #[command(flatten)]
        command: Migrate,
        /// Print the migrations as a psql script instead of running them
        #[arg(long, conflicts_with = "layout")]
        print: bool,
        /// Skip the confirmation prompt
        #[arg(long)]
        yes: bool,
    },
    /// Send the pending outbox messages now
    #[command(
        after_help = "The exit code is 3 if a send fails. Messages whose retry is not due yet do not count.\n\nExample:\n  inboxctl relay --stack payments"
    )]
    Relay,
    /// List, retry or skip the messages that the outbox could not send
    #[command(after_help = outbox::HELP)]
    Outbox {
        #[command(flatten)]
        command: OutboxCommand,
        /// Skip the confirmation prompt
        #[arg(long)]
        yes: bool,
    },
    /// List, retry or drop the failed records of streams and brokers
    #[command(after_help = parked::HELP)]
    Parked {
        #[command(subcommand)]
        command: ParkedCommand,
        /// Skip the confirmation prompt
        #[arg(long, global = true, display_order = 99)]
        yes: bool,
    },
    /// List or resolve the calls to other services that need an operator
    #[command(after_help = calls::HELP)]
    Calls {
        #[command(flatten)]
        command: calls::CallsArguments,
        /// Skip the confirmation prompt
        #[arg(long, global = true, display_order = 99)]
        yes: bool,
    },
    Key(KeyCommand),
    Init(Init),
    Add(Add),
    Sandbox(Sandbox),
    /// Print a shell completion script
    #[command(after_help = "Examples:
  inboxctl completions bash >~/.local/share/bash-completion/completions/inboxctl
  inboxctl completions zsh >~/.zfunc/_inboxctl
  inboxctl completions fish >~/.config/fish/completions/inboxctl.fish")]
    Completions {
        shell: Shell,
    },
}

impl Command {
    /// Returns the stack that this command works on, from `--stack` or its variable.
    pub(crate) fn stack_name(&self, common: &Common) -> Option<String> {
        let is_local = matches!(
            self,
            Self::Migrate { print: true, .. }
                | Self::Key(_)
                | Self::Init(_)
                | Self::Add(_)
                | Self::Sandbox(_)
                | Self::Completions { .. }
        );
        let checks_files = matches!(self, Self::Doctor(doctor) if doctor.has_files());
        let variable = std::env::var(STACK_VARIABLE).ok();
        let variable = variable.filter(|name| !name.is_empty() && !checks_files);
        common.stack.clone().or(variable).filter(|_| !is_local)
    }
}
