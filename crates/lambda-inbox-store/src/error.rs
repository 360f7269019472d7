//! Classifies database errors by SQLSTATE and stage. An error's message is never used for this,
//! because the server translates its messages and changes them between versions.

use crate::schema::{OutdatedSchema, POOLER_FOUND, SCHEMA_OUTDATED, TIME_ORDERED_TABLE};
use lambda_inbox_connect::{ConnectError, sources, sqlstate};
use sqlx::error::DatabaseError;
use sqlx::postgres::{PgDatabaseError, PgErrorPosition};
use std::borrow::Cow;
use std::error::Error;
use std::{fmt, io};

/// The step that failed.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Stage {
    /// Opening a connection.
    Connect,
    /// Opening a transaction.
    Begin,
    /// Inserting the key.
    Claim,
    /// Verifying that the transaction is still the claim's, and committing it.
    Settle,
    /// Running an SQL-statement handler, which claims the keys and applies the effect in one
    /// statement.
    Statement,
    /// Rolling back the transaction.
    RollBack,
}

/// The category of an error, which determines how the caller should respond.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ErrorKind {
    /// Another delivery holds the key, or another transaction holds a required lock (55P03). Report
    /// the record as failed, so that SQS redelivers it.
    Busy,
    /// A conflict with another transaction, such as a serialization failure or a deadlock (40001,
    /// 40P01). Retry the record.
    Conflict,
    /// The connection is unusable. Close it, and retry once on a new connection.
    Connection,
    /// The setup is wrong: for example, the inbox does not exist, or the role lacks a privilege.
    /// Every attempt fails until an operator fixes the cause.
    Setup,
    /// The statement failed for any other reason, usually because the server rejected it. Nothing
    /// is stored.
    Refused,
}

/// An error from connecting to the database or from running a statement.
///
/// The error message never contains credentials or the server's DETAIL field, which may quote data.
/// If a user's statement failed, the server's message is included only if it cannot quote a message
/// body.
#[derive(thiserror::Error)]
pub struct StoreError {
    stage: Stage,
    kind: ErrorKind,
    // One of `sqlx::Error`, `io::Error`, `ConnectError`, `OutdatedSchema`, `CitusTable` and
    // `StatementRefused`.
    source: Box<dyn Error + Send + Sync>,
}

lambda_inbox_connect::debug_is_text!(StoreError);

impl StoreError {
    pub(crate) fn new(stage: Stage, source: sqlx::Error) -> Self {
        let kind = classify(stage, &source);
        if stage == Stage::Begin && sqlstate(&source).as_deref() == Some(SCHEMA_OUTDATED) {
            // The server's message is about the logarithm that raised the error.
            return Self::with_source(stage, kind, OutdatedSchema);
        }
        match redact(stage, &source) {
            Some(redacted) => Self::with_source(stage, kind, redacted),
            None => Self::with_source(stage, kind, source),
        }
    }

    fn with_source(
        stage: Stage,
        kind: ErrorKind,
        source: impl Error + Send + Sync + 'static,
    ) -> Self {
        Self {
            stage,
            kind,
            source: Box::new(source),
        }
    }

    pub(crate) fn from_connect_error(error: ConnectError) -> Self {
        if let ConnectError::Driver(error) = error {
            return Self::new(Stage::Connect, error);
        }
        let kind = match error.needs_a_fix() {
            true => ErrorKind::Setup,
            false => ErrorKind::Connection,
        };
        Self::with_source(Stage::Connect, kind, error)
    }

    /// Creates the error for a response that did not arrive in time. The connection must be closed.
    pub(crate) fn no_response(stage: Stage) -> Self {
        let source = io::Error::new(
            io::ErrorKind::TimedOut,
            "the database did not respond in time",
        );
        Self::with_source(stage, ErrorKind::Connection, sqlx::Error::Io(source))
    }

    /// Creates the error for a handler whose nested `begin()` failed or was cancelled: see
    /// [`depth`](crate::connection::depth).
    pub(crate) fn nested_begin_failed() -> Self {
        let message = "the handler's begin() of a nested transaction failed or was cancelled, and \
            sqlx aborted the outer transaction too; use lambda_inbox::nested, which is cancel \
            safe; if the handler used begin_with to set an isolation level, use \
            InboxBuilder::isolation_level instead";
        let source = sqlx::Error::Protocol(message.into());
        Self::with_source(Stage::Settle, ErrorKind::Conflict, source)
    }

    pub(crate) fn setup(stage: Stage, message: String) -> Self {
        Self::with_source(stage, ErrorKind::Setup, sqlx::Error::Protocol(message))
    }

    /// Creates the error for an unexpected pooler that drops the user's startup options.
    pub(crate) fn dropped_options() -> Self {
        let message = "a pooler in front of the server drops the options in DATABASE_URL or PGOPTIONS; set them with ALTER ROLE .. \
                    SET instead, and set LAMBDA_INBOX_DB_POOLED=on";
        Self::with_source(Stage::Connect, ErrorKind::Setup, io::Error::other(message))
    }

    pub(crate) fn citus_table(name: String) -> Self {
        Self::with_source(Stage::Begin, ErrorKind::Setup, CitusTable(name))
    }

    /// Returns the step that failed.
    pub fn stage(&self) -> Stage {
        self.stage
    }

    /// Returns the error's category.
    pub fn kind(&self) -> ErrorKind {
        self.kind
    }

    /// Returns the SQLSTATE, if the error came from the server.
    pub fn sqlstate(&self) -> Option<String> {
        if let Some(refused) = self.source.downcast_ref::<StatementRefused>() {
            return Some(refused.code.clone());
        }
        self.server_error()?.code().map(Cow::into_owned)
    }

    /// Returns whether the statement may have taken effect despite the error. That is possible if
    /// the server closed the connection or did not respond. Any other server error means that the
    /// statement had no effect.
    pub fn is_in_doubt(&self) -> bool {
        let code = self.sqlstate();
        code.is_none_or(|code| code.starts_with("08") || code.starts_with("57P"))
    }

    /// Returns whether this is a `unique_violation`, which comes either from a plain INSERT of an
    /// existing key or from the user's statement.
    pub(crate) fn is_unique_violation(&self) -> bool {
        self.sqlstate().as_deref() == Some("23505")
    }

    /// Returns whether the time-ordered table has no partition for a message's send time.
    pub fn lacks_a_partition(&self) -> bool {
        // 23514 is `check_violation`. A missing partition is reported on the parent table, whereas
        // a violated CHECK constraint is reported on the partition.
        let table = self.server_error().and_then(DatabaseError::table);
        self.sqlstate().as_deref() == Some("23514") && table == Some(TIME_ORDERED_TABLE)
    }

    /// Returns whether the statement contained a character that the database's encoding lacks.
    pub(crate) fn is_encoding_error(&self) -> bool {
        self.server_error().is_some_and(is_encoding_error)
    }

    fn server_error(&self) -> Option<&dyn DatabaseError> {
        sources(&*self.source)
            .find_map(|source| source.downcast_ref::<sqlx::Error>()?.as_database_error())
    }
}

impl fmt::Display for StoreError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        if self.source.is::<CitusTable>() {
            return f.write_str("an SQL-statement handler cannot use the tables of Citus");
        }
        if self.source.is::<OutdatedSchema>() {
            return f.write_str("the inbox cannot be used");
        }
        let refused = self.source.downcast_ref::<StatementRefused>();
        if refused.is_some_and(|refused| refused.code == "22P05") {
            return f.write_str(ENCODING_ERROR_MESSAGE);
        }
        if self.kind == ErrorKind::Setup && self.sqlstate().as_deref() == Some(DIVISION_BY_ZERO) {
            return f.write_str(INCOMPLETE_TABLE_MESSAGE);
        }
        if self.stage == Stage::Begin && self.sqlstate().as_deref() == Some(POOLER_FOUND) {
            return f.write_str(UNDECLARED_POOLER_MESSAGE);
        }
        if self.kind == ErrorKind::Connection && self.sqlstate().as_deref() == Some("25006") {
            return f.write_str(READ_ONLY_MESSAGE);
        }
        if self.kind == ErrorKind::Setup && self.stage == Stage::Statement {
            return f.write_str(
                "the statement cannot run: create the tables and columns that it uses, run the \
                 inbox's migrations, and grant the role privileges on your tables and the inbox's",
            );
        }
        if self.kind == ErrorKind::Setup && self.stage != Stage::Connect {
            return f.write_str(
                "the inbox cannot be used: run the migrations (`inboxctl migrate`), check the schema's name and grant the \
                 role USAGE on the schema, SELECT and INSERT on its inbox table and EXECUTE on its functions",
            );
        }
        f.write_str(match self.stage {
            Stage::Connect => "no connection to the database",
            Stage::Begin => "the transaction could not be opened",
            Stage::Claim | Stage::Statement
                if self.server_error().is_some_and(is_encoding_error) =>
            {
                ENCODING_ERROR_MESSAGE
            }
            Stage::Claim | Stage::Statement if self.kind == ErrorKind::Busy => {
                "another delivery of the same message is in progress, or another transaction holds \
                 a required lock"
            }
            Stage::Claim => "the key could not be claimed",
            Stage::Statement => "the statement failed",
            Stage::Settle => "the transaction could not be committed",
            Stage::RollBack => "the transaction could not be rolled back",
        })
    }
}

/// [`Table::check_sql`](crate::schema::Table::check_sql) fails with this SQLSTATE if the table's
/// primary key or trigger is missing.
const DIVISION_BY_ZERO: &str = "22012";

const INCOMPLETE_TABLE_MESSAGE: &str = "the inbox's table lacks its primary key, or the trigger that lets \
    only the inbox commit, which can happen if only the table was restored: disable the event \
    source mapping, because keys may be missing too, then run the migrations in the database that \
    your handler writes to (the inbox cannot be a foreign or a distributed table)";

const READ_ONLY_MESSAGE: &str = "the server is a standby, or default_transaction_read_only is on, so \
    messages are retried until it accepts writes; if the consumer should always write despite \
    that default, run ALTER ROLE ... IN DATABASE ... SET default_transaction_read_only = off";

const UNDECLARED_POOLER_MESSAGE: &str = "there is a pooler in front of the server, such as PgBouncer; set LAMBDA_INBOX_DB_POOLED=on, \
                                 or use Connector::pooled()";

/// The SQLSTATE `invalid_sql_statement_name`.
const UNKNOWN_STATEMENT: &str = "26000";
/// The SQLSTATE `duplicate_prepared_statement`.
pub(crate) const STATEMENT_EXISTS: &str = "42P05";

const ENCODING_ERROR_MESSAGE: &str = "the message has a character that the database's encoding lacks; only a database \
                                    with the encoding UTF8 supports all characters";

fn is_encoding_error(server_error: &dyn DatabaseError) -> bool {
    server_error.code().is_some_and(|code| {
        code == "22P05" || code == "0A000" && is_unicode_escape_error(server_error)
    })
}

/// The redacted error of a user's statement. It replaces a server message that may quote a body,
/// such as "invalid input syntax for type bigint", and keeps only the SQLSTATE and object names.
#[derive(Debug, thiserror::Error)]
#[error("the server's message is hidden, because it may quote the body{names} (SQLSTATE {code})")]
struct StatementRefused {
    code: String,
    /// The objects that the error names, formatted for appending to the message, such as
    /// `, table orders, column total`. Empty if the error names none.
    names: String,
}

/// The name of a Citus table that the user's statement uses.
#[derive(Debug, thiserror::Error)]
#[error("it names {0}; run your SQL in `bulk_handler` or `handler` instead of `statement`")]
struct CitusTable(String);

/// Error messages in these SQLSTATE classes may contain table and column names, but never a value.
const CLASSES_WITHOUT_VALUES: [&str; 9] = ["08", "23", "25", "28", "40", "53", "55", "57", "58"];

/// Returns a redacted error if a user's statement failed with a message that may quote a body, or
/// `None` if the error can be shown unchanged.
fn redact(stage: Stage, error: &sqlx::Error) -> Option<StatementRefused> {
    let server_error = error.as_database_error()?;
    let server_error = server_error.try_downcast_ref::<PgDatabaseError>()?;
    let has_no_values = match server_error.code() {
        "42501" => true,
        // An error of class 42 is safe only if it points into the statement's own SQL, because a
        // function may have built another statement or a name from the body.
        code if code.starts_with("42") => points_into_statement(server_error),
        code => CLASSES_WITHOUT_VALUES
            .iter()
            .any(|class| code.starts_with(class)),
    };
    if stage != Stage::Statement || has_no_values && !is_raised_in_function(server_error) {
        return None;
    }
    let names = [
        ("table", server_error.table()),
        ("column", server_error.column()),
        ("constraint", server_error.constraint()),
        ("type", server_error.data_type()),
    ];
    let names = names
        .iter()
        .filter_map(|(kind, name)| Some(format!(", {kind} {}", (*name)?)));
    Some(StatementRefused {
        code: server_error.code().to_owned(),
        names: names.collect(),
    })
}

/// Returns whether a trigger or a function raised the error. Whatever its SQLSTATE, such an error
/// may be specific to one message.
fn is_raised_in_function(server_error: &PgDatabaseError) -> bool {
    server_error.r#where().is_some()
}

/// Returns whether the error points to a position in the statement's own SQL, which is the same for
/// every message.
fn points_into_statement(server_error: &PgDatabaseError) -> bool {
    matches!(server_error.position(), Some(PgErrorPosition::Original(_)))
}

/// Returns whether a 0A000 error means that the database's encoding lacks a character. That
/// SQLSTATE has many causes, so this checks that the error came from the server routine that
/// converts Unicode escapes.
fn is_unicode_escape_error(server_error: &dyn DatabaseError) -> bool {
    let server_error = server_error.try_downcast_ref::<PgDatabaseError>();
    server_error.is_some_and(|server_error| server_error.routine() == Some("pg_unicode_to_server"))
}

/// Classifies an error by its SQLSTATE and the stage at which it occurred.
pub(crate) fn classify(stage: Stage, error: &sqlx::Error) -> ErrorKind {
    use Stage::{Begin, Claim, Connect, Settle, Statement};
    let server_error = error.as_database_error();
    let Some(server_error) =
        server_error.and_then(|server_error| server_error.try_downcast_ref::<PgDatabaseError>())
    else {
        return if is_connection_error(error) {
            ErrorKind::Connection
        } else {
            ErrorKind::Refused
        };
    };
    match (stage, server_error.code()) {
        (Begin, DIVISION_BY_ZERO | SCHEMA_OUTDATED) => ErrorKind::Setup,
        // A pooler was detected. Reconnecting helps, because the next connection is configured for
        // it.
        (Begin, POOLER_FOUND) => ErrorKind::Connection,
        // One of the inbox's functions is missing.
        (Begin, "42883") => ErrorKind::Setup,
        // The user's `statement_timeout` is shorter than the wait for another delivery, or too short
        // for this many keys.
        (Claim, "57014") => ErrorKind::Busy,
        // ON CONFLICT found no matching constraint, so the table has lost its primary key.
        (Claim, "42P10") => ErrorKind::Setup,
        (Begin | Claim | Statement, "55P03") => ErrorKind::Busy,
        (_, "40001" | "40P01") => ErrorKind::Conflict,
        // Another transaction held the lock on an outbox message group for too long.
        (Settle, "55P03") => ErrorKind::Conflict,
        // At COMMIT, these errors can only come from a deferred trigger. So they fail this message,
        // and do not count as a setup or connection problem.
        (Settle, "42P01" | "42703" | "42501" | "3F000" | "57014" | "55000") => ErrorKind::Refused,
        (Statement, "42501" | "55000" | "25006") if is_raised_in_function(server_error) => {
            ErrorKind::Refused
        }
        (Statement, "42P01" | "42703" | "3F000") if !points_into_statement(server_error) => {
            ErrorKind::Refused
        }
        // A function raised the error, for example because a remote server that it called is down.
        // This excludes the codes 57Pxx, which end the session.
        (Statement, code) if is_server_problem(code) && is_raised_in_function(server_error) => {
            ErrorKind::Refused
        }
        (_, "42P01" | "42703" | "42501" | "3F000") => ErrorKind::Setup,
        // An SQL-statement handler timed out. It may succeed if it is retried with half of the
        // messages.
        (Statement, "57014") => ErrorKind::Refused,
        (Claim, "0A000") if is_unicode_escape_error(server_error) => ErrorKind::Refused,
        // This code has two causes, and reconnecting fixes both. A migration may have invalidated
        // the prepared claim statement. Or a failover may have made the server a standby, which
        // rejects `BEGIN ... READ WRITE`.
        (Begin | Claim, "0A000") => ErrorKind::Connection,
        (Begin | Claim | Statement, UNKNOWN_STATEMENT | STATEMENT_EXISTS) => ErrorKind::Connection,
        // The statement timed out (57014), the server is a read replica after a failover (25006),
        // the session is in an unexpected state (25P02, 25P03, 25001), or the server does not
        // accept writes yet (55000).
        (_, "57014" | "25006" | "25P02" | "25P03" | "25001" | "55000") => ErrorKind::Connection,
        (_, code) if is_server_problem(code) || code.starts_with("57P") => ErrorKind::Connection,
        (Connect, _) => ErrorKind::Connection,
        _ => ErrorKind::Refused,
    }
}

/// Returns whether the SQLSTATE usually indicates a problem with the server rather than with the
/// statement. The codes 57Pxx are excluded, because they end the session and leave the statement's
/// outcome unknown.
fn is_server_problem(code: &str) -> bool {
    let classes = ["08", "28", "53", "57"];
    classes.iter().any(|class| code.starts_with(class)) && !code.starts_with("57P")
}

/// Returns whether an error that did not come from the server makes the connection unusable.
fn is_connection_error(error: &sqlx::Error) -> bool {
    matches!(
        error,
        sqlx::Error::Io(_)
            | sqlx::Error::Tls(_)
            | sqlx::Error::Protocol(_)
            | sqlx::Error::Configuration(_)
            | sqlx::Error::BeginFailed
            | sqlx::Error::WorkerCrashed
            // These two mean that the response belongs to another query.
            | sqlx::Error::ColumnNotFound(_)
            | sqlx::Error::RowNotFound
    )
}
