//! Prepares a connection for an operator's command.

use crate::schema::{OutdatedSchema, Schema};
use crate::sql::fetch;
use crate::tables::ddl::exists_and_is_supported_sql;
use sqlx::PgConnection;

/// Sets the session's default isolation level to READ COMMITTED and checks the schema's version, in
/// one round trip. Several commands wait for a consumer's lock, and must then see what that
/// consumer has written.
///
/// # Errors
/// The outer error is the database's, for example if the tables are missing. The inner error means
/// that they must be migrated first.
pub async fn start_session(
    connection: &mut PgConnection,
    schema: &Schema,
) -> sqlx::Result<Result<(), OutdatedSchema>> {
    let sql = format!(
        "SET default_transaction_isolation = 'read committed'; SELECT {}",
        exists_and_is_supported_sql(schema)
    );
    let (is_current,): (bool,) = fetch(connection, &sql).await?;
    Ok(is_current.then_some(()).ok_or(OutdatedSchema))
}
