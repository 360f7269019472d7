//! The advice that `inboxctl parked list` prints below its table.

use crate::print::format_time;
use lambda_inbox_functions::parked::{ParkedAnswer, ParkedRecord};
use std::collections::BTreeMap;

/// Explains how to invoke the consumer manually. Without a manual invocation, records that are
/// waiting for a retry (`stored` or `due`) run only after the next batch arrives.
pub(super) const INVOKE_HINT: &str = r#"If no batch arrives, invoke the consumer:
  echo '{"lambdaInbox": "parked"}' >parked.json
  aws lambda invoke --function-name CONSUMER_FUNCTION --cli-read-timeout 0 --payload fileb://parked.json /dev/stdout
If the consumer has several sources, always specify one in the payload, as in "source": "kinesis:orders".
"#;

const BAD_RELEASE_HINT: &str = "This may be a bad release or a database problem. Pause the mapping \
    first, so that later records do not overtake a parked one. Then follow \
    docs/guide/other-sources.md#after-a-bad-release to recover in the correct order.\n";

/// How many records must fail for the same reason, or how often one record must fail, to suggest
/// that the consumer itself is broken.
const SUSPICIOUS_COUNT: u32 = 3;

/// Returns warnings about consumers that seem to be broken, and the next step for each status in
/// the list.
pub(super) fn next_steps(answer: &ParkedAnswer) -> String {
    let mut text = String::new();
    for records in answer.records.chunk_by(|a, b| a.consumer == b.consumer) {
        text.extend(stall_warning(answer, records));
        text.extend(common_reason_warning(records));
    }
    if !text.is_empty() {
        text = format!("\n{text}{BAD_RELEASE_HINT}");
    }
    text.push('\n');
    let has_status = |status: &str| answer.counts.iter().any(|count| count.status == status);
    if has_status("parked") {
        text += "Parked records need manual action: run `inboxctl parked retry --consumer NAME \
            --all`, or `inboxctl parked drop ID`.\n";
    }
    if has_status("failing") || has_status("stored") {
        text += "Failing and stored records block their groups until you fix the cause. If a \
            record itself is invalid, run `inboxctl parked skip ID`.\n";
    }
    if answer.records.iter().any(|record| record.is_abandoned) {
        text += "Some failing records have not arrived for over an hour. Check that the mapping is enabled. If their source has discarded them, \
                 retry or drop them by ID.\n";
    }
    if has_status("stored") || has_status("due") {
        text += "Stored and due records run after the next successful batch from their source. ";
        text += INVOKE_HINT;
    }
    text
}

/// Returns a warning if one of a consumer's records keeps failing, and the consumer has committed
/// nothing since that record first failed.
fn stall_warning(answer: &ParkedAnswer, records: &[ParkedRecord]) -> Option<String> {
    let consumer = &records.first()?.consumer;
    let committed_at = answer.last_commits.get(consumer)?.as_ref();
    let stuck = records.iter().find(|record| {
        let still_fails =
            matches!(record.status.as_str(), "failing" | "stored") && !record.is_abandoned;
        still_fails
            && record.failures >= SUSPICIOUS_COUNT
            && committed_at < Some(&record.first_failed_at)
    })?;
    let since = format_time(committed_at.unwrap_or(&stuck.first_failed_at));
    Some(format!(
        "{consumer} keeps failing, and has committed nothing since {since}.\n"
    ))
}

/// Returns a warning if several of a consumer's records have failed for the same reason. Words that
/// contain digits are ignored in the comparison, because they are usually ids.
fn common_reason_warning(records: &[ParkedRecord]) -> Option<String> {
    let mut by_reason = BTreeMap::new();
    let is_unresolved = |record: &&ParkedRecord| {
        record.failures > 0 && !matches!(record.status.as_str(), "due" | "running")
    };
    for record in records.iter().filter(is_unresolved) {
        let words = record.reason.split(' ');
        let words = Vec::from_iter(words.filter(|word| !word.contains(char::is_numeric)));
        by_reason.entry(words).or_insert((0_u32, record)).0 += 1;
    }
    let (count, first) = by_reason.into_values().max_by_key(|(count, _)| *count)?;
    let consumer = &first.consumer;
    let reason = &first.reason;
    (count >= SUSPICIOUS_COUNT).then(|| {
        format!(
            "{count} of the listed records of {consumer} failed for a similar reason: {reason}\n"
        )
    })
}
