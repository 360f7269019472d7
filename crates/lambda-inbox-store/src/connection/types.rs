//! Without its cache of statements, sqlx 0.9.1 fails the first query that returns a type that it does not know, such as an
//! enum. It looks the type up between Parse and Bind, and that query removes the unnamed statement (SQLSTATE 26000).
//!
//! So we have sqlx look the types up before any handler runs. If a handler meets another type, its message runs again on the
//! same connection, which knows the type by then.

use sqlx::postgres::types::Oid;
use sqlx::postgres::{PgRow, PgTypeInfo};
use sqlx::{Executor, PgConnection, Row, SqlSafeStr};

/// The types that sqlx can read, with their array types.
///
/// sqlx remembers each type's name, so we take only those that have the same name for every handler: they are in the search
/// path, and no other schema has that name. Tables' row types would take long, and few queries return them.
///
/// The limit keeps sqlx's own query below 16 KB, above which RDS Proxy pins the session.
const TYPES: &str = "SELECT unnest(ARRAY[oid, typarray]) FROM (\
    SELECT t.oid, t.typarray FROM pg_catalog.pg_type AS t LEFT JOIN pg_catalog.pg_class AS c ON c.oid = t.typrelid \
    WHERE t.typarray <> 0 AND t.typtype <> 'm' AND strpos('ABCDEGINRSTUV', t.typcategory::text) > 0 \
      AND CASE WHEN coalesce(c.relkind, 'c') = 'c' THEN pg_type_is_visible(t.oid) \
        AND NOT EXISTS (SELECT FROM pg_catalog.pg_type AS o WHERE o.typname = t.typname AND o.oid <> t.oid) END \
    ORDER BY t.typtype <> 'e', t.oid LIMIT 400) AS chosen";

/// Three round trips, or four if a type is made of one that is not listed.
pub(super) async fn learn_types(pg: &mut PgConnection) -> sqlx::Result<()> {
    let rows = sqlx::raw_sql(TYPES).fetch_all(&mut *pg).await?;
    let of_row = |row: &PgRow| row.try_get::<Oid, _>(0).map(PgTypeInfo::with_oid);
    let types: Vec<_> = rows.iter().map(of_row).collect::<Result<_, _>>()?;
    // sqlx looks up the type of each parameter, also if the statement does not use it.
    match pg.prepare_with("SELECT".into_sql_str(), &types).await {
        Err(error @ sqlx::Error::Io(_)) => Err(error),
        // A type has a part that sqlx cannot read, or was dropped just now. That must not stop the consumer.
        Ok(_) | Err(_) => Ok(()),
    }
}
