//! Rules for functions that store their keys in Redis.

use super::fix::{NO_EVICTION, PARAMETER_GROUP};
use super::{Finding, Mapping, Severity};
use crate::doctor::finding::Location;
use crate::doctor::model::cache::{
    Cache, ELASTICACHE_DEFAULT_POLICY, EVICTION_POLICY, Eviction, SAFE_POLICY,
};
use crate::doctor::model::deployment::Deployment;
use crate::doctor::model::fix_target::FixTarget;
use crate::doctor::model::parts::Function;
use lambda_inbox_connect::table::REDIS_URL;

/// The finding code for a cache that can evict keys. The live server check uses it too.
pub(crate) const EVICTS_CODE: &str = "redis-evicts-keys";
/// The finding code for an unknown eviction policy. The live server check uses it too.
pub(crate) const POLICY_UNKNOWN_CODE: &str = "redis-policy-not-known";

pub(crate) const WHY_EVICTS: &str = "When the server's memory is full, it evicts keys, including \
                                     the inbox's, so a completed message could be processed again. \
                                     Consumers refuse such a server, unless \
                                     LAMBDA_INBOX_REDIS_ALLOW_EVICTION is on.";
pub(crate) const WHY_UNKNOWN: &str = "By default, most hosted servers evict keys when their memory \
                                      is full. A completed message can then be processed again.";

/// Checks whether the functions' caches can evict keys. If `is_server_queried` is true, the "policy
/// unknown" findings are omitted, because they only advise the user to query the live server.
pub(crate) fn check_caches(deployment: &Deployment, is_server_queried: bool) -> Vec<Finding> {
    let functions = deployment
        .functions
        .iter()
        .filter(|function| function.is_on_redis());
    let findings = functions.filter_map(|function| match &function.cache {
        Some(cache) => check_eviction(cache),
        None => Some(cache_not_found(function)),
    });
    findings
        .filter(|finding| !is_server_queried || finding.code != POLICY_UNKNOWN_CODE)
        .collect()
}

fn cache_not_found(function: &Function) -> Finding {
    let variable = format!("Environment/Variables/{REDIS_URL}");
    let seen = format!("The doctor cannot find the cache that {REDIS_URL} refers to.");
    unknown_policy(&function.name, function.declaration.locate(&variable), seen)
}

fn unknown_policy(subject: &str, location: Location, seen: String) -> Finding {
    Finding {
        severity: Severity::Note,
        code: POLICY_UNKNOWN_CODE,
        subject: subject.to_owned(),
        location,
        seen,
        why: WHY_UNKNOWN.to_owned(),
        fix: format!(
            "Check that {EVICTION_POLICY} is {SAFE_POLICY}. To query the server, set {REDIS_URL} \
             and run inboxctl doctor in its network."
        ),
    }
}

fn check_eviction(cache: &Cache) -> Option<Finding> {
    let mut location = cache.declaration.locate("CacheParameterGroupName");
    let (seen, fix) = match &cache.eviction {
        Eviction::Default { is_cluster } => (
            format!(
                "The cache uses a default parameter group, so {EVICTION_POLICY} is \
                 {ELASTICACHE_DEFAULT_POLICY}."
            ),
            new_group_snippet(&cache.fix_target, *is_cluster),
        ),
        Eviction::Group {
            policy: Some(policy),
            ..
        } if policy == SAFE_POLICY => return None,
        Eviction::Group {
            name,
            fix_target,
            declaration,
            policy,
        } => {
            location = declaration.locate(&format!("Properties/{EVICTION_POLICY}"));
            location
                .accepted_codes
                .extend(cache.declaration.accepted_codes.clone());
            let seen = match policy {
                Some(policy) => format!("sets {EVICTION_POLICY} to {policy}"),
                None => {
                    format!("does not set {EVICTION_POLICY}, so it is {ELASTICACHE_DEFAULT_POLICY}")
                }
            };
            let seen = format!("Its parameter group {name} {seen}.");
            (seen, fix_target.snippet(&NO_EVICTION, ""))
        }
        Eviction::Unknown => {
            let seen = format!("The doctor cannot see {EVICTION_POLICY} in its parameter group.");
            return Some(unknown_policy(&cache.name, location, seen));
        }
        Eviction::Serverless { has_limit } => {
            let location = cache.declaration.locate("CacheUsageLimits");
            return Some(serverless_finding(&cache.name, location, *has_limit));
        }
    };
    Some(Finding {
        severity: Severity::Warning,
        code: EVICTS_CODE,
        subject: cache.name.clone(),
        location,
        seen,
        why: WHY_EVICTS.to_owned(),
        fix,
    })
}

/// Returns a snippet that creates a parameter group with eviction disabled, and attaches it to the
/// cache.
///
/// ElastiCache rejects a group whose `cluster-enabled` differs from the cache's mode. Each snippet
/// therefore has a `{}` placeholder, which is filled with that parameter in cluster mode.
fn new_group_snippet(cache_target: &FixTarget, is_cluster: bool) -> String {
    let (group, cluster_parameter) = match cache_target {
        FixTarget::Cdk(_) => (
            "// Add this, with the family of your engine and version\n\
             const keepKeys = new elasticache.CfnParameterGroup(this, 'KeepKeys', {\n  \
             cacheParameterGroupFamily: 'valkey8',\n  description: 'Drops no keys',\n  \
             properties: { 'maxmemory-policy': 'noeviction'{} },\n});",
            ", 'cluster-enabled': 'yes'",
        ),
        FixTarget::Terraform(_) => (
            "# Add this, with the family of your engine and version\n\
             resource \"aws_elasticache_parameter_group\" \"keep_keys\" {\n  name   = \"keep-keys\"\n  family = \"valkey8\"\n  \
             parameter {\n    name  = \"maxmemory-policy\"\n    value = \"noeviction\"\n  }{}\n}",
            "\n  parameter {\n    name  = \"cluster-enabled\"\n    value = \"yes\"\n  }",
        ),
        FixTarget::Template(_)
        | FixTarget::Account(_)
        | FixTarget::SqsSubscription
        | FixTarget::Unknown => (
            "# Add this, with the family of your engine and version\n\
             KeepKeys:\n  Type: AWS::ElastiCache::ParameterGroup\n  Properties:\n    CacheParameterGroupFamily: valkey8\n    \
             Description: Drops no keys\n    Properties:\n      maxmemory-policy: noeviction{}",
            "\n      cluster-enabled: \"yes\"",
        ),
    };
    let group = group.replace("{}", if is_cluster { cluster_parameter } else { "" });
    format!("{group}\n{}", cache_target.snippet(&PARAMETER_GROUP, ""))
}

/// Returns the finding for a serverless cache, whose eviction policy cannot be changed. If no data
/// limit is configured, the finding is only a note. The cache can then grow to AWS's own limit,
/// which keys alone are unlikely to reach.
///
/// Source: Amazon ElastiCache User Guide, "Scaling ElastiCache", "Setting scaling limits to manage
/// costs".
pub(crate) fn serverless_finding(subject: &str, location: Location, has_limit: bool) -> Finding {
    let (severity, seen, fix) = match has_limit {
        true => (
            Severity::Warning,
            "The cache is serverless, and has a data storage limit.",
            "Remove the limit, or add an alarm on BytesUsedForCache at 75% of it and accept this \
             finding.",
        ),
        false => (
            Severity::Note,
            "The cache is serverless.",
            "Do not set a data storage limit, or add an alarm on BytesUsedForCache at 75% of the \
             limit.",
        ),
    };
    Finding {
        severity,
        code: EVICTS_CODE,
        subject: subject.to_owned(),
        location,
        seen: format!(
            "{seen} Its {EVICTION_POLICY} is {ELASTICACHE_DEFAULT_POLICY}, and cannot be changed."
        ),
        why: "At its storage limit, the cache evicts keys that have a TTL, as all inbox keys do. \
               A completed message can then be processed again."
            .to_owned(),
        fix: format!(
            "{fix}\nOr use a node-based cache, and set {EVICTION_POLICY} to {SAFE_POLICY}."
        ),
    }
}

/// Returns the finding for a stream or broker mapping, which the Redis engine does not support.
pub(super) fn unsupported_source(mapping: &Mapping) -> Finding {
    mapping.with_accepted_codes(Finding {
        severity: Severity::Error,
        code: "redis-reads-only-sqs",
        subject: mapping.subject(),
        location: mapping.declaration.locate(""),
        seen: format!("The function has {REDIS_URL}, and this source is not SQS."),
        why: "The inbox on Redis refuses other sources, so no record is processed.".to_owned(),
        fix: format!(
            "Send the records through an SQS queue, or use the inbox on Postgres and remove {REDIS_URL} from this function."
        ),
    })
}
