//! Checks for signs that the prune is not running: old keys and missing partitions.

use crate::call::has_retention;
use crate::doctor::finding::{Finding, Location, Severity};
use crate::doctor::report::Report;
use crate::doctor::rules::show;
use lambda_inbox_functions::examine::{DatabaseFacts, KeyAge};
use std::time::Duration;

/// How long a key may outlive its retention period without a warning. The prune function runs
/// hourly by default and must run at least daily, so this allows for one missed daily run.
const PRUNE_DELAY_SECONDS_MAX: f64 = 2.0 * 86_400.0;
/// Partitions must exist for at least this many days, including today. The prune creates them a
/// week ahead, so fewer days suggest that it has stopped running.
const PARTITION_DAYS_MIN: i64 = 3;
const RETENTION_NOT_CHECKED: &str = "whether old keys are pruned: pass the lambda-inbox-operate function as --function, or set \
                            LAMBDA_INBOX_RETENTION and LAMBDA_INBOX_RETENTION_PER_CONSUMER to the prune function's values";
const PRUNE_COMMAND: &str = "inboxctl prune --function NAME   # the lambda-inbox-prune function; \
    then check its schedule and log";

pub(super) fn missing_partitions(database: &DatabaseFacts) -> Option<Finding> {
    let days = database
        .partition_days
        .filter(|days| *days < PARTITION_DAYS_MIN)?;
    let severity = if days < 1 {
        Severity::Error
    } else {
        Severity::Warning
    };
    Some(Finding {
        severity,
        code: "partitions-missing",
        subject: format!("{}.inbox_by_time", database.schema),
        location: Location::default(),
        seen: match days {
            ..1 => "There is no partition for today.".to_owned(),
            1 => "There are partitions for today only.".to_owned(),
            _ => format!("There are partitions for {days} days, today included."),
        },
        why: "Without a partition for its day a message cannot be processed. The prune function creates partitions a week ahead, so it is probably not running."
            .to_owned(),
        fix: PRUNE_COMMAND.to_owned(),
    })
}

/// Reports the keys that have outlived their retention. `is_local` means that this process connected
/// to the database directly, so it knows the retention only if its own environment sets it.
pub(super) fn check_key_ages(database: &DatabaseFacts, is_local: bool) -> Report {
    let mut report = Report::default();
    let mut unpruned = database.oldest_keys.iter().filter_map(unpruned_keys);
    if !is_local || has_retention() {
        report.findings.extend(unpruned);
    } else if unpruned.next().is_some() {
        report.not_checked.push(RETENTION_NOT_CHECKED.to_owned());
    }
    report
}

fn unpruned_keys(age: &KeyAge) -> Option<Finding> {
    let KeyAge {
        consumer,
        oldest_seconds,
        kept_seconds,
    } = age;
    (*oldest_seconds > kept_seconds + PRUNE_DELAY_SECONDS_MAX).then(|| Finding {
        severity: Severity::Warning,
        code: "keys-not-pruned",
        subject: consumer.clone(),
        location: Location::default(),
        seen: format!(
            "The oldest key is {} old. Keys are kept for {}.",
            show(Duration::from_secs_f64(*oldest_seconds)),
            show(Duration::from_secs_f64(*kept_seconds))
        ),
        why: "The prune function is not running, or cannot keep up. The table grows indefinitely. \
              A key also stays while a record in `inboxctl parked list` refers to it."
            .to_owned(),
        fix: PRUNE_COMMAND.to_owned(),
    })
}
