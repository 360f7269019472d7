//! Checks that the database role has the settings that it needs behind a pooler.
//!
//! A pooler shares sessions between clients, so a transaction's timeouts should come from the role.
//! If the role lacks one, each transaction sets it with SET LOCAL, because a message that hangs
//! forever is worse than a slow one. SET LOCAL costs nothing behind PgBouncer, but it makes RDS
//! Proxy pin the session to this client. So a warning tells the user how to configure the role.

use crate::schema::Table;
use sqlx::{AssertSqlSafe, PgConnection, Row};

/// The settings that a role needs behind a pooler, with values that suit most functions.
const RECOMMENDED_SETTINGS: [(&str, &str); 4] = [
    ("lock_timeout", "250ms"),
    ("idle_in_transaction_session_timeout", "30s"),
    ("client_connection_check_interval", "100ms"),
    ("synchronous_commit", "on"),
];

/// The settings that the role lacks.
pub(crate) type MissingSettings = Vec<&'static str>;

/// Returns the settings that the session's role lacks, and logs a warning if there are any. Fails
/// if the inbox table lacks its primary key or its trigger. This takes one round trip, and each
/// `Store` caches the result.
pub(crate) async fn missing_settings(
    pg: &mut PgConnection,
    table: &Table,
) -> sqlx::Result<MissingSettings> {
    let sql = format!(
        "{}; SELECT current_user::text, current_setting('lock_timeout'), \
           current_setting('idle_in_transaction_session_timeout'), \
           current_setting('client_connection_check_interval'), \
           current_setting('synchronous_commit')",
        table.check_sql()
    );
    let rows = sqlx::raw_sql(AssertSqlSafe(sql)).fetch_all(pg).await?;
    let row = rows.last().ok_or(sqlx::Error::RowNotFound)?;
    let role = row.try_get::<&str, _>(0)?.replace('"', "\"\"");
    let mut missing = MissingSettings::default();
    let mut fixes = Vec::new();
    for (index, (name, value)) in RECOMMENDED_SETTINGS.iter().enumerate() {
        let current: String = row.try_get(index + 1)?;
        // A timeout of zero, with or without a unit, is disabled.
        if current.starts_with('0') || current == "off" {
            missing.push(name);
            fixes.push(format!("ALTER ROLE \"{role}\" SET {name} = '{value}';"));
        }
    }
    if !fixes.is_empty() {
        tracing::warn!(
            fix = fixes.join(" "),
            "the database role lacks settings that it needs behind a pooler; until it has them, \
             each transaction sets them itself, which makes RDS Proxy pin connections. In the fix, \
             replace 30s with the function's timeout. Run the fix only if no other application \
             uses this role, and undo it if you remove the pooler"
        );
    }
    Ok(missing)
}
