//! Checks how a consumer connects to its database and to SQS, and the database's version.

use super::{Finding, Mapping, Severity};
use crate::doctor::finding::Location;
use crate::doctor::model::deployment::Deployment;
use crate::doctor::model::parts::Function;
use crate::doctor::model::setting::Setting;
use crate::doctor::report::Report;
use lambda_inbox_connect::facts::POSTGRES_14_SUPPORT_END;

pub(super) const DB_POOLED: &str = "LAMBDA_INBOX_DB_POOLED";
const DB_HOST: &str = "LAMBDA_INBOX_DB_HOST";
const BACKOFF_MAX: &str = "LAMBDA_INBOX_RETRY_PAUSE_MAX_S";
const POISON_RETRY: &str = "LAMBDA_INBOX_POISON_RETRY_S";
const SEND_OUTBOX: &str = "LAMBDA_INBOX_SEND_OUTBOX";
pub(super) const DB_TLS: &str = "LAMBDA_INBOX_DB_TLS";

/// Explains why an undeclared connection pooler is a problem.
pub(crate) const WHY_UNDECLARED_POOLER: &str = "Each Rust consumer process then needs an extra \
                                            connection to detect the pooler.";

/// Reports an RDS Proxy that is used without `LAMBDA_INBOX_DB_POOLED`. Other poolers cannot be
/// recognized by their host name, so the checks in `servers/` detect them by connecting.
pub(super) fn undeclared_pooler(mapping: &Mapping) -> Option<Finding> {
    let function =
        Some(&mapping.function).filter(|function| !function.is_on_redis_or_dynamodb())?;
    let host = *function.environment.get(DB_HOST).value()?;
    let is_declared = match function.environment.get(DB_POOLED) {
        Setting::Is(value) => value != "off",
        Setting::Unset => false,
        Setting::Unknown => return None,
    };
    let is_proxy = host.contains(".proxy-") && host.contains(".rds.amazonaws.");
    (is_proxy && !is_declared).then(|| Finding {
        severity: Severity::Warning,
        code: "pooler-not-declared",
        subject: function.name.clone(),
        location: function.declaration.locate("Environment"),
        seen: format!("{host} is an RDS Proxy, and {DB_POOLED} is not on."),
        why: WHY_UNDECLARED_POOLER.to_owned(),
        fix: function.variable_snippet(DB_POOLED, "on"),
    })
}

/// Returns whether [`undeclared_pooler`] may have missed a proxy, because the host is unknown.
pub(crate) fn may_use_undeclared_proxy(function: &Function) -> bool {
    let environment = &function.environment;
    environment.get(DB_HOST) == Setting::Unknown
        && matches!(
            environment.get(DB_POOLED),
            Setting::Unset | Setting::Is("off")
        )
}

/// Reports each consumer that calls SQS but has no network route to it.
///
/// `reaches_sqs` is the result of a connectivity test by the deployed lambda-inbox-operate function
/// (`--function`), which runs in the consumers' network. It is `None` if that test did not run.
pub(crate) fn check_route_to_sqs(deployment: &Deployment, reaches_sqs: Option<bool>) -> Report {
    let mut report = Report::default();
    let calls_sqs = |function: &Function| {
        let is_set = |variable| function.environment.get(variable).value().is_some();
        is_set(POISON_RETRY)
            || is_set(BACKOFF_MAX)
            || function.environment.get(SEND_OUTBOX) == Setting::Is("on")
    };
    let functions = deployment
        .sqs_mappings
        .iter()
        .map(|mapping| &mapping.function);
    let sqs_callers = functions.filter(|function| calls_sqs(function));
    let Some(reaches_sqs) = reaches_sqs else {
        let hint = "pass the lambda-inbox-operate function as --function";
        let line = |function: &Function| {
            format!(
                "whether {} reaches SQS from its network: {hint}",
                function.name
            )
        };
        report.not_checked.extend(sqs_callers.map(line));
        return report;
    };
    report.findings.extend(sqs_callers.filter(|_| !reaches_sqs).map(|function| Finding {
        severity: Severity::Warning,
        code: "no-way-to-sqs",
        subject: function.name.clone(),
        location: function.declaration.locate("Environment"),
        seen: format!("{POISON_RETRY}, {BACKOFF_MAX} or {SEND_OUTBOX} is set, but the function in --function cannot reach SQS from its network."),
        why: "Each batch with a failed message takes two seconds longer. Failed messages are retried without backoff, and nothing is published. \
              A poison message takes the messages behind it in its FIFO batch to the dead-letter queue."
            .to_owned(),
        fix: "aws ec2 create-vpc-endpoint --vpc-endpoint-type Interface --private-dns-enabled \\\n  \
              --service-name com.amazonaws.REGION.sqs --vpc-id VPC --subnet-ids SUBNETS --security-group-ids GROUP\n\
              # If database.yaml created the network, deploy it with SqsEndpoint=true instead."
            .to_owned(),
    }));
    report
}

/// Reports a TLS mode that does not verify the database's certificate and host name.
pub(super) fn unverified_tls(mapping: &Mapping) -> Option<Finding> {
    let function =
        Some(&mapping.function).filter(|function| !function.is_on_redis_or_dynamodb())?;
    let mode = *function.environment.get(DB_TLS).value()?;
    (mode != "verify-full").then(|| Finding {
        severity: Severity::Warning,
        code: "tls-not-verified",
        subject: function.name.clone(),
        location: function.declaration.locate("Environment"),
        seen: format!("{DB_TLS} is {mode}."),
        why: "Another server can impersonate the database and read messages and passwords."
            .to_owned(),
        fix: function.variable_snippet(DB_TLS, "verify-full"),
    })
}

/// Applies [`end_of_support`] to each Postgres database in the deployment.
pub(super) fn check_versions(deployment: &Deployment) -> impl Iterator<Item = Finding> {
    let all = deployment.databases.iter();
    all.filter(|database| database.engine.contains("postgres"))
        .filter_map(|database| {
            end_of_support(&database.name, &database.version, || {
                database.declaration.locate("EngineVersion")
            })
        })
}

/// Reports a major version whose standard support on RDS is about to end.
pub(crate) fn end_of_support(
    name: &str,
    version: &str,
    locate: impl Fn() -> Location,
) -> Option<Finding> {
    (version.split('.').next() == Some("14")).then(|| Finding {
        severity: Severity::Note,
        code: "postgres-support-ends",
        subject: name.to_owned(),
        location: locate(),
        seen: "The database is PostgreSQL 14.".to_owned(),
        why: format!("On RDS, the last day of its standard support is {POSTGRES_14_SUPPORT_END}. After that AWS bills extended support by default."),
        fix: "Upgrade to a later major version.".to_owned(),
    })
}
