//! What a test of an example starts with: a database with the inbox and the example's tables, and a proxy to disturb it.

use crate::process::local_function;
use crate::wait::eventually;
use lambda_inbox::tables::{Schema, migrate};
use lambda_inbox_store::migration_script;
use lambda_inbox_testkit::postgres::TestDatabase;
use lambda_inbox_testkit::proxy::Proxy;
use lambda_inbox_testkit::runtime::LocalRuntimeBuilder;
use sqlx::postgres::PgRow;
use sqlx::{AssertSqlSafe, FromRow, PgConnection};
use std::sync::Arc;

/// The database ends with this value.
pub struct World {
    /// The test's own connection. It does not go through the proxy.
    pub connection: PgConnection,
    /// Stands between a [`local`](Self::local) function and the server.
    pub proxy: Arc<Proxy>,
    /// The last field, so that it is dropped when nothing uses it any more.
    pub database: TestDatabase,
}

impl World {
    /// `schema` is the SQL that makes the example's tables.
    pub async fn open(schema: &str) -> Self {
        let script = migration_script(&Schema::default());
        let database = TestDatabase::from_template(&script).await.unwrap();
        Self::open_migrated(database, schema).await
    }

    /// The same in a database of the test's own choice.
    pub async fn open_in(database: TestDatabase, schema: &str) -> Self {
        let mut connection = database.connect().await.unwrap();
        migrate(&mut connection, &Schema::default()).await.unwrap();
        Self::open_migrated(database, schema).await
    }

    async fn open_migrated(database: TestDatabase, schema: &str) -> Self {
        let connection = database.connect().await.unwrap();
        let options = database.options();
        let proxy = Proxy::start(options.get_host(), options.get_port()).await;
        let mut world = Self {
            connection,
            proxy: Arc::new(proxy.unwrap()),
            database,
        };
        world.execute(schema).await;
        world
    }

    /// An example's binary on the local runtime, connected through the proxy.
    pub fn local(&self, name: &str) -> LocalRuntimeBuilder {
        local_function(name, &self.proxy.options(&self.database.options()))
            // The server may take longer than the default to notice that a killed client is gone.
            .env("LAMBDA_INBOX_CLAIM_WAIT_MS", "10000")
    }

    /// Runs one or more statements.
    pub async fn execute(&mut self, sql: &str) {
        let statements = sqlx::raw_sql(AssertSqlSafe(sql));
        statements.execute(&mut self.connection).await.unwrap();
    }

    /// All rows of a query, as tuples.
    pub async fn rows<T>(&mut self, sql: &str) -> Vec<T>
    where
        T: for<'r> FromRow<'r, PgRow> + Send + Unpin,
    {
        let query = sqlx::query_as(AssertSqlSafe(sql));
        query.fetch_all(&mut self.connection).await.unwrap()
    }

    /// Counts rows. `from` is a table, with or without a `WHERE`.
    pub async fn count(&mut self, from: &str) -> usize {
        self.rows::<()>(&format!("SELECT FROM {from}")).await.len()
    }

    /// Returns when [`count`](Self::count) finds so many rows.
    pub async fn wait_for_rows(&mut self, from: &str, count: usize) {
        eventually(from, count, async || self.count(from).await).await;
    }
}

/// For [`World::count`]: the connections that wait for a lock.
pub const WAITING: &str =
    "pg_stat_activity WHERE datname = current_database() AND wait_event_type = 'Lock'";

/// The database and the connection of a [`World`], for a test that needs no more.
pub async fn database(schema: &str) -> (TestDatabase, PgConnection) {
    let world = World::open(schema).await;
    (world.database, world.connection)
}
