//! Without its cache of statements, sqlx 0.9.1 fails the first query that returns a type that it does not know, such as an
//! enum. It looks the type up between Parse and Bind, and that query removes the unnamed statement (SQLSTATE 26000).
//!
//! So we have sqlx look the types up before any handler runs. If a handler meets another type, its message runs again on the
//! same connection, which knows the type by then.

use sqlx::postgres::types::Oid;
use sqlx::postgres::{PgRow, PgTypeInfo};
use sqlx::{Executor, PgConnection, Row, SqlSafeStr};

/// The enums and base types that sqlx can read, with their array types.
///
/// sqlx remembers each type's name, so we take only those whose name means the same to every handler: they are in the search
/// path, and no other schema has that name. A composite type or a range would bring its parts along, whatever their names.
///
/// The limit keeps sqlx's own query below 16 KB, above which RDS Proxy pins the session.
const TYPES: &str = "SELECT unnest(ARRAY[oid, typarray]) FROM (\
    SELECT oid, typarray FROM pg_catalog.pg_type AS t \
    WHERE typarray <> 0 AND typtype IN ('b', 'e') AND strpos('BDEGINSTUV', typcategory::text) > 0 AND pg_type_is_visible(oid) \
      AND NOT EXISTS (SELECT FROM pg_catalog.pg_type AS other WHERE other.typname = t.typname AND other.oid <> t.oid) \
    ORDER BY typtype <> 'e', oid LIMIT 400) AS chosen";

/// An expression for how often this session has read `pg_range`, which sqlx joins in each look-up of a type, and little else reads. Within one
/// transaction the number never falls, also not after a rollback to a savepoint.
pub(crate) const TYPE_LOOKUPS: &str = "pg_stat_get_xact_numscans('pg_catalog.pg_range'::regclass) \
    + pg_stat_get_xact_numscans('pg_catalog.pg_range_rngtypid_index'::regclass)";

/// Three round trips.
pub(super) async fn learn_types(pg: &mut PgConnection) -> sqlx::Result<()> {
    let rows = sqlx::raw_sql(TYPES).fetch_all(&mut *pg).await?;
    let of_row = |row: &PgRow| row.try_get::<Oid, _>(0).map(PgTypeInfo::with_oid);
    let types: Vec<_> = rows.iter().map(of_row).collect::<Result<_, _>>()?;
    // sqlx looks up the type of each parameter, also if the statement does not use it.
    pg.prepare_with("SELECT".into_sql_str(), &types).await?;
    Ok(())
}
