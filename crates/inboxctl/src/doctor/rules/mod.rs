//! The rules that check a deployment.
//!
//! Most rules are functions that return `Option<Finding>`. A rule reports nothing if a value that
//! it needs is unknown.

mod alarms;
mod batches;
mod blocked_groups;
mod connections;
mod connectivity;
mod dead_letters;
pub(crate) mod dynamodb;
mod fix;
mod keys;
mod login;
pub(crate) mod notifications;
mod partial_responses;
mod readers;
mod receives;
pub(crate) mod redis;
mod retries;
mod stream_keys;
mod streams;
mod support;
mod topics;

pub(crate) use alarms::{may_never_fire, watched_function};
pub(crate) use blocked_groups::periods_for_backoff;
pub(crate) use connections::check_connections;
pub(crate) use connectivity::{
    WHY_UNDECLARED_POOLER, check_route_to_sqs, end_of_support, may_use_undeclared_proxy,
};
pub(crate) use receives::propose_settings;

pub(crate) use lambda_inbox_functions::duration::show;

use super::finding::{Finding, Severity};
use super::report::Report;
use crate::doctor::model::deployment::Deployment;
use crate::doctor::model::fix_target::FixTarget;
use crate::doctor::model::parts::{Mapping, UnknownEvent};
use crate::doctor::model::setting::Setting;
use crate::doctor::model::stream::StreamMapping;
use fix::ENABLE;
use lambda_inbox_connect::table::{REPORT_BATCH_ITEM_FAILURES, RETENTION};

/// Checks the deployments, and returns the findings together with what could not be checked.
///
/// This omits the rules that depend on whether a Postgres or Redis server was examined, such as
/// `check_connections`. The caller runs those separately.
pub(crate) fn check(deployments: &[Deployment]) -> Report {
    let mut report = Report::default();
    let mut findings = Vec::new();
    let mappings = || {
        deployments
            .iter()
            .flat_map(|deployment| &deployment.sqs_mappings)
    };
    let queues = deployments.iter().flat_map(|deployment| &deployment.queues);
    let queues = queues.chain(mappings().map(|mapping| &mapping.queue));
    let dead_letter_queues: Vec<_> = queues
        .filter_map(|queue| queue.dead_letter_queue())
        .collect();
    let dead_letter_queue_ids: Vec<&str> = dead_letter_queues
        .iter()
        .filter_map(|queue| queue.identity())
        .collect();
    for mapping in mappings() {
        let rules = [
            partial_responses::off,
            partial_responses::undeclared,
            mapping_problem,
            mapping_disabled,
            filter_deletes_messages,
            batches::invalid_batch,
            batches::large_fifo_batch,
            batches::invalid_concurrency,
            receives::short_visibility_timeout,
            receives::too_few_receives,
            receives::expires_before_dlq,
            dead_letters::wrong_queue_type,
            dead_letters::short_retention,
            dead_letters::not_empty,
            keys::short_key_ttl,
            keys::content_based_deduplication,
            keys::mismatches_skipped,
            connectivity::undeclared_pooler,
            connectivity::unverified_tls,
        ];
        let mapping_findings = rules.iter().filter_map(|rule| rule(mapping));
        let mapping_findings = mapping_findings
            .chain(dead_letters::missing(mapping, &dead_letter_queue_ids))
            .chain(alarms::age_alarm_only(mapping, deployments))
            .chain(blocked_groups::short_alarm(mapping, deployments));
        findings.extend(mapping_findings.map(|finding| mapping.with_accepted_codes(finding)));
    }
    findings.extend(readers::check(deployments, &mut report.assumed));
    findings.extend(streams::check(deployments, &mut report.not_checked));
    for deployment in deployments {
        report.add_unchecked(deployment);
        report.assumed.extend(deployment.assumed.clone());
        findings.extend(batches::reserved_concurrency(deployment, deployments));
        findings.extend(duplicate_template_keys(deployment));
        findings.extend(deployment.unknown_events.iter().map(unknown_event));
        findings.extend(alarms::never_firing(deployment, &dead_letter_queues));
        findings.extend(
            deployment
                .alarm_topics
                .iter()
                .flat_map(topics::publish_denied),
        );
        findings.extend(notifications::check(deployment, deployments));
        report.not_checked.extend(
            deployment
                .alarm_topics
                .iter()
                .flat_map(topics::policies_not_checked),
        );
        report
            .not_checked
            .extend(deployment.sqs_mappings.iter().flat_map(unknown_variables));
        findings.extend(connectivity::check_versions(deployment));
        findings.extend(support::check(deployment, deployments));
        login::check(deployment, &mut report);
        dynamodb::check_tables(deployment, &mut report);
        keys::check_prunes(deployment, deployments, &mut report);
    }
    // This extends the findings of `check_prunes`, which may come from another deployment.
    for deployment in deployments {
        keys::check_refusals(deployment, &mut report);
    }
    report.findings.splice(..0, findings);
    report
}

/// Returns a `not_checked` line for each variable that a rule needs but whose value is unknown. A
/// function whose entire environment is unreadable is reported by the code in `input/`.
fn unknown_variables(mapping: &Mapping) -> Vec<String> {
    let function = &mapping.function;
    let mut names = Vec::new();
    if function.is_on_postgres() {
        let is_unknown = |name: &&str| function.environment.get(name) == Setting::Unknown;
        names.extend(
            [connectivity::DB_TLS, connectivity::DB_POOLED]
                .into_iter()
                .filter(is_unknown),
        );
    } else if function.is_on_redis_or_dynamodb() && function.key_retention().is_none() {
        names.push(RETENTION.name);
    }
    if function.has_inbox() && function.environment.declares_partial_responses().is_none() {
        names.push(REPORT_BATCH_ITEM_FAILURES.name);
    }
    let hint = "its value is unknown or invalid; pass --parameter, or check the deployed function";
    let line = |name| format!("{name} of {}: {hint}", function.name);
    names.into_iter().map(line).collect()
}

/// Reports the YAML or JSON keys that appear twice in the same object of a template.
fn duplicate_template_keys(deployment: &Deployment) -> Option<Finding> {
    let (declaration, keys) = deployment.duplicate_template_keys.as_ref()?;
    let mut location = declaration.locate("");
    location.line = location.line.and(keys.first().map(|(_, line)| *line));
    let keys = Vec::from_iter(
        keys.iter()
            .map(|(key, line)| format!("{key:?} on line {line}")),
    );
    Some(Finding {
        severity: Severity::Warning,
        code: "duplicate-key",
        subject: "the template".to_owned(),
        location,
        seen: format!("These keys are duplicates: {}.", keys.join(", ")),
        why: "Only the last one counts. The first is neither checked nor deployed.".to_owned(),
        fix: "Merge each with the earlier key. Add any printed lines to the existing section or resource."
            .to_owned(),
    })
}

fn unknown_event(event: &UnknownEvent) -> Finding {
    let UnknownEvent { name, kind, .. } = event;
    Finding {
        severity: Severity::Error,
        code: "event-type-unknown",
        subject: event.function.clone(),
        location: event.declaration.locate(&format!("Events/{name}/Type")),
        seen: format!("The event {name} has the type {kind}, which SAM does not support."),
        why: "SAM refuses the template. The doctor has not checked this event.".to_owned(),
        fix: "Correct the type, which is case-sensitive. For a mapping, use SQS, Kinesis, \
              DynamoDB, MSK, SelfManagedKafka, MQ or DocumentDB."
            .to_owned(),
    }
}

/// Reports a problem that Lambda itself has recorded for a deployed mapping.
fn mapping_problem(mapping: &Mapping) -> Option<Finding> {
    let problem = mapping.problem.as_ref()?;
    let fix = if !problem.to_lowercase().contains("function call failed") {
        "Check the permissions of the function's role, and the source's secret if it has one.\n\
         Without provisioned pollers, the subnets of a broker need NAT, or endpoints for Lambda, STS and Secrets Manager."
    } else if mapping.function.is_on_postgres() {
        "inboxctl parked list   # shows which records fail, and why; if there are none, read the \
         function's log"
    } else {
        "Read the function's log."
    };
    Some(Finding {
        severity: Severity::Error,
        code: "mapping-has-problem",
        subject: mapping.subject(),
        location: mapping.declaration.locate(""),
        seen: format!("Lambda reports \"{problem}\""),
        why: "As long as this lasts, records wait in the source. Those that expire meanwhile are lost.".to_owned(),
        fix: fix.to_owned(),
    })
}

fn mapping_disabled(mapping: &Mapping) -> Option<Finding> {
    let is_enabled = mapping.is_enabled?;
    let mut seen = "The mapping is disabled.".to_owned();
    if let Some(messages) = mapping.queue.visible_messages {
        seen += &format!(" Messages waiting: {messages}.");
    }
    if let Some(age) = mapping.queue.oldest_message_age {
        // This is a lower bound, because `ApproximateAgeOfOldestMessage` excludes messages that
        // keep failing.
        seen += &format!(" The oldest is at least {} old.", show(age));
    }
    (!is_enabled).then(|| Finding {
        severity: Severity::Error,
        code: "mapping-disabled",
        subject: mapping.subject(),
        location: mapping.declaration.locate("Enabled"),
        seen,
        why:
            "Nothing reads the queue, and SQS deletes its messages when the retention period ends. \
             If the consumer was paused for a repair, finish that before you enable the mapping."
                .to_owned(),
        fix: match mapping.fix_target == FixTarget::SqsSubscription {
            true => "Remove Enabled from SqsSubscription.".to_owned(),
            false => mapping.fix_target.snippet(&ENABLE, ""),
        },
    })
}

fn filter_deletes_messages(mapping: &Mapping) -> Option<Finding> {
    let filters = mapping.filters.as_ref()?;
    (!filters.is_empty()).then(|| Finding {
        severity: Severity::Note,
        code: "filter-deletes-messages",
        subject: mapping.subject(),
        location: mapping.declaration.locate("FilterCriteria"),
        seen: format!("The mapping has a filter: {}", filters.join(" or ")),
        why: "Lambda deletes each message that does not match. The function never sees it."
            .to_owned(),
        fix: "Check that every type of message that the queue gets matches, or is not needed."
            .to_owned(),
    })
}

impl Mapping {
    /// Copies the accepted finding codes from the mapping, its function and its queue to `finding`.
    /// Users can accept (suppress) a mapping's finding on any of the three resources.
    fn with_accepted_codes(&self, mut finding: Finding) -> Finding {
        for declaration in [
            &self.declaration,
            &self.function.declaration,
            &self.queue.declaration,
        ] {
            finding
                .location
                .accepted_codes
                .extend(declaration.accepted_codes.clone());
        }
        finding
    }

    /// Returns the subject for a finding about this mapping.
    fn subject(&self) -> String {
        format!("{} -> {}", self.queue.name, self.function.name)
    }
}

impl StreamMapping {
    /// Creates a finding about this mapping, located at the given CloudFormation property.
    fn finding(
        &self,
        severity: Severity,
        code: &'static str,
        property: &str,
        [seen, why, fix]: [&str; 3],
    ) -> Finding {
        Finding {
            severity,
            code,
            subject: self.common.subject(),
            location: self.common.declaration.locate(property),
            seen: seen.to_owned(),
            why: why.to_owned(),
            fix: fix.to_owned(),
        }
    }
}
