//! Checks for sequences that are behind their tables, as happens after the database is moved with
//! logical replication.

use crate::doctor::finding::{Finding, Location, Severity};
use crate::doctor::report::Report;
use lambda_inbox_functions::examine::DatabaseFacts;

const NOT_CHECKED: &str = "whether sequences are behind their tables: migrate and upgrade \
    lambda-inbox-operate, or connect as the tables' owner";

pub(super) fn check(database: &DatabaseFacts) -> Report {
    let mut report = Report::default();
    if database.ahead_of_sequence.is_none() && !database.tables.is_empty() {
        report.not_checked.push(NOT_CHECKED.to_owned());
    }
    for table in database.ahead_of_sequence.iter().flatten() {
        report.findings.push(Finding {
            severity: Severity::Error,
            code: "sequence-behind",
            subject: format!("{}.{table}", database.schema),
            location: Location::default(),
            seen: "The table has positions beyond its sequence's value, as happens after logical \
                   replication."
                .to_owned(),
            why:
                "New messages get lower positions, so they overtake the older ones of their group."
                    .to_owned(),
            fix: repair_sql(&database.schema, table),
        });
    }
    report.findings.extend(unmarked_callers(database));
    report
}

fn unmarked_callers(database: &DatabaseFacts) -> Option<Finding> {
    let schema = &database.schema;
    let consumers = database.unmarked_callers.join(", ");
    (!consumers.is_empty()).then(|| Finding {
        severity: Severity::Error,
        code: "sequence-behind",
        subject: format!("{schema}.inbox_callers"),
        location: Location::default(),
        seen: format!("The sequence does not record that these consumers have calls: {consumers}."),
        why: "Their retries can commit without reaching the calls of an earlier attempt.".to_owned(),
        fix: format!(
            "-- As the tables' owner.\n\
             SELECT \"{schema}\".note_caller(name) FROM \"{schema}\".consumers_with_calls() AS name;"
        ),
    })
}

/// Returns SQL that restores the order of a table's rows and advances its sequence.
///
/// Logical replication copies rows but not sequences, so a row whose position exceeds the
/// sequence's value was inserted before the database was moved. Any row that is newer than all such
/// rows is renumbered so that it sorts after them.
fn repair_sql(schema: &str, name: &str) -> String {
    let table = format!("\"{schema}\".{name}");
    let set_generated_sql = |kind| match name {
        "outbox" => String::new(),
        _ => format!("ALTER TABLE {table} ALTER position SET GENERATED {kind};\n"),
    };
    let allow_updates_sql = set_generated_sql("BY DEFAULT");
    let forbid_updates_sql = set_generated_sql("ALWAYS");
    let (sequence, time_column) = match name {
        "outbox" => (format!("{table}_position"), "published_at"),
        _ => (format!("{table}_position_seq"), "first_failed_at"),
    };
    format!(
        "-- As the tables' owner, with the consumers paused. See docs/runbooks/restore.md#move-the-database.\n\
         BEGIN;\n\
         LOCK TABLE {table};\n\
         {allow_updates_sql}UPDATE {table} SET position = position + moved.top\n\
         FROM (SELECT max(position) AS top, max({time_column}) AS latest FROM {table}\n  \
           WHERE position > (SELECT last_value FROM {sequence})) AS moved\n\
         WHERE position > 0 AND {time_column} > moved.latest AND (SELECT is_called FROM {sequence});\n\
         {forbid_updates_sql}SELECT setval('{sequence}', greatest(last_value, (SELECT max(position) FROM {table})))\n\
         FROM {sequence};\n\
         COMMIT;"
    )
}
