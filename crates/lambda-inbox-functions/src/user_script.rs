//! Runs the user's own SQL script. Error messages include the line number if it can be found. They
//! omit any string literal that Postgres quotes in a syntax error, because it may be a password.
//!
//! The script is never split to report line numbers, because that could break one that works.

use lambda_runtime::Error;
use sqlx::postgres::{PgDatabaseError, PgErrorPosition};
use sqlx::{AssertSqlSafe, Executor, PgConnection, Row};
use std::time::Duration;
use tokio::time::{Instant, timeout_at};

/// The statements that run before the script. The advisory lock serializes concurrent runs. The
/// lock timeout protects consumers, whose queries would queue up behind an ALTER TABLE that is
/// waiting for its lock. The string has no line break, so that the script's line numbers do not
/// change.
const PREAMBLE: &str = "SELECT pg_advisory_xact_lock(hashtextextended('lambda-inbox own sql', 0)); SET LOCAL lock_timeout = '10s';";

/// The search for the failing line stops this long before the deadline, so that the error itself
/// can still be reported.
const REPORT_MARGIN: Duration = Duration::from_secs(1);

/// Runs `script` in one transaction. The deadline `until` does not apply to the script itself, only
/// to the search for the failing line after an error.
pub(crate) async fn run_user_script(
    connection: &mut PgConnection,
    script: &str,
    until: Instant,
) -> Result<(), Error> {
    let script = script.trim_start_matches('\u{feff}');
    // Postgres treats a NUL character as the end of the query.
    if let Some((before, _)) = script.split_once('\0') {
        let line = before.split('\n').count();
        let fix = "remove it, or save the file as UTF-8";
        return Err(format!("line {line} of your own SQL has a NUL character; {fix}").into());
    }
    // Postgres runs all statements of a simple query in one transaction.
    let sql = format!("{PREAMBLE}{script}");
    let error: Box<PgDatabaseError> = match connection.execute(AssertSqlSafe(sql.clone())).await {
        Ok(_) => return Ok(()),
        Err(sqlx::Error::Database(error)) => error.downcast(),
        Err(error) => return Err(error.into()),
    };
    let message = redact_message(error.message());
    let line = if let Some(PgErrorPosition::Original(position)) = error.position() {
        let before = sql.chars().take(position.saturating_sub(1));
        Some(1 + before.filter(|&character| character == '\n').count())
    } else {
        let found = timeout_at(
            until - REPORT_MARGIN,
            find_failing_line(connection, script, message, error.code()),
        )
        .await;
        found.ok().flatten()
    };
    let location = line.map_or_else(String::new, |line| format!("line {line} of "));
    Err(format!("{location}your own SQL failed: {message}").into())
}

/// Returns the first line of an error message, without the quoted token if it may hold a secret. In
/// a syntax error, Postgres quotes the offending token, which can be a string literal or, after an
/// unterminated quote, the rest of the script.
fn redact_message(message: &str) -> &str {
    let message = message.lines().next().unwrap_or_default();
    match message.split_once(" at or near \"") {
        Some((start, token)) if token.contains(['\'', '$', ' ']) => start,
        Some(_) | None => message,
    }
}

/// Finds the failing line when Postgres reports no error position. It reruns the script one
/// statement at a time, and then rolls back. See `failing_line.sql`.
async fn find_failing_line(
    connection: &mut PgConnection,
    script: &str,
    message: &str,
    sqlstate: &str,
) -> Option<usize> {
    let hex = |text: &str| String::from_iter(text.bytes().map(|byte| format!("{byte:02x}")));
    let search = include_str!("failing_line.sql")
        .replace("{message}", &hex(message))
        .replace("{sqlstate}", sqlstate)
        .replace("{script}", &hex(script));
    let sql = format!("ROLLBACK; {search} SELECT current_setting('inbox.line', true); ROLLBACK");
    let rows = connection.fetch_all(AssertSqlSafe(sql)).await.ok()?;
    rows.first()?.try_get::<&str, _>(0).ok()?.parse().ok()
}

#[cfg(test)]
mod tests {
    use super::*;
    use lambda_inbox_testkit::postgres::TestDatabase;

    #[tokio::test]
    async fn a_nul_is_refused_with_its_line() {
        let database = TestDatabase::create().await.unwrap();
        let mut connection = database.connect().await.unwrap();
        let error = run_user_script(&mut connection, "SELECT 1;\n\0SELECT 2", Instant::now()).await;
        assert!(
            error
                .unwrap_err()
                .to_string()
                .starts_with("line 2 of your own SQL has a NUL")
        );
    }

    #[tokio::test]
    async fn an_error_names_its_line_and_leaves_nothing() {
        let database = TestDatabase::create().await.unwrap();
        let start =
            "\u{feff}CREATE TABLE crate AS -- a; b\r\nSELECT '📦📦📦;é' AS label;\r\n/* c; */\r\n";
        for (rest, message) in [
            ("x;\r\n", "syntax error at or near \"x\""),
            ("SELECT 'hunter2;\r\nSELECT", "unterminated quoted string"),
            ("SELECT\r\n1 / 0 -- end", "division by zero"),
        ] {
            let mut connection = database.connect().await.unwrap();
            let until = Instant::now() + Duration::from_secs(60);
            let error = run_user_script(&mut connection, &format!("{start}{rest}"), until).await;
            let expected = format!("line 4 of your own SQL failed: {message}");
            assert_eq!(error.unwrap_err().to_string(), expected);
            connection.execute("TABLE crate").await.unwrap_err();
        }
    }
}
