//! Checks that the supporting functions and alarms cover every consumer of a stack.
//!
//! All findings are notes, because a consumer's name and what it publishes are set in its code.

use super::keys::prunes_of;
use super::{Finding, Severity};
use crate::doctor::finding::Location;
use crate::doctor::model::application::Application;
use crate::doctor::model::deployment::Deployment;
use crate::doctor::model::parts::Function;
use crate::doctor::model::setting::Setting;
use lambda_inbox_connect::table::{PRUNE_CONSUMERS, SEND_OUTBOX};
use std::collections::{BTreeMap, BTreeSet};

pub(super) fn check(deployment: &Deployment, deployments: &[Deployment]) -> Vec<Finding> {
    let consumers = deployment
        .readers()
        .filter(|reader| reader.is_on_postgres());
    // A function with several mappings is one consumer.
    let consumers = BTreeMap::from_iter(consumers.map(|consumer| (&consumer.name, consumer)));
    let consumers = Vec::from_iter(consumers.into_values());
    let prunes = Vec::from_iter(deployment.nested_prunes.iter().chain(prunes_of(deployment)));
    let inbox = deployment.nested_prunes.first();
    let inbox = inbox.and_then(|prune| prune.application.as_ref());
    let mut findings = Vec::new();
    for consumer in &consumers {
        findings.extend(outside_vpc(consumer, &prunes, inbox));
        if let Some(inbox) = inbox {
            findings.extend(not_pruned(consumer, &consumers, &prunes, inbox));
            findings.extend(before_migration(consumer, inbox));
            findings.extend(without_alarms(consumer, deployments));
            findings.extend(unlisted_destinations(consumer, deployment, &prunes, inbox));
        }
    }
    findings
}

/// Reports a consumer that no prune lists. If its alarms don't have its name, this compares the
/// number of such consumers with the number of names that remain for them.
fn not_pruned(
    consumer: &Function,
    consumers: &[&Function],
    prunes: &[&Function],
    inbox: &Application,
) -> Option<Finding> {
    let mut listed = BTreeSet::new();
    for prune in prunes {
        let names = *prune.environment.get(PRUNE_CONSUMERS.name).value()?;
        listed.extend(names.split(',').map(str::trim));
    }
    let known = Vec::from_iter(
        consumers
            .iter()
            .filter_map(|other| other.name_in_alarms.value()),
    );
    let remaining = listed
        .iter()
        .filter(|name| known.iter().all(|known| known != *name));
    let list = Vec::from_iter(listed.iter().copied()).join(",");
    let (seen, name) = match consumer.name_in_alarms.value() {
        _ if listed.contains("*") => return None,
        Some(name) if !listed.contains(name.as_str()) => (
            format!("The consumer in {} is named {name}", consumer.name),
            name.as_str(),
        ),
        None if consumers.len() - known.len() > remaining.count() => (
            format!("The stack has {} consumers", consumers.len()),
            "NAME",
        ),
        Some(_) | None => return None,
    };
    let seen = format!("{seen}, but ConsumerName of {} is {list}.", inbox.name);
    let why = "The keys of a consumer that is not listed are never deleted.";
    let fix = inbox.parameter_snippet("ConsumerName", &format!("{list},{name}"));
    let location = inbox.declaration.locate("Parameters/ConsumerName");
    let mut finding = note(
        "consumer-not-pruned",
        consumer,
        location,
        [&seen, why, &fix],
    );
    finding.subject.clone_from(&inbox.name);
    Some(finding)
}

fn before_migration(consumer: &Function, inbox: &Application) -> Option<Finding> {
    let inbox = &inbox.name;
    let seen = format!("The function doesn't depend on {inbox}, which runs the migration.");
    let why = "New code can go live before its tables exist, and its messages fail until they do.";
    let fix = format!("Add DependsOn: {inbox} to the function, next to its Type.");
    consumer.may_precede_migration.then(|| {
        let location = consumer.declaration.locate("");
        note(
            "consumer-before-migration",
            consumer,
            location,
            [&seen, why, &fix],
        )
    })
}

fn without_alarms(consumer: &Function, deployments: &[Deployment]) -> Option<Finding> {
    let alarms = deployments.iter().flat_map(|deployment| &deployment.alarms);
    let mut watched = alarms.flat_map(|alarm| alarm.dimensions.values());
    let seen = "No alarm watches the function, and no nested application has it as Consumer.";
    let why = "Nobody is notified when its messages fail.";
    let fix = "Nest alarms.yaml under a new logical ID, with this function as the parameter \
               Consumer, and its queues as Queue and DeadLetters.";
    let location = || consumer.declaration.locate("");
    (consumer.name_in_alarms == Setting::Unset && !watched.any(|name| *name == consumer.name)).then(
        || {
            note(
                "consumer-without-alarms",
                consumer,
                location(),
                [seen, why, fix],
            )
        },
    )
}

/// Reports the queues and topics in a consumer's variables that no relay sends to, other than the
/// consumer's own queues.
fn unlisted_destinations(
    consumer: &Function,
    deployment: &Deployment,
    prunes: &[&Function],
    inbox: &Application,
) -> Option<Finding> {
    let mut listed = Vec::new();
    for prune in prunes {
        listed.extend(prune.destinations.as_ref()?);
    }
    let mut unlisted = BTreeSet::from_iter(consumer.destinations.clone()?);
    unlisted.retain(|name| !listed.contains(&name));
    let mappings = deployment.sqs_mappings.iter();
    for mapping in mappings.filter(|mapping| mapping.function.id == consumer.id) {
        unlisted.remove(&mapping.queue.name);
        if let Some(dlq) = mapping.queue.dead_letter_queue() {
            unlisted.remove(&dlq.name);
        }
    }
    let application = &inbox.name;
    let seen = if !unlisted.is_empty() {
        let names = Vec::from_iter(unlisted).join(", ");
        format!(
            "The function's variables refer to {names}, which PublishTo of {application} lacks."
        )
    } else if listed.is_empty() && consumer.environment.get(SEND_OUTBOX.name) == Setting::Is("on") {
        format!("{SEND_OUTBOX} is on, but PublishTo of {application} is empty.")
    } else {
        return None;
    };
    let why = "If the handler publishes to a destination that is not listed, neither OutboxAccess \
               nor the relay covers it, so its messages can stay in the outbox.";
    let fix = format!(
        "Add each destination's ARN to the parameter PublishTo of {application}, as in\n\
         PublishTo: !Join [\",\", [!GetAtt QUEUE.Arn, !Ref TOPIC]]"
    );
    let location = inbox.declaration.locate("Parameters/PublishTo");
    let texts = [&seen, why, &fix];
    Some(note("destination-not-listed", consumer, location, texts))
}

fn outside_vpc(
    consumer: &Function,
    prunes: &[&Function],
    inbox: Option<&Application>,
) -> Option<Finding> {
    let prune = prunes.first()?;
    if !consumer.is_in_vpc? || prunes.iter().any(|prune| prune.is_in_vpc != Some(false)) {
        return None;
    }
    let (name, declaration, settings) = match inbox {
        Some(inbox) => (
            &inbox.name,
            &inbox.declaration,
            "parameters SubnetIds and SecurityGroupIds",
        ),
        None => (
            &prune.name,
            &prune.declaration,
            "subnets and security groups",
        ),
    };
    let seen = format!("The function runs in a VPC, but {name} does not.");
    let why = "Unless the database is public, the supporting functions cannot reach it.";
    let fix = format!(
        "Set the {settings} of {name}. The subnets need a route to the database, Secrets Manager and S3."
    );
    let location = declaration.locate("");
    Some(note(
        "support-outside-vpc",
        consumer,
        location,
        [&seen, why, &fix],
    ))
}

/// Creates a note about a consumer. Users can accept it on the consumer or at its location.
fn note(
    code: &'static str,
    consumer: &Function,
    mut location: Location,
    texts: [&str; 3],
) -> Finding {
    let [seen, why, fix] = texts.map(str::to_owned);
    let accepted_codes = consumer.declaration.accepted_codes.clone();
    location.accepted_codes.extend(accepted_codes);
    Finding {
        severity: Severity::Note,
        code,
        subject: consumer.name.clone(),
        location,
        seen,
        why,
        fix,
    }
}
