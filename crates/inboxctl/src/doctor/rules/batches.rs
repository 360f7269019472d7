//! Rules for a mapping's batch size, batching window and concurrency.

use super::fix::{BATCH_SIZE, BATCHING_WINDOW};
use super::{Finding, Mapping, Severity};
use crate::doctor::model::deployment::Deployment;
use crate::doctor::model::setting::Setting;
use lambda_inbox_connect::facts::{
    BATCH_FIFO_MAX, BATCH_MAX, BATCH_WITHOUT_WINDOW_MAX, INVOCATIONS_PER_POLLER,
    MAXIMUM_CONCURRENCY, MAXIMUM_POLLERS, WINDOW_MAX,
};
use std::slice::from_ref;

/// Reports a batch size or batching window that Lambda rejects, which fails the deployment.
///
/// Source: AWS Lambda Developer Guide, "Lambda parameters for Amazon SQS event source mappings".
pub(super) fn invalid_batch(mapping: &Mapping) -> Option<Finding> {
    let size = mapping.batch_size?;
    let window = mapping.batching_window?.as_secs();
    let is_fifo = mapping.queue.is_fifo == Some(true);
    // The stricter limits for FIFO queues do not apply in provisioned mode.
    let is_limited = is_fifo && mapping.pollers_max == Setting::Unset;
    let (size_max, window_max, qualifier) = match is_limited {
        true => (BATCH_FIFO_MAX, 0, " on a FIFO queue"),
        false => (BATCH_MAX, WINDOW_MAX.as_secs(), ""),
    };
    let (property, seen, fix) = if size == 0 || size > size_max {
        let seen = format!("The batch size is {size}. It must be from 1 to {size_max}{qualifier}.");
        let fix = mapping
            .fix_target
            .snippet(&BATCH_SIZE, size.clamp(1, size_max));
        ("BatchSize", seen, fix)
    } else if window > window_max {
        let seen = format!(
            "The batching window is {window} s. It can be {window_max} s at most{qualifier}."
        );
        let fix = mapping.fix_target.snippet(&BATCHING_WINDOW, window_max);
        ("MaximumBatchingWindowInSeconds", seen, fix)
    } else if !is_fifo && size > BATCH_WITHOUT_WINDOW_MAX && window == 0 {
        let seen = format!(
            "The batch size is {size}, and there is no batching window. A batch size above {BATCH_WITHOUT_WINDOW_MAX} requires one."
        );
        (
            "BatchSize",
            seen,
            mapping.fix_target.snippet(&BATCHING_WINDOW, 1),
        )
    } else {
        return None;
    };
    Some(rejected_by_lambda(
        "batch-refused",
        mapping,
        property,
        seen,
        fix,
    ))
}

/// Reports a batch size above 1 for an inbox on a FIFO queue.
pub(super) fn large_fifo_batch(mapping: &Mapping) -> Option<Finding> {
    let size = mapping.batch_size.filter(|size| *size > 1)?;
    let applies = mapping.queue.is_fifo? && mapping.function.has_inbox();
    (applies && invalid_batch(mapping).is_none()).then(|| Finding {
        severity: Severity::Note,
        code: "fifo-batch-above-one",
        subject: mapping.subject(),
        location: mapping.declaration.locate("BatchSize"),
        seen: format!("The batch size is {size} on a FIFO queue."),
        why: "The later messages of a failing message's group use up their receives in the same \
              batch, and follow it to the DLQ."
            .to_owned(),
        fix: mapping.fix_target.snippet(&BATCH_SIZE, 1),
    })
}

/// Reports a maximum concurrency or number of pollers that Lambda rejects.
pub(super) fn invalid_concurrency(mapping: &Mapping) -> Option<Finding> {
    let reject = |property, seen, fix| {
        rejected_by_lambda("concurrency-refused", mapping, property, seen, fix)
    };
    let (property, label, maximum, range) = match (mapping.concurrency_max, mapping.pollers_max) {
        (Setting::Is(_), Setting::Is(_)) => {
            let seen = "The mapping has both a maximum concurrency and provisioned pollers.";
            let fix = "Remove one of them. The maximum number of pollers also limits concurrency.";
            return Some(reject("ScalingConfig", seen.to_owned(), fix.to_owned()));
        }
        (Setting::Is(limit), _) => ("ScalingConfig", "concurrency", limit, MAXIMUM_CONCURRENCY),
        (_, Setting::Is(limit)) => (
            "ProvisionedPollerConfig",
            "number of pollers",
            limit,
            MAXIMUM_POLLERS,
        ),
        _ => return None,
    };
    let from = range.start();
    let to = range.end();
    let seen = format!("The maximum {label} is {maximum}. It must be from {from} to {to}.");
    let fix = mapping.concurrency_snippet(*mapping.invocations_max().value()?);
    (!range.contains(&maximum)).then(|| reject(property, seen, fix))
}

/// Creates a finding for a setting that makes Lambda reject the mapping.
pub(super) fn rejected_by_lambda(
    code: &'static str,
    mapping: &Mapping,
    property: &str,
    seen: String,
    fix: String,
) -> Finding {
    Finding {
        severity: Severity::Error,
        code,
        subject: mapping.subject(),
        location: mapping.declaration.locate(property),
        seen,
        why: "Lambda refuses the mapping, and the deployment fails.".to_owned(),
        fix,
    }
}

/// Reports mappings that can exceed their function's reserved concurrency. All mappings of a
/// function share that concurrency, including those in other stacks.
pub(super) fn reserved_concurrency(
    deployment: &Deployment,
    deployments: &[Deployment],
) -> Vec<Finding> {
    let findings = deployment.sqs_mappings.iter().filter_map(|mapping| {
        let function = &mapping.function;
        let reserved = *function.reserved_concurrency.value()?;
        // A function without an id cannot be referenced from another stack.
        let searched = function
            .id
            .as_ref()
            .map_or(from_ref(deployment), |_| deployments);
        let siblings = searched
            .iter()
            .flat_map(|deployment| &deployment.sqs_mappings);
        let siblings = siblings.filter(|other| {
            other.function.name == function.name && other.function.id == function.id
        });
        let share = reserved / siblings.clone().count() as u64;
        let total = siblings
            .map(|sibling| sibling.invocations_max().value().copied())
            .sum();
        throttled(mapping, reserved, share, total)
            .map(|finding| mapping.with_accepted_codes(finding))
    });
    findings.collect()
}

/// Reports a mapping whose function can be throttled.
///
/// `total` is the combined concurrency limit of the function's mappings, or `None` if any limit is
/// unset or unknown. `share` is `reserved` divided by the number of mappings.
fn throttled(mapping: &Mapping, reserved: u64, share: u64, total: Option<u64>) -> Option<Finding> {
    let limit_clause = match total {
        Some(total) if total <= reserved => return None,
        Some(total) => format!("its mappings may run {total}"),
        None if mapping.invocations_max() == Setting::Unset => {
            "its mapping has no maximum".to_owned()
        }
        None => return None,
    };
    let (severity, code, why) = if reserved == 0 {
        (
            Severity::Error,
            "function-stopped",
            "With a reserved concurrency of 0 the function never runs. Its messages move to the DLQ without being processed.",
        )
    } else {
        (
            Severity::Warning,
            "polls-throttled",
            "Lambda receives messages even while the function is throttled. Each such receive counts, so messages can move to the DLQ without being processed.",
        )
    };
    let lowest_limit = match mapping.pollers_max.value() {
        Some(_) => MAXIMUM_POLLERS.start() * INVOCATIONS_PER_POLLER,
        None => *MAXIMUM_CONCURRENCY.start(),
    };
    let mut fix = mapping.concurrency_snippet(share);
    if share < lowest_limit {
        fix = format!(
            "To run one invocation at a time, use a FIFO queue with one message group. Otherwise \
             remove the reserved concurrency, or reserve {lowest_limit} for each mapping and \
             set\n{fix}"
        );
    }
    Some(Finding {
        severity,
        code,
        subject: mapping.subject(),
        location: mapping
            .function
            .declaration
            .locate("ReservedConcurrentExecutions"),
        seen: format!("The function's reserved concurrency is {reserved}, and {limit_clause}."),
        why: why.to_owned(),
        fix,
    })
}
