//! Runs the checks on a Postgres database, in the order of the report.

use super::{
    calls, collation, connection, isolation, load, other_servers, outbox, parked, privileges,
    prune, schema, schema_drift, sequences, shared_names, vacuum,
};
use crate::call::Common;
use crate::doctor::finding::Location;
use crate::doctor::report::Report;
use crate::doctor::rules::end_of_support;
use lambda_inbox_functions::examine::Facts;

/// Runs all checks on the database.
pub(crate) async fn check(common: &Common, facts: &Facts) -> Report {
    let mut report = check_facts(facts, common.function.is_none());
    // These checks run operator commands, which refuse old tables.
    if schema::is_supported(&facts.database) {
        report.add(parked::check(common).await);
        report.add(calls::check(common, &facts.database).await);
    } else if !facts.database.tables.is_empty() {
        let line = "parked records, and calls with an unknown outcome: migrate first";
        report.not_checked.push(line.to_owned());
    }
    report
}

/// Runs the checks that need no further query.
///
/// `is_local` means that this process connected to the database directly, rather than through the
/// deployed lambda-inbox-operate function (`--function`). The facts then reflect the local role and
/// settings, not those of the deployed functions.
fn check_facts(facts: &Facts, is_local: bool) -> Report {
    let Facts { way, database } = facts;
    let mut report = Report::default();
    report
        .not_checked
        .extend(schema::not_checked(database, is_local));
    report
        .findings
        .extend(connection::unverified_tls(way, database));
    report
        .findings
        .extend(connection::undeclared_pooler(way, database));
    report.findings.extend(schema::missing_migrations(database));
    let old_version = end_of_support(
        &database.database,
        &database.server_version,
        Location::default,
    );
    report.findings.extend(old_version);
    report.findings.extend(schema_drift::check(database));
    report
        .findings
        .extend(other_servers::missing_citus_script(database));
    report
        .findings
        .extend(other_servers::foreign_writes(database));
    report
        .findings
        .extend(privileges::check(database, is_local));
    report.findings.extend(isolation::check(database));
    report.findings.extend(collation::collated_keys(database));
    report.findings.extend(prune::missing_partitions(database));
    report
        .findings
        .extend(collation::changed_collation_version(database));
    report
        .findings
        .extend(connection::connections_exhausted(database));
    let transaction = database.oldest_transaction.as_ref();
    report
        .findings
        .extend(transaction.and_then(vacuum::long_transaction));
    report.add(prune::check_key_ages(database, is_local));
    report.findings.extend(outbox::unsent_outbox(database));
    report.add(shared_names::check(database));
    report.add(sequences::check(database));
    report.add(load::check(database));
    for rule in [schema::unguarded_table, vacuum::many_dead_rows] {
        let findings = database
            .tables
            .iter()
            .filter_map(|table| rule(table, &database.schema));
        report.findings.extend(findings);
    }
    report
}
