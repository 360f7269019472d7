//! Finds what a template's values refer to, in every branch of an `Fn::If`.

use super::stacks::Template;
use crate::doctor::file::{entries, items, text};
use serde_json::Value;
use std::collections::HashSet;

/// Returns the target of each `Ref`, `Fn::GetAtt` and `Fn::Sub` variable in an unevaluated value,
/// such as `Jobs` or `Jobs.Arn`.
pub(crate) fn references(value: &Value) -> Vec<String> {
    let children = items(value).chain(entries(value).map(|(_, item)| item));
    let mut targets = Vec::from_iter(children.flat_map(references));
    if let Some(target) = value.get("Ref").or(value.get("Fn::GetAtt")) {
        targets.push(Vec::from_iter(items(target).chain([target]).filter_map(text)).join("."));
    }
    let pattern = value["Fn::Sub"].as_str().or(value["Fn::Sub"][0].as_str());
    let variables = pattern.unwrap_or_default().split("${").skip(1);
    targets.extend(variables.filter_map(|rest| Some(rest.split_once('}')?.0.to_owned())));
    targets
}

impl Template<'_> {
    /// Returns whether CloudFormation deploys the resource `id` only after `other`, because of a
    /// chain of references or `DependsOn` attributes.
    pub(super) fn depends_on(self, id: &str, other: &str) -> bool {
        let mut pending = vec![id.to_owned()];
        let mut seen = HashSet::new();
        while let Some(target) = pending.pop() {
            let id = target.split('.').next().unwrap_or_default();
            if seen.insert(id.to_owned()) {
                let declared = &self.root["Resources"][id]["DependsOn"];
                pending.extend(items(declared).chain([declared]).filter_map(text));
                pending.extend(references(&self.silent().properties(id).values));
            }
        }
        seen.contains(other)
    }
}
