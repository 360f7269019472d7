//! Collects facts about the database for `inboxctl doctor`, which then checks them for problems.

use super::privileges::{MissingPrivileges, missing_privileges};
use super::sql::oldest_key_per_consumer_sql;
use super::{Inspector, IsolationDefaults, Load, owners, query_one};
use crate::outbox::oldest_published_at_sql;
use crate::prune::{GRACE, Retention};
use crate::schema::Schema;
use crate::sql::literal::Arguments;
use crate::tables::partitions::days_covered_sql;
use crate::tables::script::version_sql;
use crate::tables::{Difference, Duty, LATEST_VERSION, citus_gaps, shape, time_ordered};
use serde::{Deserialize, Serialize};
use sqlx::PgConnection;
use std::collections::BTreeMap;
use std::time::Duration;

/// The facts that [`examine`] collects about a database.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct DatabaseFacts {
    /// The database's name.
    pub database: String,
    /// The inbox's schema.
    pub schema: String,
    /// The role that ran the queries.
    pub role: String,
    /// The server's version, such as `16.4`.
    pub server_version: String,
    /// The schema version, or `None` if there is no schema or the role lacks permission to read the
    /// version.
    pub schema_version: Option<i64>,
    /// The schema versions of this build that are newer than the database's. The list is empty if
    /// the role lacks permission to read the schema version.
    pub missing_migrations: Vec<String>,
    /// The server's connection limit and usage.
    pub connections: Connections,
    /// The key tables, the failure log and the outbox's tables, if they exist. A partitioned table
    /// counts as one table.
    pub tables: Vec<TableFacts>,
    /// The tables that differ from what the migrations create. If the schema version is unknown or
    /// differs from this build's, only problems with owners and row-level security are listed.
    #[serde(default)]
    pub differences: Vec<Difference>,
    /// The columns of `inbox` and `inbox_by_time` whose collation is not `C` or `POSIX`, each
    /// formatted as `table.column (collation)`.
    pub collated_columns: Vec<String>,
    /// The collation versions, if the system's collation library has changed since the database was
    /// created.
    pub collation_change: Option<CollationChange>,
    /// How many consecutive days the time-ordered table has partitions for, starting with today and
    /// looking at most a week ahead. This is `None` if there is no such table.
    pub partition_days: Option<i64>,
    /// The oldest open transaction that can hold back vacuum.
    pub oldest_transaction: Option<OpenTransaction>,
    /// The oldest key of each consumer in the keyed table (`inbox`).
    pub oldest_keys: Vec<KeyAge>,
    /// The age of the oldest unsent outbox message, or `None` if there is none.
    pub unsent_seconds: Option<f64>,
    /// The privileges that database roles lack.
    pub lacking: Vec<MissingPrivileges>,
    /// The consumer names that several functions appear to use for different work, each with a
    /// description of those functions and their queues. This is `None` if the check did not run or
    /// is not available.
    pub shared_names: Option<BTreeMap<String, String>>,
    /// The current activity of the database's sessions, or `None` if it was not sampled.
    pub load: Option<Load>,
    /// A description of the parts of `citus_two_phase.sql` that have not been applied, or `None` if
    /// nothing is missing or Citus is not installed.
    pub citus_gaps: Option<String>,
    /// The extensions and foreign tables that would let a handler write to another server, such as
    /// `the extension dblink`.
    #[serde(default)]
    pub ways_to_other_servers: Vec<String>,
    /// The tables whose `position` values are ahead of their sequence, as happens after logical
    /// replication. This is `None` if the check did not run or is not available.
    pub ahead_of_sequence: Option<Vec<String>>,
    /// The consumers that have calls, but whose bit in the sequence `inbox_callers` is clear. This
    /// is empty if the role may not read the calls.
    #[serde(default)]
    pub unmarked_callers: Vec<String>,
    /// The default isolation levels of the database, the consumers' roles and the connected role.
    /// This is `None` if the check did not run.
    pub isolation: Option<IsolationDefaults>,
}

/// A server's connection limit and usage.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Connections {
    /// The value of `max_connections`.
    pub max: i64,
    /// The number of connections that are reserved for administrators.
    pub reserved: i64,
    /// The number of connections that are open now.
    pub open: i64,
}

/// The facts about one of the inbox's tables.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct TableFacts {
    /// The table's name.
    pub table: String,
    /// The server's estimate of the number of live rows.
    pub rows: i64,
    /// The server's estimate of the number of dead rows, which were deleted or updated but still
    /// use space.
    pub dead_rows: i64,
    /// The time since the last manual vacuum or autovacuum.
    pub vacuumed_seconds: Option<f64>,
    /// Whether the table has a primary key.
    pub has_primary_key: bool,
    /// Whether the table has both its primary key and its commit trigger, which stops a handler
    /// from committing the claim itself. This is `None` if the table needs no such trigger.
    pub is_guarded: Option<bool>,
}

/// The recorded and the current version of the database's collation.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct CollationChange {
    /// The version that was recorded when the database was created.
    pub recorded: String,
    /// The current version, or `None` if the library reports none.
    pub actual: Option<String>,
}

/// An open transaction. Its SQL is never read.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct OpenTransaction {
    /// The process id of the backend.
    pub pid: i32,
    /// The session's user.
    pub user: Option<String>,
    /// The session's `application_name`.
    pub application: Option<String>,
    /// The session's state, such as `active` or `idle in transaction`.
    pub state: Option<String>,
    /// How long the transaction has been open.
    pub seconds: f64,
}

/// The age of a consumer's oldest key.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct KeyAge {
    /// The consumer's name.
    pub consumer: String,
    /// The age of the consumer's oldest key.
    pub oldest_seconds: f64,
    /// The consumer's retention, including the grace period. This is the longer of the retention
    /// passed to [`examine`] and the one that the consumer's prune has recorded.
    pub kept_seconds: f64,
}

/// Collects the facts about the database. `timeout` applies to each statement.
///
/// `consumer_roles` are the consumers' database roles, whose privileges are checked. If the list is
/// empty, the SAM template's default consumer role is checked instead.
///
/// # Errors
/// The database error if a query fails.
pub async fn examine(
    connection: &mut PgConnection,
    schema: &Schema,
    consumer_roles: &[&str],
    retention: &Retention,
    timeout: Duration,
) -> sqlx::Result<DatabaseFacts> {
    let no_arguments = Arguments::default();
    let mut facts: DatabaseFacts = query_one(
        connection,
        timeout,
        catalog_facts_sql(schema),
        &no_arguments,
    )
    .await?;
    let mut inspector = Inspector::new(connection, schema, timeout);
    facts.schema_version = inspector.version().await?;
    let version = match facts.tables.is_empty() {
        true => Some(0),
        false => facts.schema_version,
    };
    let missing = version.unwrap_or(LATEST_VERSION) + 1..=LATEST_VERSION;
    facts.missing_migrations = missing.map(|number| number.to_string()).collect();
    let mut partition_difference = None;
    if version == Some(LATEST_VERSION) {
        facts.differences = shape::differences(
            &inspector
                .fetch_all_rows(shape::table_elements_sql(schema))
                .await?,
        );
        partition_difference = owners::check_partitions(&mut inspector).await?;
    }
    // Check the owners whatever the schema version, because a wrong owner blocks the upgrade. If
    // `check_partitions` has already suggested a fix for the partitions, exclude them from this
    // check, because two fixes could undo each other.
    let owner_difference =
        owners::check_objects(&mut inspector, partition_difference.is_none()).await?;
    facts
        .differences
        .extend(owner_difference.into_iter().chain(partition_difference));
    facts.differences.extend(inspector.row_security().await?);
    if major_version(&facts.server_version) >= 15 {
        facts.collation_change = inspector
            .fetch_all_rows(COLLATION_CHANGE_SQL.to_owned())
            .await?
            .pop();
    }
    facts.oldest_transaction = inspector.oldest_transaction().await?;
    let default_role = format!("{schema}_consumer");
    let roles = match consumer_roles {
        [] => &[default_role.as_str()],
        roles => roles,
    };
    let roles = [roles, &[&facts.role]].concat();
    facts.isolation = Some(inspector.isolation_defaults(&roles).await?);
    if !facts.tables.iter().any(|table| table.table == "inbox") {
        return Ok(facts);
    }
    facts.oldest_keys = inspector.oldest_keys(retention).await?;
    if time_ordered::exists(inspector.connection, schema).await? {
        facts.partition_days = inspector.fetch_value(days_covered_sql(schema)).await?;
    }
    if facts.tables.iter().any(|table| table.table == "outbox") {
        facts.unsent_seconds = inspector.fetch_value(unsent_age_sql(schema)).await?;
    }
    facts.citus_gaps = citus_gaps(inspector.connection, schema).await?;
    facts.ways_to_other_servers = inspector
        .fetch_value(OTHER_SERVERS_SQL.to_owned())
        .await?
        .unwrap_or_default();
    facts.shared_names = inspector.shared_names().await?;
    facts.ahead_of_sequence = inspector.tables_ahead_of_sequence().await?;
    facts.unmarked_callers = inspector.unmarked_callers().await?;
    facts.load = Some(inspector.sample_load().await?);
    facts.lacking = inspector.check_roles(&facts.role, consumer_roles).await?;
    Ok(facts)
}

/// Returns a query for the age of the oldest unsent outbox message.
fn unsent_age_sql(schema: &Schema) -> String {
    let oldest = oldest_published_at_sql(&schema.table("outbox"));
    format!("SELECT extract(epoch FROM clock_timestamp() - {oldest})")
}

impl Inspector<'_> {
    /// Returns the schema version, or `None` if there is no schema or the role lacks permission to
    /// read the version.
    async fn version(&mut self) -> sqlx::Result<Option<i64>> {
        let table = self.schema.table("migration");
        // The result is null if the table does not exist.
        let sql = format!("SELECT has_table_privilege(to_regclass('{table}'), 'SELECT')");
        match self.fetch_value(sql).await? {
            Some(false) => Ok(None),
            Some(true) => self.fetch_value(version_sql(self.schema, true)).await,
            None => self.fetch_value(version_sql(self.schema, false)).await,
        }
    }

    /// Returns the oldest open transaction. `pg_stat_activity` hides the timestamps of other roles'
    /// sessions, so this uses the function `open_transactions()` if the role has permission to call
    /// it.
    async fn oldest_transaction(&mut self) -> sqlx::Result<Option<OpenTransaction>> {
        let function = format!("{}.open_transactions()", self.schema.quoted());
        let transactions = match self.can_execute(&function).await? {
            true => function,
            false => "(SELECT * FROM pg_stat_activity WHERE datname = current_database() \
                 AND (backend_xmin IS NOT NULL OR backend_xid IS NOT NULL))"
                .to_owned(),
        };
        // The server's background processes have no user, and are excluded.
        let sql = format!(
            "SELECT pid, usename AS user, application_name AS application, state, \
               extract(epoch FROM clock_timestamp() - xact_start) AS seconds \
             FROM {transactions} AS t \
             WHERE xact_start IS NOT NULL AND usename IS NOT NULL AND pid <> pg_backend_pid() \
             ORDER BY xact_start LIMIT 1"
        );
        Ok(self.fetch_all_rows(sql).await?.pop())
    }

    async fn shared_names(&mut self) -> sqlx::Result<Option<BTreeMap<String, String>>> {
        let schema = self.schema.quoted();
        let can_execute_sql = format!(
            "SELECT has_function_privilege(to_regproc('{schema}.shared_names'), 'EXECUTE') \
             WHERE to_regclass('{schema}.inbox_reader') IS NOT NULL"
        );
        if self.fetch_value(can_execute_sql).await? != Some(true) {
            return Ok(None);
        }
        let sql = format!(
            "SELECT coalesce(json_object_agg(consumer, readers), '{{}}') FROM {schema}.shared_names(NULL)"
        );
        self.fetch_value(sql).await
    }

    async fn oldest_keys(&mut self, retention: &Retention) -> sqlx::Result<Vec<KeyAge>> {
        let sql = format!(
            "SELECT consumer, seconds AS oldest_seconds, 0 AS kept_seconds \
             FROM ({}) AS present (consumer, oldest, seconds)",
            oldest_key_per_consumer_sql(self.schema)
        );
        let mut ages: Vec<KeyAge> = self.fetch_all_rows(sql).await?;
        let sql = format!(
            "SELECT json_object_agg(consumer, seconds) FROM {} WHERE seconds IS NOT NULL",
            self.schema.table("inbox_retention")
        );
        let declared: BTreeMap<String, f64> = match self.can_read("inbox_retention").await? {
            true => self.fetch_value(sql).await?.unwrap_or_default(),
            false => BTreeMap::new(),
        };
        for age in &mut ages {
            let declared_seconds = declared
                .get(&age.consumer)
                .map_or(0.0, |seconds| seconds + GRACE.as_secs_f64());
            age.kept_seconds = retention.kept_seconds(&age.consumer).max(declared_seconds);
        }
        Ok(ages)
    }

    /// Returns the missing privileges of the consumers' roles, the prune's role and the current
    /// `role`.
    async fn check_roles(
        &mut self,
        role: &str,
        consumer_roles: &[&str],
    ) -> sqlx::Result<Vec<MissingPrivileges>> {
        let default_role = |duty: &str| format!("{}_{duty}", self.schema);
        let default_consumer_role = default_role("consumer");
        let default_prune_role = default_role("prune");
        let mut roles: Vec<(&str, Duty)> = consumer_roles
            .iter()
            .map(|role| (*role, Duty::Consumer))
            .collect();
        if consumer_roles.is_empty()
            && self
                .is_role_of_this_database(&default_consumer_role)
                .await?
        {
            roles.push((&default_consumer_role, Duty::Consumer));
        }
        if role != default_prune_role && self.is_role_of_this_database(&default_prune_role).await? {
            roles.push((&default_prune_role, Duty::Prune));
        }
        roles.push((role, Duty::Prune));
        let mut lacking = Vec::new();
        for (role, duty) in roles {
            lacking.extend(missing_privileges(self, role, duty).await?);
        }
        Ok(lacking)
    }

    /// Returns whether the role exists, unless it has privileges or objects only in other databases.
    /// All databases of a server share their roles.
    async fn is_role_of_this_database(&mut self, role: &str) -> sqlx::Result<bool> {
        let sql = "SELECT EXISTS (SELECT FROM pg_roles AS r WHERE rolname = $1 AND (\
               SELECT bool_or(datname = current_database()) FROM pg_shdepend JOIN pg_database AS d ON d.oid = dbid \
               WHERE refclassid = 'pg_authid'::regclass AND refobjid = r.oid) IS NOT false)";
        sqlx::query_scalar(sql)
            .persistent(false)
            .bind(role)
            .fetch_one(&mut *self.connection)
            .await
    }
}

/// A query that returns a row if the collation version has changed. It needs PostgreSQL 15 or
/// later.
const COLLATION_CHANGE_SQL: &str = "SELECT datcollversion AS recorded, \
       pg_database_collation_actual_version(oid) AS actual \
     FROM pg_database WHERE datname = current_database() AND datcollversion IS NOT NULL \
     AND datcollversion IS DISTINCT FROM pg_database_collation_actual_version(oid)";

/// A query for [`DatabaseFacts::ways_to_other_servers`]. It excludes `file_fdw` and `log_fdw`,
/// which only read files.
const OTHER_SERVERS_SQL: &str = "SELECT json_agg(way ORDER BY way) FROM (\
       SELECT 'the extension ' || extname FROM pg_extension WHERE extname IN ('dblink', 'plproxy') \
       UNION ALL SELECT 'the foreign table ' || ftrelid::regclass FROM pg_foreign_table \
         JOIN pg_foreign_server AS s ON s.oid = ftserver JOIN pg_foreign_data_wrapper AS w ON w.oid = srvfdw \
         WHERE fdwname NOT IN ('file_fdw', 'log_fdw')) AS ways (way)";

/// Returns a catalog query for the initial [`DatabaseFacts`]. Fields that need a query of their own
/// are left empty, for `examine` to fill in.
fn catalog_facts_sql(schema: &Schema) -> String {
    let name = schema.name();
    let quoted = schema.quoted();
    // Not every server has all three settings for reserved connections, so a missing one counts as
    // zero. Open connections are counted in `pg_stat_database`, which needs no permission to see
    // other roles' sessions.
    format!(
        "SELECT current_database() AS database, '{name}' AS schema, current_user AS role, \
           current_setting('server_version') AS server_version, NULL AS schema_version, \
           '[]'::json AS missing_migrations, \
           (SELECT to_json(c) FROM (SELECT current_setting('max_connections')::int8 AS max, \
             (SELECT sum(coalesce(nullif(current_setting(s, true), ''), '0')::int8) FROM unnest(ARRAY[\
               'superuser_reserved_connections', 'reserved_connections', 'rds.rds_superuser_reserved_connections'\
             ]) AS s) AS reserved, \
             (SELECT sum(numbackends) FROM pg_stat_database) AS open) AS c) AS connections, \
           (SELECT coalesce(json_agg(t), '[]') FROM ({}) AS t) AS tables, \
           (SELECT coalesce(json_agg(concat(c.relname, '.', a.attname, ' (', l.collname, ')') ORDER BY c.relname, a.attnum), '[]') \
             FROM pg_class AS c JOIN pg_attribute AS a ON a.attrelid = c.oid JOIN pg_collation AS l ON l.oid = a.attcollation \
             WHERE c.relnamespace = to_regnamespace('{quoted}') AND c.relname IN ('inbox', 'inbox_by_time') \
             AND a.attnum > 0 AND l.collname NOT IN ('C', 'POSIX')) AS collated_columns, \
           NULL AS collation_change, NULL AS partition_days, NULL AS oldest_transaction, \
           '[]'::json AS oldest_keys, NULL AS unsent_seconds, '[]'::json AS lacking",
        table_facts_sql(&quoted)
    )
}

fn table_facts_sql(schema: &str) -> String {
    format!(
        "SELECT c.relname AS table, coalesce(sum(s.n_live_tup), 0) AS rows, coalesce(sum(s.n_dead_tup), 0) AS dead_rows, \
           extract(epoch FROM now() - max(greatest(s.last_vacuum, s.last_autovacuum))) AS vacuumed_seconds, \
           EXISTS (SELECT FROM pg_constraint WHERE conrelid = c.oid AND contype = 'p') AS has_primary_key, \
           CASE WHEN c.relname IN ('inbox', 'inbox_by_time') THEN EXISTS (\
             SELECT FROM pg_trigger JOIN pg_constraint ON conrelid = tgrelid AND contype = 'p' \
             WHERE tgrelid = c.oid AND tgname = c.relname || '_commit' AND tgenabled = 'A') END AS is_guarded \
         FROM pg_class AS c LEFT JOIN pg_inherits AS i ON i.inhparent = c.oid \
           LEFT JOIN pg_stat_all_tables AS s ON s.relid = coalesce(i.inhrelid, c.oid) \
         WHERE c.relnamespace = to_regnamespace('{schema}') AND c.relkind IN ('r', 'p') \
         AND c.relname IN ('inbox', 'inbox_by_time', 'inbox_failure', 'outbox', 'outbox_salt') \
         GROUP BY c.oid, c.relname ORDER BY c.relname"
    )
}

fn major_version(version: &str) -> u32 {
    let major = version.split(|c: char| !c.is_ascii_digit()).next();
    major
        .and_then(|major| major.parse().ok())
        .unwrap_or_default()
}
