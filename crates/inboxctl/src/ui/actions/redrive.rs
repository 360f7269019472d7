//! Redrives DLQ messages for the page, and describes the result.

use crate::call::Error;
use crate::commands::redrive;
use crate::print::pluralize;
use crate::ui::{App, advice, aws, value_for};
use lambda_inbox_functions::redrive::{Redrive, Redriven};
use std::collections::{BTreeSet, HashSet};

/// Returns the error message for a consumer that has a FIFO queue but no `--key` option.
pub(in crate::ui) fn missing_key_message(consumer: &str) -> String {
    format!(
        "messages can be redriven to a FIFO queue only if the page is started with --key {consumer}=KEY; \
         KEY is what the consumer uses as its \
         key: message-id, deduplication-id, or other if it is in the body or an attribute"
    )
}

/// Redrives a consumer's DLQ messages. Returns the report and sentences that describe it, or fails
/// if `inboxctl redrive` would.
pub(super) async fn run_redrive(
    app: &App,
    consumer: &str,
    only: &Option<HashSet<String>>,
    dry_run: bool,
) -> Result<(Redriven, Vec<String>), Error> {
    let (to, from) = aws::ConsumerQueues::find(app, consumer)
        .await?
        .into_readable()?;
    let name = to.name().to_owned();
    let key = value_for(&app.options.key, consumer).copied();
    if key.is_none() && to.is_fifo() {
        return Err(missing_key_message(consumer).into());
    }
    if only.is_some() && to.is_fifo() {
        return Err(
            "on a FIFO queue, single messages would overtake others in their group: redrive all, \
             or use `inboxctl redrive`"
                .into(),
        );
    }
    let command = Redrive {
        from: from.url,
        to: to.url,
        consumer: consumer.to_owned(),
        key,
        dry_run,
        only: only.clone(),
        ..Redrive::default()
    };
    let keys = redrive::postgres(&app.common);
    let _guard = app.dlq_lock.lock().await;
    let report = redrive::run_until_done(&command, &keys, &None, drop).await?;
    let facts = describe_redrive(&command, &report, &name);
    if redrive::has_failed(&command, &report) {
        let error = report.error.as_deref().unwrap_or("it did not complete");
        return Err(format!("{error}. {}", facts.join(" ")).into());
    }
    let facts = facts.iter().map(|fact| advice::for_page(&app.common, fact));
    Ok((report, facts.collect()))
}

fn describe_redrive(command: &Redrive, report: &Redriven, to: &str) -> Vec<String> {
    let consumer = &command.consumer;
    let (sent_label, deleted_label) = match report.dry_run {
        true => ("will be sent back", "will be deleted instead"),
        false => ("sent back", "deleted instead"),
    };
    let mut facts = vec![format!(
        "{} {sent_label} to {to}.",
        pluralize(report.sent, "message")
    )];
    // `booked` counts the messages that the redrive recognizes as already processed. It cannot
    // recognize any if the key is in the body, so omit a count of zero, which would wrongly suggest
    // that there are no duplicates.
    if report.booked > 0 {
        let processed = pluralize(report.booked, "message");
        facts.push(format!(
            "{processed} {deleted_label}, because the consumer {consumer} has already processed the same key."
        ));
    }
    if let Some(missing) = describe_missing(command, report) {
        if report.sent + report.booked == 0 {
            facts.clear();
        }
        facts.push(missing);
    }
    if report.left > 0 {
        facts.push(format!(
            "{} will stay in the dead-letter queue.",
            pluralize(report.left, "message")
        ));
    }
    let mut reasons = BTreeSet::from_iter(report.reasons.values());
    reasons.retain(|reason| Some(*reason) != report.error.as_ref());
    // The command's own reason tells the user to check --to, which the page has chosen correctly.
    facts.extend(reasons.iter().map(|reason| match reason.contains("--to") {
        true => "Messages from other queues that share this DLQ are not sent back.".to_owned(),
        false => format!("A message stays in the DLQ because {reason}."),
    }));
    let groups = BTreeSet::from_iter(report.causes.iter().flat_map(|cause| cause.groups.keys()));
    if !groups.is_empty() {
        let groups = redrive::abbreviate(groups.into_iter().cloned().collect(), 10);
        facts.push(format!("Groups: {groups}. {}", redrive::OVERTAKEN));
    }
    if report.dry_run && report.finished && report.unseen > 0 {
        facts.push(format!(
            "About {} more will follow. SQS does not return them until these have been moved.",
            report.unseen
        ));
    } else if report.unseen > 0 || !report.finished {
        facts.push(
            "Not all messages could be read, perhaps because another redrive or search is hiding \
             them. Try again in five minutes."
                .to_owned(),
        );
    }
    facts
}

/// Explains why a redrive that has read the whole DLQ found nothing, or less than was selected.
fn describe_missing(command: &Redrive, report: &Redriven) -> Option<String> {
    if !report.finished || report.unseen > 0 || report.error.is_some() {
        return None;
    }
    let found = report.sent + report.booked + report.reasons.len() as u64;
    let what = match command.only.as_ref().map(|only| only.len() as u64) {
        None if found == 0 => "The DLQ is empty".to_owned(),
        Some(selected) if selected > found => format!(
            "The DLQ no longer has {}",
            pluralize(selected - found, "selected message")
        ),
        None | Some(_) => return None,
    };
    Some(format!(
        "{what}. Since this page was loaded, another redrive has run, or messages were deleted or have expired."
    ))
}
