//! Creates a database for one test, and deletes it when the [`TestDatabase`] is dropped.

use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::{Duration, Instant};

use sqlx::postgres::{PgConnectOptions, PgConnection};
use sqlx::{AssertSqlSafe, Connection};

use super::PostgresError;
use super::error::has_sqlstate;
use super::{server, shared};

pub(super) const NAME_PREFIX: &str = "lambda_inbox_test_";
/// The time limit for the cleanup in `Drop`, so that an unreachable server cannot hang a test run.
const DROP_TIMEOUT: Duration = Duration::from_secs(20);
/// How long CREATE DATABASE is retried while another session is connected to the template.
const CREATE_TIMEOUT: Duration = Duration::from_secs(20);
const CREATE_RETRY_INTERVAL: Duration = Duration::from_millis(50);

/// A new, empty database with a random name, which is deleted when this value is dropped.
///
/// Dropping it closes all connections to the database and blocks the current thread for a few
/// milliseconds. The cleanup does not depend on the test's runtime. Errors are ignored, so use
/// [`TestDatabase::drop_now`] if you need them. If the process is killed, a database on the
/// `DATABASE_URL` server is not deleted. You can recognize such leftovers by the name prefix
/// `lambda_inbox_test_`.
#[derive(Debug)]
#[must_use = "the database is dropped with this value"]
pub struct TestDatabase {
    pub(super) name: String,
    pub(super) admin: PgConnectOptions,
    /// The roles that were created for this database. They are dropped after the database.
    roles: Mutex<Vec<String>>,
    dropped: bool,
}

impl TestDatabase {
    /// Creates a database on the server in `DATABASE_URL`. If that variable is not set, it uses a
    /// private server, which the first call in the process starts.
    ///
    /// If this future is dropped early, the database may be left on the server.
    ///
    /// # Errors
    /// For the private server, see [`ClusterBuilder::start`](super::ClusterBuilder::start). With
    /// `DATABASE_URL`, it returns [`PostgresError::Url`], [`PostgresError::Connect`] or
    /// [`PostgresError::MayNotCreate`].
    pub async fn create() -> Result<Self, PostgresError> {
        Self::create_on(&shared::options().await?).await
    }

    /// Creates a database on a server of your choice, such as a [`Cluster`](super::Cluster) with
    /// custom settings. `admin` can refer to any database on that server, and its role must be
    /// allowed to create databases.
    ///
    /// # Errors
    /// [`PostgresError::Connect`], [`PostgresError::MayNotCreate`] and
    /// [`PostgresError::Statement`].
    pub async fn create_on(admin: &PgConnectOptions) -> Result<Self, PostgresError> {
        let mut connection = server::connect(admin).await?;
        // Use `template0`, which allows no connections, because Postgres refuses to copy a template
        // that has an open session.
        let database = Self::copy(&mut connection, admin, "template0").await?;
        close(connection).await;
        Ok(database)
    }

    /// Creates a database from a template. `template` is inserted verbatim after the TEMPLATE
    /// keyword, so it can include further options.
    pub(super) async fn copy(
        connection: &mut PgConnection,
        admin: &PgConnectOptions,
        template: &str,
    ) -> Result<Self, PostgresError> {
        let name = format!("{NAME_PREFIX}{}", random_hex());
        let role = admin.get_username();
        create_database(connection, &name, template)
            .await
            .map_err(|source| {
                PostgresError::from_create_error("create a test database", role, source)
            })?;
        Ok(Self {
            name,
            admin: admin.clone(),
            roles: Mutex::default(),
            dropped: false,
        })
    }

    /// Returns the database's name.
    pub fn name(&self) -> &str {
        &self.name
    }

    /// Returns the options to connect to this database as the role that created it, which is the
    /// superuser on a private server.
    pub fn options(&self) -> PgConnectOptions {
        self.admin.clone().database(&self.name)
    }

    /// Returns [`TestDatabase::options`] as a URL, which you can pass to another process in
    /// `DATABASE_URL`.
    pub fn url(&self) -> String {
        server::url(&self.options())
    }

    /// Returns the options to connect to the server's administrative database as the same role, so
    /// that you can inspect or drop the test database from outside.
    pub fn admin_options(&self) -> PgConnectOptions {
        self.admin.clone()
    }

    /// Opens a new connection with [`TestDatabase::options`].
    ///
    /// # Errors
    /// [`PostgresError::Connect`].
    pub async fn connect(&self) -> Result<PgConnection, PostgresError> {
        server::connect(&self.options()).await
    }

    /// Creates a login role with a random name and password, and returns the options to connect to
    /// this database as that role. The role is dropped with the database. Use it to connect as a
    /// deployed function would: not as a superuser, and possibly with settings that come from its
    /// role.
    ///
    /// The role has all privileges on the database, so it can create schemas and use `public`, but
    /// it cannot drop the database. Each entry in `settings` becomes a session default
    /// (`ALTER ROLE .. SET name = 'value'`).
    ///
    /// # Errors
    /// Returns [`PostgresError::Connect`], [`PostgresError::MayNotCreate`] or
    /// [`PostgresError::Statement`], for example if a setting does not exist or the creating role
    /// is not allowed to set it.
    pub async fn create_role(
        &self,
        settings: &[(&str, &str)],
    ) -> Result<PgConnectOptions, PostgresError> {
        let name = format!("{}_{}", self.name, &random_hex()[..8]);
        let password = random_hex();
        let mut connection = server::connect(&self.options()).await?;
        let role = quote_identifier(&name);

        let statement = format!(
            "CREATE ROLE {role} LOGIN PASSWORD{}",
            quote_literal(&password)
        );
        let admin_role = self.admin.get_username();
        execute(&mut connection, statement)
            .await
            .map_err(|source| {
                PostgresError::from_create_error("create a test role", admin_role, source)
            })?;
        self.roles().push(name.clone());

        let mut statement = format!(
            "GRANT ALL ON DATABASE {} TO {role}; GRANT ALL ON SCHEMA public TO {role};",
            quote_identifier(&self.name)
        );
        for (setting, value) in settings {
            let setting = quote_identifier(setting);
            let value = quote_literal(value);
            statement.push_str(&format!("ALTER ROLE {role} SET {setting} ={value};"));
        }
        execute(&mut connection, statement)
            .await
            .map_err(PostgresError::statement("set up a test role"))?;
        close(connection).await;
        Ok(self.options().username(&name).password(&password))
    }

    /// Closes all connections to the database, drops it and its roles, and returns any error.
    ///
    /// # Errors
    /// Returns [`PostgresError::Connect`] or [`PostgresError::Statement`]. After an error, the
    /// destructor retries once, and ignores any further error.
    pub async fn drop_now(mut self) -> Result<(), PostgresError> {
        self.drop_database().await?;
        self.dropped = true;
        Ok(())
    }

    fn roles(&self) -> MutexGuard<'_, Vec<String>> {
        self.roles.lock().unwrap_or_else(PoisonError::into_inner)
    }

    async fn drop_database(&self) -> Result<(), PostgresError> {
        let statement_error = PostgresError::statement;
        let mut connection = server::connect(&self.admin).await?;
        let database = quote_identifier(&self.name);
        let statement = format!("DROP DATABASE IF EXISTS {database} WITH (FORCE)");
        execute(&mut connection, statement)
            .await
            .map_err(statement_error("drop the test database"))?;
        let roles = self.roles().clone();
        for role in roles {
            let statement = format!("DROP ROLE IF EXISTS {}", quote_identifier(&role));
            execute(&mut connection, statement)
                .await
                .map_err(statement_error("drop a test role"))?;
        }
        close(connection).await;
        Ok(())
    }
}

impl Drop for TestDatabase {
    fn drop(&mut self) {
        if self.dropped {
            return;
        }
        // `drop` cannot block on the test's runtime, which may not even exist any more, so the
        // cleanup gets its own thread and runtime. The thread is joined, because the process may be
        // about to exit.
        std::thread::scope(|scope| {
            scope.spawn(|| {
                let runtime = tokio::runtime::Builder::new_current_thread()
                    .enable_all()
                    .build();
                if let Ok(runtime) = runtime {
                    let drop_database = self.drop_database();
                    let _ = runtime.block_on(async {
                        tokio::time::timeout(DROP_TIMEOUT, drop_database).await
                    });
                }
            });
        });
    }
}

/// Runs CREATE DATABASE, and retries while the template is in use (SQLSTATE 55006). That can happen
/// even if the template allows no connections, because autovacuum still connects to it.
async fn create_database(
    connection: &mut PgConnection,
    name: &str,
    template: &str,
) -> Result<(), sqlx::Error> {
    let started_at = Instant::now();
    loop {
        let statement = format!(
            "CREATE DATABASE {} TEMPLATE {template}",
            quote_identifier(name)
        );
        match execute(connection, statement).await {
            Err(error)
                if has_sqlstate(&error, "55006") && started_at.elapsed() < CREATE_TIMEOUT =>
            {
                tokio::time::sleep(CREATE_RETRY_INTERVAL).await;
            }
            result => return result,
        }
    }
}

pub(super) async fn execute(
    connection: &mut PgConnection,
    statement: String,
) -> Result<(), sqlx::Error> {
    sqlx::raw_sql(AssertSqlSafe(statement))
        .execute(connection)
        .await
        .map(drop)
}

/// Closes the connection gracefully, so that the server does not log a lost client. Errors are
/// ignored, because nothing depends on this.
pub(super) async fn close(connection: PgConnection) {
    let _ = connection.close().await;
}

fn random_hex() -> String {
    uuid::Uuid::new_v4().simple().to_string()
}

/// Quotes an SQL identifier. Quoting is necessary because DDL cannot take names as bind parameters.
fn quote_identifier(name: &str) -> String {
    format!("\"{}\"", name.replace('"', "\"\""))
}

/// Quotes `text` as an SQL escape string (`E'...'`), which works regardless of
/// `standard_conforming_strings`. The result starts with a space.
fn quote_literal(text: &str) -> String {
    format!(" E'{}'", text.replace('\\', "\\\\").replace('\'', "\\'"))
}
