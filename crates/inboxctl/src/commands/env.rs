//! `inboxctl env`: prints the names in a stack as shell variables, for use with the AWS CLI.

use crate::call::{Common, Error, STACK_VARIABLE};
use crate::doctor::parts::function_name;
use crate::print::{self, shell_quote_if_needed};
use crate::stack::{ConsumerMapping, Stack, dead_letter_queue, queue_url};
use clap::Args;
use lambda_inbox_connect::Arn;
use std::collections::BTreeMap;
use std::process::ExitCode;

/// Print the names of a stack's functions and queues as shell variables
#[derive(Args, Debug)]
#[command(
    after_help = "The variables are ConsumerName, ConsumerFunctionName, LogGroupName, QueueUrl, DeadLetterQueueUrl, MigrateFunctionName, PruneFunctionName, OperateFunctionName, StreamName and DiscardedRecordsBucket. A variable is empty if the stack has no such resource, so that it replaces any value from another stack. inboxctl itself reads none of them. If LAMBDA_INBOX_STACK is set and you pass --stack, that variable is replaced too.

Example:
  eval \"$(inboxctl env --stack payments)\"
  aws logs tail \"$LogGroupName\" --since 3h"
)]
pub(crate) struct Env {
    /// The queue's name, if the consumer reads several
    #[arg(long, value_name = "QUEUE")]
    pub(crate) queue: Option<String>,
}

impl Env {
    pub(crate) async fn run(common: &Common, stack: &Stack) -> Result<ExitCode, Error> {
        let mapping = stack.only_consumer()?;
        let functions = stack.inbox_functions()?;
        let consumer = stack.consumer_name();
        let consumer = consumer.inspect_err(|error| eprintln!("warning: {error}"));
        let (mut queue, mut dlq) = (None, None);
        if let Some(arn) = stack.queue("--queue").await? {
            queue = Some(queue_url(&arn).await?);
            if let Some(arn) = dead_letter_queue(&arn).await? {
                dlq = Some(queue_url(&arn).await?);
            }
        }
        let mappings = || stack.mappings.iter();
        let variables = [
            ("ConsumerName", consumer.as_deref().ok()),
            (
                "ConsumerFunctionName",
                mapping.function.rsplit(":function:").next(),
            ),
            ("LogGroupName", Some(mapping.log_group.as_str())),
            ("QueueUrl", queue.as_deref()),
            ("DeadLetterQueueUrl", dlq.as_deref()),
            (
                "MigrateFunctionName",
                functions.migrate.as_deref().map(function_name),
            ),
            (
                "PruneFunctionName",
                functions.prune.as_deref().map(function_name),
            ),
            (
                "OperateFunctionName",
                functions.operate.as_deref().map(function_name),
            ),
            ("StreamName", mappings().find_map(stream_name)),
            ("DiscardedRecordsBucket", mappings().find_map(bucket_name)),
        ];
        if common.json {
            print::json(&BTreeMap::from(variables))?;
            return Ok(ExitCode::SUCCESS);
        }
        let has_stack = std::env::var(STACK_VARIABLE).is_ok_and(|name| !name.is_empty());
        let new_stack = common.stack.as_deref().filter(|_| has_stack);
        let new_stack = new_stack.map(|name| (STACK_VARIABLE, Some(name)));
        for (name, value) in variables.into_iter().chain(new_stack) {
            let value = shell_quote_if_needed(value.unwrap_or_default());
            println!("export {name}={value}");
        }
        Ok(ExitCode::SUCCESS)
    }
}

/// Reads the name from `stream/NAME`, which a consumer with enhanced fan-out extends.
fn stream_name(mapping: &ConsumerMapping) -> Option<&str> {
    let arn = Arn::parse(mapping.source()).filter(|arn| arn.service == "kinesis")?;
    arn.resource.split('/').nth(1)
}

fn bucket_name(mapping: &ConsumerMapping) -> Option<&str> {
    let on_failure = mapping.configuration.destination_config()?.on_failure()?;
    let arn = Arn::parse(on_failure.destination()?).filter(|arn| arn.service == "s3")?;
    Some(arn.resource)
}
