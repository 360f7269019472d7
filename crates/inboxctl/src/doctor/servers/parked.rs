//! Checks the `inbox_parked` table for failed stream or broker records that need an operator or
//! have waited unusually long.
//!
//! A record's status says who retries it. Its source redelivers a `failing` record, and the inbox
//! itself retries a `stored` one. A `parked` record waits for an operator, who can make it `due`
//! for a retry.

use crate::call::Common;
use crate::doctor::finding::{Finding, Location, Severity};
use crate::doctor::report::Report;
use crate::print::{escape_for_terminal, format_count, format_time};
use lambda_inbox_functions::parked::{ParkedCommand, ParkedCount, ParkedSummaryRequest};
use std::time::Duration;

/// Records with any status other than `parked` are reported after waiting this long. The threshold
/// is well above the five minutes after which the inbox parks a failing record by default, provided
/// that other records succeed.
const LONG_WAIT_THRESHOLD: Duration = Duration::from_secs(900);

pub(super) async fn check(common: &Common) -> Report {
    let mut report = Report::default();
    match common
        .call(&ParkedCommand::Glance(ParkedSummaryRequest::default()))
        .await
    {
        Ok(response) => {
            let findings = response
                .counts
                .iter()
                .filter_map(|records| waiting_records(records, &response.now));
            report.findings.extend(findings);
        }
        Err(_) => {
            let line = "parked and failing records: their table cannot be read; inboxctl parked list shows why";
            report.not_checked.push(line.to_owned());
        }
    }
    report
}

/// Reports records that are parked or have waited too long. `records` covers one consumer and one
/// status. The table does not store when a status changed, so the wait is measured from when the
/// row was inserted, which is usually the record's first failure.
fn waiting_records(records: &ParkedCount, now: &str) -> Option<Finding> {
    let parse_time = |text| humantime::parse_rfc3339(text).ok();
    let (code, why, fix) = match records.status.as_str() {
        "parked" => (
            "records-parked",
            "They have not been processed, and their source will not redeliver them.",
            "inboxctl parked list   # then retry or drop them",
        ),
        _ if parse_time(now)? < parse_time(&records.oldest_at)? + LONG_WAIT_THRESHOLD => {
            return None;
        }
        "failing" => (
            "records-failing-for-long",
            "These records block their shard, partition or queue, as happens after a bad release. \
             If they have not failed recently, the mapping has stopped or has discarded them.",
            "inboxctl parked list      # shows why they fail; fix that, or roll back the release\n\
             inboxctl parked skip ID   # parks a record that causes the failure, or that its \
             source has discarded",
        ),
        // Treat `running` like `stored`, because a stored record whose handler hangs has the status
        // `running` most of the time.
        "stored" | "running" => (
            "records-stored-for-long",
            "The source will not redeliver these records, and they block later records in their \
             groups. They are retried after the consumer's batches, so either they still fail or \
             no batches are arriving.",
            "inboxctl parked list      # shows why they fail; fix that, and check that the mapping is enabled\n\
             inboxctl parked skip ID   # parks a record that causes the failure, so that its group can continue",
        ),
        "due" => (
            "records-due-for-long",
            "They were queued for a retry but have not run yet, because retries run only after this consumer receives a batch.",
            "If you just requested the retry, wait. Otherwise check that the mapping is enabled \
             and gets records, and that the consumer still has this name.",
        ),
        _ => return None,
    };
    Some(Finding {
        severity: Severity::Warning,
        code,
        subject: escape_for_terminal(&records.consumer),
        location: Location::default(),
        seen: format!(
            "Records that are {}: {}. The oldest has waited since {}.",
            records.status,
            format_count(records.count),
            format_time(&records.oldest_at)
        ),
        why: why.to_owned(),
        fix: fix.to_owned(),
    })
}
