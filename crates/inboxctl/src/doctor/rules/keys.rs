//! Rules for key derivation and key retention. The prune function (*prune* for short) deletes old
//! keys, and it must keep each key for as long as its message can be redelivered.

use super::{Finding, Mapping, Severity, show};
use crate::doctor::model::deployment::Deployment;
use crate::doctor::model::parts::Function;
use crate::doctor::model::setting::Setting;
use crate::doctor::model::stream::{SourceKind, StreamMapping};
use crate::doctor::report::Report;
use lambda_inbox_connect::table::{
    MISMATCH_POLICY, PRUNE_CONSUMERS, RETENTION, SOURCE_RETENTION, STREAMS,
};
use lambda_inbox_connect::{chain, facts::DEDUPLICATION_WINDOW};
use lambda_inbox_functions::{FunctionSettings, Lifetime, RetentionTooShort, check_retention};
use lambda_inbox_store::GRACE;
use std::time::Duration;

/// Reports keys in DynamoDB or Redis that expire while their messages can still be redelivered.
///
/// A standard dead-letter queue counts a message's age from when it was first sent, so the longer
/// retention period applies. A FIFO dead-letter queue resets the age, so the two periods add up.
pub(super) fn short_key_ttl(mapping: &Mapping) -> Option<Finding> {
    let function = Some(&mapping.function).filter(|function| function.is_on_redis_or_dynamodb())?;
    let key_retention = function.key_retention()?;
    let queue_retention = mapping.queue.retention?;
    let dlq_retention = mapping
        .queue
        .dead_letter_queue()
        .and_then(|dlq| dlq.retention)
        .unwrap_or_default();
    let needed = match mapping.queue.is_fifo {
        Some(true) => queue_retention + dlq_retention,
        Some(false) | None => queue_retention.max(dlq_retention),
    };
    (key_retention < needed).then(|| Finding {
        // If only the messages in the DLQ can outlive their keys, report a warning instead of an
        // error, because they are not redelivered unless someone redrives them.
        severity: if key_retention < queue_retention { Severity::Error } else { Severity::Warning },
        code: "keys-expire-too-early",
        subject: mapping.subject(),
        location: function.declaration.locate(&format!("Environment/Variables/{RETENTION}")),
        seen: format!(
            "{RETENTION} is {}. Messages can be redelivered for {}, from the queue or from the DLQ.",
            show(key_retention),
            show(needed)
        ),
        why: "If a message is redelivered after its key was deleted, it is processed twice. A \
              longer retention applies only to new keys."
            .to_owned(),
        fix: function.variable_snippet(RETENTION.name, &show(needed)),
    })
}

pub(super) fn content_based_deduplication(mapping: &Mapping) -> Option<Finding> {
    let key_advice = match mapping.function.has_inbox() {
        true => " For the inbox, use a key other than DeduplicationId.",
        false => "",
    };
    let minutes = DEDUPLICATION_WINDOW.as_secs() / 60;
    mapping.queue.has_content_deduplication?.then(|| Finding {
        severity: Severity::Note,
        code: "equal-bodies-are-one-message",
        subject: mapping.queue.name.clone(),
        location: mapping
            .queue
            .declaration
            .locate("ContentBasedDeduplication"),
        seen: "ContentBasedDeduplication is on.".to_owned(),
        why: format!(
            "If a producer sends no deduplication id, SQS derives one from the body. Two events \
             with identical bodies within {minutes} minutes are then treated as duplicates. \
             EventBridge never sends an id."
        ),
        fix: format!(
            "Have producers send a MessageDeduplicationId, or include an event id in the \
             body.{key_advice}"
        ),
    })
}

pub(super) fn mismatches_skipped(mapping: &Mapping) -> Option<Finding> {
    let function = &mapping.function;
    let policy = *function.environment.get(MISMATCH_POLICY.name).value()?;
    policy.eq_ignore_ascii_case("skip").then(|| Finding {
        severity: Severity::Note,
        code: "mismatches-skipped",
        subject: function.name.clone(),
        location: function.declaration.locate("Environment"),
        seen: format!("{MISMATCH_POLICY} is skip."),
        why: "If two different messages have the same key, the inbox acknowledges the second without processing it, so its content is lost.".to_owned(),
        fix: function.variable_snippet(MISMATCH_POLICY.name, "report"),
    })
}

/// Environment variables that configure a prune function. The doctor also uses them to recognize
/// one.
const PRUNE_VARIABLES: [&str; 6] = [
    "LAMBDA_INBOX_RETENTION",
    "LAMBDA_INBOX_RETENTION_PER_CONSUMER",
    "LAMBDA_INBOX_QUEUES",
    "LAMBDA_INBOX_QUEUE_RETENTION",
    "LAMBDA_INBOX_DEAD_LETTERS",
    "LAMBDA_INBOX_PRUNE_FORCE",
];

/// Returns [`PRUNE_VARIABLES`], and the variables that list a prune's consumers and other sources.
fn all_prune_variables() -> impl Iterator<Item = &'static str> {
    let others = [PRUNE_CONSUMERS.name, STREAMS.name, SOURCE_RETENTION.name];
    PRUNE_VARIABLES.into_iter().chain(others)
}

impl Function {
    /// Returns whether this is a prune function, which deletes old keys.
    pub(crate) fn is_prune_function(&self) -> bool {
        let is_set = |name: &str| self.environment.get(name).value().is_some();
        match &self.binary {
            // Prefer the binary name, because the other lambda-inbox functions may also be
            // configured with the prune's variables.
            Some(binary) if binary.starts_with("lambda-inbox-") => binary == "lambda-inbox-prune",
            // A consumer on Redis or DynamoDB also uses `LAMBDA_INBOX_RETENTION`.
            _ if self.is_on_redis_or_dynamodb() => false,
            _ => all_prune_variables().any(is_set),
        }
    }
}

/// Compares how long each source can redeliver a message with how long each prune keeps keys.
pub(super) fn check_prunes(
    deployment: &Deployment,
    deployments: &[Deployment],
    report: &mut Report,
) {
    let mut mappings: Vec<&Mapping> = deployment.sqs_mappings.iter().collect();
    let mut streams: Vec<&StreamMapping> = deployment.streams.iter().collect();
    mappings.retain(|mapping| !mapping.function.is_on_redis_or_dynamodb());
    streams.retain(|stream| !stream.common.function.is_on_redis_or_dynamodb());
    let mut prunes: Vec<&Function> = prunes_of(deployment).collect();
    if prunes.is_empty() {
        // The prune may be in another stack, such as a nested inbox.yaml. Use that stack only if
        // there is exactly one, because there is no way to choose among several.
        mappings.retain(|mapping| mapping.function.has_inbox());
        streams.retain(|stream| stream.common.function.has_inbox());
        let mut stacks = deployments
            .iter()
            .filter(|other| prunes_of(other).next().is_some());
        let only_stack = stacks.next().filter(|_| stacks.next().is_none());
        prunes.extend(only_stack.into_iter().flat_map(prunes_of));
    }
    if mappings.is_empty() && streams.is_empty() {
        return;
    }
    if prunes.is_empty() {
        let line = "how long keys are kept: no prune function was checked; pass it too (to verify, as --prune), or its template";
        report.not_checked.push(line.to_owned());
    }
    let mut findings_by_prune: Vec<(&Function, Vec<SourceFinding>)> = Vec::new();
    for prune in &prunes {
        match check_prune(prune, &mappings, &streams, report) {
            Ok(findings) => findings_by_prune.push((*prune, findings)),
            Err(line) => report.not_checked.push(line),
        }
    }
    // The doctor cannot see consumer names, because they are set in code. So if a prune is limited
    // to certain consumers, we do not know whether it applies to a source. In that case, report a
    // finding only if every prune would delete the keys too early.
    let count_findings_for = |source: &str| {
        let findings = findings_by_prune.iter().flat_map(|(_, findings)| findings);
        findings.filter(|(name, _)| name == source).count()
    };
    for (prune, findings) in &findings_by_prune {
        // Without the variable, the list of consumers is in the function's code.
        let consumers = prune.environment.get(PRUNE_CONSUMERS.name);
        let prunes_all_consumers = consumers.value().is_some_and(|names| names.trim() == "*");
        for (source, finding) in findings {
            if prunes_all_consumers || count_findings_for(source) >= prunes.len() {
                report.findings.push(finding.clone());
            } else {
                report.not_checked.push(format!(
                    "how long keys of {source} are kept: not long enough if its consumer is in {PRUNE_CONSUMERS} of {}",
                    prune.name
                ));
            }
        }
    }
}

/// Reports each prune whose settings alone fail its retention check, so that every run fails.
pub(super) fn check_refusals(deployment: &Deployment, report: &mut Report) {
    for refusal in prunes_of(deployment).filter_map(refusal_to_run) {
        let is_same_setting = |finding: &&mut Finding| {
            (finding.code, &finding.subject, &finding.location)
                == (refusal.code, &refusal.subject, &refusal.location)
        };
        match report.findings.iter_mut().find(is_same_setting) {
            Some(finding) => finding.seen = format!("{} {}", finding.seen, refusal.seen),
            None => report.findings.push(refusal),
        }
    }
}

fn refusal_to_run(prune: &Function) -> Option<Finding> {
    let get = |variable: &str| prune.environment.get(variable);
    if all_prune_variables().any(|variable| get(variable) == Setting::Unknown) {
        return None;
    }
    let settings = FunctionSettings::read(|name| get(name).value().map(ToString::to_string));
    let settings = settings.ok().filter(|settings| !settings.is_forced())?;
    let mut lifetimes = settings.configured_lifetimes();
    // Only the Rust prune has defaults. In Node and Python, the values may be options in the code.
    if prune.binary.as_deref() == Some("lambda-inbox-prune") {
        lifetimes.extend(Lifetime::assumed_default(&lifetimes));
    } else if get(RETENTION.name) == Setting::Unset {
        return None;
    }
    let shortfall = check_retention(settings.retention(), &lifetimes).err()?;
    Some(Finding {
        seen: format!(
            "The prune refuses to run, because its key retention of {} is shorter than {} ({}).",
            show(shortfall.kept.saturating_sub(GRACE)),
            show(shortfall.lifetime.queue),
            shortfall.lifetime.origin
        ),
        why: "Every run fails, so no keys are deleted and the table keeps growing.".to_owned(),
        ..pruned_too_early(prune, "its source", &shortfall, false)
    })
}

/// The name of a source whose messages outlive their keys, and the corresponding finding.
type SourceFinding = (String, Finding);

/// Returns the deployment's prune functions, excluding any function that has an event source
/// mapping and is therefore a consumer.
pub(super) fn prunes_of(deployment: &Deployment) -> impl Iterator<Item = &Function> {
    let readers = || deployment.readers().map(|reader| &reader.name);
    let functions = deployment.functions.iter();
    functions.filter(move |function| {
        function.is_prune_function() && readers().all(|name| *name != function.name)
    })
}

/// Returns a finding for each source whose keys this prune deletes too early. If the prune's
/// settings are unknown or invalid, it returns a `not_checked` line as the error.
fn check_prune(
    prune: &Function,
    mappings: &[&Mapping],
    streams: &[&StreamMapping],
    report: &mut Report,
) -> Result<Vec<SourceFinding>, String> {
    let name = &prune.name;
    let get = |variable: &str| prune.environment.get(variable);
    if let Some(variable) = PRUNE_VARIABLES
        .iter()
        .find(|variable| get(variable) == Setting::Unknown)
    {
        return Err(format!(
            "how long keys are kept: {variable} of {name} is not known"
        ));
    }
    let settings =
        FunctionSettings::read(|variable: &str| get(variable).value().map(ToString::to_string))
            .map_err(|error| format!("how long {name} keeps keys: {}", chain(&error)))?;
    let mut findings = Vec::new();
    for mapping in mappings {
        let queue = &mapping.queue;
        let (Some(is_fifo), Some(retention)) = (queue.is_fifo, queue.retention) else {
            continue;
        };
        let dlq_retention = queue.dead_letter_queue().and_then(|dlq| dlq.retention);
        let lifetime = settings.lifetime(
            &queue.name,
            is_fifo,
            retention,
            dlq_retention.unwrap_or_default(),
        );
        if lifetime.consumer.is_none() && settings.retention().consumers().next().is_some() {
            report.not_checked.push(format!(
                "how long keys of {} are kept: declare which consumer reads it with LAMBDA_INBOX_QUEUES=consumer=ARN of {}",
                queue.name, prune.name
            ));
            continue;
        }
        // The prune also compares its key retention with the lifetimes declared in
        // `LAMBDA_INBOX_SOURCE_RETENTION`. If the deployment has no streams, those lifetimes can
        // only describe its queues, so include them here.
        let mut lifetimes = settings.declared_lifetimes();
        lifetimes.retain(|declared| streams.is_empty() && declared.consumer == lifetime.consumer);
        lifetimes.push(lifetime);
        if let Err(shortfall) = check_retention(settings.retention(), &lifetimes) {
            let finding = pruned_too_early(prune, &queue.name, &shortfall, settings.is_forced());
            findings.push((queue.name.clone(), finding));
        }
    }
    for stream in streams {
        match records_outlive_keys(prune, &settings, stream) {
            Ok(finding) => {
                findings.extend(finding.map(|finding| (stream.common.queue.name.clone(), finding)))
            }
            Err(line) => report.not_checked.push(line),
        }
    }
    Ok(findings)
}

/// Reports a stream or broker that can redeliver records after their keys were pruned. The error is
/// a `not_checked` line.
fn records_outlive_keys(
    prune: &Function,
    settings: &FunctionSettings,
    stream: &StreamMapping,
) -> Result<Option<Finding>, String> {
    let source = &stream.common.queue.name;
    let name = &prune.name;
    let known_lifetime = stream.stream_info.retention.map(|retention| Lifetime {
        consumer: settings.reader_of(source).cloned(),
        origin: format!("the retention of {source}"),
        queue: retention,
        dead_letters: Duration::ZERO,
    });
    let has_unknown_consumer = known_lifetime
        .as_ref()
        .is_some_and(|lifetime| lifetime.consumer.is_none());
    let lifetimes =
        known_lifetime.map_or_else(|| settings.declared_lifetimes(), |lifetime| vec![lifetime]);
    if lifetimes.is_empty() {
        let hint = match stream.kind {
            SourceKind::ShardedStream => {
                "the stream is not in these files; run the doctor on the deployed function"
                    .to_owned()
            }
            SourceKind::Kafka | SourceKind::Broker => {
                format!("declare it in {SOURCE_RETENTION} of {name}")
            }
        };
        return Err(format!("how long {source} keeps its records: {hint}"));
    }
    let Err(shortfall) = check_retention(settings.retention(), &lifetimes) else {
        return Ok(None);
    };
    let mut retentions = settings
        .retention()
        .consumers()
        .map(|(_, retention)| retention)
        .chain([settings.retention().of_others()]);
    if has_unknown_consumer && retentions.any(|retention| retention >= shortfall.lifetime.queue) {
        return Err(format!(
            "how long keys of {source} are kept: declare which consumer reads it with {STREAMS}=consumer=ARN of {name}"
        ));
    }
    Ok(Some(Finding {
        seen: format!(
            "Keys are kept for {}. Records can be redelivered for {}, according to {}.",
            show(shortfall.kept.saturating_sub(GRACE)),
            show(shortfall.lifetime.queue),
            shortfall.lifetime.origin
        ),
        why: "If a record is redelivered after its key was deleted, it is processed twice. A new \
              mapping reads every record that the source still retains."
            .to_owned(),
        ..pruned_too_early(prune, source, &shortfall, settings.is_forced())
    }))
}

/// Returns the finding for a prune whose retention is too short for `queue`, which can also be the
/// name of a stream or broker.
fn pruned_too_early(
    prune: &Function,
    queue: &str,
    shortfall: &RetentionTooShort,
    is_forced: bool,
) -> Finding {
    let setting = shortfall.setting();
    let (name, value) = setting.split_once('=').unwrap_or((&setting, ""));
    let location = match prune.parameter_of(name) {
        Some((application, parameter)) => application
            .declaration
            .locate(&format!("Parameters/{parameter}")),
        None => prune
            .declaration
            .locate(&format!("Environment/Variables/{name}")),
    };
    Finding {
        // This is only a note if the user has overridden the check with `LAMBDA_INBOX_PRUNE_FORCE`.
        severity: if is_forced { Severity::Note } else { Severity::Error },
        code: "keys-pruned-too-early",
        subject: prune.name.clone(),
        location,
        seen: format!(
            "Keys are kept for {}. Messages of {queue} can be redelivered for {}.",
            show(shortfall.kept),
            show(shortfall.needed)
        ),
        why: "If a message is redelivered after its key was deleted, it is processed twice. Each redrive adds the \
              queue's retention again."
            .to_owned(),
        fix: prune.variable_snippet(name, value),
    }
}
