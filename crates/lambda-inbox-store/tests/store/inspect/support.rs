//! A database with the inbox's tables, and rows to ask about.

use lambda_inbox_store::{Schema, create_time_ordered, migration_script};
use lambda_inbox_testkit::postgres::TestDatabase;
use sqlx::{AssertSqlSafe, PgConnection};
use std::time::Duration;

pub(crate) const LIMIT: Duration = Duration::from_secs(30);

pub(crate) struct World {
    pub(crate) database: TestDatabase,
    pub(crate) connection: PgConnection,
    pub(crate) schema: Schema,
}

impl World {
    pub(crate) async fn new() -> Self {
        let script = migration_script(&Schema::default());
        Self::connect(TestDatabase::from_template(&script).await.unwrap()).await
    }

    async fn connect(database: TestDatabase) -> Self {
        let connection = database.connect().await.unwrap();
        Self {
            database,
            connection,
            schema: Schema::default(),
        }
    }

    pub(crate) async fn with_partitions() -> Self {
        let schema = Schema::default();
        let script = migration_script(&schema);
        let database = TestDatabase::from_prepared_template(&script, async |connection| {
            create_time_ordered(connection, &schema).await.unwrap();
        });
        Self::connect(database.await.unwrap()).await
    }

    pub(crate) async fn run(&mut self, sql: impl Into<String>) {
        sqlx::raw_sql(AssertSqlSafe(sql.into()))
            .execute(&mut self.connection)
            .await
            .unwrap();
    }

    /// A key that was processed so long ago; `id` is `source/id`.
    pub(crate) async fn key(
        &mut self,
        consumer: &str,
        id: &str,
        transport: Option<&str>,
        ago: &str,
    ) {
        let (source, id) = id.split_once('/').unwrap();
        let transport = transport.map_or("NULL".to_owned(), |id| format!("'{id}'"));
        self.run(format!(
            "INSERT INTO lambda_inbox.inbox (consumer, source, message_id, transport_message_id, sent_at, processed_at, \
             fingerprint) VALUES ('{consumer}', '{source}', '{id}', {transport}, now(), now() - interval '{ago}', '')"
        ))
        .await;
    }

    /// A try that failed so long ago.
    pub(crate) async fn failure(&mut self, consumer: &str, key: &str, transport: &str, ago: &str) {
        self.run(format!(
            "INSERT INTO lambda_inbox.inbox_failure (failed_at, consumer, source, message_id, transport_message_id, outcome, \
             error, receive_count) \
             VALUES (now() - interval '{ago}', '{consumer}', 'order', '{key}', '{transport}', 'failed', 'no, {ago}', 1)"
        ))
        .await;
    }

    /// Keys of the time-ordered table that were sent and processed so long ago.
    pub(crate) async fn by_time(&mut self, consumer: &str, id: &str, ago: &str) {
        self.run(format!(
            "INSERT INTO lambda_inbox.inbox_by_time (consumer, source, message_id, sent_at, processed_at, fingerprint) \
             VALUES ('{consumer}', 'sqs', '{id}', now() - interval '{ago}', now() - interval '{ago}', '')"
        ))
        .await;
    }
}
