//! Fills sqlx's type cache on a connection through a plain pooler.
//!
//! Without its statement cache, sqlx 0.9.1 fails the first query that returns a type that it does
//! not know, such as an enum. It looks the type up between Parse and Bind, and that lookup discards
//! the unnamed statement (SQLSTATE 26000).
//!
//! So the types are looked up before any handler runs. If a handler meets another type, its message
//! is retried on the same connection, which knows the type by then.

use sqlx::postgres::types::Oid;
use sqlx::postgres::{PgRow, PgTypeInfo};
use sqlx::{Executor, PgConnection, Row, SqlSafeStr};

/// Selects the enums and base types that sqlx can read, with their array types.
///
/// sqlx caches types by name, so this selects only those whose name means the same to every
/// handler: they are in the search path, and no other schema has that name. Composite and range
/// types are excluded, because sqlx would also cache their parts, whatever their names.
///
/// The limit keeps sqlx's own query below 16 KB, above which RDS Proxy pins the session.
const TYPES: &str = "SELECT unnest(ARRAY[oid, typarray]) FROM (\
    SELECT oid, typarray FROM pg_catalog.pg_type AS t \
    WHERE typarray <> 0 AND typtype IN ('b', 'e') \
      AND strpos('BDEGINSTUV', typcategory::text) > 0 AND pg_type_is_visible(oid) \
      AND NOT EXISTS (SELECT FROM pg_catalog.pg_type AS other \
        WHERE other.typname = t.typname AND other.oid <> t.oid) \
    ORDER BY typtype <> 'e', oid LIMIT 400) AS chosen";

/// An SQL expression that counts this session's scans of `pg_range`, which sqlx joins in every type
/// lookup and little else reads. The count never decreases within a transaction, even after a
/// rollback to a savepoint.
pub(crate) const TYPE_LOOKUPS: &str = "pg_stat_get_xact_numscans('pg_catalog.pg_range'::regclass) \
    + pg_stat_get_xact_numscans('pg_catalog.pg_range_rngtypid_index'::regclass)";

/// Makes sqlx look up and cache the [`TYPES`], in three round trips.
pub(super) async fn learn_types(pg: &mut PgConnection) -> sqlx::Result<()> {
    let rows = sqlx::raw_sql(TYPES).fetch_all(&mut *pg).await?;
    let type_info = |row: &PgRow| row.try_get::<Oid, _>(0).map(PgTypeInfo::with_oid);
    let types: Vec<_> = rows.iter().map(type_info).collect::<Result<_, _>>()?;
    // sqlx looks up the type of each parameter, even if the statement does not use it.
    pg.prepare_with("SELECT".into_sql_str(), &types).await?;
    Ok(())
}
