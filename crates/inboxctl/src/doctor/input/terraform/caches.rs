//! Finds the cache that a function's `LAMBDA_INBOX_REDIS_URL` refers to, and its parameter group.

use super::plan::Resource;
use crate::doctor::file::{entries, items, number, text};
use crate::doctor::model::cache::{Cache, EVICTION_POLICY, Eviction, is_cluster, is_default_group};
use lambda_inbox_connect::table::{DYNAMODB_TABLE, REDIS_URL};

const SERVERLESS: &str = "aws_elasticache_serverless_cache";
const CACHES: [&str; 3] = [
    "aws_elasticache_cluster",
    "aws_elasticache_replication_group",
    SERVERLESS,
];
const GROUP: &str = "aws_elasticache_parameter_group";
const VARIABLES_PATH: &str = "environment/0/variables";

/// The JSON pointers to the host name of an existing cache, which differ between resource types.
const HOST_POINTERS: [&str; 5] = [
    "/cache_nodes/0/address",
    "/cluster_address",
    "/primary_endpoint_address",
    "/configuration_endpoint_address",
    "/endpoint/0/address",
];

/// Returns the likely names of a function's environment variables, if the plan hides them.
///
/// If any value is known only after `apply`, the plan hides all variables, including their names.
/// If the function already used Redis or DynamoDB, we assume that it keeps its previous variable
/// names. For any other function, including a new one, the result is empty.
pub(super) fn assumed_variable_names(function: Resource<'_>) -> Vec<String> {
    let has_unknown_variables = function.is_known_after_apply(VARIABLES_PATH);
    let before = function
        .change()
        .pointer(&format!("/before/{VARIABLES_PATH}"));
    let before = before.filter(|variables| {
        has_unknown_variables
            && variables
                .get(REDIS_URL.name)
                .or(variables.get(DYNAMODB_TABLE.name))
                .is_some()
    });
    let before = before.into_iter().flat_map(entries);
    before.map(|(name, _)| name.clone()).collect()
}

/// Finds a function's cache by its host if the URL is known, or otherwise by the references in the
/// function's environment variables.
pub(super) fn find(function: Resource<'_>) -> Option<Cache> {
    let mut caches = CACHES.iter().flat_map(|kind| function.plan.of_type(kind));
    let cache = match redis_url(function) {
        Some(url) => caches.find(|cache| matches_url(*cache, url))?,
        None => {
            let referenced = CACHES.map(|kind| function.candidates(kind, VARIABLES_PATH, None));
            function.assume_unique(REDIS_URL.name, &referenced.concat())?
        }
    };
    let eviction = match cache
        .plan
        .of_type(SERVERLESS)
        .any(|other| cache.is_same_as(Some(other)))
    {
        true => {
            let limit =
                number(&cache.values["cache_usage_limits"][0]["data_storage"][0]["maximum"]);
            Eviction::Serverless {
                has_limit: limit.is_some_and(|maximum| maximum > 0),
            }
        }
        false => eviction(cache).unwrap_or(Eviction::Unknown),
    };
    Some(Cache {
        name: cache.display_name(),
        fix_target: cache.fix_target(),
        declaration: cache.declaration(),
        eviction,
    })
}

fn redis_url(function: Resource<'_>) -> Option<&str> {
    function.values["environment"][0]["variables"][REDIS_URL.name].as_str()
}

fn matches_url(cache: Resource<'_>, url: &str) -> bool {
    let host = |path: &&str| cache.values.pointer(path)?.as_str();
    let mut hosts = HOST_POINTERS
        .iter()
        .filter_map(host)
        .filter(|host| !host.is_empty());
    hosts.any(|host| url.split(['/', '@', ':']).any(|part| part == host))
}

/// Returns the eviction configuration of a node-based cache, or `None` if it is unknown.
fn eviction(cache: Resource<'_>) -> Option<Eviction> {
    let key = "parameter_group_name";
    let name = cache.text(key);
    if name.map_or(!cache.is_pending(key), is_default_group) {
        let shards = number(&cache.values["num_node_groups"]).unwrap_or_default();
        let is_cluster = is_cluster(name, cache.text("cluster_mode"), shards);
        return Some(Eviction::Default { is_cluster });
    }
    let group = cache.assume_unique(key, &cache.candidates(GROUP, key, name))?;
    let policy = match items(&group.values["parameter"])
        .find(|parameter| parameter["name"] == EVICTION_POLICY)
    {
        Some(parameter) => Some(text(&parameter["value"])?),
        None if group.is_pending("parameter") => return None,
        None => None,
    };
    Some(Eviction::Group {
        name: group.display_name(),
        fix_target: group.fix_target(),
        declaration: group.declaration(),
        policy,
    })
}
