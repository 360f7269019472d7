//! Errors from test databases and private servers. Where possible, the message says how to fix the
//! problem.

use std::io;

/// The oldest major version of PostgreSQL that the inbox supports.
pub(super) const MAJOR_VERSION_MIN: u32 = 14;

/// An error from creating or querying a test database.
#[derive(thiserror::Error)]
#[non_exhaustive]
pub enum PostgresError {
    /// No server is configured, and the PostgreSQL binaries were not found.
    #[error(
        "no PostgreSQL to test with: no working initdb and postgres (version {} or later) in POSTGRES_BIN or, without \
         that variable, in PATH or in the usual places; install it (Debian, Ubuntu: apt-get install postgresql; Fedora: \
         dnf install postgresql-server; macOS: brew install postgresql@17), or set DATABASE_URL to a \
         server whose role may create databases",
        MAJOR_VERSION_MIN
    )]
    NotInstalled,
    /// The process is running as root, which PostgreSQL does not allow, and no other user was
    /// found.
    #[error(
        "PostgreSQL does not run as root and there is no user postgres or nobody to run it as; \
         create one, or set DATABASE_URL"
    )]
    NoAccount,
    /// PgBouncer is not installed.
    #[error(
        "no pgbouncer in PATH or in the usual places; install it (Debian, Ubuntu: apt-get install \
         pgbouncer; Fedora: dnf install pgbouncer; macOS: brew install pgbouncer)"
    )]
    NoPgBouncer,
    /// An I/O error occurred while starting a private cluster, a PgBouncer, or the shell script
    /// that supervises either of them.
    #[error("could not start the supervisor of a private PostgreSQL cluster")]
    Supervisor(#[source] io::Error),
    /// The private server exited, or did not accept connections in time.
    #[error("PostgreSQL did not start: {reason}; its log ends with:\n{log}")]
    NotStarted {
        /// The reason why the start failed.
        reason: &'static str,
        /// The last lines of the server's log.
        log: String,
    },
    /// `DATABASE_URL` is set, but not to a Postgres URL.
    #[error("DATABASE_URL is not a Postgres URL")]
    Url(#[source] sqlx::Error),
    /// The server is unreachable or rejected the login.
    #[error("cannot connect to the test server at {address}")]
    Connect {
        /// The server's host and port.
        address: String,
        /// The driver's error.
        source: sqlx::Error,
    },
    /// The role lacks the privilege to create the test's database or role.
    #[error(
        "role {role:?} may not create databases and roles; as a superuser run ALTER ROLE {role:?} \
         CREATEDB CREATEROLE, or use a role with these privileges in DATABASE_URL, or unset it to \
         test on a private cluster"
    )]
    MayNotCreate {
        /// The role in `DATABASE_URL`.
        role: String,
        /// The server's error.
        source: sqlx::Error,
    },
    /// The role cannot see other roles' sessions, so the list of open transactions would be
    /// incomplete.
    #[error(
        "role {role:?} cannot see other roles' transactions; as a superuser run GRANT \
         pg_read_all_stats TO {role:?}"
    )]
    MayNotSee {
        /// The role in `DATABASE_URL`.
        role: String,
    },
    /// Some terminated backends did not exit in time.
    #[error("{count} backends are still running after being terminated")]
    StillThere {
        /// The number of remaining backends.
        count: i64,
    },
    /// One of the test kit's other SQL statements failed.
    #[error("could not {action}")]
    Statement {
        /// The purpose of the statement, such as "create a test database".
        action: &'static str,
        /// The driver's error.
        source: sqlx::Error,
    },
}

lambda_inbox_connect::debug_is_text!(PostgresError);

impl PostgresError {
    /// Wraps the error of a CREATE statement. If `role` lacks the privilege (SQLSTATE 42501), the
    /// message explains how to grant it.
    pub(super) fn from_create_error(action: &'static str, role: &str, source: sqlx::Error) -> Self {
        if has_sqlstate(&source, "42501") {
            let role = role.to_owned();
            Self::MayNotCreate { role, source }
        } else {
            Self::Statement { action, source }
        }
    }

    /// Returns a closure for `map_err` that wraps a failed statement's error.
    pub(super) fn statement(action: &'static str) -> impl FnOnce(sqlx::Error) -> Self {
        move |source| Self::Statement { action, source }
    }
}

pub(super) fn has_sqlstate(error: &sqlx::Error, code: &str) -> bool {
    error
        .as_database_error()
        .and_then(|error| error.code())
        .is_some_and(|found| found == code)
}
