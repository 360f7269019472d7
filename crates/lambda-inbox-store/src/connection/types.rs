//! Preloads sqlx's type cache. This is needed behind a pooler that does not track prepared
//! statements, where sqlx's statement cache is disabled.
//!
//! Without the statement cache, a query fails in sqlx 0.9.1 the first time it returns an unknown
//! type, such as an enum. sqlx looks the type up between Parse and Bind, and that lookup discards
//! the unnamed statement (SQLSTATE 26000).
//!
//! So the types are looked up before any handler runs. If a handler uses a type that was not
//! preloaded, its message is retried on the same connection, which has cached the type by then.

use sqlx::postgres::types::Oid;
use sqlx::postgres::{PgRow, PgTypeInfo};
use sqlx::{Executor, PgConnection, Row, SqlSafeStr};

/// Selects up to 400 of the enums and base types that sqlx can read, with their array types.
///
/// sqlx caches types by name, so the name must be unambiguous: the type must be in the search path,
/// and no other schema may have a type of that name. Composite and range types are excluded,
/// because sqlx would also cache their component types, whose names may be ambiguous.
///
/// The LIMIT keeps the query that sqlx sends to look up these types below 16 KB, because a larger
/// query makes RDS Proxy pin the session.
const PRELOADED_TYPES_SQL: &str = "SELECT unnest(ARRAY[oid, typarray]) FROM (\
    SELECT oid, typarray FROM pg_catalog.pg_type AS t \
    WHERE typarray <> 0 AND typtype IN ('b', 'e') \
      AND strpos('BDEGINSTUV', typcategory::text) > 0 AND pg_type_is_visible(oid) \
      AND NOT EXISTS (SELECT FROM pg_catalog.pg_type AS other \
        WHERE other.typname = t.typname AND other.oid <> t.oid) \
    ORDER BY typtype <> 'e', oid LIMIT 400) AS chosen";

/// An SQL expression for detecting sqlx's type lookups. It counts this session's scans of
/// `pg_range`, because every type lookup joins that table and few other queries read it. The count
/// never decreases within a transaction, even after a rollback to a savepoint.
pub(crate) const TYPE_LOOKUP_COUNT_SQL: &str = "pg_stat_get_xact_numscans('pg_catalog.pg_range'::regclass) \
    + pg_stat_get_xact_numscans('pg_catalog.pg_range_rngtypid_index'::regclass)";

/// Makes sqlx look up and cache the types that [`PRELOADED_TYPES_SQL`] selects. This takes three
/// round trips.
pub(super) async fn preload_types(pg: &mut PgConnection) -> sqlx::Result<()> {
    let rows = sqlx::raw_sql(PRELOADED_TYPES_SQL)
        .fetch_all(&mut *pg)
        .await?;
    let type_info = |row: &PgRow| row.try_get::<Oid, _>(0).map(PgTypeInfo::with_oid);
    let types: Vec<_> = rows.iter().map(type_info).collect::<Result<_, _>>()?;
    // sqlx looks up the type of each parameter, even if the statement does not use it.
    pg.prepare_with("SELECT".into_sql_str(), &types).await?;
    Ok(())
}
