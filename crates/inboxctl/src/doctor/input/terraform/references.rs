//! Resolves references between the resources in a plan.
//!
//! The ARN of a new queue is unknown until it is created, but the plan includes the configuration,
//! which lists what each argument refers to. This module follows those references through variables
//! into the calling module, and through outputs into the called module. The plan omits an
//! expression's operators, so `a ? b : c` yields several candidates.
//!
//! Source: Terraform, "JSON Output Format", "Configuration Representation".

use crate::doctor::file::{entries, items, number};
use serde_json::Value;
use std::cell::Cell;

/// The maximum length of a chain of references.
const DEPTH_MAX: usize = 20;

/// The possible targets of a reference, as indexes into a list of addresses. `None` stands for a
/// target that the plan does not show, such as a local value.
type Candidates = Vec<Option<usize>>;

/// Resolves an argument of the resource at `referrer`, and returns the indexes of the `addresses`
/// that it may refer to. The boolean is true if the argument depends on a variable set to `false`
/// or 0, which could be a feature flag that disables the argument.
pub(super) fn follow_references(
    plan: &Value,
    referrer: &str,
    argument: &str,
    addresses: &[&str],
) -> (Candidates, bool) {
    let block = configuration_block(plan, referrer).unwrap_or(&Value::Null);
    let resolver = Resolver {
        plan,
        referrer: split_address(referrer),
        addresses: addresses
            .iter()
            .map(|address| split_address(address))
            .collect(),
        may_be_null: block["type"] == "aws_sqs_queue",
        may_be_disabled: Cell::default(),
    };
    let modules = &resolver.referrer[..resolver.referrer.len().saturating_sub(2)];
    // An argument in a nested block is given as a path, such as `environment/0/variables`.
    let expression = block.pointer(&format!("/expressions/{argument}"));
    let found = resolver.resolve(modules, block, expression.unwrap_or(&Value::Null), 0);
    (found, resolver.may_be_disabled.get())
}

/// Returns the configuration of the resource with this address.
pub(super) fn configuration_block<'a>(plan: &'a Value, address: &str) -> Option<&'a Value> {
    let parts = split_address(address);
    let (modules, [(kind, _), (name, _)]) = parts.split_last_chunk()?;
    let address = format!("{kind}.{name}");
    items(&module_configuration(plan, modules)["resources"])
        .find(|resource| resource["address"] == address)
}

/// One segment of an address: a name, and its `count` or `for_each` key if it has one.
type AddressSegment<'a> = (&'a str, Option<&'a str>);

/// The state for one call to [`follow_references`].
struct Resolver<'a> {
    plan: &'a Value,
    /// The address of the resource that has the argument.
    referrer: Vec<AddressSegment<'a>>,
    /// The addresses of the possible targets.
    addresses: Vec<Vec<AddressSegment<'a>>>,
    /// Whether the argument may turn out to be `null`. This is true only for queues, because the
    /// plan omits a queue's redrive policy both when it is `null` and when it is unknown until
    /// `apply`.
    may_be_null: bool,
    /// Whether a variable with the value `false` or 0 was encountered.
    may_be_disabled: Cell<bool>,
}

impl Resolver<'_> {
    /// Returns the resources that an expression may refer to. `modules` is the path to its module,
    /// and `block` is the resource, module call or output that contains it.
    fn resolve(
        &self,
        modules: &[AddressSegment<'_>],
        block: &Value,
        expression: &Value,
        depth: usize,
    ) -> Candidates {
        let references = items(&expression["references"]).filter(|_| depth < DEPTH_MAX);
        let references: Vec<&str> = references.filter_map(Value::as_str).collect();
        // For a reference to `a.b.c`, Terraform also lists its prefix `a.b`. Keep only the most
        // specific reference.
        let is_most_specific = |reference: &&&str| {
            let mut suffixes = references
                .iter()
                .filter_map(|other| other.strip_prefix(**reference));
            !suffixes.any(|suffix| suffix.starts_with(['.', '[']))
        };
        let mut found = Vec::new();
        let mut is_indexed = false;
        for reference in references.iter().filter(is_most_specific) {
            match split_address(reference).as_slice() {
                [("local", _), ..] => found.push(None),
                [("var", _), path @ ..] => {
                    found.extend(self.resolve_variable(modules, path, depth))
                }
                [("each", _), ("value", _), ..] => {
                    let each = &block["for_each_expression"];
                    found.extend(self.resolve(modules, &Value::Null, each, depth + 1));
                }
                [keyword @ ("module", _), call, output @ ..] => {
                    // For `module.a[each.key].arn`, the plan omits the output's name, so consider
                    // every output.
                    is_indexed |= output.is_empty();
                    let inner = [modules, &[*keyword, *call]].concat();
                    for (name, declared) in
                        entries(&module_configuration(self.plan, &inner)["outputs"])
                    {
                        if output.first().is_none_or(|part| part.0 == name) {
                            found.extend(self.resolve(
                                &inner,
                                declared,
                                &declared["expression"],
                                depth + 1,
                            ));
                        }
                    }
                }
                [kind, name, attribute @ ..] => {
                    let instances = self.instances(&[modules, &[*kind, *name]].concat());
                    is_indexed |= attribute.is_empty() && !instances.is_empty();
                    found.extend(instances.into_iter().map(Some));
                }
                _ => {}
            }
        }
        // In `a.b[local.key].arn`, the local value only selects an instance, so do not count it as
        // an unknown candidate.
        found.retain(|candidate| candidate.is_some() || !is_indexed || self.may_be_null);
        found
    }

    /// Returns the resources that a variable may refer to, by following the expression that the
    /// calling module passes for it. `path` is the part of the reference after `var`. If the value
    /// is the constant `false` or 0, this sets `may_be_disabled`.
    fn resolve_variable(
        &self,
        modules: &[AddressSegment<'_>],
        path: &[AddressSegment<'_>],
        depth: usize,
    ) -> Candidates {
        let name = path.first().map_or("", |part| part.0);
        let mut value = &self.plan["variables"][name]["value"];
        if let Some((caller, [_, (call, _)])) = modules.split_last_chunk() {
            let call = &module_configuration(self.plan, caller)["module_calls"][call];
            let passed = &call["expressions"][name];
            if passed["references"].is_array() {
                return self.resolve(caller, call, passed, depth + 1);
            }
            let default = &call["module"]["variables"][name]["default"];
            value = passed.get("constant_value").unwrap_or(default);
        }
        let value = path.iter().skip(1).fold(value, |value, key| &value[key.0]);
        self.may_be_disabled
            .update(|may_be_disabled| may_be_disabled || *value == false || *value == 0);
        // The variable refers to no resource. In a queue's redrive policy, assume that a positive
        // number is `maxReceiveCount`, which adds no candidate. Any other value could be a feature
        // flag that sets the policy to `null`, so it adds an unknown candidate.
        Vec::from_iter((self.may_be_null && number(value) < Some(1)).then_some(None))
    }

    /// Returns the indexes of the resource instances that match an address. If the address has no
    /// `count` or `for_each` key, it prefers the instances that have the same key as the referring
    /// resource.
    fn instances(&self, address: &[AddressSegment<'_>]) -> Vec<usize> {
        let pairs = |index: &usize| address.iter().zip(&self.addresses[*index]);
        let is_match = |index: &usize| {
            pairs(index).all(|(wanted, actual)| wanted == actual || *wanted == (actual.0, None))
        };
        let mut found: Vec<usize> = (0..self.addresses.len()).filter(is_match).collect();
        let is_referrer_key = |key| self.referrer.iter().any(|part| part.1 == key);
        let shares_referrer_key = |index: &usize| {
            pairs(index).all(|(wanted, actual)| wanted == actual || is_referrer_key(actual.1))
        };
        if found.iter().any(shares_referrer_key) {
            found.retain(shares_referrer_key);
        }
        found
    }
}

/// Returns the configuration of the module at a path such as `module.a.module.b`.
fn module_configuration<'a>(plan: &'a Value, path: &[AddressSegment<'_>]) -> &'a Value {
    let calls = path.iter().skip(1).step_by(2);
    let root = &plan["configuration"]["root_module"];
    calls.fold(
        root,
        |module, (call, _)| &module["module_calls"][call]["module"],
    )
}

/// Splits an address such as `module.a["x.y"].aws_sqs_queue.b[0]` at the dots outside of keys.
pub(super) fn split_address(address: &str) -> Vec<AddressSegment<'_>> {
    let mut is_quoted = false;
    let parts = address.split(|character| {
        is_quoted ^= character == '"';
        character == '.' && !is_quoted
    });
    let parts = parts.map(|part| {
        part.split_once('[')
            .map_or((part, None), |(name, key)| (name, Some(key)))
    });
    parts.collect()
}
