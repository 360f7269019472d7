//! `inboxctl release`: lets the messages that block FIFO groups move to the DLQ.
//!
//! Only SQS can move a message there, so the command lowers the queue's `maxReceiveCount` until
//! each blocked message has been due for another delivery.

use super::causes::{print_gaps, read_causes};
use super::dlq::{can_read_log, dry_run_of, print_in_full, read_dlq};
use crate::call::{Common, Error, region};
use crate::interrupt::{self, EXIT_INTERRUPTED};
use crate::print::{self, shell_quote_if_needed};
use crate::progress::Progress;
use crate::prompt::ask;
use crate::unknown_calls;
use clap::Args;
use lambda_inbox::sqs::{BACKOFF_RECEIVES_FIFO, Queue, text};
use lambda_inbox_connect::facts::RETENTION_MAX;
use lambda_inbox_functions::duration::show;
use lambda_inbox_functions::redrive::{Cause, CauseKind, CausesRequest};
use serde_json::json;
use std::collections::HashSet;
use std::process::ExitCode;
use std::time::Duration;
use tokio::sync::watch::Receiver;

/// From this receive on, a FIFO message has no backoff, so it is due after one visibility timeout.
const LOWERED_COUNT: u32 = BACKOFF_RECEIVES_FIFO;

/// How long a change can take to reach all of SQS. Source: SQS API Reference, `SetQueueAttributes`.
const PROPAGATION: Duration = Duration::from_secs(60);

const NOT_LISTED: &str = "A group whose message crashes the process or meets an outage isn't listed, but is released too. \
    With a batch size above 1, the messages behind a failed one can move with it.";

/// Let the messages that block FIFO groups move to the DLQ
#[derive(Debug, Args)]
#[command(
    after_help = "Use this command only for a message that can never succeed, because its group then continues without it. It releases every message that has been received 22 times, so fix any other cause first, and leave the mapping enabled.

Before it asks, it lists the groups whose messages have failed that often within 14 days, and are neither processed nor in the DLQ. A message that you have deleted is still listed, so check the time of its last failure.

It lowers the queue's maxReceiveCount to 22 for one visibility timeout and a minute, restores the count even if it is interrupted, and lists what has moved. It first prints the command that restores the count, in case the process is killed. `inboxctl doctor` also reports a low count.

You need sqs:GetQueueAttributes and sqs:SetQueueAttributes on the queue, and the permissions of a dry run of `inboxctl redrive`.

Examples:
  inboxctl release --stack payments
  inboxctl release --queue payments.fifo --consumer payments"
)]
pub(crate) struct Release {
    /// The FIFO queue, by name, URL or ARN
    #[arg(long, value_name = "QUEUE")]
    pub(crate) queue: String,
    /// The consumer that reads the queue
    #[arg(long, value_name = "NAME")]
    pub(crate) consumer: String,
    /// Skip the confirmation prompt
    #[arg(long)]
    yes: bool,
}

impl Release {
    pub(crate) async fn run(self, common: &Common) -> Result<ExitCode, Error> {
        let name = &self.queue;
        let region = region(name).await?;
        let queue = Queue::find(name, &region).await;
        let queue = queue.map_err(|error| format!("the queue {name}: {}", text(&error)))?;
        let attributes = queue.attributes().await;
        let attributes = attributes.map_err(|error| format!("{name}: {}", text(&error)))?;
        let policy = attributes.dead_letter_queue.zip(attributes.receives_max);
        let Some((dlq, receives)) = policy.filter(|_| queue.is_fifo()) else {
            return Err(format!("{name} is not a FIFO queue with a dead-letter queue").into());
        };
        if receives <= LOWERED_COUNT {
            return Err(format!(
                "maxReceiveCount is already {receives}, so failing messages move to the DLQ by \
                 themselves; if an earlier `inboxctl release` was killed, run the command that it printed, \
                 or `inboxctl doctor`"
            )
            .into());
        }
        let visibility = attributes.visibility_timeout.unwrap_or_default();
        let wait = visibility + PROPAGATION;

        let mut scan = dry_run_of(dlq.arn(), queue.url.clone(), &self.consumer);
        let earlier = read_dlq(common, &scan).await?;
        let unread_earlier = earlier.iter().find(|cause| is_unread(cause));
        let unread_earlier = unread_earlier.map_or(0, |cause| cause.count);
        scan.skip = HashSet::from_iter(earlier.into_iter().flat_map(|cause| cause.message_ids));
        self.print_preview(common, visibility, &scan.skip).await?;
        unknown_calls::print_note(common, Some(&self.consumer)).await;
        let question = format!("Release them? This takes {}.", show(wait));
        if !ask(&question, self.yes)? {
            return Ok(ExitCode::SUCCESS);
        }

        let mut interrupt = interrupt::subscribe();
        let policy = |count| json!({ "deadLetterTargetArn": dlq.arn(), "maxReceiveCount": count });
        let (lowered, original) = (
            policy(LOWERED_COUNT).to_string(),
            policy(receives).to_string(),
        );
        if !lower_temporarily(wait, &queue, &region, &lowered, &original, &mut interrupt).await? {
            eprintln!("maxReceiveCount is {receives} again. Some messages may have moved already.");
            return Ok(EXIT_INTERRUPTED.into());
        }
        eprintln!("maxReceiveCount is {receives} again.");
        let mut moved = read_dlq(common, &scan).await?;
        for cause in moved.iter_mut().filter(|cause| is_unread(cause)) {
            cause.count = cause.count.saturating_sub(unread_earlier);
        }
        moved.retain(|cause| cause.count > 0);
        self.print_moved(common, &moved)?;
        Ok(ExitCode::SUCCESS)
    }

    async fn print_preview(
        &self,
        common: &Common,
        visibility: Duration,
        in_dlq: &HashSet<String>,
    ) -> Result<(), Error> {
        if common.json {
            return Ok(());
        }
        if can_read_log(common) {
            let request = CausesRequest {
                consumer: Some(self.consumer.clone()),
                // A message's last failure can be this old, because the mapping may have been paused.
                since: show(RETENTION_MAX),
                min_fifo_receive_count: Some(min_receives_to_move(visibility).cast_signed()),
                skip: in_dlq.clone(),
            };
            let blocked = read_causes(common, &request).await?;
            if !blocked.causes.is_empty() {
                println!("These groups will continue without their failed messages:");
                print_in_full(common, &blocked.causes);
            } else if !blocked.is_truncated {
                println!(
                    "No message in the failure log, apart from those in the DLQ, has had \
                     {LOWERED_COUNT} receives yet, which take at least {}.",
                    show(visibility * LOWERED_COUNT)
                );
            }
            print_gaps(&blocked);
        } else {
            println!("The groups cannot be listed without an operate function or a database.");
        }
        println!("{NOT_LISTED}");
        Ok(())
    }

    fn print_moved(&self, common: &Common, causes: &[Cause]) -> Result<(), Error> {
        if common.json {
            return Ok(print::json(&json!({ "moved": causes }))?);
        }
        if causes.is_empty() {
            println!(
                "No new message was found in the DLQ. A message moves only if it has had \
                 {LOWERED_COUNT} receives, and the mapping is enabled."
            );
            return Ok(());
        }
        println!("Moved to the DLQ:");
        print_in_full(common, causes);
        let [consumer, queue] =
            [&self.consumer, &self.queue].map(|name| shell_quote_if_needed(name));
        let discard = common.with_function("inboxctl discard");
        println!(
            "Their groups continue without them, so correct those groups' data. Redrive any message \
             whose cause you have fixed. One that can never succeed would block its group again, so \
             delete it:\n  {discard} --consumer {consumer} --queue {queue} MESSAGE_ID"
        );
        Ok(())
    }
}

/// Returns how many receives a message must have had so far to reach the lowered count in time. It
/// is received twice more, and more often if the visibility timeout is short, because both changes
/// of the count take time to propagate.
fn min_receives_to_move(visibility: Duration) -> u32 {
    let further = 2 + 2 * PROPAGATION.as_secs() / visibility.as_secs().max(1);
    LOWERED_COUNT.saturating_sub(further.try_into().unwrap_or(u32::MAX))
}

/// Applies the `lowered` redrive policy for the time `wait`, and then restores the `original`.
/// Returns `false` if the wait was interrupted.
async fn lower_temporarily(
    wait: Duration,
    queue: &Queue,
    region: &str,
    lowered: &str,
    original: &str,
    interrupt: &mut Receiver<bool>,
) -> Result<bool, Error> {
    let terminated = interrupt::termination()?;
    let attributes = json!({ "RedrivePolicy": original }).to_string();
    let [region, url, attributes] = [region, &queue.url, &attributes].map(shell_quote_if_needed);
    let restore = format!(
        "aws sqs set-queue-attributes --region {region} --queue-url {url} --attributes {attributes}"
    );
    eprintln!(
        "Lowering maxReceiveCount to {LOWERED_COUNT}. If this process is killed, restore it with:\n{restore}"
    );
    // Restore the policy even if this request fails, because SQS may still have applied it.
    let change = queue.set_redrive_policy(lowered).await;
    let progress = Progress::new("waiting for the blocked messages to move");
    let is_complete = change.is_ok()
        && tokio::select! {
            () = tokio::time::sleep(wait) => true,
            _ = interrupt.wait_for(|is_interrupted| *is_interrupted) => false,
            () = terminated => false,
        };
    drop(progress);
    let restored = queue.set_redrive_policy(original).await;
    match (change, restored) {
        (Ok(()), Ok(())) => Ok(is_complete),
        (Err(error), Ok(())) => {
            Err(format!("maxReceiveCount could not be lowered: {error}").into())
        }
        (Err(error), _) | (_, Err(error)) => Err(format!(
            "maxReceiveCount could not be set ({error}). If it is {LOWERED_COUNT}, FIFO groups \
             continue without their failing messages until you run:\n{restore}"
        )
        .into()),
    }
}

fn is_unread(cause: &Cause) -> bool {
    cause.kind == CauseKind::Unread
}
