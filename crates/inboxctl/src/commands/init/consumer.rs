//! Finds the SQS consumer in a user's SAM template, and describes it in the tags and values of the
//! templates of `add`.

use super::outline::{Entries, has_type, reference, regex, value, without_comments};
use super::render::StringMap;

const LANGUAGES: [(&str, &str); 3] = [
    ("nodejs", "typescript"),
    ("python", "python"),
    ("provided", "rust"),
];
const FLAG: &str = "FunctionResponseTypes: [ReportBatchItemFailures]";
const QUEUE: &str = "AWS::SQS::Queue";
/// SQS keeps messages for four days by default.
const DEFAULT_RETENTION_S: u64 = 345_600;
const LONGEST_RETENTION_S: u64 = 1_209_600;

type Description = (Vec<&'static str>, StringMap);

/// An SQS event of a function, or else a resource of its own.
struct Mapping {
    function: String,
    name: String,
    is_event: bool,
    text: String,
}

pub(super) fn describe(
    template: &str,
    function: Option<&str>,
    destinations: &[String],
) -> Result<Description, String> {
    let template = Entries::of(&without_comments(template));
    let resources = template.below("Resources");
    let mappings = mappings_of(&resources, function)?;
    let function = &mappings[0].function;
    let settings = resources.text(function).to_owned() + template.below("Globals").text("Function");
    let sources = mappings.iter().map(|mapping| &mapping.text);
    let sources = Vec::from_iter(sources.map(|text| reference(text, "(?:Queue|EventSourceArn)")));
    let window = number(&mappings[0].text, "MaximumBatchingWindowInSeconds", 0);
    let advised_visibility = 6 * number(&settings, "Timeout", 3) + window;
    let (mut tags, mut values) = describe_queue(&resources, sources[0], advised_visibility);

    let arns: Option<Vec<_>> = destinations
        .iter()
        .map(|name| arn_of(&resources, name))
        .collect();
    let mut arns =
        arns.ok_or("--publish-to takes the logical ID of a queue or topic in the template")?;
    if arns.is_empty() {
        let properties = resources.below(function).below("Properties");
        let text = properties.text("Environment").to_owned() + properties.text("Policies");
        let references = regex(r"(?:Ref|GetAtt|\$\{)\W*(\w+)");
        let is_used = |name: &&str| {
            references
                .captures_iter(&text)
                .any(|groups| &groups[1] == *name)
        };
        let others = resources
            .keys()
            .filter(|name| !sources.contains(name) && *name != values["dlq"]);
        arns.extend(
            others
                .filter(is_used)
                .filter_map(|name| arn_of(&resources, name)),
        );
    }

    let runtime = value(&settings, "Runtime");
    let language = LANGUAGES
        .iter()
        .find(|(prefix, _)| runtime.starts_with(prefix));
    let has = |key| !value(&settings, key).is_empty();
    let connection = regex("DATABASE|DB_|_DB|PGHOST|POSTGRES|SECRET");
    tags.extend([
        "add",
        "on-postgres",
        language.map_or("rust", |(_, language)| language),
    ]);
    tags.extend(true_tags([
        ("x86_64", value(&settings, "Architectures") != "arm64"),
        ("in-vpc", has("VpcConfig")),
        ("own-role", has("Role")),
        ("sam-builds", has("BuildMethod")),
        ("unconnected", !connection.is_match(&settings)),
        ("publishes", !arns.is_empty()),
    ]));
    let destinations = match arns.as_slice() {
        [arn] => arn.clone(),
        _ => format!(r#"!Join [",", [{}]]"#, arns.join(", ")),
    };
    values.extend(language.map(|_| ("runtime".into(), runtime.to_owned())));
    values.insert("destinations".into(), destinations);
    values.insert("function".into(), function.clone());
    values.insert("mappings".into(), flag_lines(&mappings));
    Ok((tags, values))
}

/// Returns the consumer's mappings, of which there is at least one.
fn mappings_of(resources: &Entries, chosen: Option<&str>) -> Result<Vec<Mapping>, String> {
    let mut mappings = Vec::new();
    for (id, resource) in &resources.0 {
        for (name, text) in Entries::of(resource).below("Properties").below("Events").0 {
            if has_type(&text, "SQS") {
                mappings.push(Mapping {
                    function: id.clone(),
                    name,
                    is_event: true,
                    text,
                });
            }
        }
        if has_type(resource, "AWS::Lambda::EventSourceMapping")
            && value(resource, "(?:StartingPosition|Queues)").is_empty()
        {
            let function = reference(resource, "FunctionName").to_owned();
            mappings.push(Mapping {
                function,
                name: id.clone(),
                is_event: false,
                text: resource.clone(),
            });
        }
    }
    let is_consumer = |id: &&str| mappings.iter().any(|mapping| mapping.function == *id);
    let functions: Vec<&str> = resources.keys().filter(is_consumer).collect();
    let function = match (chosen, functions.as_slice()) {
        (_, []) => Err(
            "no function in the template reads an SQS queue: add an SQS event in block \
                        style, or give another --template",
        )?,
        (None, [function]) => *function,
        (Some(function), _) if functions.contains(&function) => function,
        _ => Err(format!(
            "give --function one of the functions that read an SQS queue: {}",
            functions.join(", ")
        ))?,
    };
    mappings.retain(|mapping| mapping.function == function);
    Ok(mappings)
}

/// The variable covers all of a function's mappings, so each of them needs the flag.
fn flag_lines(mappings: &[Mapping]) -> String {
    let mut events = Vec::new();
    let mut resources = Vec::new();
    for Mapping { name, is_event, .. } in mappings {
        match is_event {
            true => events.push(format!(
                "        {name}:\n          Properties:\n            {FLAG}"
            )),
            false => resources.push(format!("  {name}:\n    Properties:\n      {FLAG}")),
        }
    }
    if !events.is_empty() {
        events.insert(0, "      Events:".to_owned());
    }
    [events, resources].concat().join("\n")
}

/// A setting that isn't a plain number is never called too low, and its retention counts as the
/// longest.
fn describe_queue(resources: &Entries, name: &str, advised_visibility: u64) -> Description {
    let queue = resources.text(name);
    let is_local = has_type(queue, QUEUE);
    let lacks_dlq = is_local && !queue.contains("RedrivePolicy");
    let dlq_name = match lacks_dlq {
        true => format!("{name}DeadLetters"),
        false => reference(queue, "deadLetterTargetArn").to_owned(),
    };
    let dlq = resources.text(&dlq_name);
    let has_local_dlq = lacks_dlq || has_type(dlq, QUEUE);
    let is_fifo = value(queue, "FifoQueue").eq_ignore_ascii_case("true");
    let needed = advised_visibility.max(190);
    let retains_less =
        |text, limit| is_below(text, "MessageRetentionPeriod", DEFAULT_RETENTION_S, limit);
    let tags = true_tags([
        (if is_fifo { "fifo" } else { "sqs" }, true),
        ("external-queue", !is_local),
        ("external-dlq", !has_local_dlq),
        ("no-dlq", lacks_dlq),
        (
            "short-visibility",
            is_local && is_below(queue, "VisibilityTimeout", 30, needed),
        ),
        (
            "few-receives",
            lacks_dlq || is_below(queue, "maxReceiveCount", 22, 22),
        ),
        (
            "short-dlq",
            has_local_dlq && retains_less(dlq, LONGEST_RETENTION_S),
        ),
        (
            "long-retention",
            !(is_local && retains_less(queue, DEFAULT_RETENTION_S + 1)),
        ),
    ]);
    // Two alarms must look back over three visibility timeouts. Their period is 300 seconds, and
    // CloudWatch allows a day.
    let visibility = needed.max(number(queue, "VisibilityTimeout", 0));
    let periods = visibility.div_ceil(100).clamp(3, 288);
    let values = StringMap::from([
        ("queue".into(), name.to_owned()),
        ("dlq".into(), dlq_name.clone()),
        ("visibility".into(), needed.to_string()),
        ("periods".into(), periods.to_string()),
    ]);
    (tags.collect(), values)
}

/// Returns the expression for the ARN of a queue or topic.
fn arn_of(resources: &Entries, name: &str) -> Option<String> {
    match resources.text(name) {
        resource if has_type(resource, QUEUE) => Some(format!("!GetAtt {name}.Arn")),
        resource => has_type(resource, "AWS::SNS::Topic").then(|| format!("!Ref {name}")),
    }
}

fn true_tags<const N: usize>(
    facts: [(&'static str, bool); N],
) -> impl Iterator<Item = &'static str> {
    facts
        .into_iter()
        .filter_map(|(tag, is_true)| is_true.then_some(tag))
}

fn number(text: &str, key: &str, fallback: u64) -> u64 {
    value(text, key).parse::<u32>().map_or(fallback, u64::from)
}

fn is_below(text: &str, key: &str, default: u64, limit: u64) -> bool {
    let fallback = if value(text, key).is_empty() {
        default
    } else {
        limit
    };
    number(text, key, fallback) < limit
}
