//! `inboxctl ui`: a local web page that runs the same queries and actions as the commands.

mod actions;
mod advice;
mod aws;
mod queries;
mod server;

use crate::call::{Common, Error, NO_DATABASE, describe_database, has_database};
use crate::output::stdout_error;
use crate::print::escape_for_terminal;
use crate::redis;
use clap::{Args, ValueEnum};
use lambda_inbox_connect::chain;
use lambda_inbox_functions::inspect::StatusRequest;
use lambda_inbox_functions::redrive::KeyKind;
use serde_json::json;
use std::net::Ipv4Addr;
use std::process::ExitCode;
use std::sync::Arc;
use tokio::net::TcpListener;
use tokio::sync::Mutex;

/// Open a local dashboard to monitor consumers and search for messages
#[derive(Args, Debug)]
#[command(after_help = redis::insert_before_examples(HELP, redis::UNSUPPORTED_HELP))]
pub(crate) struct Ui {
    /// Show the backlog and DLQ messages of a consumer's queue, given by name, URL or ARN
    #[arg(long, value_name = "CONSUMER=QUEUE", value_parser = parse_pair)]
    pub(crate) queue: Vec<(String, String)>,
    /// Whether a consumer may read more queues than the one that the page shows.
    #[arg(skip)]
    pub(crate) may_have_other_queues: bool,
    /// Show CloudWatch's duplicate count and the doctor's findings for a consumer's function
    #[arg(long, value_name = "CONSUMER=FUNCTION", value_parser = parse_pair)]
    pub(crate) consumer_function: Vec<(String, String)>,
    /// The kind of key that a consumer uses, as for `redrive --key`. Required to redrive to a FIFO queue
    #[arg(long, value_name = "CONSUMER=KEY", value_parser = parse_key)]
    key: Vec<(String, KeyKind)>,
    /// Disable all actions that change something
    #[arg(long)]
    read_only: bool,
    /// Allow viewing the body of a DLQ message or a parked record
    #[arg(long)]
    show_body: bool,
    /// The port on 127.0.0.1; 0 picks a free one. Shared links work if colleagues use the same port
    #[arg(long, default_value = "7311")]
    port: u16,
    /// Do not open the browser
    #[arg(long)]
    no_open: bool,
}

const HELP: &str = "Only this machine can reach the page, and only with the token in its address. On a shared machine, pass --no-open, because other users could read the token from the browser's command line. Each action is logged on standard error. Pass --queue, --consumer-function and --key once for each consumer. --stack sets the first two.

Besides the doctor's permissions, you need cloudwatch:GetMetricData, sqs:GetQueueUrl and sqs:GetQueueAttributes, and on the dead-letter queue sqs:ReceiveMessage and sqs:ChangeMessageVisibility. Viewing DLQ messages hides them for a few seconds and raises their receive count, even with --read-only.

Examples:
  inboxctl ui --stack payments
  inboxctl ui --function payments-operate --queue payments=orders --read-only";

/// Parses an option of the form `CONSUMER=VALUE`.
fn parse_pair(text: &str) -> Result<(String, String), String> {
    let parts = text
        .split_once('=')
        .map(|(name, value)| (name.trim(), value.trim()));
    let (consumer, value) = parts.ok_or("begin with the consumer's name and =, such as payments=; `inboxctl status` lists the names")?;
    if value.is_empty() {
        return Err(
            "the value after = is empty; if you used a shell variable, check that it is set"
                .to_owned(),
        );
    }
    lambda_inbox_store::Consumer::new(consumer).map_err(|error| error.to_string())?;
    Ok((consumer.to_owned(), value.to_owned()))
}

fn parse_key(text: &str) -> Result<(String, KeyKind), String> {
    let (consumer, kind) = parse_pair(text)?;
    let kind = KeyKind::from_str(&kind, true);
    let kind = kind.map_err(|_| "the key must be message-id, other or deduplication-id")?;
    Ok((consumer, kind))
}

/// The state that all HTTP requests share.
struct App {
    options: Ui,
    common: Common,
    /// Held while a dead-letter queue (DLQ) is read. Receiving its messages hides them from other
    /// readers, so only one request may read at a time.
    dlq_lock: Mutex<()>,
}

/// Looks up a consumer's value in a repeatable `CONSUMER=VALUE` option.
pub(crate) fn value_for<'a, T>(option: &'a [(String, T)], consumer: &str) -> Option<&'a T> {
    let found = option.iter().find(|(name, _)| name == consumer);
    found.map(|(_, value)| value)
}

impl Ui {
    pub(crate) async fn run(self, common: &Common) -> Result<ExitCode, Error> {
        if common.function.is_none() {
            if !has_database() {
                lambda_inbox_connect::check_environment()?;
                return Err(NO_DATABASE.into());
            }
            lambda_inbox_connect::Connector::from_env()?;
        }
        for option in [&self.queue, &self.consumer_function] {
            if let Some((name, _)) = option
                .iter()
                .find(|(name, value)| value_for(option, name) != Some(value))
            {
                let fix = "start another page for the second, with another --port";
                return Err(format!("{name} has two queues or two functions: {fix}").into());
            }
        }
        let listener = TcpListener::bind((Ipv4Addr::LOCALHOST, self.port)).await;
        let listener = listener.map_err(|error| {
            let fix = "`inboxctl ui` may already be running on this port; if not, choose another \
                with --port";
            format!("port {} cannot be used ({error}): {fix}", self.port)
        })?;
        let token = server::new_token()?;
        let url = format!("http://{}/?token={token}", listener.local_addr()?);
        let app = App {
            // Set `json` to disable terminal escaping. The browser needs the strings unchanged,
            // because it sends some of them back.
            common: Common {
                json: true,
                ..common.clone()
            },
            options: self,
            dlq_lock: Mutex::default(),
        };
        match common.json {
            true => println!("{}", json!({ "url": url })),
            false => println!(
                "The page for {} is at\n\n  {url}\n\nPress Ctrl-C to stop.",
                app.data_source_name()
            ),
        }
        if stdout_error().is_some() {
            return Ok(ExitCode::SUCCESS);
        }
        if !app.options.no_open && open::that_detached(&url).is_err() {
            eprintln!("Could not open a browser. Open the address manually.");
        }
        let app = Arc::new(app);
        let (served, ()) = tokio::join!(
            server::serve(listener, Arc::clone(&app), token),
            Box::pin(app.print_warnings())
        );
        served?;
        Ok(ExitCode::SUCCESS)
    }
}

impl App {
    /// Prints a warning if the database is unreachable, and for each problem with a `--queue`
    /// option. The server is already running during these checks.
    async fn print_warnings(&self) {
        let warn = |text: String| {
            let text = advice::for_page(&self.common, &text);
            eprintln!("warning: {}", escape_for_terminal(&text));
        };
        let status = self.common.call(&StatusRequest {}).await;
        let status = status.map_err(|error| warn(chain(&*error))).ok();
        for (consumer, queue) in &self.options.queue {
            if status.as_ref().is_some_and(|status| {
                status
                    .consumers
                    .iter()
                    .all(|entry| entry.consumer != *consumer)
            }) {
                warn(format!(
                    "{consumer} has no processed messages in this database; `inboxctl status` \
                     lists the consumers' names"
                ));
            }
            if queue.ends_with(".fifo") && value_for(&self.options.key, consumer).is_none() {
                warn(actions::missing_key_message(consumer));
            }
            if let Err(error) = aws::ConsumerQueues::find(self, consumer).await {
                warn(chain(&*error));
            }
        }
    }

    /// Returns the name of the UI's data source, which is the stack, the Lambda function in
    /// `--function`, or else the database.
    fn data_source_name(&self) -> String {
        let Common {
            resolved_stack,
            function,
            ..
        } = self.common.clone();
        resolved_stack
            .filter(|_| self.common.is_function_from_stack)
            .or(function)
            .unwrap_or_else(describe_database)
    }
}
