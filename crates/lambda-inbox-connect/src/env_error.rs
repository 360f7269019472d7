//! Errors in the database's environment variables.

use crate::table::{DB_AUTH, DB_CA, DB_HOST, DB_NAME, DB_POOLED, DB_SECRET_ARN, DB_TLS, DB_USER};
use std::io;

/// The error for missing or invalid database environment variables. Its messages never contain any
/// part of a password.
#[derive(thiserror::Error)]
#[non_exhaustive]
pub enum DatabaseEnvError {
    /// No database is configured.
    #[error(
        "DATABASE_URL is not set; it looks like postgres://user:password@host:5432/database. Alternatively, set \
         {DB_HOST} and {DB_NAME}, with either {DB_SECRET_ARN} or {DB_AUTH}=iam and {DB_USER}"
    )]
    NoDatabase,
    /// `DATABASE_URL` cannot be parsed. The error omits it, because it contains the password.
    #[error(
        "DATABASE_URL is not a URL like postgres://user:password@host:5432/database; write # / ? @ \
         and % of the password as %23 %2F %3F %40 and %25"
    )]
    DatabaseUrl,
    /// `DATABASE_URL` is not a PostgreSQL URL.
    #[error(
        "DATABASE_URL begins with {scheme}://, but only PostgreSQL works; use a URL like \
         postgres://user:password@host:5432/database"
    )]
    OtherDatabase {
        /// The URL's scheme.
        scheme: &'static str,
    },
    /// `DATABASE_URL` has an unknown parameter. The error omits the parameter's value, which may be
    /// part of the password.
    #[error(
        "DATABASE_URL has the parameter {name:?}, which is not supported; remove it, or if the \
         password contains ?, encode that as %3F"
    )]
    UrlParameter {
        /// The parameter.
        name: String,
    },
    /// A variable's name looks like a misspelling of a setting, and would otherwise be silently
    /// ignored.
    #[error(
        "{name} is not a setting; did you mean {nearest}? See docs/reference/configuration.md for all settings"
    )]
    Misspelt {
        /// The variable that is set.
        name: String,
        /// The setting with the most similar name.
        nearest: &'static str,
    },
    /// Two mutually exclusive variables are set.
    #[error("{one} and {other} are both set; unset one of them")]
    Conflict {
        /// The name of the first variable.
        one: &'static str,
        /// The name of the second variable.
        other: &'static str,
    },
    /// A variable and a parameter of `DATABASE_URL` set the same thing.
    #[error("{variable} is set, and DATABASE_URL has {parameter}; unset one of them")]
    SaidTwice {
        /// The variable.
        variable: &'static str,
        /// The parameter of the URL.
        parameter: &'static str,
    },
    /// A database is configured, but no credentials are.
    #[error(
        "a database is named, but not how to log in; set {DB_SECRET_ARN}, or {DB_AUTH}=iam, or DATABASE_URL \
         instead"
    )]
    NoLogin,
    /// A required variable is not set.
    #[error("{name} is not set; {why}")]
    Missing {
        /// The variable.
        name: &'static str,
        /// Why it is needed.
        why: &'static str,
    },
    /// A variable has an invalid value.
    #[error("{name} is {value:?}, expected {expected}")]
    Invalid {
        /// The variable.
        name: &'static str,
        /// Its value.
        value: String,
        /// The values that are allowed.
        expected: &'static str,
    },
    /// A variable requires a Cargo feature that is not enabled.
    #[error("{variable} is set, but the binary cannot use it; build it with the feature {feature}")]
    NotBuiltIn {
        /// The variable.
        variable: &'static str,
        /// The Cargo feature that is required.
        feature: &'static str,
    },
    /// The TLS mode would allow the IAM token to be sent unencrypted.
    #[error(
        "{DB_TLS} lets the IAM token travel unencrypted; unset it, or use verify-full, verify-ca or require"
    )]
    TokenInTheOpen,
    /// Startup options are set, but a pooler is configured, which would reject them.
    #[error(
        "{DB_POOLED} or the URL's pgbouncer=true declares a pooler, but DATABASE_URL or PGOPTIONS \
         has options, which RDS Proxy and PgBouncer reject; set them with ALTER ROLE .. SET \
         instead"
    )]
    PooledOptions,
    /// The CA certificate file cannot be read.
    #[error("the certificates at {path:?} ({DB_CA} or sslrootcert) cannot be read")]
    CaUnreadable {
        /// The file's path.
        path: String,
        /// The underlying I/O error.
        source: io::Error,
    },
    /// The CA certificate file contains no certificate, or an invalid one.
    #[error(
        "there is no certificate in {path:?} ({DB_CA} or sslrootcert), or one is invalid; the file \
         must be in PEM format"
    )]
    CaEmpty {
        /// The file's path.
        path: String,
    },
    /// The scheme, the host and port, or the `sslmode` of `DATABASE_URL` is wrong.
    #[error("DATABASE_URL {problem}")]
    UrlPart {
        /// A description of the invalid part, and of how to fix it.
        problem: &'static str,
    },
}

crate::debug_is_text!(DatabaseEnvError);
