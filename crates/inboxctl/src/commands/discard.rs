//! `inboxctl discard`: deletes messages that can never succeed from the DLQ.

use super::dlq::{dry_run_of, print_in_full, read_dlq};
use super::redrive::run_until_done;
use crate::call::{Common, Error};
use crate::print::{self, escape_for_terminal, pluralize};
use crate::prompt::ask;
use crate::stack::{dead_letter_queue, queue_url};
use crate::{interrupt, unknown_calls};
use clap::Args;
use lambda_inbox_functions::redrive::{CauseKind, KeyStore};
use serde_json::json;
use std::collections::HashSet;
use std::process::ExitCode;

/// Delete messages that can never succeed from the DLQ
#[derive(Debug, Args)]
#[command(
    after_help = "The command shows why the messages failed, and asks before it deletes them. If it can't find one of them, it deletes nothing. A dry run of `inboxctl redrive` shows a MessageId for each cause, and all of them with --json.

A deleted message cannot be restored. Run `inboxctl explain MESSAGE_ID --show-body` first, to save its body and to see whether it has made a call, such as a charge, that you must record or undo.

You need sqs:GetQueueAttributes on the queue, sqs:DeleteMessage on the DLQ, and the permissions of a dry run of `inboxctl redrive`.

Example:
  inboxctl discard --stack payments 5fea7756-0ea4-451a-a703-a558b933e274"
)]
pub(crate) struct Discard {
    /// The SQS MessageIds of the messages
    #[arg(value_name = "MESSAGE_ID", required = true)]
    message_ids: Vec<String>,
    /// The queue whose DLQ has the messages, by name, URL or ARN
    #[arg(long, value_name = "QUEUE")]
    pub(crate) queue: String,
    /// The consumer that reads the queue
    #[arg(long, value_name = "NAME")]
    pub(crate) consumer: String,
    /// Skip the confirmation prompt
    #[arg(long)]
    yes: bool,
}

impl Discard {
    pub(crate) async fn run(self, common: &Common) -> Result<ExitCode, Error> {
        let no_dlq = format!("{} has no dead-letter queue", self.queue);
        let dlq = dead_letter_queue(&self.queue).await?.ok_or(no_dlq)?;
        let mut scan = dry_run_of(dlq, queue_url(&self.queue).await?, &self.consumer);
        let ids = HashSet::from_iter(self.message_ids.iter().cloned());
        let count = ids.len() as u64;
        scan.only = Some(ids);

        let mut causes = read_dlq(common, &scan).await?;
        causes.retain(|cause| cause.kind != CauseKind::Unread);
        let is_found = |id: &String| causes.iter().any(|cause| cause.message_ids.contains(id));
        if let Some(id) = self.message_ids.iter().find(|id| !is_found(id)) {
            return Err(format!(
                "nothing was deleted, because the MessageId {} was not found in the DLQ; it may be in \
                 flight, or behind ten messages of its group. `inboxctl redrive --dry-run --json` \
                 lists the ids",
                escape_for_terminal(id)
            )
            .into());
        }
        if !common.json {
            print_in_full(common, &causes);
        }
        unknown_calls::print_note(common, Some(&self.consumer)).await;
        let question = format!("Delete {} permanently?", pluralize(count, "message"));
        if !ask(&question, self.yes)? {
            return Ok(ExitCode::SUCCESS);
        }

        scan.dry_run = false;
        scan.discard = true;
        let interrupt = Some(interrupt::subscribe());
        let report = run_until_done(&scan, &KeyStore::Unavailable, &interrupt, drop).await?;
        let deleted = report.booked;
        if deleted < count {
            let reason = report.error.as_deref();
            let reason = reason.unwrap_or("the DLQ did not return the others");
            return Err(format!("{deleted} of {count} messages were deleted: {reason}").into());
        }
        match common.json {
            true => print::json(&json!({ "deleted": deleted }))?,
            false => println!("Deleted {}.", pluralize(deleted, "message")),
        }
        Ok(ExitCode::SUCCESS)
    }
}
