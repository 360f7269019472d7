//! Checks for tables and owners that differ from what the migrations create.

use crate::doctor::finding::{Finding, Location, Severity};
use lambda_inbox_functions::examine::{DatabaseFacts, Difference};
use lambda_inbox_store::inspect::{
    CONDITIONAL_PRUNE_POLICY, NO_PRUNE_POLICY, PARTITION_OWNERS, WRONG_OWNERS,
};

/// The primary key of an inbox table created by schema version 2. No migration replaces it, because
/// building the new index would block all inserts, and therefore all consumers.
const LEGACY_PRIMARY_KEY: &str = "PRIMARY KEY (consumer, source, message_id)";

pub(super) fn check(database: &DatabaseFacts) -> Vec<Finding> {
    let mut findings = Vec::new();
    for mut difference in database.differences.iter().cloned() {
        let Difference {
            table,
            missing,
            unexpected,
        } = &mut difference;
        // Two special values of `table` stand for ownership problems. `missing` then contains the
        // SQL statements that fix them.
        if table == PARTITION_OWNERS {
            findings.push(partitions_not_owned(missing, &database.schema));
            continue;
        }
        if table == WRONG_OWNERS {
            findings.push(wrong_owner(unexpected, missing, &database.schema));
            continue;
        }
        if *unexpected == [NO_PRUNE_POLICY] || *unexpected == [CONDITIONAL_PRUNE_POLICY] {
            findings.push(row_security(&difference, &database.schema));
            continue;
        }
        if table == "inbox"
            && database
                .tables
                .iter()
                .all(|existing| existing.table != *table)
        {
            findings.push(Finding {
                severity: Severity::Error,
                why: "Consumers cannot process any message. With an empty table they could process messages twice, so pause them first."
                    .to_owned(),
                ..table_differs(&difference, database)
            });
            continue;
        }
        let has_legacy_key =
            table == "inbox" && unexpected.iter().any(|part| part == LEGACY_PRIMARY_KEY);
        if has_legacy_key {
            unexpected.retain(|part| part != LEGACY_PRIMARY_KEY);
            findings.push(legacy_primary_key(&database.schema));
        }
        // A missing primary key is reported separately, as `table-not-guarded`.
        let mut unguarded = database
            .tables
            .iter()
            .filter(|existing| existing.is_guarded == Some(false));
        let has_no_key =
            unguarded.any(|existing| existing.table == *table && !existing.has_primary_key);
        if has_legacy_key || has_no_key {
            missing.retain(|part| !part.starts_with("PRIMARY KEY"));
        }
        if !missing.is_empty() || !unexpected.is_empty() {
            findings.push(table_differs(&difference, database));
        }
    }
    findings
}

fn table_differs(difference: &Difference, database: &DatabaseFacts) -> Finding {
    let Difference {
        table,
        missing,
        unexpected,
    } = difference;
    let name = format!("\"{}\".{table}", database.schema);
    let mut seen = Vec::new();
    let mut fixes = Vec::new();
    if database
        .tables
        .iter()
        .any(|existing| existing.table == *table)
    {
        seen.extend(
            missing
                .iter()
                .map(|part| format!("The table lacks {part}.")),
        );
        seen.extend(
            unexpected
                .iter()
                .map(|part| format!("The table has {part}, which no migration creates.")),
        );
        let indexes = missing
            .iter()
            .filter_map(|part| part.strip_prefix("INDEX "));
        fixes.extend(indexes.map(|index| format!("CREATE INDEX CONCURRENTLY ON {name} {index};")));
        if fixes.len() < seen.len() {
            fixes.push(format!("-- Undo each change with ALTER TABLE or DROP INDEX. For the names, in psql: \\d {name}"));
        }
    } else {
        seen.push("There is no such table.".to_owned());
        fixes.push(
            "-- Restore it from a backup, following \"The table was dropped\" in \
             docs/runbooks/restore.md."
                .to_owned(),
        );
    }
    let lacks_only_indexes =
        unexpected.is_empty() && missing.iter().all(|part| part.starts_with("INDEX "));
    let why = match lacks_only_indexes {
        true => {
            "Queries get slow without the index. A migration does not build one on a large table, because that would block consumers."
        }
        false => {
            "The inbox relies on the tables as its migrations define them. If they differ, messages can fail or be processed twice."
        }
    };
    Finding {
        severity: Severity::Warning,
        code: "table-differs",
        subject: format!("{}.{table}", database.schema),
        location: Location::default(),
        seen: seen.join(" "),
        why: why.to_owned(),
        fix: fixes.join("\n"),
    }
}

fn row_security(difference: &Difference, schema: &str) -> Finding {
    let (severity, policies) = match difference.unexpected == [NO_PRUNE_POLICY] {
        true => (
            Severity::Warning,
            "lacks a policy for SELECT, UPDATE or DELETE",
        ),
        false => (
            Severity::Note,
            "has conditional policies. Check that they match every row",
        ),
    };
    Finding {
        severity,
        code: "row-security",
        subject: format!("{schema}.{}", difference.table),
        location: Location::default(),
        seen: format!("The table has row-level security, and the prune's role {policies}."),
        why: "The prune and the outbox relay report success, but never delete or send the rows that are hidden from them.".to_owned(),
        fix: format!(
            "-- Exempt the role from any restrictive policy. Unless it has this policy, run as the table's owner:\n{}",
            difference.missing.join("\n")
        ),
    }
}

fn wrong_owner(objects: &[String], statements: &[String], schema: &str) -> Finding {
    Finding {
        severity: Severity::Warning,
        code: "wrong-owner",
        subject: schema.to_owned(),
        location: Location::default(),
        seen: format!("Some objects do not belong to the inbox table's owner: {}.", objects.join("; ")),
        why: "That owner may be unable to migrate, and some functions run with their owner's privileges.".to_owned(),
        fix: format!(
            "-- If the table inbox itself has the wrong owner, change that instead. Otherwise let an administrator run this.\n\
             -- A role that gives an object away loses its privileges on it, unless it is a member of the new owner:\n{}",
            statements.join("\n")
        ),
    }
}

fn partitions_not_owned(statements: &[String], schema: &str) -> Finding {
    Finding {
        severity: Severity::Error,
        code: "partitions-not-owned",
        subject: format!("{schema}.inbox_by_time"),
        location: Location::default(),
        seen: "The prune's role does not own the table and all its partitions, or their owner lacks CREATE on the schema."
            .to_owned(),
        why: "The prune fails when it has to create or drop a partition. Without a partition for its day a message cannot be processed."
            .to_owned(),
        fix: format!("-- As the present owner, or as an administrator:\n{}", statements.join("\n")),
    }
}

fn legacy_primary_key(schema: &str) -> Finding {
    Finding {
        severity: Severity::Note,
        code: "primary-key-is-slower",
        subject: format!("{schema}.inbox"),
        location: Location::default(),
        seen: format!("The table has {LEGACY_PRIMARY_KEY}."),
        why: "This works correctly, but claims are a little faster if message_id comes first."
            .to_owned(),
        fix: format!(
            "CREATE UNIQUE INDEX CONCURRENTLY inbox_key ON \"{schema}\".inbox (message_id, source, consumer);   -- with the mapping off\n\
             ALTER TABLE \"{schema}\".inbox DROP CONSTRAINT inbox_pkey, ADD CONSTRAINT inbox_pkey PRIMARY KEY USING INDEX inbox_key;"
        ),
    }
}
