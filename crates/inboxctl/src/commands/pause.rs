//! `inboxctl pause` and `inboxctl resume`: disable or enable a consumer's event source mappings.

use crate::aws::request_error;
use crate::call::{Common, Error, aws_config};
use crate::print::{self, format_time};
use crate::progress::Progress;
use crate::prompt::ask;
use crate::stack::{ConsumerMapping, Stack, dead_letter_queue, message_count};
use aws_sdk_lambda::Client;
use aws_sdk_lambda::error::ProvideErrorMetadata;
use clap::Args;
use lambda_inbox_connect::chain;
use lambda_inbox_functions::duration::show;
use serde_json::json;
use std::io::{IsTerminal, stdin};
use std::process::ExitCode;
use std::time::{Duration, Instant, SystemTime};

pub(crate) const PAUSE_HELP: &str = "Disables all of the consumer's event source mappings, including those of its aliases, and waits until Lambda reports them as disabled. Paused messages don't use up their receives, but they still expire.

Invocations that have already started continue for up to the function's timeout, so wait until the printed time before you repair data. A deployment can enable the mappings again, and each Terraform apply does unless you set `mapping = { enabled = false }`.

You need lambda:GetEventSourceMapping and lambda:UpdateEventSourceMapping, and the permissions for --stack in `inboxctl --help`. It is safe to run the command again. If the name that you pass as --consumer can't be confirmed, a script also needs --consumer-function or --yes.

Example:
  inboxctl pause --stack payments";

pub(crate) const RESUME_HELP: &str = "Enables all of the consumer's event source mappings, even one that was disabled before the pause, and waits until Lambda reports them as enabled. A mapping for the consumer's own DLQ is left as it is. If a FIFO queue has messages in its DLQ, newer ones would overtake them, so the command warns and asks first. It also asks if the name that you pass as --consumer can't be confirmed. In a script, pass --yes.

You need the same permissions as for `inboxctl pause`.

Example:
  inboxctl resume --stack payments";

const RECOVER_IN_ORDER: &str = "docs/runbooks/redrive.md#recover-a-fifo-queue-in-order";

const POLL_INTERVAL: Duration = Duration::from_secs(1);
/// How long to wait for the mappings. Those of a broker can take several minutes.
const WAIT_MAX: Duration = Duration::from_secs(600);

#[derive(Args, Debug)]
pub(crate) struct PauseOptions {
    /// Choose the consumer by its Lambda function, if its name cannot be found
    #[arg(long, value_name = "FUNCTION")]
    pub(crate) consumer_function: Option<String>,
    /// Skip the confirmation prompt
    #[arg(long)]
    yes: bool,
}

impl PauseOptions {
    pub(crate) async fn run(
        self,
        common: &Common,
        stack: &Stack,
        enable: bool,
    ) -> Result<ExitCode, Error> {
        let mapping = stack.only_consumer()?;
        let consumer = match &mapping.consumer {
            Some(name) => name.clone(),
            None => format!("the function {}", mapping.function_name()),
        };
        let stack = &match enable {
            true => without_dlq_mappings(stack).await?,
            false => stack.clone(),
        };
        let sources = stack.distinct(ConsumerMapping::source_name).join(", ");
        let verb = if enable { "Resume" } else { "Pause" };
        let question = format!("{verb} {consumer}, which reads {sources}?");
        let may_overtake = enable && warn_about_fifo_dlqs(stack).await;
        // The name may be that of a consumer in another stack, which shares the prune function.
        let is_name_unconfirmed = common.consumer.is_some()
            && mapping.consumer.is_none()
            && self.consumer_function.is_none();
        let skips_prompt =
            self.yes || !(stdin().is_terminal() || may_overtake || is_name_unconfirmed);
        if !ask(&question, skips_prompt)? {
            return Ok(ExitCode::SUCCESS);
        }
        set_all_enabled(stack, enable).await?;
        let timeouts = stack.mappings.iter().map(|mapping| mapping.timeout);
        let timeout = timeouts.max().unwrap_or_default();
        let idle_at = humantime::format_rfc3339_seconds(SystemTime::now() + timeout).to_string();
        if common.json {
            print::json(&json!({
                "enabled": enable,
                "mappings": stack.distinct(|mapping| mapping.configuration.uuid()),
                "invocations_end_by": (!enable).then_some(idle_at),
            }))?;
        } else if enable {
            println!("{consumer} is reading {sources} again.");
        } else {
            println!(
                "{consumer} is paused, and no longer reads {sources}.\n\
                 Running invocations can last another {}, so don't repair data before {}.",
                show(timeout),
                format_time(&idle_at)
            );
        }
        Ok(ExitCode::SUCCESS)
    }
}

/// Leaves out the mappings for the consumer's own DLQs, because a FIFO group loses its order if
/// both queues are read at once.
async fn without_dlq_mappings(stack: &Stack) -> Result<Stack, Error> {
    let dlqs = stack.own_dead_letter_queues().await?;
    let reads_dlq = |mapping: &ConsumerMapping| dlqs.iter().any(|dlq| dlq == mapping.source());
    for mapping in stack.mappings.iter().filter(|mapping| reads_dlq(mapping)) {
        let name = mapping.source_name();
        eprintln!(
            "note: the mapping for the DLQ {name} is left as it is. If you are recovering a FIFO queue, finish that first, or newer messages overtake those in the DLQ"
        );
    }
    let mut stack = stack.clone();
    stack.retain_if_any(|mapping| !reads_dlq(mapping));
    Ok(stack)
}

/// Warns if newer messages may overtake those in a FIFO queue's DLQ, and returns whether it did.
async fn warn_about_fifo_dlqs(stack: &Stack) -> bool {
    let mut has_warned = false;
    for mapping in stack
        .mappings
        .iter()
        .filter(|mapping| mapping.reads_fifo_queue())
    {
        let queue = mapping.source_name();
        let state = match count_in_dlq(mapping).await {
            Ok(0) => continue,
            Ok(count) => format!("has {}", print::pluralize(count, "message")),
            Err(error) => format!("could not be checked ({})", chain(&*error)),
        };
        eprintln!(
            "warning: the DLQ of {queue} {state}. Once you resume, newer messages overtake those in \
             the DLQ. To keep their order, follow {RECOVER_IN_ORDER}"
        );
        has_warned = true;
    }
    has_warned
}

async fn count_in_dlq(mapping: &ConsumerMapping) -> Result<u64, Error> {
    match dead_letter_queue(mapping.source()).await? {
        Some(dlq) => message_count(&dlq).await,
        None => Ok(0),
    }
}

/// Changes all mappings and waits for them. If one cannot be changed, the others still are.
async fn set_all_enabled(stack: &Stack, enable: bool) -> Result<(), Error> {
    let lambda = Client::new(&aws_config(stack.region.clone(), "LAMBDA"));
    let _progress = Progress::new("waiting for Lambda");
    let started_at = Instant::now();
    let mut pending = Vec::from_iter(&stack.mappings);
    let mut failures = Vec::new();
    while !pending.is_empty() {
        for mapping in std::mem::take(&mut pending) {
            let reason = match Box::pin(try_set_enabled(&lambda, mapping, enable)).await {
                Ok(true) => continue,
                Ok(false) if started_at.elapsed() < WAIT_MAX => {
                    pending.push(mapping);
                    continue;
                }
                Ok(false) => format!("it is still changing after {}", show(WAIT_MAX)),
                Err(error) => chain(&*error),
            };
            let state = if enable { "enabled" } else { "disabled" };
            let source = mapping.source_name();
            failures.push(format!("the mapping for {source} is not {state}: {reason}"));
        }
        if !pending.is_empty() {
            tokio::time::sleep(POLL_INTERVAL).await;
        }
    }
    match failures.is_empty() {
        true => Ok(()),
        false => Err(failures.join("; ").into()),
    }
}

/// Returns whether the mapping has the wanted state. If not, it requests the change, unless Lambda
/// is busy with the mapping and would reject the request.
async fn try_set_enabled(
    lambda: &Client,
    mapping: &ConsumerMapping,
    enable: bool,
) -> Result<bool, Error> {
    let uuid = mapping.configuration.uuid().unwrap_or_default();
    let current = match lambda.get_event_source_mapping().uuid(uuid).send().await {
        // The mapping was being deleted, so it reads nothing now.
        Err(error) if error.code() == Some("ResourceNotFoundException") => return Ok(true),
        response => response.map_err(request_error("lambda:GetEventSourceMapping"))?,
    };
    match (current.state(), enable) {
        (Some("Enabled"), true) | (Some("Disabled"), false) => return Ok(true),
        (Some("Enabled" | "Disabled"), _) => {}
        _ => return Ok(false),
    }
    let request = lambda.update_event_source_mapping().uuid(uuid);
    match request.enabled(enable).send().await {
        Err(error) if error.code() != Some("ResourceInUseException") => {
            Err(request_error("lambda:UpdateEventSourceMapping")(error))
        }
        _ => Ok(false),
    }
}
