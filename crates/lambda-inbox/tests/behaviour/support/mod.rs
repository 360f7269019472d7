//! A database with an inbox and a table of effects, a consumer of it, and the questions that the
//! tests ask. After every response it is checked that the function left no transaction open.

pub(crate) mod clock;
pub(crate) mod handler_kinds;
mod handlers;
mod kept;

pub(crate) use handlers::*;

use kept::{Borrowed, KeptConnection};
use lambda_inbox::lambda_runtime::{Context, LambdaEvent};
use lambda_inbox::sqlx::{self, PgConnection};
use lambda_inbox::{
    Connector, Inbox, InboxBuilder, InboxError, InboxEvent, Outcome, Report,
    tables::{Schema, migrate},
};
use lambda_inbox_store::migration_script;
use lambda_inbox_testkit::event::{Record, event};
use lambda_inbox_testkit::postgres::TestDatabase;
use lambda_inbox_testkit::proxy::Proxy;
use serde_json::Value;
use std::sync::{Arc, Mutex};
use std::time::{Duration, SystemTime};
use tokio::time::{Instant, sleep};
use tower::{Service, ServiceExt};

/// How long a backend may stay in a transaction after the response. It is shorter than the functions of the tests, because at
/// their deadline the server ends an idle transaction by itself.
const QUIET_WITHIN: Duration = Duration::from_secs(2);

/// The deferred constraint lets a handler fail at COMMIT alone.
pub(crate) const EFFECT_TABLE: &str = "CREATE TABLE effect (message_id text NOT NULL, body text, \
                            CONSTRAINT later UNIQUE (body) DEFERRABLE INITIALLY DEFERRED)";

/// The open transactions in the database `$1`. `TestDatabase::open_transactions` would connect anew after each response.
/// The server clears xact_start when a transaction fails, though it stays open.
const OPEN_TRANSACTIONS: &str = "SELECT pid, state, query FROM pg_stat_activity \
    WHERE datname = $1 AND backend_type <> 'autovacuum worker' \
    AND (xact_start IS NOT NULL OR state = 'idle in transaction (aborted)')";

pub(crate) struct World {
    /// To the test's database.
    shared: KeptConnection,
    /// To the server's own database, so that it also works while the test's database refuses connections.
    monitor: KeptConnection,
    pub(crate) database: TestDatabase,
    reports: Arc<Mutex<Vec<Report>>>,
}

/// An invocation's result: the failed ids, or the error's text with its sources.
pub(crate) type Answer = Result<Vec<String>, String>;

impl World {
    pub(crate) async fn new() -> Self {
        let script = migration_script(&Schema::default()) + EFFECT_TABLE;
        Self::unmigrated(TestDatabase::from_template(&script).await.unwrap())
    }

    /// On a database of a server of the test's own.
    pub(crate) async fn on(database: TestDatabase) -> Self {
        let mut admin = database.connect().await.unwrap();
        migrate(&mut admin, &Schema::default()).await.unwrap();
        sqlx::raw_sql(EFFECT_TABLE)
            .execute(&mut admin)
            .await
            .unwrap();
        Self::unmigrated(database)
    }

    /// On a database as it is.
    pub(crate) fn unmigrated(database: TestDatabase) -> Self {
        Self {
            shared: KeptConnection::new(database.options()),
            monitor: KeptConnection::new(database.admin_options()),
            database,
            reports: Arc::default(),
        }
    }

    /// Deletes all keys, effects, parked records and reports, so that the next row of a table of cases can use the database.
    pub(crate) async fn clear(&self) {
        let sql = "DELETE FROM effect; DELETE FROM lambda_inbox.inbox; DELETE FROM lambda_inbox.inbox_parked";
        let mut connection = self.shared().await;
        sqlx::raw_sql(sql).execute(&mut *connection).await.unwrap();
        self.reports();
    }

    /// A new connection, for a transaction or a session setting of the test's own.
    pub(crate) async fn admin(&self) -> PgConnection {
        self.database.connect().await.unwrap()
    }

    /// A reused connection, for single statements that do not wait and leave nothing in the session.
    pub(crate) async fn shared(&self) -> Borrowed<'_> {
        self.shared.get().await
    }

    /// Ends all sessions of the database, and returns how many there were besides the shared connection.
    pub(crate) async fn terminate_backends(&self) -> u64 {
        let _counted_too = self.shared().await;
        self.database.terminate_backends().await.unwrap() - 1
    }

    /// A consumer on the database itself.
    pub(crate) fn inbox(&self) -> InboxBuilder {
        self.inbox_on(self.database.options())
    }

    /// A consumer on another way to the database, such as a proxy or a role of its own.
    pub(crate) fn inbox_on(&self, connector: impl Into<Connector>) -> InboxBuilder {
        let reports = Arc::clone(&self.reports);
        // One after the other, so that a test can count on the order.
        Inbox::builder("payments", connector)
            // Most tests of streams need a record with a group to be parked.
            .overtake(true)
            .connections(1)
            .on_outcome(move |report| reports.lock().unwrap().push(report.clone()))
    }

    /// A consumer behind a proxy.
    pub(crate) fn inbox_behind(&self, proxy: &Proxy) -> InboxBuilder {
        self.inbox_on(proxy.options(&self.database.options()))
    }

    /// The verdicts since the last call, by position in the event.
    pub(crate) fn outcomes(&self) -> Vec<Outcome> {
        self.reports().iter().map(|report| report.outcome).collect()
    }

    pub(crate) fn reports(&self) -> Vec<Report> {
        let mut reports = std::mem::take(&mut *self.reports.lock().unwrap());
        reports.sort_by_key(|report| report.position);
        reports
    }

    /// Delivers an event with `left` until Lambda's deadline, and checks that all is quiet afterwards.
    pub(crate) async fn deliver<S>(&self, service: &S, left: Duration, event: Value) -> Answer
    where
        S: Service<LambdaEvent<InboxEvent>, Error = InboxError> + Clone,
        S::Response: serde::Serialize,
    {
        let answer = invoke(service, left, event).await;
        self.assert_quiet().await;
        answer
    }

    pub(crate) async fn assert_quiet(&self) {
        let deadline = Instant::now() + QUIET_WITHIN;
        loop {
            // Read before the query, which may be slow.
            let is_last = Instant::now() >= deadline;
            let open: Vec<(i32, Option<String>, String)> = sqlx::query_as(OPEN_TRANSACTIONS)
                .bind(self.database.name())
                .fetch_all(&mut *self.monitor.get().await)
                .await
                .unwrap();
            if open.is_empty() {
                return;
            }
            assert!(!is_last, "still open after the response: {open:?}");
            sleep(Duration::from_millis(20)).await;
        }
    }

    pub(crate) async fn until_someone_waits_for_a_lock(&self) {
        let sql = "SELECT count(*) FROM pg_stat_activity \
                   WHERE datname = current_database() AND wait_event_type = 'Lock'";
        while self.count(sql).await == 0 {
            sleep(Duration::from_millis(5)).await;
        }
    }

    /// Rows of the business table.
    pub(crate) async fn effects(&self) -> i64 {
        self.count("SELECT count(*) FROM effect").await
    }

    /// Rows of the inbox.
    pub(crate) async fn keys(&self) -> i64 {
        self.count("SELECT count(*) FROM lambda_inbox.inbox").await
    }

    pub(crate) async fn count(&self, sql: &'static str) -> i64 {
        sqlx::query_scalar(sql)
            .fetch_one(&mut *self.shared().await)
            .await
            .unwrap()
    }
}

/// Calls the service as Lambda's runtime does.
pub(crate) async fn invoke<S>(service: &S, left: Duration, event: Value) -> Answer
where
    S: Service<LambdaEvent<InboxEvent>, Error = InboxError> + Clone,
    S::Response: serde::Serialize,
{
    let deadline = (SystemTime::now() + left)
        .duration_since(SystemTime::UNIX_EPOCH)
        .unwrap();
    invoke_until(service, u64::try_from(deadline.as_millis()).unwrap(), event).await
}

pub(crate) async fn invoke_until<S>(service: &S, deadline: u64, event: Value) -> Answer
where
    S: Service<LambdaEvent<InboxEvent>, Error = InboxError> + Clone,
    S::Response: serde::Serialize,
{
    let mut context = Context::default();
    context.deadline = deadline;
    let event = InboxEvent::from_json(event.to_string()).unwrap();
    let response = service
        .clone()
        .oneshot(LambdaEvent::new(event, context))
        .await;
    match response {
        Ok(response) => Ok(failed_ids(&serde_json::to_value(response).unwrap())),
        Err(error) => Err(lambda_inbox::lambda_runtime::Diagnostic::from(error).error_message),
    }
}

fn failed_ids(response: &Value) -> Vec<String> {
    let failures = response["batchItemFailures"].as_array().unwrap();
    failures
        .iter()
        .map(|f| f["itemIdentifier"].as_str().unwrap().to_owned())
        .collect()
}

pub(crate) const MINUTE: Duration = Duration::from_secs(60);

/// The MessageIds of the conformance records with these numbers.
pub(crate) fn ids(numbers: &[u32]) -> Vec<String> {
    numbers.iter().map(|n| format!("m-{n}")).collect()
}

/// One message with this id; its body is the id too.
pub(crate) fn one(id: &str) -> Value {
    many([id])
}

pub(crate) fn many<'a>(ids: impl IntoIterator<Item = &'a str>) -> Value {
    event(
        ids.into_iter()
            .map(|id| Record::new(id).message_id(id).to_value()),
    )
}

/// Holds the key of one message as another delivery would, until it is dropped.
pub(crate) struct Holder {
    _connection: PgConnection,
}

impl World {
    pub(crate) async fn hold(&self, ids: &[&str]) -> Holder {
        let mut connection = self.admin().await;
        sqlx::raw_sql("BEGIN")
            .execute(&mut connection)
            .await
            .unwrap();
        for id in ids {
            let claim = "INSERT INTO lambda_inbox.inbox (consumer, source, message_id, fingerprint) \
                         VALUES ('payments', 'sqs', $1, '\\x00')";
            sqlx::query(claim)
                .bind(id)
                .execute(&mut connection)
                .await
                .unwrap();
        }
        Holder {
            _connection: connection,
        }
    }
}

/// Runs `sql`. Returns the last row if it is a text, or the error as `SQLSTATE: message`.
pub(crate) async fn ask(connection: &mut PgConnection, sql: &str) -> Result<String, String> {
    use sqlx::Row;
    let rows = sqlx::raw_sql(sqlx::AssertSqlSafe(sql))
        .fetch_all(connection)
        .await;
    let rows = rows.map_err(|error| {
        let error = error.as_database_error().unwrap();
        format!("{}: {}", error.code().unwrap(), error.message())
    })?;
    Ok(rows
        .last()
        .and_then(|row| row.try_get(0).ok())
        .unwrap_or_default())
}

/// SQL for these bytes.
pub(crate) fn bytea(bytes: &[u8]) -> String {
    let digits = String::from_iter(bytes.iter().map(|byte| format!("{byte:02x}")));
    format!("decode('{digits}', 'hex')")
}

/// SQL that begins a transaction and claims a key of the scope `shop`, as the packages do. `fingerprint` is SQL.
pub(crate) fn claim_message(id: &str, fingerprint: &str, caller_commits: bool) -> String {
    format!(
        "BEGIN; SELECT lambda_inbox.claim_message('payments', '{id}', 'shop', {fingerprint}, NULL, NULL, '1 min', '1 s', \
         'processed', {caller_commits})"
    )
}
