//! The lines for the consumer's function: its permissions, variables and event source mappings.

use super::consumer::{Consumer, path_of};
use super::destinations::{Destination, if_any_exists};
use super::expression::{as_call, at, refers_to, yaml};
use super::inbox::Inbox;
use super::plan::Plan;
use crate::doctor::{Setting, entries, items};
use lambda_inbox_connect::facts::MAXIMUM_CONCURRENCY;
use lambda_inbox_connect::table::{
    DATABASE_URL, DB_AUTH, DB_HOST, DB_NAME, DB_PORT, DB_SECRET_ARN, FAILURE_LOG, PROBES,
    REPORT_BATCH_ITEM_FAILURES, SCHEMA, SEND_OUTBOX,
};
use std::slice::from_ref;

const ON: &str = r#""on""#;
const CONCURRENCY: u64 = 10;

pub(super) fn extend(
    plan: &mut Plan,
    consumer: &Consumer,
    inbox: &Inbox,
    destinations: &[Destination],
    language: &str,
) {
    let needs_connection = needs_connection(plan, consumer, inbox, language);
    let secret = consumer.variable(DB_SECRET_ARN.name).map(yaml);
    let mut policies = Vec::new();
    if needs_connection || secret == inbox.setting("DatabaseSecretArn") && secret.is_some() {
        policies.push(inbox.output("DatabaseAccess"));
    }
    if !destinations.is_empty() {
        let policy = inbox.output("OutboxAccess");
        policies.push(if_any_exists(destinations, &policy, "!Ref AWS::NoValue"));
    }
    attach_policies(plan, consumer, inbox, &policies);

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
    let sends = if_any_exists(destinations, ON, "!Ref AWS::NoValue");
    variables.push((SEND_OUTBOX.name, destinations.first().map(|_| sends)));
    variables.extend([FAILURE_LOG, PROBES].map(|variable| (variable.name, Some(ON.into()))));
    variables.retain(|(name, _)| consumer.variable(name).is_none());
    let report = consumer.variable(REPORT_BATCH_ITEM_FAILURES.name);
    if report.is_none_or(|value| value != "on" && *value != true) {
        let comment = "Each SQS mapping must report them, or Lambda deletes failed messages.";
        variables.push((
            REPORT_BATCH_ITEM_FAILURES.name,
            Some(format!("{ON} # {comment}")),
        ));
    }
    let variables = variables
        .into_iter()
        .filter_map(|(name, value)| Some((name, value?)));
    let variables = Vec::from_iter(variables);
    set_variables(plan, consumer, &variables);
    extend_mappings(plan, consumer);

    if language == "rust" && !variables.is_empty() {
        let features = match destinations.iter().any(|destination| destination.is_topic) {
            true => r#"features "aws" and "sns""#,
            false => r#"feature "aws""#,
        };
        let note = format!("Enable the {features} of lambda-inbox in your function's Cargo.toml.");
        plan.notes.push(note);
    }
}

/// Rust's inbox reads only its own variables. In Node and Python the handler's code opens the
/// connection, so any variable that looks like a database setting counts.
fn needs_connection(plan: &mut Plan, consumer: &Consumer, inbox: &Inbox, language: &str) -> bool {
    let id = &consumer.id;
    let logins = [DATABASE_URL, DB_SECRET_ARN, DB_AUTH].map(|variable| variable.name);
    let is_own_setting = |name: &&str| {
        let is_match = |word: &str| {
            ["DB", "RDS", "DATABASE"].contains(&word)
                || word.starts_with("PG")
                || word.starts_with("POSTGRES")
        };
        language != "rust" && !name.starts_with("LAMBDA_INBOX_") && name.split('_').any(is_match)
    };
    let names = || consumer.variables().map(|(name, _)| name.as_str());
    let login = names().find(|name| logins.contains(name));
    let own_setting = names().find(is_own_setting);
    let Some(name) = login.or(own_setting) else {
        if inbox.is_new() {
            plan.notes.push(format!(
                "If the database's port isn't 5432, set DatabasePort in {}, and {DB_PORT} in {id}.",
                inbox.id
            ));
        }
        return true;
    };
    if login.is_none() {
        plan.assumed.insert(format!(
            "{id} connects to Postgres by itself, because it has {name}; the package's own connection \
             needs {DB_HOST}, {DB_NAME} and {DB_SECRET_ARN}, and the policy {}",
            inbox.output("DatabaseAccess")
        ));
    }
    if consumer.variable(REPORT_BATCH_ITEM_FAILURES.name).is_none() {
        plan.notes.push(format!(
            "If {id} doesn't log in as the secret's user, add its Postgres role to ConsumerRoles in {}. \
             If the port isn't 5432, also set DatabasePort.",
            inbox.id
        ));
    }
    false
}

/// Attaches the policies to the function's role, and makes the function wait for the migration.
fn attach_policies(plan: &mut Plan, consumer: &Consumer, inbox: &Inbox, policies: &[String]) {
    let role = &consumer.properties["Role"];
    let local_role = entries(&plan.root["Resources"])
        .find(|(id, resource)| resource["Type"] == "AWS::IAM::Role" && refers_to(role, id))
        .map(|(id, _)| id.clone());
    // The linter rejects a `DependsOn` that repeats a reference of the function.
    let gains_reference = role.is_null() && policies.iter().any(|it| it.starts_with("!GetAtt"));
    let depends_on = &plan.root["Resources"][&consumer.id]["DependsOn"];
    if gains_reference
        && items(depends_on)
            .chain([depends_on])
            .any(|id| *id == inbox.id)
    {
        plan.notes.push(format!(
            "Remove {} from the DependsOn of {}, because its policies imply it.",
            inbox.id, consumer.id
        ));
    } else if !gains_reference && !refers_to(&consumer.properties, &inbox.id) {
        plan.append(
            &["Resources", &consumer.id],
            "DependsOn",
            from_ref(&inbox.id),
        );
    }
    if role.is_null() {
        plan.append(
            &["Resources", &consumer.id, "Properties"],
            "Policies",
            policies,
        );
    } else if let Some(role) = local_role {
        plan.append(
            &["Resources", &role, "Properties"],
            "ManagedPolicyArns",
            policies,
        );
    } else if !policies.is_empty() {
        plan.notes.push(format!(
            "The role of {} is not in this template, so attach these managed policies to it yourself: {}",
            consumer.id,
            policies.join(", ")
        ));
    }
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
                .map(|(name, value)| format!("\n    {name}: {value}")),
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
        if mapping.invocations_max() == Setting::Unset {
            let reserved = mapping.function.reserved_concurrency.value();
            let share = reserved.map(|reserved| reserved / consumer.mappings.len() as u64);
            let limit = share
                .unwrap_or(CONCURRENCY)
                .clamp(*MAXIMUM_CONCURRENCY.start(), CONCURRENCY);
            let comment = "Each invocation holds connections to the database.";
            let text = format!("{{ MaximumConcurrency: {limit} }} # {comment}");
            plan.set(&path, "ScalingConfig", text);
        }
    }
}
