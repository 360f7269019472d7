//! The lines for the consumer's function: its variables and event source mappings.

use super::consumer::{Consumer, path_of};
use super::destinations::{Destination, if_any_exists};
use super::expression::{as_call, at, is_always_set, yaml};
use super::inbox::Inbox;
use super::permissions;
use super::plan::{Plan, explanation};
use crate::doctor::Setting;
use crate::doctor::parts::Mapping;
use lambda_inbox_connect::facts::MAXIMUM_CONCURRENCY;
use lambda_inbox_connect::table::{
    DATABASE_URL, DB_AUTH, DB_HOST, DB_NAME, DB_PORT, DB_SECRET_ARN, FAILURE_LOG, PROBES,
    REPORT_BATCH_ITEM_FAILURES, SCHEMA, SEND_OUTBOX,
};

const ON: &str = r#""on""#;
const CONCURRENCY: u64 = 10;

pub(super) fn extend(
    plan: &mut Plan,
    consumer: &Consumer,
    inbox: &Inbox,
    destinations: &[Destination],
) {
    let needs_connection = needs_connection(plan, consumer, inbox);
    let secret = consumer.variable(DB_SECRET_ARN.name).map(yaml);
    let needs_secret =
        needs_connection || (secret.is_some() && secret == inbox.setting("DatabaseSecretArn"));
    permissions::grant(plan, consumer, inbox, destinations, needs_secret);

    let mut variables = Vec::new();
    if needs_connection {
        let names = [DB_HOST, DB_PORT, DB_NAME, DB_SECRET_ARN].map(|variable| variable.name);
        let parameters = [
            "DatabaseHost",
            "DatabasePort",
            "DatabaseName",
            "DatabaseSecretArn",
        ];
        variables.extend(
            names
                .into_iter()
                .zip(parameters.map(|name| inbox.setting(name))),
        );
    }
    variables.push((SCHEMA.name, inbox.setting("Schema")));
    let condition = plan.condition_of(&consumer.id);
    let sends = if_any_exists(destinations, condition.as_deref(), ON, "!Ref AWS::NoValue");
    variables.push((SEND_OUTBOX.name, destinations.first().map(|_| sends)));
    variables.extend([FAILURE_LOG, PROBES].map(|variable| (variable.name, Some(ON.into()))));
    variables.retain(|(name, _)| consumer.variable(name).is_none());
    let report = consumer.variable(REPORT_BATCH_ITEM_FAILURES.name);
    if report.is_none_or(|value| value != "on" && *value != true) {
        variables.push((REPORT_BATCH_ITEM_FAILURES.name, Some(ON.into())));
    }
    let variables = variables
        .into_iter()
        .filter_map(|(name, value)| Some((name, value?)));
    let variables = Vec::from_iter(variables);
    set_variables(plan, consumer, &variables);
    extend_mappings(plan, consumer);

    if consumer.runtime.starts_with("provided") && !variables.is_empty() {
        let features = match destinations.iter().any(|destination| destination.is_topic) {
            true => r#"features "aws" and "sns""#,
            false => r#"feature "aws""#,
        };
        let note = format!(
            "If you haven't yet, enable the {features} of lambda-inbox in your function's Cargo.toml."
        );
        plan.notes.push(note);
    }
}

/// Returns whether the function lacks a login that the inbox reads.
fn needs_connection(plan: &mut Plan, consumer: &Consumer, inbox: &Inbox) -> bool {
    let id = &consumer.id;
    let logins = [DATABASE_URL, DB_SECRET_ARN, DB_AUTH].map(|variable| variable.name);
    let login = logins.iter().find(|name| consumer.variable(name).is_some());
    let is_certain =
        |name| is_always_set(&consumer.properties, &["Environment", "Variables", name]);
    if let Some(name) = login.filter(|_| !logins.into_iter().any(is_certain)) {
        plan.assumed.insert(format!(
            "{id} has {name} wherever you deploy it, although an !If sets it; elsewhere it needs \
             {DB_HOST}, {DB_NAME} and {DB_SECRET_ARN}, and the policy {}",
            inbox.output("DatabaseAccess")
        ));
    }
    if consumer.variable(REPORT_BATCH_ITEM_FAILURES.name).is_none() {
        let inbox = &inbox.id;
        plan.notes.extend(login.map(|name| format!(
            "{id} keeps its {name}. It must connect to the database that the migration uses, which is DatabaseName on DatabaseHost in {inbox}'s Parameters."
        )));
        plan.notes.push(format!(
            "If {id} connects as a different database user than the migration, set ConsumerRoles: USER in {inbox}'s Parameters."
        ));
    }
    if inbox.is_new() {
        let variable = login.is_none().then(|| format!(", and {DB_PORT} in {id}"));
        plan.notes.push(format!(
            "If the database's port isn't 5432, set DatabasePort in {}{}.",
            inbox.id,
            variable.unwrap_or_default()
        ));
    }
    login.is_none()
}

/// SAM can't merge variables with an `!If`, and would drop those that `Globals` sets that way.
/// In that case, the variables go into a note instead of the lines.
fn set_variables(plan: &mut Plan, consumer: &Consumer, variables: &[(&str, String)]) {
    let id = &consumer.id;
    let environment = &consumer.properties["Environment"];
    if as_call(environment)
        .or(as_call(&environment["Variables"]))
        .is_none()
    {
        let path = ["Resources", id, "Properties", "Environment", "Variables"];
        for (name, value) in variables {
            plan.set(&path, name, value);
        }
    } else if !variables.is_empty() {
        let own = &plan.root["Resources"][id]["Properties"]["Environment"];
        let mut note = match as_call(own).or(as_call(&own["Variables"])) {
            Some(_) => format!("Add these variables to each branch of the Environment of {id}:"),
            None => format!(
                "Globals sets variables under a condition, and a function's own variables would replace them. \
                 Copy that Environment into {id}, and add these to each branch:"
            ),
        };
        note.extend(
            variables
                .iter()
                .map(|(name, value)| format!("\n    {name}: {value}{}", explanation(name))),
        );
        plan.notes.insert(0, note);
    }
}

fn extend_mappings(plan: &mut Plan, consumer: &Consumer) {
    for mapping in &consumer.mappings {
        let path = [vec!["Resources"], path_of(mapping)].concat();
        // An expression doesn't count, because it may lack the setting in another deployment.
        if at(&plan.root, &path)["FunctionResponseTypes"][0] != "ReportBatchItemFailures" {
            plan.set(&path, "FunctionResponseTypes", "[ReportBatchItemFailures]");
        }
        if mapping.invocations_max() == Setting::Unset
            && let Some(limit) = concurrency_limit(plan, consumer, mapping)
        {
            plan.set(
                &path,
                "ScalingConfig",
                format!("{{ MaximumConcurrency: {limit} }}"),
            );
        }
    }
}

/// Returns the mapping's share of the function's concurrency, unless Lambda would reject it.
fn concurrency_limit(plan: &mut Plan, consumer: &Consumer, mapping: &Mapping) -> Option<u64> {
    let (id, count) = (&consumer.id, consumer.mappings.len() as u64);
    let Some(reserved) = mapping.function.reserved_concurrency.or(u64::MAX) else {
        let needed = CONCURRENCY * count;
        plan.assumed.insert(format!(
            "any reserved concurrency of {id} is at least {needed}"
        ));
        return Some(CONCURRENCY);
    };
    let needed = MAXIMUM_CONCURRENCY.start() * count;
    let note = format!(
        "The reserved concurrency of {id} is too low for a MaximumConcurrency, so Lambda can throttle healthy messages \
         into the DLQ. If you can, raise it to {needed} and run this command again."
    );
    if reserved < needed && !plan.notes.contains(&note) {
        plan.notes.push(note);
    }
    (reserved >= needed).then_some(CONCURRENCY.min(reserved / count))
}
