//! Finds the SQS consumer in a user's SAM template, and the event source mappings that invoke it.

use super::outline::{Entries, has_type, reference, value};

const FLAG: &str = "FunctionResponseTypes: [ReportBatchItemFailures]";
const LIMIT: &str = "ScalingConfig: { MaximumConcurrency: 10 } # Each invocation holds connections to the database.";

/// An event of a function, or else a resource of its own.
pub(super) struct Mapping {
    /// Empty if the template doesn't plainly name the function.
    pub(super) function: String,
    pub(super) text: String,
    name: String,
    is_event: bool,
}

impl Mapping {
    fn new(function: &str, name: &str, is_event: bool, text: &str) -> Self {
        Self {
            function: function.to_owned(),
            text: text.to_owned(),
            name: name.to_owned(),
            is_event,
        }
    }

    fn lacks_flag(&self) -> bool {
        value(&self.text, "FunctionResponseTypes") != "ReportBatchItemFailures"
    }
}

/// Returns at least one mapping. The variable that `add` prints covers all of a function's
/// mappings, so none may be missed.
pub(super) fn find(resources: &Entries, chosen: Option<&str>) -> Result<Vec<Mapping>, String> {
    let mut mappings = Vec::new();
    for (id, resource) in &resources.0 {
        let properties = Entries::of(resource).below("Properties");
        let first_line = properties.text("Events").lines().next();
        if first_line.is_some_and(|line| has_type(line, "SQS")) {
            return Err(format!(
                "write the Events of {id} in block style, with each event on its own line"
            ));
        }
        for (name, text) in &properties.below("Events").0 {
            if has_type(text, "SQS") {
                mappings.push(Mapping::new(id, name, true, text));
            } else if value(text, "Type").is_empty() {
                mappings.push(Mapping::new("", name, true, text));
            }
        }
        let is_for_sqs = value(resource, "(?:StartingPosition|Queues)").is_empty();
        if has_type(resource, "AWS::Lambda::EventSourceMapping") && is_for_sqs {
            let function = function_of(resources, resource);
            mappings.push(Mapping::new(function, id, false, resource));
        }
    }
    let is_unclear = |mapping: &&Mapping| mapping.function.is_empty() && mapping.lacks_flag();
    if let Some(Mapping { name, .. }) = mappings.iter().find(is_unclear) {
        return Err(format!(
            "cannot tell whether {name} invokes your consumer from SQS: write out its Type, or its \
             FunctionName as a !Ref"
        ));
    }
    let is_consumer = |id: &&str| mappings.iter().any(|mapping| mapping.function == *id);
    let functions: Vec<&str> = resources.keys().filter(is_consumer).collect();
    let function = match (chosen, functions.as_slice()) {
        (None, [function]) => *function,
        (Some(function), _) if functions.contains(&function) => function,
        (_, []) => {
            let remedy = "add an SQS event in block style, or give another --template";
            return Err(format!(
                "no function in the template reads an SQS queue: {remedy}"
            ));
        }
        _ => {
            let functions = functions.join(", ");
            return Err(format!(
                "choose one of these functions with --function: {functions}"
            ));
        }
    };
    mappings.retain(|mapping| mapping.function == function);
    Ok(mappings)
}

/// Returns the mappings' missing settings, which follow the function's variables.
pub(super) fn missing_lines(mappings: &[Mapping]) -> String {
    let mut events = String::new();
    let mut resources = String::new();
    for mapping in mappings {
        let lacks_limit =
            value(&mapping.text, "(?:ScalingConfig|ProvisionedPollerConfig)").is_empty();
        let mut settings = Vec::from_iter(mapping.lacks_flag().then_some(FLAG));
        settings.extend(lacks_limit.then_some(LIMIT));
        if settings.is_empty() {
            continue;
        }
        let (lines, indent) = match mapping.is_event {
            true => (&mut events, "        "),
            false => (&mut resources, "  "),
        };
        let (name, settings) = (&mapping.name, settings.join(&format!("\n{indent}    ")));
        *lines += &format!("\n{indent}{name}:\n{indent}  Properties:\n{indent}    {settings}");
    }
    match events.is_empty() {
        true => resources,
        false => format!("\n      Events:{events}{resources}"),
    }
}

fn function_of<'a>(resources: &'a Entries, mapping: &'a str) -> &'a str {
    let mut name = reference(mapping, "FunctionName");
    if has_type(resources.text(name), "AWS::Lambda::(?:Alias|Version)") {
        name = reference(resources.text(name), "FunctionName");
    }
    if resources.has(name) { name } else { "" }
}
