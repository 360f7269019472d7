//! The lines for the nested application `inbox.yaml`, which all consumers of a template share.

use super::consumer::Consumer;
use super::destinations::Destination;
use super::expression::{quoted, refers_to, yaml};
use super::plan::Plan;
use crate::doctor::{entries, items};
use lambda_inbox_connect::table::SCHEMA;
use serde_json::Value;

/// The parameters that every new application gets from the template's own, with their descriptions.
const DATABASE: [(&str, &str); 3] = [
    ("DatabaseHost", ""),
    ("DatabaseName", ""),
    (
        "DatabaseSecretArn",
        ", Description: A secret with the username and password of the database user that will own the inbox's tables",
    ),
];

pub(super) struct Inbox {
    pub(super) id: String,
    /// The path of `inbox.yaml`, relative to the template.
    pub(super) location: String,
    /// The application's condition once the lines are merged. It can only be the consumer's.
    pub(super) condition: Option<String>,
    /// The parameters that the template passes, or null if it lacks the application.
    parameters: Value,
}

impl Inbox {
    pub(super) fn find(plan: &Plan, consumer: &Consumer) -> Self {
        let existing = applications(&plan.root, "inbox.yaml")
            .find(|(_, properties)| properties["Parameters"].get("ConsumerName").is_some());
        let (id, properties) = existing.unwrap_or(("LambdaInbox", &Value::Null));
        let condition = plan.condition_of(&consumer.id);
        let is_shared = existing.is_none() || plan.condition_of(id) == condition;
        Self {
            id: id.to_owned(),
            condition: condition.filter(|_| is_shared),
            location: properties["Location"]
                .as_str()
                .unwrap_or("inbox/inbox.yaml")
                .to_owned(),
            parameters: properties["Parameters"].clone(),
        }
    }

    pub(super) fn is_new(&self) -> bool {
        self.parameters.is_null()
    }

    /// Returns the YAML expression that the application gets for a parameter, if any.
    pub(super) fn setting(&self, name: &str) -> Option<String> {
        let is_added = self.is_new() && DATABASE.iter().any(|(added, _)| *added == name);
        let existing = self.parameters.get(name).map(yaml);
        existing.or_else(|| is_added.then(|| format!("!Ref Inbox{name}")))
    }

    pub(super) fn output(&self, name: &str) -> String {
        format!("!GetAtt {}.Outputs.{name}", self.id)
    }

    /// Declares the application, or adds the consumer's name to the existing one.
    pub(super) fn add_consumer(
        &self,
        plan: &mut Plan,
        consumer: &Consumer,
        name: &str,
        language: &str,
    ) {
        if self.is_new() {
            declare_application(plan, &self.id, self.condition.clone(), &self.location);
        } else if plan.condition_of(&self.id) != self.condition {
            plan.notes.push(format!(
                "Remove the Condition of {}, because {} needs it too, and put !If around any conditional resource in its parameters.",
                self.id, consumer.id
            ));
        }
        let names = &self.parameters["ConsumerName"];
        let is_listed = |names: &str| {
            names
                .split(',')
                .any(|listed| [name, "*"].contains(&listed.trim()))
        };
        match names.as_str() {
            Some(names) if is_listed(names) => {}
            Some(names) => self.set(plan, "ConsumerName", quoted(&format!("{names},{name}"))),
            None if parts_of(names).any(|part| part.as_str().is_some_and(is_listed)) => {}
            None => self.set(plan, "ConsumerName", joined(names, [quoted(name)])),
        }
        if self.is_new() {
            self.configure_functions(plan, consumer, language);
        }
        if self.parameters["SubnetIds"].is_null() && !consumer.properties["VpcConfig"].is_null() {
            self.join_vpc(plan, &consumer.properties["VpcConfig"]);
        }
    }

    pub(super) fn add_destinations(&self, plan: &mut Plan, destinations: &[Destination]) {
        let existing = &self.parameters["PublishTo"];
        let is_listed = |name: &str| {
            let mut literals = parts_of(existing).filter_map(Value::as_str);
            refers_to(existing, name) || literals.any(|arns| arns.split(',').any(|arn| arn == name))
        };
        let missing = Vec::from_iter(
            destinations
                .iter()
                .filter(|destination| !is_listed(&destination.name)),
        );
        if missing.is_empty() {
            return;
        }
        let names =
            Vec::from_iter(missing.iter().map(|destination| destination.name.as_str())).join(", ");
        // A parameter may be empty, and the list must not have an empty item.
        if let Some(parameter) = existing["Ref"]
            .as_str()
            .filter(|name| !plan.root["Parameters"][name].is_null())
        {
            plan.notes.push(format!(
                "When you deploy, include the ARNs of {names} in the parameter {parameter}."
            ));
            return;
        }
        let arns =
            missing.iter().map(
                |destination| match destination.guard(self.condition.as_deref()) {
                    Some(condition) => {
                        format!("!If [{condition}, {}, !Ref AWS::NoValue]", destination.arn)
                    }
                    None => destination.arn.clone(),
                },
            );
        self.set(plan, "PublishTo", joined(existing, arns));
    }

    /// A queue and its DLQ can each hold a message for 14 days, and its key must outlast both. The
    /// doctor checks any value that is an expression.
    pub(super) fn raise_retentions(&self, plan: &mut Plan) {
        for (name, needed) in [("SourceRetention", "28d"), ("KeyRetention", "42d")] {
            let existing = &self.parameters[name];
            let parse = |text| humantime::parse_duration(text).ok();
            let current = existing.as_str().and_then(parse);
            if existing.is_null() || (current.is_some() && current < parse(needed)) {
                self.set(plan, name, needed);
            }
        }
    }

    fn configure_functions(&self, plan: &mut Plan, consumer: &Consumer, language: &str) {
        for (name, description) in DATABASE {
            let value = plan.parameter(&format!("Inbox{name}"), description);
            self.set(plan, name, value);
        }
        if let Some(schema) = consumer.variable(SCHEMA.name) {
            self.set(plan, "Schema", yaml(schema));
        }
        // The user can only be expected to have the tools that build their own function. Python
        // stays on x86_64, because psycopg's arm64 wheels don't run on Lambda before Python 3.12.
        let minor_version = consumer
            .runtime
            .strip_prefix("python3.")
            .and_then(|minor| minor.parse().ok());
        if language == "python" && minor_version >= Some(9_u32) {
            self.set(plan, "Runtime", &consumer.runtime);
        } else if language == "rust" && consumer.is_arm {
            self.set(plan, "Architecture", "arm64");
        }
    }

    fn join_vpc(&self, plan: &mut Plan, vpc: &Value) {
        for (name, kind) in [
            ("SubnetIds", "subnet"),
            ("SecurityGroupIds", "security group"),
        ] {
            let ids = Some(&vpc[name]).filter(|ids| !ids.is_null()).map(yaml);
            let value = match ids.filter(|ids| !ids.contains("AWS::NoValue")) {
                Some(ids) => format!(r#"!Join [",", {ids}]"#),
                None => {
                    let description = format!(
                        r#", Description: "The function's {kind} IDs, separated by commas, or empty outside a VPC""#
                    );
                    plan.parameter(&format!("Inbox{name}"), &description)
                }
            };
            self.set(plan, name, value);
        }
        let note = "The migration runs in your function's subnets, which need a route to Secrets Manager and S3, and to SQS or SNS to publish.";
        plan.notes.push(note.to_owned());
    }

    fn set(&self, plan: &mut Plan, name: &str, text: impl ToString) {
        plan.set(
            &["Resources", &self.id, "Properties", "Parameters"],
            name,
            text,
        );
    }
}

/// Returns the logical ID and properties of each nested application with this file name.
pub(super) fn applications<'a>(
    root: &'a Value,
    file: &str,
) -> impl Iterator<Item = (&'a str, &'a Value)> {
    entries(&root["Resources"]).filter_map(move |(id, resource)| {
        let properties = &resource["Properties"];
        (properties["Location"].as_str()?.rsplit('/').next()? == file)
            .then_some((id.as_str(), properties))
    })
}

pub(super) fn declare_application(
    plan: &mut Plan,
    id: &str,
    condition: Option<String>,
    location: &str,
) {
    plan.set(&["Resources", id], "Type", "AWS::Serverless::Application");
    if let Some(condition) = condition {
        plan.set(&["Resources", id], "Condition", condition);
    }
    let is_plain = location
        .chars()
        .all(|char| char.is_ascii_alphanumeric() || "./_-".contains(char));
    let location = if is_plain {
        location.to_owned()
    } else {
        quoted(location)
    };
    plan.set(&["Resources", id, "Properties"], "Location", location);
}

/// Returns the items of a comma-separated list: those of a `!Join`, or else the value itself.
fn parts_of(list: &Value) -> impl Iterator<Item = &Value> {
    let join = &list["Fn::Join"];
    let is_join = join[0] == "," && join[1].is_array();
    let whole = Some(list).filter(|list| !is_join && !list.is_null() && *list != "");
    whole
        .into_iter()
        .chain(items(&join[1]).filter(move |_| is_join))
}

/// Returns the expression for a comma-separated list with more items.
fn joined(list: &Value, more: impl IntoIterator<Item = String>) -> String {
    match Vec::from_iter(parts_of(list).map(yaml).chain(more)).as_slice() {
        [only] if !only.contains("AWS::NoValue") => only.clone(),
        parts => format!(r#"!Join [",", [{}]]"#, parts.join(", ")),
    }
}
