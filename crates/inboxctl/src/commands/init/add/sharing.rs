//! Checks that a consumer can share the inbox that the template already has.

use super::alarms;
use super::consumer::Consumer;
use super::expression::{quoted, refers_to, yaml};
use super::inbox::{Inbox, applications};
use super::plan::Plan;
use crate::doctor::entries;
use lambda_inbox::tables::Schema;
use lambda_inbox_connect::table::SCHEMA;
use serde_json::Value;

pub(super) fn check(
    plan: &mut Plan,
    consumer: &Consumer,
    inbox: &Inbox,
    name: &str,
) -> Result<(), String> {
    if inbox.is_new() {
        return Ok(());
    }
    let (id, inbox_id) = (&consumer.id, &inbox.id);
    if let Some(other) = functions_named(&plan.root, name).find(|function| *function != id) {
        return Err(format!(
            "{other} already has the consumer name {name}, so each would skip keys that the other has processed: \
             give {id} a name of its own, here and in its handler"
        ));
    }
    let schema = inbox
        .setting("Schema")
        .unwrap_or_else(|| quoted(Schema::DEFAULT));
    if let Some(own) = consumer
        .variable(SCHEMA.name)
        .map(yaml)
        .filter(|own| *own != schema)
    {
        let is_literal = |text: &str| text.starts_with('"');
        if is_literal(&own) && is_literal(&schema) {
            return Err(format!(
                "{id} sets {SCHEMA} to {own}, but {inbox_id} only migrates and prunes {schema}: \
                 use that schema, or move {id} to a template of its own"
            ));
        }
        plan.assumed.insert(format!(
            "the {SCHEMA} of {id} is {schema}, as in {inbox_id}"
        ));
    }
    if functions_named(&plan.root, name).next().is_none() {
        if let Some(own) = names_of(&plan.root, id).next() {
            return Err(format!(
                "{id} already has the consumer name {own}: run this command with that name, or, if \
                 its handler uses {name}, correct ConsumerName in {inbox_id} and in the alarms"
            ));
        }
        plan.assumed.insert(format!(
            "{id} uses the same database as {inbox_id}; otherwise, move it to a template of its own"
        ));
    }
    Ok(())
}

/// Returns the consumer names in a function's alarms.
fn names_of<'a>(root: &'a Value, function: &'a str) -> impl Iterator<Item = &'a str> {
    applications(root, alarms::FILE)
        .map(|(_, properties)| &properties["Parameters"])
        .filter(move |parameters| refers_to(&parameters["Consumer"], function))
        .filter_map(|parameters| parameters["ConsumerName"].as_str())
}

/// Returns the logical IDs of the functions whose alarms have this consumer name.
fn functions_named<'a>(root: &'a Value, name: &'a str) -> impl Iterator<Item = &'a String> {
    let is_function = |resource: &Value| {
        resource["Type"]
            .as_str()
            .is_some_and(|kind| kind.ends_with("::Function"))
    };
    entries(&root["Resources"])
        .filter(move |(id, resource)| {
            is_function(resource) && names_of(root, id).any(|own| own == name)
        })
        .map(|(id, _)| id)
}
