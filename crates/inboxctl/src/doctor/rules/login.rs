//! Checks that a function's variables describe exactly one way to log in to Postgres.
//!
//! Rust's `Connector::from_env` and the connection helpers of Node and Python apply the same rules.
//! Code that builds its own connection needs none of the variables, and the doctor cannot see code.

use super::keys::prunes_of;
use super::{Finding, Severity};
use crate::doctor::model::deployment::Deployment;
use crate::doctor::model::parts::Function;
use crate::doctor::report::Report;
use lambda_inbox_connect::setting::Setting as Variable;
use lambda_inbox_connect::table::{
    DATABASE_URL, DB_AUTH, DB_HOST, DB_NAME, DB_PORT, DB_REGION, DB_SECRET_ARN, DB_USER,
};

/// The variables that are an alternative to `DATABASE_URL`.
const PARTS: [Variable; 7] = [
    DB_HOST,
    DB_PORT,
    DB_NAME,
    DB_USER,
    DB_SECRET_ARN,
    DB_AUTH,
    DB_REGION,
];
const CONFLICT: &str = "connection-settings-conflict";
const MISSING: &str = "connection-settings-missing";

pub(super) fn check(deployment: &Deployment, report: &mut Report) {
    let functions = deployment.readers().chain(prunes_of(deployment));
    for function in functions.filter(|function| function.is_on_postgres()) {
        let finding = conflict(function).or_else(|| incomplete(function));
        let finding = finding.or_else(|| absent(function, &mut report.not_checked));
        report.findings.extend(finding);
    }
}

fn conflict(function: &Function) -> Option<Finding> {
    let is_set = |variable: &Variable| function.environment.is_set(variable.name) == Some(true);
    let parts = Vec::from_iter(PARTS.into_iter().filter(is_set).map(|part| part.name));
    let (one, others) = if is_set(&DATABASE_URL) && !parts.is_empty() {
        (DATABASE_URL, parts.join(", "))
    } else if is_set(&DB_AUTH) && is_set(&DB_SECRET_ARN) {
        (DB_AUTH, DB_SECRET_ARN.to_string())
    } else {
        return None;
    };
    let seen = format!("{one} is set together with {others}.");
    let fix =
        format!("Remove either {one} or {others}. An empty value overrides an inherited one.");
    Some(finding(function, CONFLICT, seen, &fix))
}

/// Reports individual variables that are not enough to log in. A secret alone may be enough,
/// because it can contain the host and the database's name.
fn incomplete(function: &Function) -> Option<Finding> {
    let is_set = |variable: &Variable| function.environment.is_set(variable.name);
    let is_unset = |variable: &Variable| is_set(variable) == Some(false);
    let part = PARTS.iter().find(|part| is_set(part) == Some(true))?;
    if !is_unset(&DATABASE_URL) || !is_unset(&DB_SECRET_ARN) {
        return None;
    }
    let (seen, fix) = if is_set(&DB_AUTH)? {
        let missing = [DB_HOST, DB_NAME, DB_USER].into_iter().filter(is_unset);
        let missing = Vec::from_iter(missing.map(|variable| variable.name)).join(", ");
        let missing = Some(missing).filter(|names| !names.is_empty())?;
        (
            format!("{DB_AUTH} is set without {missing}."),
            format!("Set {missing}."),
        )
    } else {
        let seen = format!("{part} is set, but no variable says how to log in.");
        (
            seen,
            format!("Set {DB_SECRET_ARN}, or {DB_AUTH}=iam and {DB_USER}."),
        )
    };
    Some(finding(function, MISSING, seen, &fix))
}

/// Reports a function without any connection variable. In Node and Python, the inbox takes the
/// user's pool, so any other variable may configure the connection.
fn absent(function: &Function, not_checked: &mut Vec<String>) -> Option<Finding> {
    let is_rust = function.runtime.as_ref()?.starts_with("provided");
    let is_unset = |variable: &Variable| function.environment.is_set(variable.name) == Some(false);
    if !is_unset(&DATABASE_URL) || !PARTS.iter().all(is_unset) {
        return None;
    }
    if !is_rust && function.environment.has_other_variables() {
        not_checked.push(format!(
            "how {} connects: without {DATABASE_URL} or {DB_HOST}, its code must configure the connection",
            function.name
        ));
        return None;
    }
    let seen = format!("None of {DATABASE_URL}, {DB_HOST} and {DB_SECRET_ARN} is set.");
    let fix = format!(
        "Set {DB_HOST}, {DB_NAME} and {DB_SECRET_ARN}, or else {DATABASE_URL}. In SAM, a function's own variables replace an !If in Globals."
    );
    Some(finding(function, MISSING, seen, &fix))
}

fn finding(function: &Function, code: &'static str, seen: String, fix: &str) -> Finding {
    Finding {
        // `verify` tests a deployed function's real connection, so the variables must not fail it.
        severity: match function.declaration.file {
            Some(_) => Severity::Error,
            None => Severity::Note,
        },
        code,
        subject: function.name.clone(),
        location: function.declaration.locate("Environment"),
        seen,
        why: "Unless its code configures the connection itself, every invocation fails.".to_owned(),
        fix: format!(
            "{fix}\nIf your code configures the connection, pass --accept '{code}=set in code'."
        ),
    }
}
