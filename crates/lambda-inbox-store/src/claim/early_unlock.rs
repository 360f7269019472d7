//! Detects a handler that releases a session advisory lock before the inbox commits. The lock's
//! next holder would not see the handler's changes yet, and could overwrite them.
//!
//! Postgres keeps no record of a released lock, but it lists the statements that sqlx has prepared.
//! Reading that list costs more than the proof, so it is read only if sqlx may have added to it. A
//! refusal closes the connection, so the retry prepares its statements again and is checked too.
//!
//! Behind a pooler there is no check, because the session either has no prepared statements or
//! shares them with other clients.

use crate::connection::Connection;
use crate::schema::Profile;
use sqlx::Connection as _;

/// The SQLSTATE with which [`CHECK_SQL`] fails: its text is not a valid integer.
pub(super) const EARLY_UNLOCK: &str = "22P02";

/// The default capacity of sqlx's statement cache. A full cache changes without growing.
const CACHE_CAPACITY: usize = 100;

/// An extra column for the proof, which fails in two cases:
///
/// - A statement calls an unlock function, outside of its strings and comments.
/// - This transaction has called `PgAdvisoryLock::acquire`, but holds no advisory lock. A dropped
///   guard releases its lock without preparing a statement.
///
/// The inbox's own claims unlock too, so it skips them: they come from PREPARE (`from_sql`), or have
/// the CTE `lambda_inbox_handler`. The first WHEN only saves the regular expressions' time.
const CHECK_SQL: &str = r", (SELECT ('early advisory unlock: ' || name)::int FROM pg_prepared_statements
    WHERE NOT from_sql AND CASE
    WHEN strpos(statement, 'advisory') + strpos(statement, 'ADVISORY') = 0 THEN false
    WHEN strpos(statement, 'lambda_inbox_handler AS MATERIALIZED') > 0 THEN false
    WHEN statement IN ('SELECT pg_advisory_lock($1)', 'SELECT pg_advisory_lock($1, $2)')
        THEN prepare_time >= now()
        AND NOT EXISTS (SELECT FROM pg_locks WHERE locktype = 'advisory' AND pid = pg_backend_pid())
    ELSE regexp_replace(statement, $$'[^']*'|--[^\n]*|/\*([^*]|\*+[^*/])*\*+/$$, '', 'g')
        ~* $$\mpg_advisory_unlock(_shared|_all)?\M$$
    END LIMIT 1)";

impl Connection {
    /// Returns the SQL to append to the proof's columns, which is empty if no check is needed.
    pub(super) fn early_unlock_check_sql(&self) -> &'static str {
        let size = self.session.pg.cached_statements_size();
        let is_unchanged = size == self.session.checked_cache_size && size < CACHE_CAPACITY;
        match self.table().profile {
            Profile::Direct if !is_unchanged => CHECK_SQL,
            Profile::Direct | Profile::Pooled => "",
        }
    }

    /// Records that the proof has succeeded, so the statements in the cache need no further check.
    pub(super) fn mark_statements_checked(&mut self) {
        self.session.checked_cache_size = self.session.pg.cached_statements_size();
    }
}
