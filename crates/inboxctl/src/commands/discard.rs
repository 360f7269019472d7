//! `inboxctl discard`: deletes messages that can never succeed from the DLQ.

use super::dlq::{dry_run_of, print_in_full, read_dlq};
use super::redrive::run_until_done;
use crate::call::{Common, Error};
use crate::print::{self, escape_for_terminal, pluralize};
use crate::prompt::ask;
use crate::stack::{dead_letter_queue, queue_url};
use crate::{interrupt, unknown_calls};
use clap::Args;
use lambda_inbox::address::name_of;
use lambda_inbox_functions::redrive::{Cause, CauseKind, KeyStore};
use serde_json::json;
use std::collections::HashSet;
use std::process::ExitCode;

const MAY_HAVE_CALLED: &str = "warning: a message without a logged failure may have made a call, \
    such as a charge, that `inboxctl explain MESSAGE_ID` does not show. If your key comes from the \
    body or an attribute, first run that command with the key";

/// Delete messages that can never succeed from the DLQ
#[derive(Debug, Args)]
#[command(
    after_help = "The command shows why the messages failed, and asks before it deletes them. If it can't find one of them, it deletes nothing. To list the MessageIds in the DLQ, run `inboxctl redrive --dry-run --json`.

A deleted message cannot be restored. First run `inboxctl explain MESSAGE_ID --show-body` with the same --stack or --queue, to save its body and to see whether it has made a call, such as a charge, that you must record or undo. If that shows no failure, also run `inboxctl explain` with the key from the body.

You need sqs:GetQueueAttributes on the queue, and the permissions on the DLQ that `inboxctl redrive --help` lists.

Example:
  inboxctl discard --stack payments 5fea7756-0ea4-451a-a703-a558b933e274"
)]
pub(crate) struct Discard {
    /// The SQS MessageIds of the messages
    #[arg(value_name = "MESSAGE_ID", required = true)]
    message_ids: Vec<String>,
    /// The queue that the consumer reads, and not its DLQ, by name, URL or ARN
    #[arg(long, value_name = "QUEUE")]
    pub(crate) queue: String,
    /// The consumer that reads the queue, whose failure log shows why the messages failed
    #[arg(long, value_name = "NAME")]
    pub(crate) consumer: String,
    /// Skip the confirmation prompt
    #[arg(long)]
    yes: bool,
}

impl Discard {
    pub(crate) async fn run(self, common: &Common) -> Result<ExitCode, Error> {
        let queue = &self.queue;
        let no_dlq =
            format!("{queue} has no dead-letter queue: pass the queue that the consumer reads");
        let dlq = dead_letter_queue(queue).await?.ok_or(no_dlq)?;
        let mut scan = dry_run_of(dlq, queue_url(queue).await?, &self.consumer);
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
        if causes.iter().any(has_no_known_failure) {
            eprintln!("{}", common.with_function(MAY_HAVE_CALLED));
        }
        let messages = pluralize(count, "message");
        let question = format!(
            "Delete {messages} permanently from {}?",
            name_of(&scan.from)
        );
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

/// Only the failure log links a MessageId to the key that a message's calls are stored under.
fn has_no_known_failure(cause: &Cause) -> bool {
    matches!(
        cause.kind,
        CauseKind::NoRecordedFailure | CauseKind::NotLookedUp
    )
}
