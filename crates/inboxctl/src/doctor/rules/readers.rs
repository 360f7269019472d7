//! Several mappings on one queue. SQS gives each message to one of them.

use super::{Finding, Mapping, Severity};
use crate::doctor::place::Place;
use serde_json::Value;
use std::collections::{BTreeMap, BTreeSet};

pub(super) fn shared<'a>(
    mappings: impl Iterator<Item = &'a Mapping>,
    assumed: &mut Vec<String>,
) -> Vec<Finding> {
    let mut queues: BTreeMap<&str, Vec<&Mapping>> = BTreeMap::new();
    for mapping in mappings.filter(|it| it.is_enabled == Some(true)) {
        if let Some(queue) = mapping.queue.identity() {
            let readers = queues.entry(queue).or_default();
            // The user may have named a function twice.
            readers
                .retain(|it| !matches!(it.place, Place::Account(_)) || it.place != mapping.place);
            readers.push(mapping);
            let folder = |it: &'a Mapping| it.written.file.as_ref()?.path.parent();
            if folder(readers[0]) != folder(mapping) {
                assumed.push("folders that name one queue share an account and region".to_owned());
            }
        }
    }
    queues.values().filter_map(|it| rivals(it)).collect()
}

fn rivals(readers: &[&Mapping]) -> Option<Finding> {
    let second = readers.get(1)?;
    let filters = readers.iter().filter_map(|it| it.filters.as_ref());
    let tidy = |it: &String| it.parse().map_or(it.clone(), |it: Value| it.to_string());
    let filters = BTreeSet::from_iter(filters.map(|it| BTreeSet::from_iter(it.iter().map(tidy))));
    let filtered = readers
        .iter()
        .find(|it| it.filters.as_ref().is_some_and(|it| !it.is_empty()));
    let (severity, code, why) = if filters.len() > 1 {
        let why = "Their filters differ. Each message reaches only one mapping, and Lambda deletes it if that mapping's filter \
                   does not match. So the functions delete each other's messages: they are lost.";
        (Severity::Error, "filters-delete-each-other", why)
    } else {
        let why = "Each message reaches only one of the functions, and you cannot choose which.";
        (Severity::Warning, "queue-shared", why)
    };
    let names: Vec<&str> = readers.iter().map(|it| &*it.function.name).collect();
    let finding = Finding {
        severity,
        code,
        subject: second.queue.name.clone(),
        spot: filtered.unwrap_or(second).written.at("FilterCriteria"),
        seen: format!("The queue is read by {}.", names.join(" and ")),
        why: why.to_owned(),
        fix: "Give each function a queue of its own. Publish to an SNS topic, subscribe the queues to it, and filter there.".to_owned(),
    };
    let readers = readers.iter();
    Some(readers.fold(finding, |finding, it| it.with_accepts(finding)))
}
