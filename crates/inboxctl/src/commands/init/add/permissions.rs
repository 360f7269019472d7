//! The lines that attach the inbox's policies to the consumer's role.

use super::consumer::Consumer;
use super::destinations::{Destination, if_any_exists};
use super::expression::refers_to;
use super::inbox::Inbox;
use super::plan::Plan;
use crate::doctor::{entries, items};
use std::slice::from_ref;

pub(super) fn grant(
    plan: &mut Plan,
    consumer: &Consumer,
    inbox: &Inbox,
    destinations: &[Destination],
    needs_secret: bool,
) {
    let role = &consumer.properties["Role"];
    let local_role = entries(&plan.root["Resources"])
        .find(|(id, resource)| resource["Type"] == "AWS::IAM::Role" && refers_to(role, id))
        .map(|(id, _)| id.clone());
    let condition = plan.condition_of(local_role.as_ref().unwrap_or(&consumer.id));

    let mut policies = Vec::from_iter(needs_secret.then(|| inbox.output("DatabaseAccess")));
    if !destinations.is_empty() {
        let within = inbox.condition.as_deref().or(condition.as_deref());
        let policy = inbox.output("OutboxAccess");
        policies.push(if_any_exists(
            destinations,
            within,
            &policy,
            "!Ref AWS::NoValue",
        ));
    }
    // The role can exist in a deployment that has no inbox.
    if let Some(guard) = inbox
        .condition
        .as_ref()
        .filter(|_| inbox.condition != condition)
    {
        for policy in &mut policies {
            *policy = format!("!If [{guard}, {policy}, !Ref AWS::NoValue]");
        }
    }

    wait_for_migration(plan, consumer, inbox, &policies);
    if role.is_null() {
        plan.append(
            &["Resources", &consumer.id, "Properties"],
            "Policies",
            &policies,
        );
    } else if let Some(role) = local_role {
        plan.append(
            &["Resources", &role, "Properties"],
            "ManagedPolicyArns",
            &policies,
        );
    } else if !policies.is_empty() {
        plan.notes.push(format!(
            "The role of {} is not in this template, so attach these managed policies to it yourself: {}",
            consumer.id,
            policies.join(", ")
        ));
    }
}

fn wait_for_migration(plan: &mut Plan, consumer: &Consumer, inbox: &Inbox, policies: &[String]) {
    // The linter rejects a `DependsOn` that repeats a reference of the function.
    let gains_reference = consumer.properties["Role"].is_null()
        && policies.iter().any(|policy| policy.starts_with("!GetAtt"));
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
}
