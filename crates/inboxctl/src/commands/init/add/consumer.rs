//! Finds the SQS consumer in a user's template.

use super::expression::nested_entries;
use super::plan::Plan;
use crate::doctor::parts::Mapping;
use crate::doctor::{FixTarget, Source, entries};
use serde_json::Value;
use std::collections::{BTreeSet, HashMap};
use std::path::Path;

const TRANSFORM: &str = "AWS::Serverless-2016-10-31";

pub(super) struct Consumer {
    /// The function's logical ID.
    pub(super) id: String,
    /// The function's unevaluated properties, including SAM's `Globals`.
    pub(super) properties: Value,
    pub(super) runtime: String,
    pub(super) is_arm: bool,
    pub(super) has_build_method: bool,
    /// Every SQS mapping that invokes the function. There is at least one.
    pub(super) mappings: Vec<Mapping>,
}

impl Consumer {
    /// Reads the template, and returns an empty plan for it together with the consumer.
    pub(super) fn find(
        path: &Path,
        parameters: &HashMap<String, String>,
        chosen: Option<&str>,
    ) -> Result<(Plan, Self), String> {
        let source = Source::read(path, parameters)?;
        let mut plan = Plan::new(source.root.clone());
        let mappings = source.sqs_mappings()?;
        let id = choose(&mappings, chosen)?;
        let own = mappings
            .iter()
            .filter(|mapping| function_of(mapping) == Some(id));
        own.clone().try_for_each(|mapping| check(mapping, id))?;
        let owners = Vec::from_iter(own.filter_map(|mapping| path_of(mapping).first().copied()));
        let reader = source.reader(id, &owners);

        plan.assumed.extend(reader.assumed);
        note_unclear_mappings(&mut plan, id, &mappings, &reader.properties["Events"]);
        match plan.root["Transform"].is_null() {
            true => plan.set(&[], "Transform", TRANSFORM),
            false => plan.append(&[], "Transform", &[TRANSFORM.to_owned()]),
        }
        let consumer = Self {
            id: id.to_owned(),
            properties: reader.properties,
            runtime: reader.runtime,
            is_arm: reader.is_arm,
            has_build_method: !plan.root["Resources"][id]["Metadata"]["BuildMethod"].is_null(),
            mappings: reader.mappings,
        };
        Ok((plan, consumer))
    }

    pub(super) fn language(&self, plan: &mut Plan) -> &'static str {
        if self.runtime.starts_with("nodejs") {
            return "typescript";
        } else if self.runtime.starts_with("python") {
            return "python";
        } else if !self.runtime.starts_with("provided") {
            plan.assumed.insert(format!(
                "you can build the supporting functions in Rust, because the Runtime of {} is neither Node nor Python; --language can override it",
                self.id
            ));
        }
        "rust"
    }

    /// Returns the environment variables that the function has under any condition.
    pub(super) fn variables(&self) -> impl Iterator<Item = (&String, &Value)> {
        let variables = nested_entries(&self.properties["Environment"]).into_iter();
        variables.filter(|(_, value)| *value != "")
    }

    pub(super) fn variable(&self, name: &str) -> Option<&Value> {
        let found = self.variables().find(|(key, _)| *key == name);
        found.map(|(_, value)| value)
    }
}

/// Returns the keys that lead from `Resources` to the mapping's properties.
pub(super) fn path_of(mapping: &Mapping) -> Vec<&str> {
    match &mapping.fix_target {
        FixTarget::Template(path) => path.iter().map(String::as_str).collect(),
        FixTarget::Account(_)
        | FixTarget::Cdk(_)
        | FixTarget::Terraform(_)
        | FixTarget::SqsSubscription
        | FixTarget::Unknown => Vec::new(),
    }
}

fn function_of(mapping: &Mapping) -> Option<&str> {
    Source::logical_id(mapping.function.id.as_deref())
}

fn choose<'a>(mappings: &'a [Mapping], chosen: Option<&str>) -> Result<&'a str, String> {
    let functions = Vec::from_iter(BTreeSet::from_iter(mappings.iter().filter_map(function_of)));
    let list = functions.join(", ");
    match (chosen, functions.as_slice()) {
        (_, []) => Err(
            "no function in the template reads an SQS queue: add an SQS event, or give \
                        the --template that has both the function and its event"
                .to_owned(),
        ),
        (None, [function]) => Ok(function),
        (None, _) => Err(format!(
            "choose one of these functions with --function: {list}"
        )),
        (Some(chosen), _) => {
            let found = functions.iter().find(|function| **function == chosen);
            found.copied().ok_or_else(|| {
                format!("{chosen} is not a function that reads an SQS queue: give --function one of {list}")
            })
        }
    }
}

/// Rejects a consumer for which no printed lines would be right.
fn check(mapping: &Mapping, id: &str) -> Result<(), String> {
    if mapping.fix_target == FixTarget::SqsSubscription {
        Err(format!(
            "{id} reads a queue through SqsSubscription, which cannot report failed messages: \
             declare the queue and its subscription yourself, and use an event of the type SQS"
        ))
    } else if matches!(mapping.fix_target, FixTarget::Cdk(_)) {
        Err(
            "CDK generates this template: use the construct InboxConsumer in your app instead"
                .into(),
        )
    } else if mapping.function.is_on_redis_or_dynamodb() {
        Err(format!(
            "{id} keeps its keys in Redis or DynamoDB, so it needs no migration or prune: run \
             `inboxctl doctor` to check its settings"
        ))
    } else {
        Ok(())
    }
}

/// The variable that declares partial responses covers all of a function's mappings, so the user
/// must hear of any mapping that we can't attribute.
fn note_unclear_mappings(plan: &mut Plan, id: &str, mappings: &[Mapping], events: &Value) {
    let is_unclear = |mapping: &&Mapping| {
        mapping.function.id.is_none() && mapping.reports_batch_item_failures != Some(true)
    };
    let resources = mappings.iter().filter(is_unclear);
    let resources = resources.filter_map(|mapping| path_of(mapping).first().copied());
    let events = entries(events).filter(|(_, event)| !event["Type"].is_string());
    for name in resources.chain(events.map(|(name, _)| name.as_str())) {
        plan.assumed.insert(format!(
            "{name} doesn't invoke {id} from SQS; if it does, it needs ReportBatchItemFailures, or Lambda deletes failed messages"
        ));
    }
}
