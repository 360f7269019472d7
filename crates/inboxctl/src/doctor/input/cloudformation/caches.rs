//! Finds the cache that a function's `LAMBDA_INBOX_REDIS_URL` refers to, and its parameter group.

use super::properties::Properties;
use super::stacks::Template;
use super::unknown::{distinct_placeholder, find_unknown_origin};
use crate::doctor::file::{items, number, text};
use crate::doctor::model::cache::{Cache, EVICTION_POLICY, Eviction, is_cluster, is_default_group};
use crate::doctor::model::setting::Setting;
use lambda_inbox_connect::table::REDIS_URL;
use serde_json::Value;

const SERVERLESS: &str = "AWS::ElastiCache::ServerlessCache";
const CACHES: &[&str] = &[
    "AWS::ElastiCache::CacheCluster",
    "AWS::ElastiCache::ReplicationGroup",
    SERVERLESS,
];
const GROUPS: &[&str] = &["AWS::ElastiCache::ParameterGroup"];

/// The attributes that return a cache's host name. Their spelling differs between resource types.
const HOST_ATTRIBUTES: &[&str] = &[
    ".RedisEndpoint.Address",
    ".ConfigurationEndpoint.Address",
    ".PrimaryEndPoint.Address",
    ".ConfigurationEndPoint.Address",
    ".Endpoint.Address",
];
/// The ways to get a parameter group's name: `Ref` (the empty string) and the equivalent attribute.
const GROUP_NAME_ATTRIBUTES: &[&str] = &["", ".CacheParameterGroupName"];

impl<'a> Template<'a> {
    /// Searches all stacks for the resource that `value` refers to through one of these attributes.
    /// An attribute's value is unknown before deployment, so the doctor evaluates it to a unique
    /// placeholder string. This looks for such a placeholder in `value`.
    fn find_referenced(
        self,
        kinds: &'static [&str],
        attributes: &[&str],
        value: &str,
    ) -> Option<Properties<'a>> {
        self.stacks.templates().find_map(|stack| {
            let id = stack.ids_of_type(kinds).find(|id| {
                let placeholder_for = |attribute| {
                    text(&distinct_placeholder(
                        &format!("{id}{attribute}"),
                        stack.index,
                    ))
                };
                let mut placeholders = attributes.iter().filter_map(placeholder_for);
                placeholders.any(|placeholder| value.contains(&placeholder))
            })?;
            Some(self.other_stack(stack.index).properties(id))
        })
    }
}

impl Properties<'_> {
    /// Returns the cache that this function uses, if it is in one of the stacks.
    pub(super) fn cache(&self) -> Option<Cache> {
        // The report normally lists each parameter default that the doctor uses. Skip that for the
        // URL, because the default may contain a password.
        let url = self.read_silently(&["Environment", "Variables", REDIS_URL.name]);
        let cache = self
            .template
            .find_referenced(CACHES, HOST_ATTRIBUTES, url.as_str()?)?;
        let eviction = match cache.template.root["Resources"][&cache.subject]["Type"] == SERVERLESS
        {
            true => {
                let limit = cache.read_silently(&["CacheUsageLimits", "DataStorage", "Maximum"]);
                Eviction::Serverless {
                    has_limit: !limit.is_null() && text(&limit).as_deref() != Some("0"),
                }
            }
            false => cache.eviction().unwrap_or(Eviction::Unknown),
        };
        Some(Cache {
            name: cache.subject,
            fix_target: cache.fix_target,
            declaration: cache.declaration,
            eviction,
        })
    }

    /// Returns the eviction configuration of this node-based cache, or `None` if it is unknown.
    fn eviction(&self) -> Option<Eviction> {
        let name = self.text("CacheParameterGroupName");
        let Some(name) = name.as_ref().filter(|name| !is_default_group(name)) else {
            let listed_shards =
                items(&self.read_silently(&["NodeGroupConfiguration"])).count() as u64;
            let shards = number(&self.read_silently(&["NumNodeGroups"])).unwrap_or(listed_shards);
            let is_cluster =
                is_cluster(name.as_deref(), self.text("ClusterMode").as_deref(), shards);
            return Some(Eviction::Default { is_cluster });
        };
        let group = self
            .template
            .find_referenced(GROUPS, GROUP_NAME_ATTRIBUTES, name)?;
        let known_text =
            |value: &Value| text(value).filter(|_| find_unknown_origin(value).is_none());
        let policy = match group.read(&["Properties", EVICTION_POLICY], known_text) {
            Setting::Is(policy) => Some(policy),
            Setting::Unset => None,
            Setting::Unknown => return None,
        };
        Some(Eviction::Group {
            name: group.subject,
            fix_target: group.fix_target,
            declaration: group.declaration,
            policy,
        })
    }
}
