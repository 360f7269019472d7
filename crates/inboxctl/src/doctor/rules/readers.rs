//! Rules for sources that have several mappings. A queue delivers each message to only one of them,
//! and a DynamoDB stream throttles them if there are too many.

use super::{Finding, Mapping, Severity};
use crate::doctor::model::deployment::Deployment;
use crate::doctor::model::fix_target::FixTarget;
use crate::doctor::model::stream::SourceKind;
use lambda_inbox_connect::facts::{GLOBAL_TABLE_READERS_MAX, TABLE_READERS_MAX};
use serde_json::Value;
use std::collections::{BTreeMap, BTreeSet};

const FAN_OUT_FOR_SQS: &str =
    "Publish to an SNS topic, subscribe the queues to it, and filter there.";
const FAN_OUT_FOR_BROKERS: &str =
    "Feed the queues from a RabbitMQ exchange or an ActiveMQ virtual topic.";

/// Reports shared queues, and DynamoDB streams with too many readers. Any assumption that this
/// requires is added to `assumed`, which the report lists.
pub(super) fn check(deployments: &[Deployment], assumed: &mut Vec<String>) -> Vec<Finding> {
    let streams = || {
        deployments
            .iter()
            .flat_map(|deployment| &deployment.streams)
    };
    let queues = group_by_source(
        deployments
            .iter()
            .flat_map(|deployment| &deployment.sqs_mappings),
        deployments,
        assumed,
    );
    let brokers = streams().filter(|stream| stream.kind == SourceKind::Broker);
    let brokers = group_by_source(brokers.map(|stream| &stream.common), deployments, assumed);
    let tables = streams().filter(|stream| stream.stream_info.readers_max.is_some());
    let tables = group_by_source(tables.map(|stream| &stream.common), deployments, assumed);
    let throttled = tables.iter().filter_map(|(id, readers)| {
        let table_streams = streams().filter(|stream| stream.common.queue.identity() == Some(id));
        too_many_readers(
            readers,
            table_streams
                .filter_map(|stream| stream.stream_info.readers_max)
                .min()?,
        )
    });
    let findings = queues
        .values()
        .filter_map(|readers| shared_queue(readers, FAN_OUT_FOR_SQS));
    findings
        .chain(
            brokers
                .values()
                .filter_map(|readers| shared_queue(readers, FAN_OUT_FOR_BROKERS)),
        )
        .chain(throttled)
        .collect()
}

/// Groups the enabled mappings by source. Each group also includes deployed mappings that read the
/// same source, even if the user did not pass their functions to the doctor.
fn group_by_source<'a>(
    mappings: impl Iterator<Item = &'a Mapping>,
    deployments: &'a [Deployment],
    assumed: &mut Vec<String>,
) -> BTreeMap<&'a str, Vec<&'a Mapping>> {
    let mappings = Vec::from_iter(mappings);
    let ids = BTreeSet::from_iter(
        mappings
            .iter()
            .filter_map(|mapping| mapping.queue.identity()),
    );
    let mappings = mappings.into_iter().chain(
        deployments
            .iter()
            .flat_map(|deployment| &deployment.sibling_mappings),
    );
    let mut sources: BTreeMap<&str, Vec<&Mapping>> = BTreeMap::new();
    for mapping in mappings.filter(|mapping| mapping.is_enabled == Some(true)) {
        if let Some(id) = mapping.queue.identity().filter(|id| ids.contains(id)) {
            let readers = sources.entry(id).or_default();
            // A deployed mapping is listed twice: once for its function and once for its source.
            let is_live = matches!(mapping.fix_target, FixTarget::Account(_));
            if !is_live
                || readers
                    .iter()
                    .all(|reader| reader.fix_target != mapping.fix_target)
            {
                readers.push(mapping);
            }
            let folder = |mapping: &'a Mapping| mapping.declaration.file.as_ref()?.path.parent();
            if folder(readers[0]) != folder(mapping) {
                assumed.push("folders that name one queue share an account and region".to_owned());
            }
        }
    }
    sources
}

/// Reports a DynamoDB stream that has more than `max` mappings.
fn too_many_readers(readers: &[&Mapping], max: usize) -> Option<Finding> {
    let first_excess_reader = readers.get(max)?;
    let names: Vec<&str> = readers
        .iter()
        .map(|reader| &*reader.function.name)
        .collect();
    let finding = Finding {
        severity: Severity::Warning,
        code: "too-many-readers",
        subject: first_excess_reader.queue.name.clone(),
        location: first_excess_reader.declaration.locate(""),
        seen: format!("{} mappings read the table's stream: {}.", names.len(), names.join(", ")),
        why: format!(
            "DynamoDB can throttle more than {TABLE_READERS_MAX} readers, or more than {GLOBAL_TABLE_READERS_MAX} for a global table. \
             They then fall behind, and records expire after 24 hours."
        ),
        fix: "Let one function read the stream and publish each change to an SNS topic. Subscribe a queue for each of the others.".to_owned(),
    };
    let readers = readers.iter();
    Some(readers.fold(finding, |finding, reader| {
        reader.with_accepted_codes(finding)
    }))
}

/// Reports a queue that has several mappings. It is an error if their filters differ, because each
/// mapping then deletes messages that were meant for another.
fn shared_queue(readers: &[&Mapping], fan_out_advice: &str) -> Option<Finding> {
    let second = readers.get(1)?;
    let filters = readers.iter().filter_map(|reader| reader.filters.as_ref());
    let normalize = |pattern: &String| {
        pattern
            .parse()
            .map_or(pattern.clone(), |json: Value| json.to_string())
    };
    let filters = BTreeSet::from_iter(
        filters.map(|patterns| BTreeSet::from_iter(patterns.iter().map(normalize))),
    );
    let filtered = readers.iter().find(|reader| {
        reader
            .filters
            .as_ref()
            .is_some_and(|patterns| !patterns.is_empty())
    });
    let (severity, code, why) = if filters.len() > 1 {
        let why = "Their filters differ. Each message reaches only one mapping, and Lambda deletes it if that mapping's filter \
                   does not match. So the functions delete each other's messages: they are lost.";
        (Severity::Error, "filters-delete-each-other", why)
    } else {
        let why = "Each message reaches only one of the functions, and you cannot choose which.";
        (Severity::Warning, "queue-shared", why)
    };
    let names: Vec<&str> = readers
        .iter()
        .map(|reader| &*reader.function.name)
        .collect();
    let finding = Finding {
        severity,
        code,
        subject: readers[0].queue.name.clone(),
        location: filtered
            .unwrap_or(second)
            .declaration
            .locate("FilterCriteria"),
        seen: format!("The queue is read by {}.", names.join(" and ")),
        why: why.to_owned(),
        fix: format!("Use a separate queue for each function. {fan_out_advice}"),
    };
    let readers = readers.iter();
    Some(readers.fold(finding, |finding, reader| {
        reader.with_accepted_codes(finding)
    }))
}
