//! Checks whether the server at `LAMBDA_INBOX_REDIS_URL` evicts keys. This uses `INFO`, because
//! ElastiCache does not allow `CONFIG`.

use crate::doctor::finding::{Finding, Location, Severity};
use crate::doctor::model::cache::{EVICTION_POLICY, SAFE_POLICY};
use crate::doctor::report::Report;
use crate::doctor::rules::redis::{
    EVICTS_CODE, POLICY_UNKNOWN_CODE, WHY_EVICTS, WHY_UNKNOWN, serverless_finding,
};
use crate::print::pluralize;
use lambda_inbox_connect::table::REDIS_URL;

/// At this memory usage or above, a burst of messages can fill the server.
const NEARLY_FULL_PERCENT: u64 = 90;

pub(crate) async fn check(url: &str) -> Report {
    let mut report = Report::default();
    match lambda_inbox::redis::inspect(url).await {
        Ok(nodes) => {
            for (address, info) in &nodes {
                let rules = [unsafe_policy, evicted_keys, nearly_full];
                report.findings.extend(rules.iter().filter_map(|rule| rule(address, info)));
                report.not_checked.extend(missing_fields(address, info));
            }
        }
        Err(reason) => report.findings.push(Finding {
            severity: Severity::Warning,
            code: "redis-not-asked",
            subject: REDIS_URL.name.to_owned(),
            location: Location::default(),
            seen: format!("INFO failed: {}.", reason.trim_end_matches('.')),
            why: "The server's eviction policy is unknown. If consumers cannot use the server \
                  either, no messages are processed."
                .to_owned(),
            fix: format!(
                "Correct the URL or the user's permissions, or run the doctor in the server's network.\n\
                 For ElastiCache that is its VPC. A public serverless endpoint accepts only IAM \
                 tokens, which the inbox does not support.\n\
                 To skip this check, unset {REDIS_URL}."
            ),
        }),
    }
    report
}

/// Returns a `not_checked` line if `INFO` lacks fields that the checks need. Hosted servers omit
/// some of them.
fn missing_fields(address: &str, info: &str) -> Option<String> {
    let mut names = vec!["evicted_keys", "used_memory", "maxmemory"];
    names.retain(|name| info_field(info, name).is_none());
    (!names.is_empty()).then(|| {
        let names = names.join(", ");
        format!("whether Redis at {address} is full or has evicted keys: INFO lacks {names}; look at the provider's metrics")
    })
}

/// Returns the value of a field in the output of `INFO`.
fn info_field<'a>(info: &'a str, name: &str) -> Option<&'a str> {
    info.lines()
        .find_map(|line| line.strip_prefix(name)?.strip_prefix(':'))
}

/// Reports a server whose policy allows evictions, or is unknown. A server without a memory limit
/// never evicts keys.
fn unsafe_policy(address: &str, info: &str) -> Option<Finding> {
    let subject = format!("Redis at {address}");
    if address.contains(".serverless.") && address.contains(".cache.amazonaws.") {
        return Some(serverless_finding(&subject, Location::default(), false));
    }
    let (severity, code, seen, why) = match info_field(info, "maxmemory_policy") {
        _ if info_field(info, "maxmemory") == Some("0") => return None,
        Some(SAFE_POLICY) => return None,
        Some(policy) => {
            let sizes =
                info_field(info, "used_memory_human").zip(info_field(info, "maxmemory_human"));
            let sizes = sizes.map(|(used, limit)| format!(" It uses {used} of {limit}."));
            let seen = format!(
                "{EVICTION_POLICY} is {policy}.{}",
                sizes.unwrap_or_default()
            );
            (Severity::Warning, EVICTS_CODE, seen, WHY_EVICTS)
        }
        None => {
            let seen = format!("The server's INFO reply does not include {EVICTION_POLICY}.");
            (Severity::Note, POLICY_UNKNOWN_CODE, seen, WHY_UNKNOWN)
        }
    };
    Some(Finding {
        severity,
        code,
        subject,
        location: Location::default(),
        seen,
        why: why.to_owned(),
        fix: format!(
            "redis-cli CONFIG SET {EVICTION_POLICY} {SAFE_POLICY}   # also set it in the server's \
             configuration file\n\
             # On ElastiCache, attach a custom parameter group (in cluster mode with \
             cluster-enabled=yes), and then\n\
             aws elasticache modify-cache-parameter-group --cache-parameter-group-name GROUP \\\n  \
             --parameter-name-values ParameterName={EVICTION_POLICY},ParameterValue={SAFE_POLICY}"
        ),
    })
}

/// Reports that the server has evicted keys. The counter persists until the server restarts or its
/// statistics are reset, so the finding is downgraded to a note if the server no longer evicts
/// keys.
fn evicted_keys(address: &str, info: &str) -> Option<Finding> {
    let count: u64 = info_field(info, "evicted_keys")?.parse().ok()?;
    let (severity, fix) = match unsafe_policy(address, info) {
        Some(_) => (
            Severity::Error,
            format!(
                "Add memory first, because a full server with {SAFE_POLICY} refuses new claims. \
                 Then change {EVICTION_POLICY}."
            ),
        ),
        None => (
            Severity::Note,
            "It drops no more keys. Check whether earlier evictions caused duplicate processing."
                .to_owned(),
        ),
    };
    (count > 0).then(|| Finding {
        severity,
        code: "redis-has-evicted-keys",
        subject: format!("Redis at {address}"),
        location: Location::default(),
        seen: format!(
            "The server has evicted {} for lack of memory (evicted_keys).",
            pluralize(count, "key")
        ),
        why: "If the inbox's keys were among them, their messages are processed again if they are redelivered."
            .to_owned(),
        fix,
    })
}

/// Reports a nearly full server that does not evict keys. Once it is full it rejects writes, so
/// consumers cannot process new messages.
fn nearly_full(address: &str, info: &str) -> Option<Finding> {
    let bytes = |name| {
        info_field(info, name)?
            .parse::<u64>()
            .ok()
            .filter(|bytes| *bytes > 0)
    };
    let percent = bytes("used_memory")?.saturating_mul(100) / bytes("maxmemory")?;
    let keeps_keys = info_field(info, "maxmemory_policy") == Some(SAFE_POLICY);
    (keeps_keys && percent >= NEARLY_FULL_PERCENT).then(|| Finding {
        severity: Severity::Warning,
        code: "redis-is-full",
        subject: format!("Redis at {address}"),
        location: Location::default(),
        seen: format!("The server uses {percent}% of maxmemory."),
        why: "When it is full, no new message is processed, and each attempt uses up a receive."
            .to_owned(),
        fix: format!("Add memory. Do not change {EVICTION_POLICY}."),
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_server_that_keeps_its_keys_must_have_room_for_more() {
        for (used, limit, is_full) in [(89, 100, false), (90, 100, true), (500, 0, false)] {
            let info = format!(
                "used_memory:{used}\r\nmaxmemory:{limit}\r\nmaxmemory_policy:noeviction\r\n"
            );
            assert_eq!(
                nearly_full("cache:6379", &info).is_some(),
                is_full,
                "{info}"
            );
        }
    }

    #[test]
    fn figures_that_the_server_leaves_out_are_not_checked() {
        let memory = "used_memory:5\r\nmaxmemory:0\r\n";
        let line = missing_fields("cache:6379", memory).unwrap();
        assert!(line.contains("INFO lacks evicted_keys;"), "{line}");
        let complete = format!("{memory}evicted_keys:0\r\n");
        assert_eq!(missing_fields("cache:6379", &complete), None);
    }

    #[test]
    fn a_server_that_does_not_name_its_policy_is_not_called_healthy() {
        for (address, code) in [
            ("cache.example.com:6379", POLICY_UNKNOWN_CODE),
            ("a-b.serverless.euc1.cache.amazonaws.com:6379", EVICTS_CODE),
        ] {
            let found = unsafe_policy(address, "redis_version:7.1\r\n").unwrap();
            assert_eq!((found.severity, found.code), (Severity::Note, code));
        }
    }
}
