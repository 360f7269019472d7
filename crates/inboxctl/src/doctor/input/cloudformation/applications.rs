//! Reads what connects a consumer to the nested applications `inbox.yaml` and `alarms.yaml`.

use super::nested::STACK_TYPES;
use super::properties::Properties;
use super::stacks::Template;
use super::unknown::{for_display, is_conditional, unknown_origin};
use crate::doctor::file::{entries, items, text};
use crate::doctor::model::application::Application;
use crate::doctor::model::fix_target::FixTarget;
use crate::doctor::model::parts::{Function, function_name};
use crate::doctor::model::setting::Setting;
use lambda_inbox_connect::table::PUBLISH_TO;
use serde_json::Value;

impl<'a> Template<'a> {
    /// Returns the logical ID and the stack of each `inbox.yaml` that this stack nests.
    fn nested_inboxes(self) -> impl Iterator<Item = (&'a str, Self)> {
        let ids = self.ids_of_type(STACK_TYPES);
        let children = ids.filter_map(move |id| Some((id, self.child(id)?)));
        children.filter(|(_, child)| {
            child.root["Parameters"]["ConsumerName"].is_object()
                && child.root["Resources"]["Prune"].is_object()
        })
    }

    /// Returns whether this stack nests an `inbox.yaml`, but can deploy the function before any.
    pub(super) fn may_precede_migration(self, function: &str) -> bool {
        let mut inboxes = self.silent().nested_inboxes().peekable();
        inboxes.peek().is_some() && !inboxes.any(|(id, _)| self.depends_on(function, id))
    }

    /// Returns the prune function of each `inbox.yaml` that this stack nests.
    pub(super) fn nested_prunes(self) -> Vec<Function> {
        let prunes = self
            .nested_inboxes()
            .map(|(_, inbox)| inbox.function("Prune"));
        prunes
            .filter(|prune| prune.is_prune_function() && prune.application.is_some())
            .collect()
    }
}

impl Properties<'_> {
    /// Returns the nested application that contains this function.
    pub(super) fn application(&self) -> Option<Application> {
        let (parent, id) = self.template.parent()?;
        let mut resource = parent.silent().properties(id);
        resource.declaration.accepted_codes = self.declaration.accepted_codes.clone();
        let declared = &self.template.root["Parameters"];
        let variables = entries(&self.values["Environment"]["Variables"]);
        let parameters = variables.filter_map(|(variable, value)| {
            let parameter = text(&value["Ref"]).filter(|name| declared.get(name).is_some())?;
            Some((variable.clone(), parameter))
        });
        // CDK generates the parameters of its nested stacks.
        matches!(resource.fix_target, FixTarget::Template(_)).then(|| Application {
            name: resource.subject,
            fix_target: resource.fix_target,
            declaration: resource.declaration,
            parameters: parameters.collect(),
        })
    }

    /// Returns the `ConsumerName` of the nested application that has this function as `Consumer`.
    pub(super) fn name_in_alarms(&self) -> Setting<String> {
        let stack = self.template.silent();
        let own_name = stack.tagged_name(&self.subject, "FunctionName");
        let parameter = |id, name| text(&stack.properties(id).read_silently(&["Parameters", name]));
        let Some(alarms) = stack.ids_of_type(STACK_TYPES).find(|id| {
            parameter(id, "Consumer").is_some_and(|consumer| function_name(&consumer) == own_name)
        }) else {
            return Setting::Unset;
        };
        let name = parameter(alarms, "ConsumerName").filter(|name| unknown_origin(name).is_none());
        name.map_or(Setting::Unknown, Setting::Is)
    }

    /// Returns the names of the queues and topics in this function's variables, or `None` if the
    /// variables or a part of `LAMBDA_INBOX_PUBLISH_TO` are unknown.
    pub(super) fn destinations(&self) -> Option<Vec<String>> {
        let variables = self.read_silently(&["Environment", "Variables"]);
        let mut names = Vec::new();
        for (variable, value) in variables.as_object()? {
            for address in value.as_str().unwrap_or_default().split(',') {
                match destination_name(address.trim()) {
                    Some(name) => names.push(name),
                    None if variable == PUBLISH_TO.name && !address.is_empty() => return None,
                    None => {}
                }
            }
        }
        Some(names)
    }

    /// Returns whether this function has subnets, unless that depends on an unknown condition.
    pub(super) fn is_in_vpc(&self) -> Option<bool> {
        let config = self.read_silently(&["VpcConfig"]);
        let subnets = &config["SubnetIds"];
        let is_subnet = |value: &Value| value.as_str().is_some_and(|id| !id.is_empty());
        (!config.is_string() && !is_conditional(subnets))
            .then(|| items(subnets).chain([subnets]).any(is_subnet))
    }
}

/// Returns the name in a queue's URL or ARN, or in a topic's ARN.
fn destination_name(address: &str) -> Option<String> {
    let service = address
        .strip_prefix("arn:")
        .and_then(|arn| arn.split(':').nth(1));
    let name = address.rsplit([':', '/']).next()?;
    (matches!(service, Some("sqs" | "sns")) || address.starts_with("https://sqs"))
        .then(|| for_display(name))
}
