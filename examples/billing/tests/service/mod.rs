//! Runs the compiled function the way Lambda does, with a temporary database and injected faults.

use crate::provider::{self, Provider};
use lambda_inbox::BoxError;
use lambda_inbox::sqlx::{self, ConnectOptions, PgConnection};
use lambda_inbox::tables::{Schema, migrate};
use lambda_inbox_testkit::consumer::Invocation;
use lambda_inbox_testkit::event::{Record, event};
use lambda_inbox_testkit::postgres::TestDatabase;
use lambda_inbox_testkit::proxy::Proxy;
use lambda_inbox_testkit::runtime::{LocalRuntime, Sink};
use serde_json::Value;
use std::sync::Arc;
use tokio::net::TcpListener;

const COMMIT: &[u8] = b"; COMMIT";
const RESULTS_QUEUE: &str = "arn:aws:sqs:us-east-1:123456789012:results.fifo";
const SKIP_DELAY_BEFORE_CHECK: &str =
    "UPDATE lambda_inbox.inbox_call SET started_at = started_at - interval '2 minutes'";

#[derive(Clone, Copy, Debug)]
pub(crate) enum Fault {
    Provider(provider::Fault),
    CrashDuringCharge,
    /// After `once` has stored the result, and before the handler's transaction commits.
    CrashAfterCharge,
    /// Before the first commit. For a charge, that is when `once` records its attempt.
    CrashBeforeCommit,
    /// Drops the database's response to the first commit.
    LoseCommitResponse,
}

pub(crate) struct Service {
    pub(crate) provider: Arc<Provider>,
    function: LocalRuntime,
    proxy: Proxy,
    connection: PgConnection,
    _database: TestDatabase,
}

impl Service {
    pub(crate) async fn start() -> Result<Self, BoxError> {
        let database = TestDatabase::create().await?;
        let mut connection = database.connect().await?;
        migrate(&mut connection, &Schema::default()).await?;
        sqlx::raw_sql(include_str!("../../schema.sql"))
            .execute(&mut connection)
            .await?;
        let options = database.options();
        let proxy = Proxy::start(options.get_host(), options.get_port()).await?;

        let listener = TcpListener::bind("127.0.0.1:0").await?;
        let url = format!("http://{}", listener.local_addr()?);
        let provider = Provider::serve(listener);
        let function = LocalRuntime::builder(env!("CARGO_BIN_EXE_billing"))
            .env(
                "DATABASE_URL",
                proxy.options(&options).to_url_lossy().as_str(),
            )
            .env("RESULTS_QUEUE", RESULTS_QUEUE)
            .env("PROVIDER_URL", &url)
            .env("PROVIDER_SECRET_ARN", "provider")
            .env("AWS_ENDPOINT_URL", &url)
            .env("AWS_ACCESS_KEY_ID", "test")
            .env("AWS_SECRET_ACCESS_KEY", "test")
            .env("AWS_EC2_METADATA_DISABLED", "true")
            .stdout(Sink::Null) // Remove this line to see the function's log.
            .start()
            .await?;
        Ok(Self {
            provider,
            function,
            proxy,
            connection,
            _database: database,
        })
    }

    /// Delivers a message until it succeeds, as SQS does. Returns `false` if it keeps failing.
    pub(crate) async fn deliver(&mut self, message: &Record) -> Result<bool, BoxError> {
        for _ in 0..10 {
            if self.function.invoke(&event([message.clone()])).await == Invocation::success() {
                return Ok(true);
            }
            self.query(SKIP_DELAY_BEFORE_CHECK).await?;
        }
        Ok(false)
    }

    /// Delivers a message once. Returns whether the fault occurred.
    pub(crate) async fn deliver_with(&mut self, fault: Fault, message: &Record) -> bool {
        let event = event([message.clone()]);
        match fault {
            Fault::Provider(fault) => {
                *self.provider.fault.lock().await = Some(fault);
                self.function.invoke(&event).await;
                self.provider.fault.lock().await.take().is_none()
            }
            Fault::CrashDuringCharge => {
                *self.provider.fault.lock().await = Some(provider::Fault::Hang);
                crash_at(self.provider.hanging.notified(), &mut self.function, &event).await;
                self.provider.fault.lock().await.take().is_none()
            }
            Fault::CrashAfterCharge => {
                let publish = self.proxy.hold_before(RESULTS_QUEUE.as_bytes());
                crash_at(publish.held(), &mut self.function, &event).await == Invocation::Crashed
            }
            Fault::CrashBeforeCommit => {
                let commit = self.proxy.hold_before(COMMIT);
                crash_at(commit.held(), &mut self.function, &event).await == Invocation::Crashed
            }
            Fault::LoseCommitResponse => {
                let commit = self.proxy.lose_reply_to(COMMIT);
                self.function.invoke(&event).await;
                commit.fired()
            }
        }
    }

    pub(crate) async fn query(&mut self, sql: &'static str) -> Result<Vec<String>, sqlx::Error> {
        let query = sqlx::query_scalar(sql);
        query.fetch_all(&mut self.connection).await
    }
}

/// Invokes the function, and kills its process if `moment` completes before the function responds.
async fn crash_at(moment: impl Future, function: &mut LocalRuntime, event: &Value) -> Invocation {
    let killer = function.killer();
    let mut invocation = std::pin::pin!(function.invoke(event));
    tokio::select! {
        response = &mut invocation => return response,
        _ = moment => killer.kill(),
    };
    invocation.await
}
