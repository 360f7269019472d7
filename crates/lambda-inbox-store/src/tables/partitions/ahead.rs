//! Creating partitions before they are needed.

use super::existing::partitions_sql;
use super::{DAYS_AHEAD, DAYS_BACK, PartitionsError, STORAGE, is_wait};
use crate::schema::{Schema, TIME_ORDERED, time_ordered_table};
use crate::sql::execute;
use crate::tables::ddl::{DDL_STATEMENT, LOCK_WAIT, Patience, begin, finish, lock_key, pauses};
use sqlx::{AssertSqlSafe, PgConnection};
use tokio::time::sleep;

/// Creates the daily partitions that are missing from [`DAYS_BACK`] to [`DAYS_AHEAD`], today's first,
/// and returns their names, oldest first. Claims go on meanwhile.
pub(crate) async fn create_ahead(
    connection: &mut PgConnection,
    schema: &Schema,
) -> Result<Vec<String>, PartitionsError> {
    let mut created = Vec::new();
    while let Some(name) = create_next(connection, schema)
        .await
        .map_err(PartitionsError::to("create partitions ahead"))?
    {
        created.push(name);
    }
    created.sort();
    Ok(created)
}

async fn create_next(
    connection: &mut PgConnection,
    schema: &Schema,
) -> sqlx::Result<Option<String>> {
    let patience = Patience {
        lock: LOCK_WAIT,
        statement: DDL_STATEMENT,
    };
    let mut pauses = pauses();
    loop {
        begin(connection, patience).await?;
        let created = find_and_create(connection, schema).await;
        match (finish(connection, created).await, pauses.next()) {
            (Err(error), Some(pause)) if is_wait(&error) => sleep(pause).await,
            (result, _) => return result,
        }
    }
}

/// Holds the lock to the end, so that nobody else creates the missing partition in between.
async fn find_and_create(
    connection: &mut PgConnection,
    schema: &Schema,
) -> sqlx::Result<Option<String>> {
    let lock = format!("SELECT pg_advisory_xact_lock({})", lock_key(schema, "ddl"));
    execute(connection, &lock).await?;
    let missing: Option<(String, String, String)> =
        sqlx::query_as(AssertSqlSafe(missing_sql(schema)))
            .persistent(false)
            .fetch_optional(&mut *connection)
            .await?;
    let Some((day, lower, upper)) = missing else {
        return Ok(None);
    };
    let name = format!("{TIME_ORDERED}_{day}");
    execute(connection, &create_sql(schema, &name, &lower, &upper)).await?;
    hand_over(connection, schema, &name).await?;
    Ok(Some(name))
}

/// Gives a new partition to the table's owner, so that the prune can drop it whoever has made it. The server refuses that
/// if the owner may not create tables. Claims need the partition anyway, so we leave that case to the doctor.
async fn hand_over(connection: &mut PgConnection, schema: &Schema, name: &str) -> sqlx::Result<()> {
    let sql = "SELECT relowner::regrole::text FROM pg_class WHERE oid = to_regclass($1) \
               AND pg_get_userbyid(relowner) <> current_user AND has_schema_privilege(relowner, relnamespace, 'CREATE')";
    let query = sqlx::query_scalar(sql)
        .persistent(false)
        .bind(time_ordered_table(schema));
    let owner: Option<String> = query.fetch_optional(&mut *connection).await?;
    if let Some(owner) = owner {
        let sql = format!("ALTER TABLE {}.{name} OWNER TO {owner}", schema.quoted());
        execute(connection, &sql).await?;
    }
    Ok(())
}

/// The first day in the window that no partition reaches into: first from today on, then in the past. Days are in UTC
/// and without a time zone, so that none has 23 or 25 hours.
fn missing_sql(schema: &Schema) -> String {
    format!(
        "WITH partition AS ({}), \
         clock AS (SELECT date_trunc('day', now() AT TIME ZONE 'UTC') AS today) \
         SELECT to_char(day, 'YYYYMMDD'), to_char(day, 'YYYY-MM-DD'), \
           to_char(day + interval '24 hours', 'YYYY-MM-DD') \
         FROM clock, generate_series(today - interval '24 hours' * {DAYS_BACK}, \
           today + interval '24 hours' * {DAYS_AHEAD}, interval '24 hours') AS day \
         WHERE NOT EXISTS (SELECT FROM partition WHERE \
           coalesce(lower, '-infinity') < (day + interval '24 hours') AT TIME ZONE 'UTC' \
           AND coalesce(upper, 'infinity') > day AT TIME ZONE 'UTC') \
         ORDER BY day < today, day LIMIT 1",
        partitions_sql(schema)
    )
}

/// SQL for how many days, today included, have partitions without a gap; we look no further than [`DAYS_AHEAD`]. Run it in a
/// transaction whose time zone is UTC.
pub(crate) fn days_covered_sql(schema: &Schema) -> String {
    format!(
        "SELECT coalesce(min(days) FILTER (WHERE days >= 0), {DAYS_AHEAD} + 1) AS days FROM (\
           SELECT to_date(day, 'YYYYMMDD') - current_date FROM ({}) AS missing (day, lower, upper)) AS ahead (days)",
        missing_sql(schema)
    )
}

/// We use ATTACH, because its lock on the parent (SHARE UPDATE EXCLUSIVE) does not block claims. PARTITION OF would
/// block them. The new table is empty and nobody else sees it, so there is nothing to scan. If an interrupted run
/// detached a table of this name and did not drop it, we attach it again.
///
/// Source: PostgreSQL documentation, ALTER TABLE, "ATTACH PARTITION".
pub(super) fn create_sql(schema: &Schema, name: &str, lower: &str, upper: &str) -> String {
    let parent = time_ordered_table(schema);
    let partition = format!("{}.{name}", schema.quoted());
    let midnight = |day| format!("{day} 00:00:00+00");
    let attach = attach_sql(&parent, &partition, &midnight(lower), &midnight(upper));
    format!(
        "CREATE TABLE IF NOT EXISTS {partition} (LIKE {parent} INCLUDING ALL) {STORAGE}; {attach}"
    )
}

pub(crate) fn attach_sql(parent: &str, partition: &str, lower: &str, upper: &str) -> String {
    format!(
        "ALTER TABLE {parent} ATTACH PARTITION {partition} \
         FOR VALUES FROM ('{lower}') TO ('{upper}')"
    )
}
