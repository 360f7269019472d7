//! Reads a resource's properties, and lists those with unknown values as not checked.

use super::intrinsics::as_intrinsic;
use super::loops::{LOOP_PREFIX, SOURCE_LOOP_FIELD};
use super::stacks::Template;
use super::unknown::{find_unknown_origin, for_display, is_conditional, placeholder};
use crate::doctor::file::{entries, flag, number, text};
use crate::doctor::model::declaration::Declaration;
use crate::doctor::model::fix_target::FixTarget;
use crate::doctor::model::parts::Environment;
use crate::doctor::model::setting::Setting;
use lambda_inbox_connect::table;
use serde_json::{Map, Value, json};
use std::time::Duration;

/// The properties of a resource or a SAM event. Each is evaluated only when it is read.
#[derive(Clone)]
pub(super) struct Properties<'a> {
    pub(super) template: Template<'a>,
    /// The name to use in `not_checked` lines: the resource's logical ID, or `FUNCTION.EVENT` for a
    /// SAM event.
    pub(super) subject: String,
    /// The unevaluated properties.
    pub(super) values: Value,
    pub(super) fix_target: FixTarget,
    pub(super) declaration: Declaration,
    /// Set if the resource or an enclosing stack has a condition that cannot be evaluated. Holds
    /// that condition's placeholder.
    pub(super) unknown_condition: Option<Value>,
}

impl<'a> Template<'a> {
    /// Returns the properties of the resource with this logical ID, including SAM's `Globals`.
    pub(super) fn properties(self, id: &str) -> Properties<'a> {
        let resource = &self.root["Resources"][id];
        let mut values = resource["Properties"].clone();
        if resource["Type"] == "AWS::Serverless::Function" {
            values = merge_globals(self.root["Globals"]["Function"].clone(), values);
        }
        let key = resource[SOURCE_LOOP_FIELD].as_str().unwrap_or(id);
        let parent_stack = self.parent().map(|(parent, id)| parent.properties(id));
        let accepted_codes = parent_stack
            .iter()
            .flat_map(|parent_stack| parent_stack.declaration.accepted_codes.clone());
        let accepted_codes = accepted_codes.chain(self.accepted_codes(self.root));
        let unknown_condition =
            Some(self.condition_of(resource)).filter(|condition| !condition.is_boolean());
        Properties {
            template: self,
            subject: id.to_owned(),
            values,
            // CDK records which construct generated the resource.
            fix_target: match resource["Metadata"]["aws:cdk:path"].as_str() {
                Some(construct) => {
                    FixTarget::Cdk(construct.trim_end_matches("/Resource").to_owned())
                }
                None => FixTarget::Template(vec![id.to_owned(), "Properties".to_owned()]),
            },
            declaration: Declaration {
                file: Some(self.stack().file.clone()),
                pointer: format!("/Resources/{key}/Properties"),
                accepted_codes: accepted_codes
                    .chain(self.accepted_codes(resource))
                    .collect(),
            },
            unknown_condition: unknown_condition.or_else(|| parent_stack?.unknown_condition),
        }
    }

    /// Returns the finding codes that a template's or resource's `Metadata` accepts (suppresses),
    /// each with the user's reason. A code without a reason is ignored, and the report says so.
    fn accepted_codes(self, owner: &Value) -> impl Iterator<Item = (String, String)> {
        let metadata = &owner["Metadata"]["inboxctl"];
        let accepted = entries(&metadata["accept"]).filter_map(|(code, reason)| {
            let reason = reason
                .as_str()
                .map(str::trim)
                .filter(|reason| !reason.is_empty())?;
            Some((code.clone(), reason.to_owned()))
        });
        let accepted: Vec<_> = accepted.collect();
        if !metadata.is_null()
            && metadata["accept"].as_object().map(Map::len) != Some(accepted.len())
        {
            let file = self.stack().file.path.display();
            self.note_not_checked(format!("Metadata in {file}: each code needs a reason; write inboxctl: {{ accept: {{ CODE: REASON }} }}"));
        }
        accepted.into_iter()
    }
}

impl Properties<'_> {
    /// Returns the properties of one of this function's events.
    pub(super) fn event(&self, name: &str) -> Self {
        let path = ["Events", name, "Properties"];
        let mut event = self.clone();
        event.values = self.raw(&path).unwrap_or_default();
        event.subject += &format!(".{name}");
        event.declaration.pointer += &format!("/{}", path.join("/"));
        if let FixTarget::Template(keys) = &mut event.fix_target {
            keys.extend(path.map(str::to_owned));
        }
        event
    }

    /// Returns the property at this path without evaluating it, or `None` if it is not set.
    /// Intrinsic functions on the way to the property are evaluated.
    pub(super) fn raw(&self, path: &[&str]) -> Option<Value> {
        let mut node = self.values.clone();
        for key in path {
            if node.as_object().and_then(as_intrinsic).is_some() {
                node = self.template.evaluate(&node)?;
            }
            if let Some(text) = node.as_str() {
                // A policy may be a string that contains JSON. Any other string is treated as a
                // single unknown value.
                let origin = find_unknown_origin(&node).unwrap_or_default();
                let Ok(parsed) = serde_json::from_str(text) else {
                    return Some(json!(placeholder(&origin)));
                };
                node = parsed;
            }
            let has_macro = entries(&node)
                .any(|(key, _)| key == "Fn::Transform" || key.starts_with(LOOP_PREFIX));
            let found = node.get_mut(key).map(Value::take);
            node = found.or_else(|| has_macro.then(|| json!(placeholder("a macro"))))?;
        }
        Some(node)
    }

    /// Evaluates and parses the property at a path such as
    /// `["ScalingConfig", "MaximumConcurrency"]`. If `parse` fails, the property is unknown and is
    /// listed as not checked.
    pub(super) fn read<T>(&self, path: &[&str], parse: impl Fn(&Value) -> Option<T>) -> Setting<T> {
        let Some(value) = self
            .raw(path)
            .and_then(|node| self.template.evaluate(&node))
        else {
            return Setting::Unset;
        };
        parse(&value).map(Setting::Is).unwrap_or_else(|| {
            self.note_unknown(path.last().unwrap_or(&""), &value);
            Setting::Unknown
        })
    }

    /// Lists a property as not checked. The hint depends on where the unknown value comes from.
    pub(super) fn note_unknown(&self, name: &str, value: &Value) {
        let origin = find_unknown_origin(value).unwrap_or_default();
        let is_parameter = self
            .template
            .stacks
            .parameter_declarations(&origin)
            .next()
            .is_some();
        let hint = match origin.as_str() {
            _ if is_parameter || origin.starts_with("AWS::") => {
                &format!("pass --parameter {origin}=...")
            }
            "Fn.ImportValue" => {
                "also pass the template that exports it, and --parameter for the parts of its name, such as AWS::StackName"
            }
            _ => "it is resolved during deployment, so run the doctor on the deployed function",
        };
        let line = format!("{name} of {}: not known; {hint}", self.subject);
        self.template.note_not_checked(line);
    }

    pub(super) fn number(&self, path: &[&str]) -> Setting<u64> {
        self.read(path, number)
    }

    /// Reads a duration in seconds. Returns `default` if it is unset, and `None` if it is unknown.
    pub(super) fn seconds(&self, name: &str, default: Duration) -> Option<Duration> {
        let seconds = self.number(&[name]).or(default.as_secs());
        seconds.map(Duration::from_secs)
    }

    pub(super) fn flag(&self, name: &str, default: bool) -> Option<bool> {
        self.read(&[name], flag).or(default)
    }

    /// Evaluates a property as a string, which may contain placeholders.
    pub(super) fn text(&self, name: &str) -> Option<String> {
        text(&self.template.evaluate(&self.raw(&[name])?)?)
    }

    /// Reads a list. Returns an empty list if it is unset, and `None` if it is unknown.
    pub(super) fn list(&self, path: &[&str]) -> Option<Vec<Value>> {
        self.read(path, |value| value.as_array().cloned())
            .or(Vec::new())
    }

    /// Evaluates a property without adding lines about its value to the report. Returns null if it
    /// is unset.
    pub(super) fn read_silently(&self, path: &[&str]) -> Value {
        let node = self.raw(path).unwrap_or_default();
        self.template.silent().evaluate(&node).unwrap_or_default()
    }

    /// Reads a function's environment variables.
    pub(super) fn environment(&self) -> Environment {
        // The report normally lists each parameter default that the doctor uses. Skip that for
        // environment variables, because a default may be a password.
        let variables = self.read_silently(&["Environment", "Variables"]);
        if variables.is_string() {
            self.note_unknown("Variables", &variables);
            return Environment::default();
        }
        let known_text = |value| {
            Some(for_display(&text(value)?)).filter(|_| find_unknown_origin(value).is_none())
        };
        let values = entries(&variables).map(|(name, value)| (name.clone(), known_text(value)));
        let mut environment = Environment::new(values);
        let declared = self.values["Environment"].to_string();
        for name in table::all().map(|setting| setting.name) {
            // Other parameters may select a branch of `Fn::If` that sets the variable, and a macro
            // may add it.
            if declared.contains(&format!("\"{name}\":")) || declared.contains("Fn::Transform") {
                let value = &variables[name];
                let has_value = text(value).is_some_and(|value| !value.trim().is_empty());
                let is_certain = has_value && !is_conditional(value);
                environment.names.insert(name.to_owned(), is_certain);
            }
        }
        environment
    }
}

/// Merges `Globals` into a function's properties as SAM does: maps and lists are combined, and
/// otherwise the function's own value wins.
///
/// Source: AWS SAM Developer Guide, "Globals section of the AWS SAM template".
fn merge_globals(globals: Value, own: Value) -> Value {
    match (globals, own) {
        (Value::Object(mut globals), Value::Object(own))
            if as_intrinsic(&globals).or(as_intrinsic(&own)).is_none() =>
        {
            for (name, value) in own {
                let global = globals.remove(&name).unwrap_or_default();
                globals.insert(name, merge_globals(global, value));
            }
            Value::Object(globals)
        }
        (Value::Array(mut globals), Value::Array(own)) => {
            globals.extend(own);
            Value::Array(globals)
        }
        (globals, Value::Null) => globals,
        (_, own) => own,
    }
}
