//! Reads a template for `inboxctl add`, which needs the expressions as they are written as well as
//! their values.

use super::stacks::{Notes, Stacks, Template};
use super::{check_parameter, nested};
use crate::doctor::file::File;
use crate::doctor::model::parts::Mapping;
use serde_json::Value;
use std::collections::HashMap;
use std::path::Path;

/// A template in which every resource counts as deployed, whatever its condition.
pub(crate) struct Source {
    /// The unevaluated template, with its loops expanded.
    pub(crate) root: Value,
    stacks: Stacks,
}

/// A function and the SQS mappings that invoke it.
pub(crate) struct Reader {
    /// The unevaluated properties, including SAM's `Globals`.
    pub(crate) properties: Value,
    /// Empty for a container image.
    pub(crate) runtime: String,
    pub(crate) is_arm: bool,
    pub(crate) mappings: Vec<Mapping>,
    /// The parameter defaults that these values depend on.
    pub(crate) assumed: Vec<String>,
}

impl Source {
    pub(crate) fn read(path: &Path, parameters: &HashMap<String, String>) -> Result<Self, String> {
        let mut stacks = nested::stacks(&[File::read(path)?], parameters)?;
        for (name, value) in parameters {
            check_parameter(&stacks, name, value)?;
        }
        let root = stacks.template(0).root.clone();
        for (_, resource) in resources_mut(&mut stacks) {
            resource["Condition"].take();
        }
        Ok(Self { root, stacks })
    }

    pub(crate) fn sqs_mappings(&self) -> Result<Vec<Mapping>, String> {
        let mappings = self.stacks.template(0).sqs_mappings();
        self.stacks.budget.check()?;
        Ok(mappings)
    }

    /// Reads the function with this logical ID. `owners` are the resources that declare its
    /// mappings. All other mappings are left out, so that their assumptions are not reported.
    pub(crate) fn reader(mut self, id: &str, owners: &[&str]) -> Reader {
        for (other, resource) in resources_mut(&mut self.stacks) {
            if owners.contains(&other.as_str()) {
                continue;
            }
            if resource["Type"] == "AWS::Lambda::EventSourceMapping" {
                resource["Type"].take();
            } else if let Some(events) = resource.pointer_mut("/Properties/Events") {
                events.take();
            }
        }
        let notes = Notes::default();
        let template = Template {
            notes: Some(&notes),
            ..self.stacks.template(0)
        };
        let function = template.properties(id);
        Reader {
            runtime: function.text("Runtime").unwrap_or_default(),
            is_arm: function.read_silently(&["Architectures"])[0] == "arm64",
            properties: function.values,
            mappings: template.sqs_mappings(),
            assumed: notes.assumed.take(),
        }
    }

    /// Returns the logical ID in the `id` of a function or queue, unless it belongs to another
    /// stack.
    pub(crate) fn logical_id(id: Option<&str>) -> Option<&str> {
        id?.strip_prefix("0 ")
    }
}

fn resources_mut(stacks: &mut Stacks) -> impl Iterator<Item = (&String, &mut Value)> {
    let resources = stacks.all[0].root.get_mut("Resources");
    let resources = resources.and_then(Value::as_object_mut).into_iter();
    resources.flatten().filter(|(_, value)| value.is_object())
}
