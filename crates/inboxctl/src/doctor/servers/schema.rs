//! Checks that the inbox's tables exist, are migrated, and have their safeguards.

use crate::doctor::finding::{Finding, Location, Severity};
use lambda_inbox_functions::examine::{DatabaseFacts, TableFacts};
use lambda_inbox_store::{LATEST_VERSION, SCHEMA_VERSION_MIN};

const MIGRATE_COMMAND: &str = "inboxctl migrate   # with DATABASE_URL of the tables' owner, or with --function of the migrate function";

/// Returns whether this release can use the tables. Returns true if the role cannot read their
/// version.
pub(super) fn is_supported(database: &DatabaseFacts) -> bool {
    let version = database.schema_version;
    !database.tables.is_empty() && version.is_none_or(|version| version >= SCHEMA_VERSION_MIN)
}

/// Returns a `not_checked` line if the tables could not be compared with the migrations. The
/// comparison works only if both are at the same schema version.
pub(super) fn not_checked(database: &DatabaseFacts, is_local: bool) -> Option<String> {
    let subject = "the tables' columns and indexes";
    match database.schema_version {
        _ if database.tables.is_empty() => None,
        None => Some(format!(
            "migrations: {0} cannot read the migration table, so {subject} are not checked either; \
             GRANT SELECT ON \"{1}\".migration TO \"{0}\"",
            database.role, database.schema
        )),
        Some(_) if !database.missing_migrations.is_empty() => {
            Some(format!("{subject}: migrate first"))
        }
        Some(version) if is_local && version > LATEST_VERSION => Some(format!(
            "{subject}: the schema has version {version}; upgrade inboxctl"
        )),
        Some(_) => None,
    }
}

pub(super) fn missing_migrations(database: &DatabaseFacts) -> Option<Finding> {
    let missing = database.missing_migrations.join(", ");
    let is_supported = is_supported(database);
    let (code, seen, why) = match database.tables.is_empty() {
        true => (
            "tables-missing",
            "The inbox's tables do not exist.".to_owned(),
            "Consumers cannot process anything. Their messages are retried until they reach the DLQ.",
        ),
        false if is_supported => (
            "migrations-missing",
            format!("The tables have not been migrated to these schema versions: {missing}."),
            "This release also runs on these tables, but without the fixes and improvements of those versions.",
        ),
        false => (
            "migrations-missing",
            format!("The tables have not been migrated to these schema versions: {missing}."),
            "The consumers, prune and commands of this release fail until you migrate.",
        ),
    };
    (!missing.is_empty()).then(|| Finding {
        severity: if is_supported {
            Severity::Warning
        } else {
            Severity::Error
        },
        code,
        subject: schema_subject(database),
        location: Location::default(),
        seen,
        why: why.to_owned(),
        fix: MIGRATE_COMMAND.to_owned(),
    })
}

/// Reports a key table that lacks one of its two safeguards: the primary key, or the enabled
/// trigger that stops a handler from committing the transaction itself.
pub(super) fn unguarded_table(table: &TableFacts, schema: &str) -> Option<Finding> {
    (table.is_guarded == Some(false)).then(|| Finding {
        severity: Severity::Error,
        code: "table-not-guarded",
        subject: format!("{schema}.{}", table.table),
        location: Location::default(),
        seen: match table.has_primary_key {
            true => "The table's trigger is missing or disabled.",
            false => "The table has no primary key.",
        }
        .to_owned(),
        why: match table.has_primary_key {
            true => "Without it, a handler's own COMMIT can store half of its work. Consumers refuse to process messages.",
            false => "Without it, duplicates would be processed again. Consumers refuse to process \
                      messages.",
        }
        .to_owned(),
        fix: match table.has_primary_key {
            true => MIGRATE_COMMAND.to_owned(),
            false => format!(
                "ALTER TABLE \"{}\".{} ADD PRIMARY KEY ({});",
                schema,
                table.table,
                match table.table.as_str() {
                    "inbox" => "message_id, source, consumer",
                    _ => "sent_at, consumer, source, message_id",
                }
            ),
        },
    })
}

/// Returns the subject for a finding about the whole schema.
pub(super) fn schema_subject(database: &DatabaseFacts) -> String {
    format!("schema {} of {}", database.schema, database.database)
}
