//! Checks whether the database has enough connections for a burst of messages.

use super::{Finding, Severity};
use crate::doctor::model::deployment::Deployment;
use crate::doctor::model::parts::Mapping;
use crate::doctor::model::setting::Setting;
use crate::doctor::report::Report;
use lambda_inbox_connect::facts::INVOCATIONS_DEFAULT;

/// The default number of connections that the inbox opens in each execution environment.
const CONNECTIONS_DEFAULT: u64 = 1;

/// Compares the SQS consumers' peak connection count with the server's `max_connections`, if that
/// is known. The finding is attached to the mapping that needs the most connections.
pub(crate) fn check_connections(deployment: &Deployment, max_connections: Option<u64>) -> Report {
    let mut report = Report::default();
    let Some(limit) = max_connections else {
        // The report already says that the database was not examined.
        return report;
    };
    let streams = deployment.streams.iter().map(|stream| &stream.common);
    for mapping in streams.filter(|mapping| !mapping.function.is_on_redis_or_dynamodb()) {
        report.not_checked.push(format!(
            "how many connections {} opens for {}: only SQS mappings are counted; allow for \
             LAMBDA_INBOX_CONNECTIONS ({CONNECTIONS_DEFAULT} by default) for each concurrent \
             invocation",
            mapping.function.name, mapping.queue.name
        ));
    }
    let mut demands = Vec::new();
    let mappings = deployment.sqs_mappings.iter();
    for mapping in mappings.filter(|mapping| !mapping.function.is_on_redis_or_dynamodb()) {
        let reader = match &*mapping.function.name {
            "" => &format!("the reader of {}", mapping.queue.name),
            name => name,
        };
        let line = format!("how many connections {reader} opens: its settings are not known");
        match peak_demand(mapping) {
            Some((invocations, per_invocation)) => demands.push((
                invocations * per_invocation,
                mapping,
                (invocations, per_invocation),
            )),
            None => report.not_checked.push(line),
        }
    }
    let total: u64 = demands.iter().map(|(count, ..)| count).sum();
    let largest = demands.into_iter().max_by_key(|(count, ..)| *count);
    if let Some((count, mapping, demand)) = largest.filter(|_| total > limit) {
        let finding = too_many_connections(mapping, demand, total - count, limit);
        report.findings.push(finding);
    }
    report
}

/// Returns the maximum number of concurrent invocations, and the number of connections for each.
fn peak_demand(mapping: &Mapping) -> Option<(u64, u64)> {
    let per_invocation = match mapping.function.environment.get("LAMBDA_INBOX_CONNECTIONS") {
        Setting::Is(number) => number.parse().ok()?,
        Setting::Unset => CONNECTIONS_DEFAULT,
        Setting::Unknown => return None,
    };
    let reserved = mapping.function.reserved_concurrency.value().copied();
    let invocations = mapping.invocations_max().or(INVOCATIONS_DEFAULT)?;
    Some((
        invocations.min(reserved.unwrap_or(u64::MAX)),
        per_invocation,
    ))
}

/// Returns the finding for `mapping`. `others` is the peak connection count of all other mappings,
/// and `limit` is the number of connections that the database allows.
fn too_many_connections(
    mapping: &Mapping,
    (invocations, per_invocation): (u64, u64),
    others: u64,
    limit: u64,
) -> Finding {
    // A pooler in session mode does not help, because each client still needs a server connection.
    let is_pooled = matches!(
        mapping.function.environment.get("LAMBDA_INBOX_DB_POOLED"),
        Setting::Is("on" | "tracking")
    );
    // Leave a fifth of the connections for other clients, and divide the rest among the mappings
    // in proportion to their demand.
    let total = invocations * per_invocation + others;
    let suggested_invocations = limit * 4 / 5 * invocations / total;
    let others = if others > 0 {
        format!(" Other consumers open {others}, and need the same proportional reduction.")
    } else {
        String::new()
    };
    let (severity, why) = if is_pooled {
        let why = "Each transaction holds a server connection while it runs, or longer if RDS \
                   Proxy pins the session. Other transactions wait at the proxy. Messages that \
                   wait too long are retried later.";
        (Severity::Note, why)
    } else {
        let why = "During a burst, the database refuses new connections. Nothing is lost, but messages use up their receives, and can \
                   end up in the DLQ.";
        (Severity::Warning, why)
    };
    Finding {
        severity,
        code: "too-many-connections",
        subject: mapping.subject(),
        location: mapping.declaration.locate("ScalingConfig"),
        seen: format!(
            "{invocations} concurrent invocations with {per_invocation} connections each can open {} connections.{others} The database allows {limit}.",
            invocations * per_invocation
        ),
        why: why.to_owned(),
        fix: mapping.concurrency_snippet(suggested_invocations),
    }
}
