//! Formats parked records and their counts as text. A record is *parked* if the inbox has set it
//! aside until an operator retries or drops it.

use crate::print::{escape_for_terminal, format_count, format_time, table};
use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use lambda_inbox_functions::parked::{ParkedAnswer, ParkedCount, ParkedRecord};
use serde_json::Value;

/// In the list, failure reasons are truncated to this many characters.
const REASON_CHARS_MAX: usize = 100;

pub(super) fn format_list(answer: &ParkedAnswer) -> String {
    let header = [
        "ID",
        "CONSUMER",
        "STATUS",
        "SINCE",
        "SOURCE",
        "MESSAGE ID",
        "REASON",
    ];
    let mut rows = vec![header.map(str::to_owned)];
    rows.extend(answer.records.iter().map(|record| {
        let mut reason: String = record.reason.chars().take(REASON_CHARS_MAX).collect();
        if reason.len() < record.reason.len() {
            reason += "...";
        }
        [
            record.id.clone(),
            record.consumer.clone(),
            record.status.clone(),
            format_time(&record.first_failed_at),
            record.source.clone(),
            record.message_id.as_deref().unwrap_or("-").to_owned(),
            reason,
        ]
    }));
    let more = truncation_note(answer, "raise --limit, or pass --consumer");
    format!("{}{more}\n{}", table(&rows), format_counts(&answer.counts))
}

/// Returns a line that says how to see more records, or an empty string if the list is complete.
pub(super) fn truncation_note(answer: &ParkedAnswer, fix: &str) -> String {
    match answer.has_more {
        true => format!("There are more: {fix}.\n"),
        false => String::new(),
    }
}

/// Formats the counts, with one line for each consumer and status.
pub(crate) fn format_counts(counts: &[ParkedCount]) -> String {
    let line = |entry: &ParkedCount| {
        let number = format_count(entry.count);
        let since = format_time(&entry.oldest_at);
        let consumer = escape_for_terminal(&entry.consumer);
        let status = escape_for_terminal(&entry.status);
        let meaning = match entry.status.as_str() {
            "stored" => " (they will be tried again by the consumer, and block their groups)",
            _ => "",
        };
        format!("{number:>7}  {status} in {consumer}, the oldest since {since}{meaning}\n")
    };
    counts.iter().map(line).collect()
}

/// Describes a record's status and what happens next. The text completes a sentence that begins
/// with "The record".
pub(crate) fn describe_status(record: &ParkedRecord) -> &'static str {
    match record.status.as_str() {
        "failing" if record.is_abandoned => {
            "was failing, and has not arrived for over an hour: check that the mapping is enabled; \
             if its source has discarded it, run `inboxctl parked retry` or `drop` with its ID"
        }
        "failing" => {
            "is failing: it is waiting to be redelivered, and will be parked or stored if it keeps \
             failing"
        }
        "stored" => {
            "is stored: it blocks its group, and will be tried again by the consumer after later \
             batches from its source"
        }
        "due" => "is due: it will be retried after the next batch from its source",
        "running" => "is being retried",
        _ => "is parked: its group continues without it; run `inboxctl parked retry` or `drop`",
    }
}

/// Formats one record for `show`, including its headers and body if they were requested.
pub(super) fn format_details(record: &ParkedRecord) -> String {
    let first = format_time(&record.first_failed_at);
    let last = format_time(&record.last_failed_at);
    let failures = format!("{}, from {first} to {last}", record.failures);
    let fields = [
        ("consumer", Some(&record.consumer)),
        ("source", Some(&record.source)),
        ("message id", record.message_id.as_ref()),
        ("key", record.key.as_ref()),
        ("group", record.group_id.as_ref()),
        ("failures", Some(&failures)),
        ("reason", Some(&record.reason)),
    ];
    let row = |(name, value): (&str, Option<&String>)| Some([name.to_owned(), value?.clone()]);
    let mut rows: Vec<_> = fields.into_iter().filter_map(row).collect();
    let mut body = String::new();
    if let Some(payload) = &record.record {
        for (name, value) in payload["headers"].as_object().into_iter().flatten() {
            let header = format!("{name}: {}", decode_base64(value));
            rows.push(["header".to_owned(), escape_for_terminal(&header)]);
        }
        let text = decode_base64(&payload["data"]);
        body = text
            .lines()
            .map(|line| escape_for_terminal(line) + "\n")
            .collect();
        body.insert(0, '\n');
    }
    format!(
        "The record {} {}.\n{}{body}",
        record.id,
        describe_status(record),
        table(&rows)
    )
}

/// Decodes a body or header value from base64. If the result is not UTF-8, the base64 is shown
/// instead.
pub(crate) fn decode_base64(value: &Value) -> String {
    let Some(base64) = value.as_str() else {
        return "(no body)".to_owned();
    };
    let text = STANDARD.decode(base64).ok().map(String::from_utf8);
    let text = text.and_then(Result::ok);
    text.unwrap_or_else(|| format!("(binary, shown as base64) {base64}"))
}
