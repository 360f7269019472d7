//! Opens the database session of an operator's command.

use crate::connect::open;
use crate::error::{FunctionError, query_with_deadline};
use lambda_inbox_store::Schema;
use lambda_inbox_store::inspect::start_session;
use sqlx::PgConnection;
use tokio::time::Instant;

/// Connects to the database, and fails unless this release can use the tables in `schema`.
pub(crate) async fn connect(
    schema: &Schema,
    until: Instant,
) -> Result<PgConnection, FunctionError> {
    let mut connection = open(until).await?;
    query_with_deadline(until, start_session(&mut connection, schema)).await??;
    Ok(connection)
}
