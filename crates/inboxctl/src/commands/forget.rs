//! `inboxctl forget`: deletes a message's key, so that the message can be processed again.

use crate::call::{Common, EXIT_FAILURE, Error};
use crate::dynamodb::{DynamoDbKeys, EXACT_KEY_HINT};
use crate::print::{self, format_time, shell_quote_if_needed};
use crate::prompt::ask;
use lambda_inbox_functions::inspect::Forget;
use std::process::ExitCode;

pub(crate) const HELP: &str = "Use this only if a message must be processed again: undo its effect, forget the key, and then redrive the message from the DLQ or have the producer send the message again. If a message was processed twice, undo one effect and keep the key, so that further duplicates are skipped.

If the handler publishes messages, first read docs/guide/repairs.md#reprocess-a-message, or the next consumer may process them twice. The results of `once` are kept.

For an inbox on DynamoDB, pass --stack or set LAMBDA_INBOX_DYNAMODB_TABLE. Pass --source if the key is not the MessageId.

Example:
  inboxctl forget --stack payments order-7";

pub(crate) async fn run(common: &Common, command: Forget, yes: bool) -> Result<ExitCode, Error> {
    let dynamodb = DynamoDbKeys::from_env(common).await?;
    let forget = async |command: &Forget| match &dynamodb {
        Some(keys) => keys.forget(command).await,
        None => common.call(command).await,
    };
    // A dry run first finds the key, so that the prompt can show when it was processed.
    let mut preview = command.clone();
    preview.dry_run = true;
    let mut answer = forget(&preview).await?;
    let mut sources: Vec<_> = answer.keys.iter().map(|key| &key.source).collect();
    sources.sort_unstable();
    sources.dedup();
    if let [first, second, ..] = sources[..] {
        let first = shell_quote_if_needed(first);
        let second = shell_quote_if_needed(second);
        let options = format!("--source {first}, or --source {second}");
        return Err(format!("several messages have this key: pass {options}").into());
    }
    let Some(key) = answer.keys.first() else {
        let searched_since = answer.searched_back_to.as_deref();
        let searched_since = searched_since.map(|since| format!(" since {}", format_time(since)));
        let hint = dynamodb.as_ref().map(|_| format!(". {EXACT_KEY_HINT}"));
        let message = format!(
            "{} has no key {}{}",
            command.consumer,
            command.key,
            searched_since.or(hint).unwrap_or_default()
        );
        return Err(message.into());
    };
    let processed_at = format_time(&key.processed_at);
    let description = format!(
        "{} processed {} at {processed_at}",
        key.consumer, key.message_id
    );
    let question = format!(
        "{description}. If the message is redelivered, it will be processed again. Forget it?"
    );
    if !command.dry_run {
        if !ask(&question, yes)? {
            return Ok(ExitCode::SUCCESS);
        }
        answer = forget(&command).await?;
    }
    let has_key_changed = !command.dry_run && answer.deleted == 0;
    if common.json {
        print::json(&answer)?;
    } else if command.dry_run {
        println!("The key would be deleted: {description}.");
    } else if !has_key_changed {
        println!("The key was deleted.");
    }
    if has_key_changed {
        eprintln!("The key changed while the command was running. Nothing was deleted.");
        return Ok(ExitCode::from(EXIT_FAILURE));
    }
    Ok(ExitCode::SUCCESS)
}
