//! Checks for collations that can make an index miss a key.

use super::schema::schema_subject;
use crate::doctor::finding::{Finding, Location, Severity};
use lambda_inbox_functions::examine::DatabaseFacts;

/// Reports key columns that are not compared byte by byte. A locale's sort order depends on the
/// system's collation library, and some collations treat different strings as equal.
pub(super) fn collated_keys(database: &DatabaseFacts) -> Option<Finding> {
    let columns = &database.collated_columns;
    let fixes = columns.iter().filter_map(|column| {
        let (table, name) = column.split(' ').next()?.split_once('.')?;
        let schema = &database.schema;
        Some(format!(
            "ALTER TABLE \"{schema}\".{table} ALTER {name} TYPE text COLLATE \"C\";"
        ))
    });
    (!columns.is_empty()).then(|| Finding {
        severity: Severity::Error,
        code: "keys-have-a-collation",
        subject: schema_subject(database),
        location: Location::default(),
        seen: format!(
            "These columns are not compared byte by byte: {}.",
            columns.join(", ")
        ),
        why: "Upgrading the system's collation library can change the sort order. The index then \
              misses keys, and messages are processed twice."
            .to_owned(),
        fix: fixes.collect::<Vec<_>>().join("\n"),
    })
}

/// Reports that the collation library's version has changed since the database was created.
pub(super) fn changed_collation_version(database: &DatabaseFacts) -> Option<Finding> {
    let change = database.collation_change.as_ref()?;
    let name = &database.database;
    let actual = change.actual.as_deref().unwrap_or("one without a version");
    Some(Finding {
        severity: Severity::Warning,
        code: "collation-changed",
        subject: name.clone(),
        location: Location::default(),
        seen: format!(
            "The database was created with version {} of the collation library. The server has \
             {actual}.",
            change.recorded
        ),
        why: "The inbox's own keys do not depend on it. Unique indexes on text in your tables can \
              accept duplicates, and queries can miss rows."
            .to_owned(),
        fix: format!(
            "REINDEX DATABASE \"{name}\";   -- locks tables\nALTER DATABASE \"{name}\" REFRESH COLLATION VERSION;"
        ),
    })
}
