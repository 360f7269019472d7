//! Describes a user's SQS consumer in the tags and values of the templates of `add`.

use super::mappings;
use super::outline::{Entries, has_type, reference, regex, value, without_comments};
use super::render::StringMap;

const QUEUE: &str = "AWS::SQS::Queue";
/// SQS keeps messages for four days by default.
const DEFAULT_RETENTION_S: u64 = 345_600;
const LONGEST_RETENTION_S: u64 = 1_209_600;
/// A failing message blocks its FIFO group for just over four days. SQS allows 1,000 receives,
/// so the visibility timeout must be at least 360 seconds.
const FIFO_WAIT_S: u64 = 360_000;

type Description = (Vec<&'static str>, StringMap);

pub(super) fn describe(
    template: &str,
    function: Option<&str>,
    destinations: &[String],
) -> Result<Description, String> {
    let template = Entries::of(&without_comments(template));
    let resources = template.below("Resources");
    let mappings = mappings::find(&resources, function)?;
    let function = &mappings[0].function;
    let settings = resources.text(function).to_owned() + template.below("Globals").text("Function");
    let sources = mappings.iter().map(|mapping| &mapping.text);
    let sources = Vec::from_iter(sources.map(|text| reference(text, "(?:Queue|EventSourceArn)")));
    let window = number(&mappings[0].text, "MaximumBatchingWindowInSeconds", 0);
    let advised_visibility = 6 * number(&settings, "Timeout", 3) + window;
    let (mut tags, mut values) = describe_queue(&resources, sources[0], advised_visibility);

    let mut arns = given_arns(&resources, destinations)?;
    if arns.is_empty() {
        let own_queues = [sources.as_slice(), &[&values["dlq"]]].concat();
        arns = referenced_arns(&resources, &settings, &own_queues);
    }
    let runtime = value(&settings, "Runtime");
    let language = match runtime {
        _ if runtime.starts_with("nodejs") => "typescript",
        _ if runtime.starts_with("python") => "python",
        _ => "rust",
    };
    let resource = resources.below(function);
    let condition = resource.text("Condition");
    let condition = condition.trim_matches([' ', '\n', '"', '\'', ',']);
    let connection = regex(r"\b(DB_|PG[A-Z_]|RDS_)|DATABASE|POSTGRES|LAMBDA_INBOX_DB_");
    let has = |key| !value(&settings, key).is_empty();
    tags.extend(["add", "on-postgres", language]);
    tags.extend(true_tags([
        ("x86_64", value(&settings, "Architectures") != "arm64"),
        ("in-vpc", has("VpcConfig")),
        ("own-role", resource.below("Properties").has("Role")),
        ("has-build-method", has("BuildMethod")),
        ("needs-connection", !connection.is_match(&settings)),
        ("publishes", !arns.is_empty()),
        ("conditional", !condition.is_empty()),
        ("long-retention", sources.len() > 1),
    ]));
    // `sam build` needs the matching Python, which the user only has for their own runtime.
    if regex(r"^python3\.(9|\d\d)$").is_match(runtime) {
        values.insert("runtime".into(), runtime.to_owned());
    }
    let alias = match value(&settings, "AutoPublishAlias") {
        alias if alias.is_empty() || template.below("Parameters").has(alias) => String::new(),
        alias => format!(":{alias}"),
    };
    let destinations = match arns.as_slice() {
        [arn] => arn.clone(),
        _ => format!(r#"!Join [",", [{}]]"#, arns.join(", ")),
    };
    values.insert("alias".into(), alias);
    values.insert("condition".into(), condition.to_owned());
    values.insert("destinations".into(), destinations);
    values.insert("function".into(), function.clone());
    values.insert("mappings".into(), mappings::missing_lines(&mappings));
    Ok((tags, values))
}

fn given_arns(resources: &Entries, names: &[String]) -> Result<Vec<String>, &'static str> {
    let arns = names.iter().map(|name| match name {
        arn if regex(r"^arn:[\w:.-]+$").is_match(arn) => Some(arn.clone()),
        id => arn_of(resources, id),
    });
    let error = "--publish-to takes an ARN, or the logical ID of a queue or topic in the template";
    arns.collect::<Option<_>>().ok_or(error)
}

/// Returns the queues and topics that the function refers to, other than its sources and DLQs.
fn referenced_arns(resources: &Entries, settings: &str, own_queues: &[&str]) -> Vec<String> {
    let pattern = regex(r"(?:Ref|GetAtt|\$\{)\W*(\w+)");
    let used = Vec::from_iter(
        pattern
            .captures_iter(settings)
            .map(|groups| groups.extract::<1>().1[0]),
    );
    let others = ["TargetArn", "Destination", "Topic"].map(|key| reference(settings, key));
    let names = resources.keys().filter(|name| used.contains(name));
    names
        .filter(|name| !own_queues.contains(name) && !others.contains(name))
        .filter_map(|name| arn_of(resources, name))
        .collect()
}

/// A setting that isn't a plain number is assumed to be high enough, and such a retention to be the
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
    let needed = advised_visibility.max(if is_fifo { 360 } else { 190 });
    let visibility = needed.max(number(queue, "VisibilityTimeout", 0));
    // The count must be even.
    let receives = match is_fifo {
        true => 2 * FIFO_WAIT_S.div_ceil(2 * visibility),
        false => 22,
    };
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
            "short-retention",
            is_fifo && retains_less(queue, LONGEST_RETENTION_S),
        ),
        (
            "few-receives",
            lacks_dlq || is_below(queue, "maxReceiveCount", receives, receives),
        ),
        (
            "short-dlq",
            has_local_dlq && retains_less(dlq, LONGEST_RETENTION_S),
        ),
        (
            "long-retention",
            is_fifo || !(is_local && retains_less(queue, DEFAULT_RETENTION_S + 1)),
        ),
    ]);
    // Two alarms must look back over three visibility timeouts. Their period is 300 seconds, and
    // CloudWatch allows a day.
    let periods = visibility.div_ceil(100).clamp(3, 288);
    let values = StringMap::from([
        ("queue".into(), name.to_owned()),
        ("dlq".into(), dlq_name.clone()),
        ("visibility".into(), needed.to_string()),
        ("receives".into(), receives.to_string()),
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
