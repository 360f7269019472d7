//! Checks that vacuum can remove the inbox's deleted rows, and keeps up with them.

use crate::doctor::finding::{Finding, Location, Severity};
use crate::doctor::rules::show;
use lambda_inbox_functions::examine::{OpenTransaction, TableFacts};
use std::time::Duration;

/// A transaction that stays open longer than this is reported, because it prevents vacuum from
/// removing the inbox's deleted rows.
const TRANSACTION_SECONDS_MAX: f64 = 3_600.0;
/// A table is reported only if its dead rows exceed both this number and half of its live rows.
/// Smaller counts are harmless in a table of any size. The inbox's tables are configured to start
/// autovacuum when about 2% of the rows are dead, so reaching half means that it is falling behind.
const DEAD_ROWS_MAX: i64 = 100_000;

pub(super) fn long_transaction(transaction: &OpenTransaction) -> Option<Finding> {
    let OpenTransaction { pid, seconds, .. } = transaction;
    let non_empty = |text: &Option<String>| text.clone().filter(|text| !text.is_empty());
    let user = non_empty(&transaction.user).unwrap_or_else(|| "an unknown user".to_owned());
    let application = non_empty(&transaction.application).map(|name| format!(" ({name})"));
    let state = non_empty(&transaction.state).map(|state| format!(", {state}"));
    (*seconds > TRANSACTION_SECONDS_MAX).then(|| Finding {
        severity: Severity::Warning,
        code: "transaction-open-for-long",
        subject: format!("{user}{}", application.unwrap_or_default()),
        location: Location::default(),
        seen: format!(
            "Process {pid} has a transaction that is {} old{}.",
            show(Duration::from_secs_f64(*seconds)),
            state.unwrap_or_default()
        ),
        why: "As long as it is open, the server cannot clean up deleted rows. Tables grow, and claims get slower.".to_owned(),
        fix: format!(
            "SELECT pg_terminate_backend({pid});   -- ends it, and undoes what it has not committed\n\
             -- If its wait_event in pg_stat_activity is SyncRep, bring the standby back instead."
        ),
    })
}

pub(super) fn many_dead_rows(table: &TableFacts, schema: &str) -> Option<Finding> {
    let name = format!("{schema}.{}", table.table);
    let vacuumed = table
        .vacuumed_seconds
        .map(|seconds| show(Duration::from_secs_f64(seconds)));
    (table.dead_rows > DEAD_ROWS_MAX.max(table.rows / 2)).then(|| Finding {
        severity: Severity::Warning,
        code: "many-dead-rows",
        subject: name.clone(),
        location: Location::default(),
        seen: format!(
            "The table has {} dead rows and {} live rows. Last vacuum: {}.",
            table.dead_rows,
            table.rows,
            vacuumed.map_or("never".to_owned(), |ago| format!("{ago} ago"))
        ),
        why: "Vacuum is not keeping up, so the table grows and claims get slower.".to_owned(),
        fix: format!(
            "VACUUM \"{}\".{};   -- if it frees nothing, look for a long-running transaction",
            schema, table.table
        ),
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_suggested_vacuum_keeps_the_case_of_the_schema() {
        let table = TableFacts {
            table: "inbox".to_owned(),
            rows: 0,
            dead_rows: DEAD_ROWS_MAX + 1,
            vacuumed_seconds: None,
            has_primary_key: true,
            is_guarded: Some(true),
        };
        let fix = many_dead_rows(&table, "Billing").unwrap().fix;
        assert!(fix.starts_with(r#"VACUUM "Billing".inbox;"#), "{fix}");
    }
}
