//! Provides access to a plan's resources and their arguments.
//!
//! In a plan, a value that is known only after `apply` is missing, whereas an unset value is
//! `null`. The exception is an unset argument whose default AWS computes, which is missing too.
//!
//! Source: Terraform, "JSON Output Format".

use super::references::{configuration_block, follow_references, split_address};
use crate::doctor::file::{File, items, number};
use crate::doctor::model::declaration::Declaration;
use crate::doctor::model::fix_target::FixTarget;
use crate::doctor::model::setting::Setting;
use serde_json::Value;
use std::cell::RefCell;
use std::sync::Arc;
use std::time::Duration;

/// The JSON pointers to the root module in a plan and in a state.
pub(super) const ROOT_MODULE_POINTERS: [&str; 2] =
    ["/planned_values/root_module", "/values/root_module"];

/// A plan or state, and the report lines collected while reading it.
pub(super) struct Plan<'a> {
    pub(super) file: &'a Arc<File>,
    /// The resources of all modules, each with its JSON pointer.
    resources: Vec<(String, &'a Value)>,
    pub(super) not_checked: RefCell<Vec<String>>,
    pub(super) assumed: RefCell<Vec<String>>,
}

/// One instance of a managed resource.
#[derive(Clone, Copy)]
pub(super) struct Resource<'a> {
    pub(super) plan: &'a Plan<'a>,
    pointer: &'a str,
    node: &'a Value,
    pub(super) address: &'a str,
    /// The resource's planned or current attribute values.
    pub(super) values: &'a Value,
}

impl<'a> Plan<'a> {
    pub(super) fn new(file: &'a Arc<File>) -> Self {
        let mut plan = Self {
            file,
            resources: Vec::new(),
            not_checked: RefCell::default(),
            assumed: RefCell::default(),
        };
        for root in ROOT_MODULE_POINTERS {
            plan.add_module(root, file.root.pointer(root).unwrap_or(&Value::Null));
        }
        plan
    }

    /// Adds the resources of a module and of its child modules.
    fn add_module(&mut self, pointer: &str, module: &'a Value) {
        for (index, resource) in items(&module["resources"]).enumerate() {
            self.resources
                .push((format!("{pointer}/resources/{index}"), resource));
        }
        for (index, child) in items(&module["child_modules"]).enumerate() {
            self.add_module(&format!("{pointer}/child_modules/{index}"), child);
        }
    }

    /// Returns the managed resources of this type, which excludes data sources.
    pub(super) fn of_type(&'a self, kind: &'static str) -> impl Iterator<Item = Resource<'a>> {
        let resources = self.resources.iter();
        let found =
            resources.filter(move |(_, node)| node["type"] == kind && node["mode"] == "managed");
        found.map(|(pointer, node)| Resource {
            plan: self,
            pointer,
            node,
            address: node["address"].as_str().unwrap_or_default(),
            values: &node["values"],
        })
    }
}

/// Returns the single resource that all candidates refer to, or `None` if they differ or any is
/// unknown.
pub(super) fn unique<'a>(candidates: &[Option<Resource<'a>>]) -> Option<Resource<'a>> {
    (*candidates.first()?).filter(|first| {
        candidates
            .iter()
            .all(|candidate| first.is_same_as(*candidate))
    })
}

impl<'a> Resource<'a> {
    pub(super) fn is_same_as(self, other: Option<Self>) -> bool {
        other.is_some_and(|other| other.address == self.address)
    }

    /// Returns the resources of type `kind` that the argument `key` may refer to. A `None` entry is
    /// an unresolved reference, which could be any resource.
    ///
    /// If the argument's value is known, pass it as `name` to match it against ARNs, IDs, URLs and
    /// names. Otherwise the references in the configuration are followed.
    pub(super) fn candidates(
        self,
        kind: &'static str,
        key: &str,
        name: Option<&str>,
    ) -> Vec<Option<Self>> {
        let resources = || self.plan.of_type(kind);
        if name.is_some() {
            let identifiers = ["arn", "id", "url", "function_name", "name"];
            let found = resources()
                .filter(|resource| identifiers.iter().any(|key| resource.text(key) == name));
            return found.map(Some).collect();
        }
        let addresses: Vec<&str> = resources().map(|resource| resource.address).collect();
        let (found, _) = follow_references(&self.plan.file.root, self.address, key, &addresses);
        found
            .into_iter()
            .map(|index| resources().nth(index?))
            .collect()
    }

    /// Like [`unique`], but ignores unknown candidates. If it had to ignore any, the report lists
    /// the assumption that the argument `key` refers to the returned resource.
    pub(super) fn assume_unique(self, key: &str, candidates: &[Option<Self>]) -> Option<Self> {
        let found = unique(&Vec::from_iter(
            candidates.iter().flatten().copied().map(Some),
        ))?;
        if unique(candidates).is_none() {
            let line = format!("{key} of {} leads to {}", self.address, found.address);
            self.plan.assumed.borrow_mut().push(line);
        }
        Some(found)
    }

    /// Returns whether the configuration sets this argument but its value is not known yet.
    pub(super) fn is_pending(self, argument: &str) -> bool {
        let block = configuration_block(&self.plan.file.root, self.address);
        self.values.get(argument).is_none()
            && block.is_some_and(|block| block["expressions"].get(argument).is_some())
    }

    /// Returns the planned change for this resource, or null in a state.
    pub(super) fn change(self) -> &'a Value {
        let mut changes = items(&self.plan.file.root["resource_changes"]);
        let change = changes.find(|change| change["address"] == self.address);
        change.map_or(&Value::Null, |change| &change["change"])
    }

    /// Returns whether the plan marks the value at this path, or an enclosing block, as unknown.
    pub(super) fn is_known_after_apply(self, path: &str) -> bool {
        let mut after_unknown = &self.change()["after_unknown"];
        for key in path.split('/') {
            if *after_unknown != true {
                after_unknown = after_unknown
                    .pointer(&format!("/{key}"))
                    .unwrap_or(&Value::Null);
            }
        }
        *after_unknown == true
    }

    pub(super) fn text(self, name: &str) -> Option<&'a str> {
        self.values[name].as_str()
    }

    /// Reads a duration in seconds. Returns `default` if it is unset, and `None` if it is unknown.
    pub(super) fn seconds(self, name: &str, default: Duration) -> Option<Duration> {
        let seconds = self.read(name, number).or(default.as_secs());
        seconds.map(Duration::from_secs)
    }

    /// Reads a number from a nested block, which the plan represents as a list with one element.
    pub(super) fn number_in(self, block: &str, name: &str) -> Setting<u64> {
        match self.values[block].get(0) {
            Some(_) => self.read(&format!("{block}/0/{name}"), number),
            None if self.is_known_after_apply(block) => self.read(block, number),
            None => Setting::Unset,
        }
    }

    /// Parses the value at a path such as `ttl/0/enabled`. If the value is missing or `parse`
    /// fails, it is unknown and is listed as not checked.
    pub(super) fn read<T>(self, path: &str, parse: impl Fn(&Value) -> Option<T>) -> Setting<T> {
        match self.values.pointer(&format!("/{path}")) {
            Some(Value::Null) => Setting::Unset,
            value => value.and_then(parse).map(Setting::Is).unwrap_or_else(|| {
                self.note_unknown(&path.replace("/0/", "."));
                Setting::Unknown
            }),
        }
    }

    /// Lists a setting of this resource as not checked.
    pub(super) fn note_unknown(self, setting: &str) {
        let hint = "not known before terraform apply; run the doctor again afterwards";
        let line = format!("{setting} of {}: {hint}", self.display_name());
        self.plan.not_checked.borrow_mut().push(line);
    }

    /// Returns the resource's name in AWS if it is known, or else its Terraform address.
    pub(super) fn display_name(self) -> String {
        let is_function = self.node["type"] == "aws_lambda_function";
        let name = self.text(if is_function { "function_name" } else { "name" });
        name.unwrap_or(self.address).to_owned()
    }

    pub(super) fn fix_target(self) -> FixTarget {
        let names: Vec<&str> = split_address(self.address)
            .iter()
            .map(|part| part.0)
            .collect();
        FixTarget::Terraform(names.join("."))
    }

    pub(super) fn declaration(self) -> Declaration {
        Declaration {
            file: Some(Arc::clone(self.plan.file)),
            pointer: format!("{}/address", self.pointer),
            ..Declaration::default()
        }
    }
}
