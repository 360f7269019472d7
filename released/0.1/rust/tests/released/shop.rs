//! A user's database, and the ways to run programs on it.

use lambda_inbox::sqlx::{self, PgConnection};
use lambda_inbox::tables::{Schema, migrate};
use lambda_inbox::{
    HandlerError, Inbox, InboxBuilder, InboxEvent, InboxService, Message, Outcome, Report,
};
use lambda_inbox_testkit::consumer::{Consumer, InProcess, Invocation};
use lambda_inbox_testkit::event::{Record, event};
use lambda_inbox_testkit::postgres::TestDatabase;
use lambda_inbox_testkit::runtime::{Lines, LocalRuntime, LocalRuntimeBuilder, Sink};
use serde_json::Value;
use std::path::PathBuf;
use std::process::Stdio;
use std::sync::{Arc, Mutex};
use std::time::{Duration, SystemTime};
use tokio::process::Command;
use wiremock::MockServer;

pub const SECOND: Duration = Duration::from_secs(1);
pub const MINUTE: Duration = Duration::from_secs(60);
pub const DAY: Duration = Duration::from_secs(86_400);
/// The user's own program.
pub const OWN: &str = "examples/released-0-1";

pub struct Shop {
    pub database: TestDatabase,
    /// What functions have printed.
    pub log: Lines,
    /// Where programs find AWS. Without an emulator it is `server`, so no request leaves the test.
    pub endpoint: String,
    pub server: MockServer,
    reports: Arc<Mutex<Vec<Report>>>,
}

impl Shop {
    pub async fn open() -> Self {
        let database = TestDatabase::create().await.unwrap();
        let mut connection = database.connect().await.unwrap();
        let migrated = migrate(&mut connection, &Schema::default()).await.unwrap();
        assert!(migrated.before == 0 && migrated.after >= 5);
        sqlx::query("CREATE TABLE booking (what text)")
            .execute(&mut connection)
            .await
            .unwrap();
        let server = MockServer::builder().start().await;
        Self {
            database,
            log: Lines::default(),
            endpoint: server.uri(),
            server,
            reports: Arc::default(),
        }
    }

    pub fn inbox(&self) -> InboxBuilder {
        self.watch(Inbox::builder("shop", self.database.options()))
    }

    pub fn watch(&self, inbox: InboxBuilder) -> InboxBuilder {
        let reports = self.reports.clone();
        inbox.on_outcome(move |report: &Report| reports.lock().unwrap().push(report.clone()))
    }

    /// Delivers one record to the handler `book`, and returns what the hook was told.
    pub async fn report(&self, inbox: InboxBuilder, record: Record) -> Report {
        deliver(&booking(inbox), [record]).await;
        self.reports.lock().unwrap().pop().unwrap()
    }

    pub async fn outcome(&self, inbox: InboxBuilder, record: Record) -> Outcome {
        self.report(inbox, record).await.outcome
    }

    pub async fn bookings(&self) -> Vec<String> {
        let mut connection = self.database.connect().await.unwrap();
        sqlx::query_scalar(r#"SELECT what FROM booking ORDER BY what COLLATE "C""#)
            .fetch_all(&mut connection)
            .await
            .unwrap()
    }

    pub fn variables(&self) -> [(&'static str, String); 6] {
        [
            ("DATABASE_URL", self.database.url()),
            ("AWS_ENDPOINT_URL", self.endpoint.clone()),
            ("AWS_REGION", "eu-central-1".into()),
            ("AWS_ACCESS_KEY_ID", "test".into()),
            ("AWS_SECRET_ACCESS_KEY", "test".into()),
            ("AWS_EC2_METADATA_DISABLED", "true".into()),
        ]
    }

    /// `variables` are written as in a shell: `A=1 B=2`.
    pub fn runtime(&self, name: &str, variables: &str) -> LocalRuntimeBuilder {
        let own = variables
            .split_whitespace()
            .map(|it| it.split_once('=').unwrap());
        let all = self
            .variables()
            .into_iter()
            .map(|(name, value)| (name.to_owned(), value));
        let all = all.chain(own.map(|(name, value)| (name.to_owned(), value.to_owned())));
        let runtime = LocalRuntime::builder(program(name))
            .function_name("till")
            .timeout(MINUTE)
            .stdout(Sink::Lines(self.log.clone()));
        all.fold(runtime, |runtime, (name, value)| runtime.env(name, value))
    }

    pub async fn function(&self, name: &str, variables: &str) -> LocalRuntime {
        self.runtime(name, variables).start().await.unwrap()
    }

    pub async fn invoke(&self, name: &str, variables: &str, input: Value) -> Value {
        match self.function(name, variables).await.invoke(&input).await {
            Invocation::Response(bytes) => serde_json::from_slice(&bytes).unwrap(),
            other => panic!("{name} {input}: {other:?}"),
        }
    }

    pub async fn operate(&self, command: &str, input: Value) -> Value {
        let input = serde_json::json!({ command: input });
        self.invoke("lambda-inbox-operate", "", input).await[command].take()
    }

    pub fn command(&self, name: &str, arguments: &str) -> Command {
        let mut command = Command::new(program(name));
        command
            .env_clear()
            .envs(self.variables())
            .env("HOME", env!("CARGO_TARGET_TMPDIR"));
        command
            .args(arguments.split_whitespace())
            .stdin(Stdio::null())
            .kill_on_drop(true);
        command
    }

    pub async fn inboxctl(&self, arguments: &str) -> Value {
        printed(self.command("inboxctl", arguments).arg("--json"), 0).await
    }
}

/// Runs a command that must end with this code, and returns its JSON.
pub async fn printed(command: &mut Command, code: i32) -> Value {
    let output = command.output().await.unwrap();
    assert_eq!(output.status.code(), Some(code), "{output:?}");
    serde_json::from_slice(&output.stdout).unwrap()
}

pub fn program(name: &str) -> PathBuf {
    let test = std::env::current_exe().unwrap();
    let found = test
        .ancestors()
        .map(|folder| folder.join(name))
        .find(|it| it.is_file());
    found.unwrap_or_else(|| panic!("{name} is not built; `make test` builds it"))
}

pub fn record(id: &str, body: impl ToString) -> Record {
    Record::new(body.to_string())
        .message_id(id)
        .sent_at(SystemTime::now())
}

pub async fn deliver(
    service: &InboxService,
    records: impl IntoIterator<Item = Record>,
) -> Invocation {
    InProcess::<_, InboxEvent>::new(service.clone())
        .invoke(event(records), MINUTE)
        .await
}

pub async fn insert(connection: &mut PgConnection, what: &str) -> Result<(), sqlx::Error> {
    sqlx::query("INSERT INTO booking VALUES ($1)")
        .bind(what)
        .execute(connection)
        .await?;
    Ok(())
}

async fn book(
    message: &Message<String>,
    connection: &mut PgConnection,
) -> Result<(), HandlerError> {
    insert(connection, &message.body).await?;
    match message.body.as_str() {
        "fail" => Err(HandlerError::retry("not now")),
        "poison" => Err(HandlerError::permanent("never")),
        _ => Ok(()),
    }
}

pub fn booking(inbox: InboxBuilder) -> InboxService {
    inbox.build().unwrap().text_handler(book)
}

pub async fn eventually(what: &str, mut is_so: impl AsyncFnMut() -> bool) {
    let wait = async {
        while !is_so().await {
            tokio::time::sleep(SECOND / 20).await;
        }
    };
    tokio::time::timeout(MINUTE, wait).await.expect(what);
}
