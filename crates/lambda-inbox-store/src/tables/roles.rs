//! Creates a database role for each Lambda function, with only the privileges that it needs.

use crate::schema::{INVALID_IDENTIFIER, Schema, validate_identifier};
use crate::sql::execute;
use crate::tables::ddl::lock_key_sql;
use crate::tables::owner::with_owner_fix;
use sqlx::PgConnection;
use std::time::Duration;

/// How many times to try the role script. Its advisory lock covers only one database, but roles are
/// shared by the whole server, so it can still conflict with a run in another database.
const ATTEMPTS_MAX: u32 = 3;

/// The job of a Lambda function, which determines the privileges of its database role.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Duty {
    /// Processes messages, so it reads and inserts keys, and writes to the failure log, the outbox
    /// and `inbox_parked`.
    Consumer,
    /// Processes messages through RDS Proxy, or PgBouncer in transaction mode. The value is the
    /// Lambda function's timeout, which is used to set the role's timeouts.
    PooledConsumer(Duration),
    /// Prunes expired rows, so it reads and deletes keys, and rows of the failure log, the outbox
    /// and `inbox_parked`.
    Prune,
}

impl Duty {
    /// Returns the default role name, as used in the `roles/` scripts. The SAM template derives its
    /// role names from the schema's name, so they match only for the default schema.
    pub const fn default_role(self) -> &'static str {
        match self {
            Self::Consumer | Self::PooledConsumer(_) => "lambda_inbox_consumer",
            Self::Prune => "lambda_inbox_prune",
        }
    }

    fn scripts(self) -> &'static [&'static str] {
        const CONSUMER: &str = include_str!("../../roles/consumer.sql");
        match self {
            Self::Consumer => &[CONSUMER],
            Self::PooledConsumer(_) => &[CONSUMER, include_str!("../../roles/pooled.sql")],
            Self::Prune => &[include_str!("../../roles/prune.sql")],
        }
    }
}

/// The name of a database role: a letter or underscore followed by letters, digits, underscores or
/// dollar signs, at most 63 bytes long. Case is preserved.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Role(String);

impl Role {
    /// Validates a role name.
    ///
    /// # Errors
    /// [`RoleError`] if the name does not have the form described at [`Role`], or if Postgres
    /// reserves it (`pg_...`).
    pub fn new(name: impl Into<String>) -> Result<Self, RoleError> {
        validate_identifier(name.into())
            .map(Self)
            .map_err(RoleError)
    }

    /// Returns the name, without quotes.
    pub fn name(&self) -> &str {
        &self.0
    }
}

/// Creates the role if it does not exist, and grants it the privileges that `duty` needs in
/// `schema`, whose tables must exist. This is atomic and idempotent. An existing role keeps its
/// authentication method and its settings, except that `Duty::PooledConsumer` raises a statement or
/// idle transaction timeout that is shorter than the function's timeout. On RDS, a new role uses
/// IAM authentication.
///
/// The scripts are in this crate's `roles/` folder. On RDS with PostgreSQL 16 or later, only the
/// master user can create a role this way, because only that user may run `GRANT rds_iam`.
///
/// # Errors
/// [`GrantError`], in which case nothing has changed.
pub async fn grant(
    connection: &mut PgConnection,
    schema: &Schema,
    role: &Role,
    duty: Duty,
) -> Result<(), GrantError> {
    // Take the migration lock, because a GRANT on a function can fail if a concurrent migration is
    // replacing that function.
    let lock = lock_key_sql(schema, "ddl");
    let script = with_owner_fix(schema, &script(schema, role, duty));
    let sql = format!("SELECT pg_advisory_xact_lock({lock});\n{script}");
    let mut attempt = 1;
    loop {
        match execute(connection, &sql).await {
            Ok(()) => return Ok(()),
            Err(error) if attempt < ATTEMPTS_MAX && is_concurrent_role_change(&error) => {
                attempt += 1
            }
            Err(source) => {
                let role = role.name().to_owned();
                return Err(GrantError { role, source });
            }
        }
    }
}

/// Returns the script for `duty`, rewritten for this schema and role. Both names are validated, so
/// they are safe to interpolate.
fn script(schema: &Schema, role: &Role, duty: Duty) -> String {
    let default_schema_clause = format!("SCHEMA {} ", Schema::DEFAULT);
    let script = duty.scripts().join("\n");
    let script = match duty {
        Duty::PooledConsumer(timeout) => {
            script.replace("'30s'", &format!("'{}s'", timeout.as_secs().max(1)))
        }
        Duty::Consumer | Duty::Prune => script,
    };
    // Split at the default role's name before inserting the schema's name. Otherwise, a schema such
    // as `lambda_inbox_consumers` would be mistaken for the role and rewritten.
    let schema_clause = format!("SCHEMA {} ", schema.quoted());
    let parts = script.split(duty.default_role()).map(|part| {
        schema
            .rewrite_script(part)
            .replace(&default_schema_clause, &schema_clause)
    });
    parts.collect::<Vec<_>>().join(role.name())
}

/// Returns whether another session created or changed the same role concurrently, which causes
/// `unique_violation`, `duplicate_object`, or the internal error "tuple concurrently updated".
fn is_concurrent_role_change(error: &sqlx::Error) -> bool {
    let code = lambda_inbox_connect::sqlstate(error);
    matches!(code.as_deref(), Some("23505" | "42710" | "XX000"))
}

/// A role could not be created, or could not be granted its privileges.
#[derive(thiserror::Error)]
#[error(
    "role {role} cannot be created or granted its privileges; connect as the tables' owner, who \
     needs CREATEROLE for a role that does not exist (on RDS with PostgreSQL 16 and later, connect \
     as the master user, or create the role and GRANT rds_iam to it first)"
)]
pub struct GrantError {
    role: String,
    source: sqlx::Error,
}

lambda_inbox_connect::debug_is_text!(GrantError);

/// The role name is not a valid identifier.
#[derive(thiserror::Error)]
#[error("role name {0:?} {INVALID_IDENTIFIER}")]
pub struct RoleError(String);

lambda_inbox_connect::debug_is_text!(RoleError);

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn schema_and_role_are_the_configured_ones_throughout() {
        let schema = Schema::new("Other").unwrap();
        let role = Role::new("Mine").unwrap();
        let pooled = Duty::PooledConsumer(Duration::from_secs(120));
        for duty in [Duty::Consumer, pooled, Duty::Prune] {
            let sql = script(&schema, &role, duty);
            let statements: String = sql.lines().filter(|line| !line.starts_with("--")).collect();
            assert!(statements.contains("CREATE ROLE \"Mine\" LOGIN"), "{sql}");
            assert!(statements.contains("ON SCHEMA \"Other\" TO"), "{sql}");
            assert!(!statements.contains("lambda_inbox"), "{sql}");
        }
    }

    #[test]
    fn a_schema_whose_name_contains_the_default_role_keeps_its_name() {
        let schema = Schema::new("lambda_inbox_consumers").unwrap();
        let sql = script(&schema, &Role::new("app").unwrap(), Duty::Consumer);
        let grant = r#"ON SCHEMA "lambda_inbox_consumers" TO "app""#;
        assert!(sql.contains(grant), "{sql}");
    }

    #[test]
    fn a_role_that_needs_quotes_is_refused_with_the_rule() {
        for name in ["", "my-role", "a'b", "a\"b", "pg_monitor"] {
            let error = Role::new(name).unwrap_err().to_string();
            assert!(error.contains("letters, digits"), "{name}: {error}");
        }
    }
}
