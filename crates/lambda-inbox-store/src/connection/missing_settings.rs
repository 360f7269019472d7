//! Behind a pooler the session belongs to nobody, so a transaction's timeouts should be the role's own. If the role
//! lacks one, each transaction sets it for itself: a message that hangs for ever is worse than a slow one.
//!
//! This costs nothing behind PgBouncer. But RDS Proxy then reserves the session for this client, so we log how to give
//! the role what it lacks.

use crate::schema::Table;
use sqlx::{AssertSqlSafe, PgConnection, Row};

/// The settings that a role needs behind a pooler, with values that suit most functions.
const WANTED: [(&str, &str); 5] = [
    ("lock_timeout", "250ms"),
    ("statement_timeout", "30s"),
    ("idle_in_transaction_session_timeout", "30s"),
    ("client_connection_check_interval", "100ms"),
    ("synchronous_commit", "on"),
];

/// The settings that the role lacks.
pub(crate) type Missing = Vec<&'static str>;

/// Looks up what the session's role lacks, and logs a warning. Fails if the inbox's table is incomplete. One round trip,
/// once for each process.
pub(crate) async fn missing_settings(
    pg: &mut PgConnection,
    table: &Table,
) -> sqlx::Result<Missing> {
    let sql = format!(
        "{}; SELECT current_user::text, current_setting('lock_timeout'), \
           current_setting('statement_timeout'), \
           current_setting('idle_in_transaction_session_timeout'), \
           current_setting('client_connection_check_interval'), \
           current_setting('synchronous_commit')",
        table.check()
    );
    let rows = sqlx::raw_sql(AssertSqlSafe(sql)).fetch_all(pg).await?;
    let row = rows.last().ok_or(sqlx::Error::RowNotFound)?;
    let role = row.try_get::<&str, _>(0)?.replace('"', "\"\"");
    let mut missing = Missing::default();
    let mut fixes = Vec::new();
    for (place, (name, value)) in WANTED.iter().enumerate() {
        let current: String = row.try_get(place + 1)?;
        // A timeout is off at zero, with or without a unit.
        if current.starts_with('0') || current == "off" {
            missing.push(name);
            fixes.push(format!("ALTER ROLE \"{role}\" SET {name} = '{value}';"));
        }
    }
    if !fixes.is_empty() {
        tracing::warn!(
            fix = fixes.join(" "),
            "the database role lacks settings that it needs behind a pooler; until it has them each transaction \
             sets them itself, and RDS Proxy then shares no connections. Write the function's timeout in the place of 30s. \
             Run the fix only if no other program has this role, and undo it if you remove the pooler"
        );
    }
    Ok(missing)
}
