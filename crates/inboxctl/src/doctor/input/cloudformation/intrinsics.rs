//! Evaluates a template's intrinsic functions, parameters and conditions, as far as that is
//! possible before deployment. A value that is still unknown becomes a *placeholder*: a string that
//! names where the value comes from (see `unknown.rs`).
//!
//! Source: AWS CloudFormation Template Reference Guide, "Intrinsic function reference".

use super::budget::{VALUE_BYTES, size_of_value};
use super::stacks::Template;
use super::unknown::{
    TAG_DELIMITER, conditional, distinct_placeholder, find_unknown_origin, is_opaque, placeholder,
};
use crate::doctor::file::yaml::from_yaml_1_1;
use crate::doctor::file::{entries, flag, items, text};
use serde_json::{Map, Value, json};

/// The maximum depth of nested values and chained references, which prevents infinite recursion if
/// a template refers to itself.
const DEPTH_MAX: usize = 200;

impl<'a> Template<'a> {
    /// Returns the logical IDs of the resources with one of these types, except those whose
    /// condition is known to be false.
    pub(super) fn ids_of_type(self, kinds: &'static [&str]) -> impl Iterator<Item = &'a str> {
        entries(&self.root["Resources"]).filter_map(move |(id, resource)| {
            let has_type = kinds.contains(&resource["Type"].as_str()?);
            (has_type && self.condition_of(resource) != false).then_some(id.as_str())
        })
    }

    /// Evaluates the condition of a resource or output to true, false or a placeholder. Returns
    /// true if there is no condition.
    pub(super) fn condition_of(self, resource: &Value) -> Value {
        let condition = resource["Condition"].as_str();
        condition.map_or(json!(true), |name| self.condition(name))
    }

    /// Evaluates a node recursively, with placeholders for the unknown parts. Returns `None` if the
    /// result is `AWS::NoValue`.
    pub(super) fn evaluate(self, node: &Value) -> Option<Value> {
        let depth = &self.stacks.depth;
        let has_cycle = &self.stacks.has_cycle;
        let unknown = || Some(json!(placeholder("a template that refers to itself")));
        let is_outermost = depth.get() == 0;
        if is_outermost {
            self.stacks.budget.begin_value();
        }
        // Once a cycle is detected, give up on the whole value. Otherwise each of its other
        // branches could recurse to the depth limit too.
        has_cycle.set(depth.get() > DEPTH_MAX || !is_outermost && has_cycle.get());
        if has_cycle.get() || self.stacks.budget.is_exceeded() {
            return unknown();
        }
        depth.set(depth.get() + 1);
        let value = self.evaluate_node(node);
        depth.set(depth.get() - 1);
        // A value in a cycle would grow at each level on the way back.
        match has_cycle.get() && !is_outermost {
            true => unknown(),
            false => value,
        }
    }

    /// Counts bytes that a function produces. Returns `None` if the templates are too large.
    fn spend(self, bytes: usize) -> Option<()> {
        self.stacks.budget.spend_on_value(bytes)
    }

    fn evaluate_node(self, node: &Value) -> Option<Value> {
        match node {
            Value::Array(items) => Some(
                items
                    .iter()
                    .filter_map(|item| self.evaluate(item))
                    .collect(),
            ),
            Value::Object(entries) => match as_intrinsic(entries) {
                Some((name, argument)) => self.evaluate_intrinsic(name, argument),
                None => {
                    let entries = entries.iter();
                    let evaluated = entries
                        .filter_map(|(name, item)| Some((name.clone(), self.evaluate(item)?)));
                    Some(Value::Object(evaluated.collect()))
                }
            },
            _ => Some(node.clone()),
        }
    }

    /// Evaluates the named condition to true, false or a placeholder.
    fn condition(self, name: &str) -> Value {
        let key = (self.index, name.to_owned(), self.notes.is_some());
        let cache = &self.stacks.conditions;
        let cached = cache.borrow().get(&key).cloned();
        let result = cached.or_else(|| self.evaluate(self.root["Conditions"].get(name)?));
        let result = result.unwrap_or_else(|| json!(placeholder(name)));
        cache.borrow_mut().insert(key, result.clone());
        result
    }

    /// Evaluates an intrinsic function, and returns a placeholder if its result is unknown.
    fn evaluate_intrinsic(self, name: &str, argument: &Value) -> Option<Value> {
        let text = argument.as_str().unwrap_or_default();
        // An import has the same value in all stacks, so its placeholder must not depend on the
        // stack.
        let stack = (name != "Fn::ImportValue").then_some(self.index);
        let unknown_result = |cause: &Value, parts: &Value| {
            // Name the placeholder after the unknown input, unless this is an import and the input
            // is a pseudo parameter such as `AWS::Region`. `is_opaque` assumes that a pseudo
            // parameter is safe to split, but an imported value could contain any delimiter.
            let origin = find_unknown_origin(cause)
                .filter(|origin| stack.is_some() || !origin.starts_with("AWS::"));
            distinct_placeholder(origin.as_deref().unwrap_or(name), (stack, name, parts))
        };
        match name {
            "Ref" if text == "AWS::NoValue" => None,
            "Fn::If" => match self.condition(argument[0].as_str().unwrap_or_default()) {
                Value::Bool(holds) => self.evaluate(argument.get(if holds { 1 } else { 2 })?),
                cause => Some(conditional(&unknown_result(&cause, argument))),
            },
            "Fn::And" => Some(self.evaluate_and_or(argument, true)),
            "Fn::Or" => Some(self.evaluate_and_or(argument, false)),
            "Condition" => Some(self.condition(text)),
            _ => {
                let argument = self.evaluate(argument).unwrap_or_default();
                let result = self.apply_intrinsic(name, &argument);
                let result = result.unwrap_or_else(|| unknown_result(&argument, &argument));
                self.spend(size_of_value(&result))?;
                Some(result)
            }
        }
    }

    /// Applies an intrinsic function to its evaluated argument. Returns `None` if the result is
    /// unknown.
    fn apply_intrinsic(self, name: &str, argument: &Value) -> Option<Value> {
        match name {
            "Fn::Equals" => equal(argument.get(0)?, argument.get(1)?).map(Value::Bool),
            "Fn::Not" => argument.get(0)?.as_bool().map(|operand| json!(!operand)),
            "Ref" => Some(self.resolve_ref(argument.as_str()?)),
            "Fn::GetAtt" => {
                let parts = items(argument).chain([argument]).filter_map(Value::as_str);
                Some(self.get_att(&parts.collect::<Vec<_>>().join(".")))
            }
            "Fn::ImportValue" => self.resolve_import(argument.as_str()?),
            "Fn::ToJsonString" => Some(json!(argument.to_string())),
            "Fn::Sub" => self.substitute(argument).map(Value::String),
            "Fn::Join" => {
                let parts: Option<Vec<String>> =
                    argument.get(1)?.as_array()?.iter().map(text).collect();
                let (parts, delimiter) = (parts?, argument.get(0)?.as_str()?);
                self.spend(parts.len() * delimiter.len())?;
                Some(json!(parts.join(delimiter)))
            }
            "Fn::Split" => {
                let whole = argument.get(1)?.as_str()?;
                let parts = whole.split(argument.get(0)?.as_str()?);
                self.spend(parts.clone().count() * VALUE_BYTES)?;
                (!is_opaque(whole)).then(|| parts.collect())
            }
            "Fn::Select" => {
                let index: usize = text(argument.get(0)?)?.parse().ok()?;
                argument.get(1)?.as_array()?.get(index).cloned()
            }
            "Fn::FindInMap" => {
                let mut keys = items(argument).take(3);
                let found = keys.try_fold(&self.root["Mappings"], |map, key| {
                    map.get(text(key)?).or(map.get(from_yaml_1_1(&text(key)?)))
                });
                let default = argument[3].get("DefaultValue");
                found
                    .or(default.filter(|_| find_unknown_origin(argument).is_none()))
                    .cloned()
            }
            _ => None,
        }
    }

    /// Evaluates `Fn::And` or `Fn::Or`. A single operand can decide the result even if others are
    /// unknown.
    fn evaluate_and_or(self, argument: &Value, is_and: bool) -> Value {
        let operands: Vec<Value> = items(argument)
            .filter_map(|operand| self.evaluate(operand))
            .collect();
        if operands.contains(&json!(!is_and)) {
            return json!(!is_and);
        }
        let unknown = operands.into_iter().find(|operand| !operand.is_boolean());
        unknown.unwrap_or(json!(is_and))
    }

    /// Evaluates a `Ref` to a parameter, pseudo parameter or resource.
    fn resolve_ref(self, name: &str) -> Value {
        let kind = text(&self.root["Parameters"][name]["Type"]).unwrap_or_default();
        let is_list = kind == "CommaDelimitedList" || kind.starts_with("List<");
        match self
            .parameter_value(name, &kind)
            .or_else(|| self.resource_ref(name))
        {
            Some(list) if is_list && !is_opaque(&list) => list.split(',').map(str::trim).collect(),
            Some(value) => json!(value),
            None if name.starts_with("AWS::") && name != "AWS::StackName" => {
                json!(placeholder(name))
            }
            None => distinct_placeholder(name, self.index),
        }
    }

    /// Returns the value of a parameter with the type `kind`, if it is known.
    ///
    /// A top-level stack uses `--parameter`, or else the default. A nested stack uses the value
    /// from its parent, or else the default, and uses `--parameter` only if it has neither.
    fn parameter_value(self, name: &str, kind: &str) -> Option<String> {
        let from_cli = self.stacks.cli_parameters.get(name).cloned();
        // For an SSM parameter type, the default or the parent's value is only the name of a
        // Parameter Store entry, so only `--parameter` can supply the real value.
        if kind.starts_with("AWS::SSM::") {
            return from_cli;
        }
        let declared = &self.root["Parameters"][name];
        let (passed, overridden_by) = match self.parent() {
            Some((parent, id)) => {
                let passed = &parent.root["Resources"][id]["Properties"]["Parameters"][name];
                (
                    parent.evaluate(passed).as_ref().and_then(text),
                    "its parent",
                )
            }
            None => (from_cli.clone(), "--parameter"),
        };
        let default = || {
            let default = text(&declared["Default"])?;
            let is_secret = flag(&declared["NoEcho"]) == Some(true);
            let value = if is_secret { "..." } else { &default };
            let line = format!("{name}={value}, the default; {overridden_by} can override it");
            self.note_assumption(line);
            Some(default)
        };
        passed.or_else(default).or(from_cli)
    }

    /// Returns a stand-in for the result of `Ref` on a topic, queue or function, or on a function's
    /// alias or version. The stand-in contains the resource's name or logical ID, which the doctor
    /// needs. SAM refers to a function's alias as `Function.Alias`.
    fn resource_ref(self, id: &str) -> Option<String> {
        let id = id.trim_end_matches(".Alias").trim_end_matches(".Version");
        match self.root["Resources"][id]["Type"].as_str()? {
            "AWS::SNS::Topic" => Some(format!(
                "arn:aws:sns:{}",
                text(&distinct_placeholder(id, self.index))?
            )),
            "AWS::SQS::Queue" => Some(format!("https://sqs/{}", self.tagged_name(id, "QueueName"))),
            "AWS::Lambda::Function" | "AWS::Serverless::Function" => {
                Some(self.tagged_name(id, "FunctionName"))
            }
            "AWS::Lambda::Alias" | "AWS::Lambda::Version" => {
                Some(format!("{}:{id}", self.explicit_name(id, "FunctionName")?))
            }
            _ => None,
        }
    }

    /// Returns the name that the template sets for a resource in `property`, if any.
    pub(super) fn explicit_name(self, id: &str, property: &str) -> Option<String> {
        let name = &self.root["Resources"][id]["Properties"][property];
        text(&self.silent().evaluate(name)?)
    }

    /// Returns a resource's name, or else its logical ID. The result has a hidden tag with the
    /// stack index and logical ID, so that it can be traced back to this resource.
    pub(super) fn tagged_name(self, id: &str, property: &str) -> String {
        let name = self.explicit_name(id, property);
        let name = name.as_deref().filter(|name| !name.contains("{{resolve:"));
        format!(
            "{}{TAG_DELIMITER}{} {id}{TAG_DELIMITER}",
            name.unwrap_or(id),
            self.index
        )
    }

    /// Returns the stack's region and account in the form that an ARN uses, `REGION:ACCOUNT`.
    pub(super) fn region_and_account(self) -> String {
        let text = self.substitute(&json!("${AWS::Region}:${AWS::AccountId}"));
        text.unwrap_or_default()
    }

    /// Evaluates `Fn::GetAtt` for a path such as `Jobs.Arn`.
    fn get_att(self, path: &str) -> Value {
        let (id, attribute) = path.split_once('.').unwrap_or_default();
        if let Some((output, child)) = attribute.strip_prefix("Outputs.").zip(self.child(id))
            && let Some(value) = child.root["Outputs"][output].get("Value")
        {
            return child.evaluate(value).unwrap_or_default();
        }
        let region_and_account = self.region_and_account();
        let queue_name = || self.tagged_name(id, "QueueName");
        let kind = self.root["Resources"][id]["Type"].as_str();
        let found = match (kind.unwrap_or_default(), attribute) {
            ("AWS::SQS::Queue", "Arn") => {
                Some(format!("arn:aws:sqs:{region_and_account}:{}", queue_name()))
            }
            ("AWS::SQS::Queue", "QueueName") => Some(queue_name()),
            (_, "Arn") => self
                .resource_ref(id)
                .map(|name| format!("arn:aws:lambda:{region_and_account}:function:{name}")),
            (_, "QueueUrl" | "Alias" | "AliasArn" | "FunctionArn") => self.resource_ref(id),
            _ => None,
        };
        found.map_or_else(|| distinct_placeholder(path, self.index), Value::String)
    }

    /// Evaluates `Fn::Sub`.
    fn substitute(self, argument: &Value) -> Option<String> {
        let (pattern, variables) = match argument {
            Value::Array(parts) => (parts.first()?.as_str()?, parts.get(1)),
            other => (other.as_str()?, None),
        };
        let mut result = String::new();
        let mut rest = pattern;
        while let Some((before, after)) = rest.split_once("${") {
            let (name, after) = after.split_once('}')?;
            result += before;
            let value = match (
                variables.and_then(|variables| variables.get(name)),
                name.strip_prefix('!'),
            ) {
                (Some(value), _) => text(value)?,
                (None, Some(literal)) => format!("${{{literal}}}"),
                (None, None) if name.contains('.') => text(&self.get_att(name))?,
                (None, None) => text(&self.resolve_ref(name))?,
            };
            self.spend(value.len())?;
            result += &value;
            rest = after;
        }
        Some(result + rest)
    }
}

/// Returns the function's name and argument if this object is an intrinsic function call.
pub(super) fn as_intrinsic(entries: &Map<String, Value>) -> Option<(&str, &Value)> {
    let (name, argument) = entries.iter().next().filter(|_| entries.len() == 1)?;
    let is_function =
        name.starts_with("Fn::") || name == "Ref" || (name == "Condition" && argument.is_string());
    is_function.then_some((name, argument))
}

/// Compares two values as `Fn::Equals` does. Returns `None` if the result depends on an unknown
/// value.
pub(super) fn equal(left: &Value, right: &Value) -> Option<bool> {
    if find_unknown_origin(left)
        .or_else(|| find_unknown_origin(right))
        .is_some()
        && left != right
    {
        // Even a partly unknown ARN differs from a known string that is not an ARN, such as "none".
        let is_arn = |value: &Value| value.as_str().is_some_and(|text| text.starts_with("arn:"));
        let differs =
            |arn, plain| is_arn(arn) && !is_arn(plain) && find_unknown_origin(plain).is_none();
        return (differs(left, right) || differs(right, left)).then_some(false);
    }
    // The number 1 equals the string "1". Likewise an unquoted `yes`, which YAML reads as true,
    // equals the string "yes".
    let has_boolean = left.is_boolean() || right.is_boolean();
    let normalize = |value| {
        text(value).map(|text| {
            if has_boolean {
                from_yaml_1_1(&text)
            } else {
                text
            }
        })
    };
    Some(left == right || normalize(left).is_some() && normalize(left) == normalize(right))
}
