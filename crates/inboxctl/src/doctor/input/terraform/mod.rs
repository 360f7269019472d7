//! Reads the output of `terraform show -json`, for either a plan or a state.

mod caches;
mod key_tables;
mod plan;
mod references;
mod streams;
mod topics;

use crate::doctor::file::{File, entries, flag, items, number, text};
use crate::doctor::model::deployment::Deployment;
use crate::doctor::model::parts::{
    Alarm, AlarmWindow, Database, Environment, Function, Mapping, Queue, Redrive,
    are_in_different_accounts, function_name, pollers_max,
};
use crate::doctor::model::setting::Setting;
use crate::doctor::rules::may_never_fire;
use lambda_inbox_connect::facts::{
    BATCH_DEFAULT, RETENTION_DEFAULT, TIMEOUT_DEFAULT, VISIBILITY_DEFAULT,
};
use plan::{Plan, ROOT_MODULE_POINTERS, Resource, unique};
use serde_json::{Map, Value};
use std::sync::Arc;
use std::time::Duration;

const QUEUE: &str = "aws_sqs_queue";
const MAPPING: &str = "aws_lambda_event_source_mapping";
const REDRIVE_POLICY: &str = "aws_sqs_queue_redrive_policy";
const FUNCTION: &str = "aws_lambda_function";

/// Returns whether the document is a plan or state from `terraform show -json`.
pub(super) fn is_plan(root: &Value) -> bool {
    root.get("terraform_version").is_some()
        && ROOT_MODULE_POINTERS
            .iter()
            .any(|pointer| root.pointer(pointer).is_some())
}

/// Builds the deployment for a plan or state.
pub(super) fn deployment(file: &Arc<File>) -> Deployment {
    let plan = Plan::new(file);
    let of_type = |kind| plan.of_type(kind);
    let sqs_mappings = of_type(MAPPING)
        .filter(|resource| reads_sqs(*resource))
        .map(mapping)
        .collect();
    let streams = of_type(MAPPING).filter_map(streams::mapping).collect();
    let alarms = of_type("aws_cloudwatch_metric_alarm").map(alarm).collect();
    let databases = of_type("aws_db_instance").chain(of_type("aws_rds_cluster"));
    let databases = databases.filter_map(database).collect();
    topics::note_missing_topics(&plan);
    // Take `not_checked` now, to exclude the notes that are added when all functions and queues are
    // read below. Most of their unknown values matter only if a mapping uses them.
    let mut not_checked = plan.not_checked.take();
    for resource in of_type("aws_pipes_pipe").chain(of_type("awscc_lambda_event_source_mapping")) {
        not_checked.push(format!(
            "{}: not read; the doctor checks only aws_lambda_event_source_mapping",
            resource.address
        ));
    }
    Deployment {
        sqs_mappings,
        streams,
        assumed: plan.assumed.take(),
        functions: of_type(FUNCTION).map(function).collect(),
        queues: of_type(QUEUE).map(queue_with_redrive).collect(),
        alarms,
        alarm_topics: topics::alarm_topics(&plan),
        databases,
        not_checked,
        ..Deployment::default()
    }
}

/// Returns whether a mapping reads an SQS queue. If its source's ARN is unknown, this is inferred
/// from the other arguments.
fn reads_sqs(mapping: Resource<'_>) -> bool {
    let arn = mapping.text("event_source_arn");
    let is_other_source = mapping.text("starting_position").is_some()
        || mapping.values["queues"][0].is_string()
        || mapping.values["topics"][0].is_string();
    arn.map_or(!is_other_source, |arn| arn.contains(":sqs:"))
}

/// Reads an SQS mapping, together with its queue and function.
fn mapping(resource: Resource<'_>) -> Mapping {
    let arn = resource.text("event_source_arn");
    let candidate = find_source_queue(resource);
    let mut queue = candidate.map_or_else(
        || external_queue(resource, "settings of the queue", arn),
        queue_with_redrive,
    );
    if let Some(candidate) = candidate.filter(|candidate| {
        matches!(queue.redrive, Setting::Unset) && has_unresolved_redrive(*candidate)
    }) {
        candidate.note_unknown("the dead-letter queue");
        queue.redrive = Setting::Unknown;
    }
    queue.is_cross_account = are_in_different_accounts(
        arn,
        resource
            .text("function_arn")
            .or(resource.text("function_name")),
    );
    let types_key = "function_response_types";
    let has_partial_responses = items(&resource.values[types_key])
        .any(|response_type| response_type == "ReportBatchItemFailures");
    if resource.is_pending(types_key) {
        resource.note_unknown(types_key);
    }
    let common = common_mapping(resource, queue);
    Mapping {
        is_enabled: resource.read("enabled", flag).or(true),
        reports_batch_item_failures: (!resource.is_pending(types_key))
            .then_some(has_partial_responses),
        batch_size: resource.read("batch_size", number).or(BATCH_DEFAULT),
        batching_window: resource.seconds("maximum_batching_window_in_seconds", Duration::ZERO),
        concurrency_max: resource.number_in("scaling_config", "maximum_concurrency"),
        ..common
    }
}

/// Reads the mapping settings that are common to all sources.
fn common_mapping(resource: Resource<'_>, queue: Queue) -> Mapping {
    let filters = items(&resource.values["filter_criteria"][0]["filter"]);
    let pattern =
        |filter: &Value| text(&filter["pattern"]).unwrap_or("(known after apply)".to_owned());
    let has_unknown_filters = resource.is_known_after_apply("filter_criteria/0/filter");
    if has_unknown_filters {
        resource.note_unknown("filter_criteria");
    }
    let pollers = |name| resource.number_in("provisioned_poller_config", name);
    Mapping {
        fix_target: resource.fix_target(),
        declaration: resource.declaration(),
        function: function_of(resource),
        queue,
        pollers_max: pollers_max(pollers("minimum_pollers"), pollers("maximum_pollers")),
        filters: (!has_unknown_filters).then(|| filters.map(pattern).collect()),
        ..Mapping::default()
    }
}

/// Returns the function that a mapping invokes. If it cannot be found in the plan, the result has
/// only a name, and the function is listed as not checked.
fn function_of(mapping: Resource<'_>) -> Function {
    let invoked = mapping.assume_unique("function_name", &invoked_functions(mapping));
    invoked.map(function).unwrap_or_else(|| {
        mapping.note_unknown("timeout and environment of the function");
        let name = mapping.text("function_name").unwrap_or("a function");
        Function {
            name: name.to_owned(),
            ..Function::default()
        }
    })
}

/// Finds the queue that a mapping reads.
///
/// Before `apply`, the source can be ambiguous. If the candidates are a queue and its dead-letter
/// queue, we assume that the mapping reads the former. We do not guess if another mapping could
/// resolve to the same queue, because a wrong guess would make the two mappings appear to share it.
fn find_source_queue<'a>(mapping: Resource<'a>) -> Option<Resource<'a>> {
    let key = "event_source_arn";
    let sources = |mapping: Resource<'a>| mapping.candidates(QUEUE, key, mapping.text(key));
    let candidates = sources(mapping);
    unique(&candidates).or_else(|| {
        let dlq_id = |candidate: &Option<_>| redrive((*candidate)?).value()?.dlq.id.clone();
        let dlq_ids = Vec::from_iter(candidates.iter().map(dlq_id));
        let non_dlqs = candidates.iter().map(|candidate| {
            candidate.filter(|candidate| !dlq_ids.contains(&queue(*candidate).id))
        });
        let non_dlqs = Vec::from_iter(non_dlqs);
        let first = non_dlqs.iter().flatten().next()?;
        let has_alternatives = candidates.iter().flatten().count() > 1;
        let others = mapping
            .plan
            .of_type(MAPPING)
            .filter(|other| !other.is_same_as(Some(mapping)));
        // If only one queue is a candidate, check only the other instances of this mapping's
        // `count` or `for_each` block, which have the same `fix_target`.
        let competitors =
            others.filter(|other| has_alternatives || other.fix_target() == mapping.fix_target());
        let is_taken = competitors
            .flat_map(sources)
            .any(|candidate| first.is_same_as(candidate));
        (!is_taken).then(|| mapping.assume_unique(key, &non_dlqs))?
    })
}

/// Returns the functions that a mapping may invoke, directly or through an alias.
fn invoked_functions(mapping: Resource<'_>) -> Vec<Option<Resource<'_>>> {
    let mut candidates = named_functions(mapping);
    if mapping.text("function_name").is_none() {
        let aliases = mapping.candidates("aws_lambda_alias", "function_name", None);
        candidates.retain(|candidate| candidate.is_some() || aliases.is_empty());
        let alias_target = |alias| mapping.assume_unique("function_name", &named_functions(alias));
        candidates.extend(aliases.into_iter().map(|alias| alias_target(alias?)));
    }
    candidates
}

/// Returns the functions that the `function_name` of a mapping or alias may refer to.
fn named_functions(referrer: Resource<'_>) -> Vec<Option<Resource<'_>>> {
    let key = "function_name";
    // Try the full ARN first, because functions in two regions may have the same name.
    let exact = Some(referrer.candidates(FUNCTION, key, referrer.text(key)))
        .filter(|candidates| !candidates.is_empty());
    exact.unwrap_or_else(|| {
        referrer.candidates(FUNCTION, key, referrer.text(key).map(function_name))
    })
}

fn function(resource: Resource<'_>) -> Function {
    let variables = entries(&resource.values["environment"][0]["variables"]);
    let variables = variables.map(|(name, value)| (name.clone(), text(value)));
    let assumed_names = caches::assumed_variable_names(resource);
    let has_unknown_variables = resource.is_known_after_apply("environment/0/variables");
    if has_unknown_variables {
        resource.note_unknown("the variables");
    }
    let environment = match has_unknown_variables && assumed_names.is_empty() {
        true => Environment::default(),
        false => {
            Environment::new(variables.chain(assumed_names.into_iter().map(|name| (name, None))))
        }
    };
    let reserved_key = "reserved_concurrent_executions";
    let reserved_concurrency = match resource.is_pending(reserved_key) {
        true => resource.read(reserved_key, number),
        // -1 means no reserved concurrency, and does not parse as an unsigned number.
        false => number(&resource.values[reserved_key]).map_or(Setting::Unset, Setting::Is),
    };
    Function {
        fix_target: resource.fix_target(),
        declaration: resource.declaration(),
        name: resource.display_name(),
        timeout: resource.seconds("timeout", TIMEOUT_DEFAULT),
        reserved_concurrency,
        runtime: text(&resource.values["runtime"]).filter(|runtime| !runtime.is_empty()),
        log_level: text(&resource.values["logging_config"][0]["application_log_level"]),
        cache: environment
            .has_redis_url()
            .then(|| caches::find(resource))
            .flatten(),
        key_table: environment
            .has_dynamodb_table()
            .then(|| key_tables::find(resource))
            .flatten(),
        environment,
        ..Function::default()
    }
}

/// Reads all settings of a queue, including its dead-letter queue.
fn queue_with_redrive(resource: Resource<'_>) -> Queue {
    Queue {
        visibility_timeout: resource.seconds("visibility_timeout_seconds", VISIBILITY_DEFAULT),
        has_content_deduplication: resource.read("content_based_deduplication", flag).or(false),
        redrive: redrive(resource),
        ..queue(resource)
    }
}

/// Reads the basic queue settings, which are all that we need for a dead-letter queue.
fn queue(resource: Resource<'_>) -> Queue {
    Queue {
        fix_target: resource.fix_target(),
        declaration: resource.declaration(),
        id: Some(format!(
            "{} {}",
            resource.plan.file.path.display(),
            resource.address
        )),
        name: resource.display_name(),
        is_fifo: resource.read("fifo_queue", flag).or(false),
        retention: resource.seconds("message_retention_seconds", RETENTION_DEFAULT),
        ..Queue::default()
    }
}

/// Describes a queue that was not found in the plan, using only its ARN, and lists `subject` as not
/// checked.
fn external_queue(referrer: Resource<'_>, subject: &str, arn: Option<&str>) -> Queue {
    referrer.note_unknown(subject);
    let name = arn.and_then(|arn| arn.rsplit(':').next());
    Queue {
        id: arn.map(|arn| format!("{} {arn}", referrer.plan.file.path.display())),
        name: name.unwrap_or("a queue").to_owned(),
        is_fifo: arn.map(|arn| arn.ends_with(".fifo")),
        ..Queue::default()
    }
}

/// Reads a queue's redrive policy, which is either an argument of the queue or a separate resource.
fn redrive(source_queue: Resource<'_>) -> Setting<Redrive> {
    let mut policies = source_queue.plan.of_type(REDRIVE_POLICY);
    let url_key = "queue_url";
    let separate_policy = policies.find(|policy| {
        source_queue.is_same_as(policy.assume_unique(
            url_key,
            &policy.candidates(QUEUE, url_key, policy.text(url_key)),
        ))
    });
    let policy_owner = separate_policy.unwrap_or(source_queue);
    let policy: Value = match policy_owner.text("redrive_policy") {
        Some(text) if !text.is_empty() => serde_json::from_str(text).unwrap_or_default(),
        // If `jsonencode` is given an ARN that is not known yet, the whole string is unknown.
        None if policy_owner.is_pending("redrive_policy") => Value::Null,
        Some(_) | None => return Setting::Unset,
    };
    let receives_max = number(&policy["maxReceiveCount"]);
    if receives_max.is_none() {
        source_queue.note_unknown("maxReceiveCount");
    }
    let arn = policy["deadLetterTargetArn"].as_str();
    let (_, may_be_disabled) = references::follow_references(
        &source_queue.plan.file.root,
        policy_owner.address,
        "redrive_policy",
        &[],
    );
    let candidates = policy_owner.candidates(QUEUE, "redrive_policy", arn);
    let dlq = unique(&candidates).or_else(|| {
        (!may_be_disabled).then(|| policy_owner.assume_unique("redrive_policy", &candidates))?
    });
    let dlq = dlq.map_or_else(
        || external_queue(source_queue, "the dead-letter queue", arn),
        queue,
    );
    Setting::Is(Redrive {
        receives_max,
        dlq: Box::new(dlq),
    })
}

/// Returns whether the plan has an unresolved redrive policy that could involve this queue, either
/// as its source queue or as its dead-letter queue.
fn has_unresolved_redrive(queue: Resource<'_>) -> bool {
    let of_type = |kind| queue.plan.of_type(kind);
    let may_apply_to_queue = |policy: Resource<'_>| {
        let owners = policy.candidates(QUEUE, "queue_url", None);
        let may_be_owner = owners.iter().all(Option::is_none)
            || owners.iter().any(|owner| queue.is_same_as(*owner));
        let url = policy.text("queue_url");
        url.map_or(may_be_owner, |url| {
            url.rsplit('/').next() == queue.text("name")
        })
    };
    let may_target = |resource: Resource<'_>| {
        let targets = resource.candidates(QUEUE, "redrive_policy", None);
        let is_unresolved = resource.is_pending("redrive_policy") && unique(&targets).is_none();
        is_unresolved && targets.iter().any(|target| queue.is_same_as(*target))
    };
    of_type(REDRIVE_POLICY).any(may_apply_to_queue)
        || of_type(REDRIVE_POLICY)
            .chain(of_type(QUEUE))
            .any(may_target)
}

/// Reads an alarm. If it has dimensions but none is known yet, the result omits both the dimensions
/// and the metric, so that no rule reports the dimensions as missing.
fn alarm(alarm: Resource<'_>) -> Alarm {
    let text_or_empty = |name| alarm.text(name).unwrap_or_default().to_owned();
    let dimensions = alarm.read("dimensions", |value| value.as_object().cloned());
    let [namespace, metric] = ["namespace", "metric_name"]
        .map(|name| (!alarm.is_pending(name)).then(|| alarm.text(name).unwrap_or_default()));
    let has_unknown_dimensions = dimensions.value().is_some_and(Map::is_empty)
        || entries(&alarm.change()["after_unknown"]["dimensions"])
            .any(|(_, is_unknown)| *is_unknown == true);
    if may_never_fire(namespace, metric)
        && (has_unknown_dimensions || namespace.and(metric).is_none())
    {
        alarm.note_unknown(if has_unknown_dimensions {
            "dimensions"
        } else {
            "the metric"
        });
    }
    // Few alarms need their window checked, so an unknown one is not listed.
    let window = ["period", "evaluation_periods", "datapoints_to_alarm"].map(|name| {
        // A state has 0 for an unset number.
        match number(&alarm.values[name]).filter(|value| *value > 0) {
            Some(value) => Setting::Is(value),
            None if alarm.is_pending(name) => Setting::Unknown,
            None => Setting::Unset,
        }
    });
    let without_metric = Alarm {
        window: AlarmWindow::new(window),
        fix_target: alarm.fix_target(),
        declaration: alarm.declaration(),
        name: alarm.text("alarm_name").unwrap_or(alarm.address).to_owned(),
        is_muted: flag(&alarm.values["actions_enabled"]) == Some(false),
        ..Alarm::default()
    };
    let dimensions = match dimensions {
        Setting::Is(dimensions) if !dimensions.is_empty() => dimensions.into_iter(),
        Setting::Unset => Map::new().into_iter(),
        Setting::Is(_) | Setting::Unknown => return without_metric,
    };
    let known = dimensions.filter_map(|(name, value)| Some((name, text(&value)?)));
    Alarm {
        namespace: text_or_empty("namespace"),
        metric: text_or_empty("metric_name"),
        dimensions: known.collect(),
        ..without_metric
    }
}

fn database(resource: Resource<'_>) -> Option<Database> {
    let engine = text(&resource.values["engine"])?;
    if engine.contains("postgres") && resource.is_pending("engine_version") {
        resource.note_unknown("engine_version");
    }
    Some(Database {
        declaration: resource.declaration(),
        name: resource.address.to_owned(),
        engine,
        version: text(&resource.values["engine_version"])?,
    })
}
