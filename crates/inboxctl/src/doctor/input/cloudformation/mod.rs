//! Reads SAM and CloudFormation templates, including those that CDK synthesizes.

mod applications;
mod budget;
mod caches;
mod guesses;
mod intrinsics;
mod key_tables;
mod loops;
mod nested;
mod properties;
pub(crate) mod references;
mod resources;
pub(crate) mod source;
mod stacks;
mod streams;
mod topics;
mod unknown;

use crate::doctor::file::{File, entries, items, text};
use crate::doctor::model::deployment::Deployment;
use serde_json::Value;
use stacks::{Notes, Stacks, Template};
use std::collections::HashMap;
use std::sync::Arc;

/// Returns whether the document is a CloudFormation template, even one without resources.
pub(super) fn is_template(root: &Value) -> bool {
    let sections = [
        "AWSTemplateFormatVersion",
        "Transform",
        "Parameters",
        "Outputs",
    ];
    match root.get("Resources") {
        Some(resources) => resources.is_object() || resources.is_null(),
        None => sections.iter().any(|name| root.get(name).is_some()),
    }
}

/// Returns one deployment for each stack. A stack's mappings may refer to queues and functions in
/// other stacks.
pub(super) fn deployments(
    files: &[Arc<File>],
    parameters: &HashMap<String, String>,
) -> Result<Vec<Deployment>, String> {
    let stacks = nested::stacks(files, parameters)?;
    for (name, value) in parameters {
        check_parameter(&stacks, name, value)?;
    }
    // Matching names across stacks can require guessing the value of an unknown parameter. The
    // first pass only collects these guesses, so that the second can reject those that conflict.
    stacks
        .templates()
        .for_each(|template| drop(deployment(template)));
    stacks.conditions.take();
    let deployments = stacks.templates().map(deployment).collect();
    stacks.budget.check()?;
    Ok(deployments)
}

/// Rejects a `--parameter` if no template declares it or its value is not in `AllowedValues`,
/// because a typo in either would hide findings. Pseudo parameters such as `AWS::Region` are always
/// accepted.
fn check_parameter(stacks: &Stacks, name: &str, value: &str) -> Result<(), String> {
    let mut error = format!("no template has the parameter {name}");
    for declared in stacks.parameter_declarations(name) {
        let allowed: Vec<String> = items(&declared["AllowedValues"]).filter_map(text).collect();
        let is_allowed = |part: &str| {
            items(&declared["AllowedValues"])
                .any(|allowed| intrinsics::equal(allowed, &part.trim().into()) == Some(true))
        };
        if allowed.is_empty() || is_allowed(value) || value.split(',').all(is_allowed) {
            return Ok(());
        }
        let allowed = allowed.join(", ");
        error = format!("{name}={value} is not allowed; use one of: {allowed}");
    }
    name.starts_with("AWS::").then_some(()).ok_or(error)
}

/// Builds the deployment for one stack. Values that are read through the `silent` handle add no
/// "Not checked" or "Assumed" lines to the report.
fn deployment(silent: Template<'_>) -> Deployment {
    let notes = Notes::default();
    let template = Template {
        notes: Some(&notes),
        ..silent
    };
    note_unread_parts(template);
    template.note_missing_topics();
    let duplicate_keys = &silent.stack().file.marked().duplicate_keys;
    Deployment {
        duplicate_template_keys: (!duplicate_keys.is_empty())
            .then(|| (silent.properties("").declaration, duplicate_keys.clone())),
        sqs_mappings: template.sqs_mappings(),
        streams: template.stream_mappings(),
        unknown_events: silent.unknown_events(),
        alarms: template.alarms(),
        databases: template.databases(),
        // Most unknown values in these resources do not matter, so read them silently. The rules
        // report those that they need, such as a topic's policy or a prune function's retention.
        alarm_topics: silent.alarm_topics(),
        functions: silent.functions(),
        nested_prunes: silent.nested_prunes(),
        queues: silent.queues(),
        not_checked: notes.not_checked.take(),
        assumed: notes.assumed.take(),
        ..Deployment::default()
    }
}

/// Lists the parts of a template that the doctor cannot read, such as macros and modules, because
/// they may contain a queue or its consumer. If a nested stack refers to its template by URL, this
/// also reports which local file the doctor assumed to be that template.
fn note_unread_parts(template: Template<'_>) {
    let file = &template.stack().file;
    let path = file.path.display();
    let note_not_read = |part: &str, hint: &str| {
        template.note_not_checked(format!("{part} in {path}: not read; {hint}"));
    };
    let processed_hint = "check the output of `aws cloudformation get-template --template-stage Processed --query TemplateBody`";
    if file.has_more_documents {
        note_not_read("what follows ---", "put each template in its own file");
    }
    if template.root["Resources"].is_null() {
        note_not_read("resources", "it has nothing under the key Resources");
    }
    let transform = &template.root["Transform"];
    let names = items(transform).chain([transform, &template.root["Fn::Transform"]]);
    for name in names.filter_map(|transform| transform.as_str().or(transform["Name"].as_str())) {
        if !name.starts_with("AWS::") || name == "AWS::Include" {
            note_not_read(&format!("the macro {name}"), processed_hint);
        }
    }
    for (id, resource) in entries(&template.root["Resources"]) {
        let kind = resource["Type"].as_str();
        if id.starts_with(loops::LOOP_PREFIX) {
            note_not_read(id, "pass its list with --parameter");
        } else if kind.is_none_or(|kind| kind.ends_with("::MODULE"))
            || resource.get("Fn::Transform").is_some()
        {
            note_not_read(id, processed_hint);
        }
    }
    for id in template.ids_of_type(nested::STACK_TYPES) {
        let location = nested::template_location(template.silent(), id);
        let part = format!("the nested stack {id}");
        match (template.child(id), location) {
            (None, Some(file)) if !nested::is_url(&file) => {
                note_not_read(
                    &part,
                    &format!("its file {file} was not found, so restore it or correct the path"),
                );
            }
            (None, _) => {
                note_not_read(
                    &part,
                    "also pass its template, from the path that its URL ends with",
                );
            }
            (Some(child), Some(url)) if nested::is_url(&url) => {
                let child = child.stack().file.path.display();
                template.note_assumption(format!("{part} in {path} is {child}"));
            }
            (Some(_), _) => {}
        }
    }
    for id in template.ids_of_type(&["AWS::Pipes::Pipe"]) {
        note_not_read(&format!("the pipe {id}"), "the doctor checks only mappings");
    }
}
