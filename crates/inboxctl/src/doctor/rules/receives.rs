//! Rules for a queue's visibility timeout and `maxReceiveCount`, which together determine how long
//! a message is retried.

use super::fix::{REDRIVE, RETENTION, VISIBILITY_TIMEOUT, redrive_policy};
use super::{Finding, Mapping, Severity, show};
use crate::doctor::model::fix_target::FixTarget;
use crate::doctor::model::parts::Redrive;
use crate::doctor::model::setting::Setting;
use lambda_inbox::sqs::BACKOFF_RECEIVES_FIFO;
use lambda_inbox_connect::facts::{
    RECEIVES_ADVISED, RECEIVES_MAX, RETENTION_MAX, TIMEOUTS_ADVISED, VISIBILITY_MAX,
};
use lambda_inbox_connect::table::POISON_RETRY_S;
use std::time::Duration;

/// Messages should survive an outage this long without moving to the DLQ.
const OUTAGE_TO_SURVIVE: Duration = Duration::from_secs(3600);
/// The `maxReceiveCount` that a fix proposes. With fewer receives, one slow message can take healthy
/// ones along to the DLQ, and more would waste attempts on messages that can never succeed.
pub(super) const RECEIVES_PROPOSED: u64 = 22;
/// The visibility timeout to propose if the receives would be used up too soon.
const LONG_VISIBILITY_TIMEOUT: Duration = Duration::from_secs(300);

/// A failing message should hold its FIFO group for at least this long.
const HOLD_MIN: Duration = Duration::from_secs(86_400);
/// The hold that a fix proposes, which covers a long weekend.
const HOLD_PROPOSED: Duration = Duration::from_secs(100 * 3600);

/// Reports a visibility timeout that is shorter than the longest possible invocation, or shorter
/// than AWS recommends.
pub(super) fn short_visibility_timeout(mapping: &Mapping) -> Option<Finding> {
    let visibility = mapping.queue.visibility_timeout?;
    let timeout = mapping.function.timeout?;
    // Treat an unknown batching window as zero. If the visibility timeout is too short even then,
    // it is too short for any window.
    let window = mapping.batching_window.unwrap_or_default();
    let or_more = mapping.batching_window.map_or(" or more", |_| "");
    let advised = advised_visibility_timeout(mapping)?;
    let (severity, code, why) = if visibility < timeout + window {
        (
            Severity::Error,
            "visibility-too-short",
            "SQS redelivers a message while the function is still processing it, and its receives are \
             used up. Lambda refuses to create such a mapping, but does not check later changes.",
        )
    } else if visibility < advised {
        (
            Severity::Warning,
            "visibility-short",
            "If the function is throttled, the visibility timeout can expire and SQS redelivers the \
             message. AWS recommends six times the function's timeout plus the batching window.",
        )
    } else {
        return None;
    };
    // If `too_few_receives` also has a finding, both must propose the same visibility timeout.
    let proposed = too_few_receives(mapping)
        .and(propose_settings(mapping))
        .map_or(advised, |(visibility, _)| visibility);
    Some(Finding {
        severity,
        code,
        subject: mapping.subject(),
        location: mapping.queue.declaration.locate("VisibilityTimeout"),
        seen: format!(
            "The queue's visibility timeout is {} s. The function's timeout is {} s, and the batching window {} s{or_more}.",
            visibility.as_secs(),
            timeout.as_secs(),
            window.as_secs()
        ),
        why: why.to_owned(),
        fix: mapping
            .queue
            .fix_target
            .snippet(&VISIBILITY_TIMEOUT, proposed.as_secs()),
    })
}

/// Returns the visibility timeout that AWS recommends for the mapping's queue, capped at SQS's
/// maximum of 12 hours.
fn advised_visibility_timeout(mapping: &Mapping) -> Option<Duration> {
    let window = mapping.batching_window.unwrap_or_default();
    Some((TIMEOUTS_ADVISED * mapping.function.timeout? + window).min(VISIBILITY_MAX))
}

/// Reports a `maxReceiveCount` that is lower than AWS recommends, or too low to keep a FIFO group's
/// order or to survive an outage. At most one of these is reported, because they have the same fix.
pub(super) fn too_few_receives(mapping: &Mapping) -> Option<Finding> {
    let redrive = mapping.queue.redrive.value()?;
    let receives = redrive.receives_max?;
    let visibility = mapping.queue.visibility_timeout;
    let survivable_outage = visibility.and_then(|visibility| match should_keep_order(mapping) {
        // A message that crashes the process gets no backoff.
        true => visibility.checked_mul(receives.try_into().ok()?),
        false => total_retry_delay(mapping, visibility, receives, SHORTEST_DELAY_QUARTERS),
    });
    let (severity, code, why) = if receives < RECEIVES_ADVISED {
        let severity = if receives < 3 {
            Severity::Error
        } else {
            Severity::Warning
        };
        let why = "A receive counts even if Lambda cannot invoke the function, as when it is throttled, so a \
                   message can move to the DLQ without being processed.";
        (severity, "few-receives", why)
    } else if should_keep_order(mapping) && survivable_outage? < required_hold(receives) {
        let why = "Once a failing message has moved to the DLQ, the rest of its FIFO group runs without it, out of \
                   order. If `inboxctl release` was killed, it may have left this count too low.";
        (Severity::Warning, "fifo-group-overtaken", why)
    } else if survivable_outage? < OUTAGE_TO_SURVIVE {
        // This is only a note, because the queue already follows AWS's recommendation.
        let why = "If a dependency of the function is down, messages should survive for an hour. With \
                   ReportBatchItemFailures, Lambda does not back off while invocations fail.";
        (Severity::Note, "short-outage", why)
    } else {
        return None;
    };
    let mut seen = format!("maxReceiveCount is {receives}.");
    if let Some(survivable_outage) = survivable_outage {
        seen += &format!(
            " Messages start moving to the DLQ after an outage of {}.",
            show(survivable_outage)
        );
    }
    Some(Finding {
        severity,
        code,
        subject: mapping.queue.name.clone(),
        location: mapping
            .queue
            .declaration
            .locate("RedrivePolicy/maxReceiveCount"),
        seen,
        why: why.to_owned(),
        fix: longer_retries_snippet(mapping, redrive),
    })
}

/// Returns how long a failing message must hold its FIFO group. The count that `inboxctl release`
/// sets must meet the proposed hold, because it lasts over a day with a long visibility timeout.
fn required_hold(receives: u64) -> Duration {
    match receives == u64::from(BACKOFF_RECEIVES_FIFO) {
        true => HOLD_PROPOSED,
        false => HOLD_MIN,
    }
}

/// Returns whether an inbox reads this FIFO queue without the poison retry, with which a user
/// chooses progress over order.
fn should_keep_order(mapping: &Mapping) -> bool {
    let poison_retry = mapping.function.environment.get(POISON_RETRY_S.name);
    mapping.queue.is_fifo == Some(true)
        && mapping.function.has_inbox()
        && poison_retry == Setting::Unset
}

/// Returns a visibility timeout and a `maxReceiveCount` that let messages survive
/// [`OUTAGE_TO_SURVIVE`], or hold their FIFO groups for [`HOLD_PROPOSED`].
///
/// The count is never lower than the queue's current one, and is rounded up to an even number. The
/// reason is that on an odd-numbered receive, the inbox may acknowledge a duplicate and return
/// without processing the batch's other redelivered messages. If `maxReceiveCount` were odd, those
/// messages could be skipped on their last receive and move to the DLQ. See `postponed_positions` in
/// lambda-inbox's `batch/turns.rs`.
pub(crate) fn propose_settings(mapping: &Mapping) -> Option<(Duration, u64)> {
    let visibility_min = mapping
        .queue
        .visibility_timeout
        .max(advised_visibility_timeout(mapping))?;
    if should_keep_order(mapping) {
        let hold = HOLD_PROPOSED.as_secs();
        let visibility = visibility_min.as_secs().max(hold / RECEIVES_MAX);
        return Some((
            Duration::from_secs(visibility),
            hold.div_ceil(visibility).next_multiple_of(2),
        ));
    }
    let current = mapping
        .queue
        .redrive
        .value()
        .and_then(|redrive| redrive.receives_max);
    let receives = current
        .unwrap_or_default()
        .max(RECEIVES_PROPOSED)
        .next_multiple_of(2);
    let is_enough = |visibility: &Duration| {
        total_retry_delay(mapping, *visibility, receives, SHORTEST_DELAY_QUARTERS)
            >= Some(OUTAGE_TO_SURVIVE)
    };
    let visibility = [visibility_min, LONG_VISIBILITY_TIMEOUT]
        .into_iter()
        .find(is_enough)?;
    Some((visibility, receives))
}

/// Returns a snippet that applies [`propose_settings`]. It also raises the queue's retention period
/// if messages would otherwise expire before they reach the DLQ.
fn longer_retries_snippet(mapping: &Mapping, redrive: &Redrive) -> String {
    let queue = &mapping.queue;
    let (visibility, receives) = propose_settings(mapping).unzip();
    let receives = receives.unwrap_or(RECEIVES_PROPOSED);
    let mut changes = Vec::new();
    if let Some(visibility) = visibility.filter(|_| visibility != queue.visibility_timeout) {
        changes.push((&VISIBILITY_TIMEOUT, visibility.as_secs().to_string()));
    }
    let time_to_dlq = visibility.and_then(|visibility| {
        total_retry_delay(mapping, visibility, receives + 1, LONGEST_DELAY_QUARTERS)
    });
    if queue.retention.is_some() && queue.retention <= time_to_dlq {
        changes.push((&RETENTION, RETENTION_MAX.as_secs().to_string()));
    }
    if redrive.receives_max != Some(receives) {
        changes.push(match (&queue.fix_target, &redrive.dlq.arn) {
            (FixTarget::Account(_), Some(arn)) => (&REDRIVE, redrive_policy(arn, receives)),
            _ => (&REDRIVE, receives.to_string()),
        });
    }
    queue.fix_target.combined_snippet(&changes)
}

/// The longest possible retry delay, in quarters of its nominal length.
const LONGEST_DELAY_QUARTERS: u32 = 4;
/// The shortest possible retry delay, in quarters of its nominal length. Jitter shortens a delay by
/// up to one quarter.
const SHORTEST_DELAY_QUARTERS: u32 = 3;

/// Returns the sum of the delays between a message's receives, or `None` if the backoff setting is
/// unknown or invalid.
///
/// Without backoff, each delay is the visibility timeout. With `LAMBDA_INBOX_RETRY_PAUSE_MAX_S`,
/// the delay starts at the visibility timeout and quadruples with each retry, up to that variable's
/// value. To account for jitter, each delay is multiplied by `quarters / 4`, but is never shorter
/// than the visibility timeout.
fn total_retry_delay(
    mapping: &Mapping,
    visibility: Duration,
    receives: u64,
    quarters: u32,
) -> Option<Duration> {
    let environment = &mapping.function.environment;
    let limit = match environment.get("LAMBDA_INBOX_RETRY_PAUSE_MAX_S") {
        Setting::Is(seconds) => Duration::from_secs(seconds.parse().ok()?),
        Setting::Unset => visibility,
        Setting::Unknown => return None,
    };
    let mut total = Duration::ZERO;
    let mut delay = visibility;
    for receive in 1..receives.min(RECEIVES_MAX) {
        if mapping.queue.is_fifo == Some(true) && receive >= BACKOFF_RECEIVES_FIFO.into() {
            delay = visibility;
        }
        total += (delay.min(limit) * quarters / 4).max(visibility);
        delay = delay.saturating_mul(4);
    }
    Some(total)
}

/// Reports a queue where a failing message can expire before it moves to the DLQ.
pub(super) fn expires_before_dlq(mapping: &Mapping) -> Option<Finding> {
    let queue = &mapping.queue;
    let receives = queue.redrive.value()?.receives_max?;
    let retention = queue.retention?;
    let time_to_dlq = total_retry_delay(
        mapping,
        queue.visibility_timeout?,
        receives + 1,
        LONGEST_DELAY_QUARTERS,
    )?;
    (time_to_dlq >= retention).then(|| Finding {
        severity: Severity::Error,
        code: "deleted-before-dead-letter",
        subject: queue.name.clone(),
        location: queue.declaration.locate("MessageRetentionPeriod"),
        seen: format!(
            "The queue keeps messages for {}. {receives} receives can take {}.",
            show(retention),
            show(time_to_dlq)
        ),
        why: "A message that keeps failing expires before it reaches the DLQ, and is lost."
            .to_owned(),
        fix: if time_to_dlq < RETENTION_MAX {
            queue
                .fix_target
                .snippet(&RETENTION, RETENTION_MAX.as_secs())
        } else {
            "Lower maxReceiveCount or the visibility timeout.".to_owned()
        },
    })
}
