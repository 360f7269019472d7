//! Creates the time-ordered table's daily partitions in advance, because a claim (the insert of a
//! message's key) needs a partition for the day on which the message was sent.

use super::existing::partitions_sql;
use super::{DAYS_AHEAD, DAYS_BACK, PartitionsError, STORAGE_PARAMETERS, is_timeout_or_deadlock};
use crate::schema::{Schema, TIME_ORDERED_TABLE, time_ordered_table};
use crate::sql::execute;
use crate::tables::ddl::{
    DDL_STATEMENT_TIMEOUT, LOCK_TIMEOUT, Timeouts, begin, commit_or_roll_back, lock_key_sql,
    retry_delays,
};
use sqlx::{AssertSqlSafe, PgConnection};
use tokio::time::sleep;

/// Creates the missing daily partitions from [`DAYS_BACK`] days ago to [`DAYS_AHEAD`] days ahead,
/// starting with today's, and returns their names, oldest first. This does not block claims.
pub(crate) async fn create_missing_partitions(
    connection: &mut PgConnection,
    schema: &Schema,
) -> Result<Vec<String>, PartitionsError> {
    let mut created = Vec::new();
    while let Some(name) = create_next(connection, schema)
        .await
        .map_err(PartitionsError::for_action("create upcoming partitions"))?
    {
        created.push(name);
    }
    created.sort();
    Ok(created)
}

/// Creates the next missing partition in its own transaction, and retries after a timeout or
/// deadlock. Returns the partition's name, or `None` if none is missing.
async fn create_next(
    connection: &mut PgConnection,
    schema: &Schema,
) -> sqlx::Result<Option<String>> {
    let timeouts = Timeouts {
        lock: LOCK_TIMEOUT,
        statement: DDL_STATEMENT_TIMEOUT,
    };
    let mut delays = retry_delays();
    loop {
        begin(connection, timeouts).await?;
        let created = find_and_create(connection, schema).await;
        match (
            commit_or_roll_back(connection, created).await,
            delays.next(),
        ) {
            (Err(error), Some(delay)) if is_timeout_or_deadlock(&error) => sleep(delay).await,
            (result, _) => return result,
        }
    }
}

/// Finds a missing partition and creates it. The advisory lock is held until the transaction ends,
/// so that no other session creates the same partition in between.
async fn find_and_create(
    connection: &mut PgConnection,
    schema: &Schema,
) -> sqlx::Result<Option<String>> {
    let lock = format!(
        "SELECT pg_advisory_xact_lock({})",
        lock_key_sql(schema, "ddl")
    );
    execute(connection, &lock).await?;
    let missing: Option<(String, String, String)> =
        sqlx::query_as(AssertSqlSafe(first_missing_day_sql(schema)))
            .persistent(false)
            .fetch_optional(&mut *connection)
            .await?;
    let Some((day, lower, upper)) = missing else {
        return Ok(None);
    };
    let name = format!("{TIME_ORDERED_TABLE}_{day}");
    execute(connection, &create_sql(schema, &name, &lower, &upper)).await?;
    transfer_to_table_owner(connection, schema, &name).await?;
    Ok(Some(name))
}

/// Transfers a new partition to the parent table's owner, so that the prune can drop it whichever
/// role created it.
///
/// The server would reject the transfer if that owner lacks CREATE on the schema. Claims need the
/// partition anyway, so the transfer is then skipped, and `inboxctl doctor` reports the wrong
/// owner.
async fn transfer_to_table_owner(
    connection: &mut PgConnection,
    schema: &Schema,
    name: &str,
) -> sqlx::Result<()> {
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

/// Returns a query for the first day that needs a partition. A day is skipped if an existing
/// partition covers any part of it. The query checks today and the upcoming days first, and then
/// the past days. Days are computed in UTC as timestamps without a time zone, so that each has
/// exactly 24 hours.
fn first_missing_day_sql(schema: &Schema) -> String {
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

/// Returns a query that counts how many consecutive days have partitions, starting with today. It
/// checks at most [`DAYS_AHEAD`] days ahead, and must run with the time zone set to UTC.
pub(crate) fn days_covered_sql(schema: &Schema) -> String {
    format!(
        "SELECT coalesce(min(days) FILTER (WHERE days >= 0), {DAYS_AHEAD} + 1) AS days FROM (\
           SELECT to_date(day, 'YYYYMMDD') - current_date FROM ({}) AS missing (day, lower, upper)) AS ahead (days)",
        first_missing_day_sql(schema)
    )
}

/// Returns SQL that creates a table and attaches it as a partition. If an interrupted run left a
/// detached table with this name, that table is attached instead.
///
/// Unlike PARTITION OF, ATTACH locks the parent only in SHARE UPDATE EXCLUSIVE mode, which does not
/// block claims. A new table is empty and invisible to other sessions, so there is nothing to scan.
///
/// Source: PostgreSQL documentation, ALTER TABLE, "ATTACH PARTITION".
pub(super) fn create_sql(schema: &Schema, name: &str, lower: &str, upper: &str) -> String {
    let parent = time_ordered_table(schema);
    let partition = format!("{}.{name}", schema.quoted());
    let midnight = |day| format!("{day} 00:00:00+00");
    let attach = attach_sql(&parent, &partition, &midnight(lower), &midnight(upper));
    format!(
        "CREATE TABLE IF NOT EXISTS {partition} (LIKE {parent} INCLUDING ALL) {STORAGE_PARAMETERS}; {attach}"
    )
}

pub(crate) fn attach_sql(parent: &str, partition: &str, lower: &str, upper: &str) -> String {
    format!(
        "ALTER TABLE {parent} ATTACH PARTITION {partition} \
         FOR VALUES FROM ('{lower}') TO ('{upper}')"
    )
}
