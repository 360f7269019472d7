//! Runs the program, and a database to run it on.

use lambda_inbox_store::{Schema, create_time_ordered, migration_script};
use lambda_inbox_testkit::postgres::TestDatabase;
use serde_json::Value;
use sqlx::{AssertSqlSafe, ConnectOptions, PgConnection};
use std::io::Write;
use std::process::{Command, Stdio};

/// What the program said, and how it ended.
pub(crate) struct Ended {
    pub(crate) output: String,
    pub(crate) log: String,
    code: Option<i32>,
}

impl Ended {
    pub(crate) fn good(self) -> String {
        assert_eq!(self.code, Some(0), "{}{}", self.output, self.log);
        self.output
    }

    /// Ended with this code. Returns what it complained about.
    pub(crate) fn failed(self, code: i32) -> String {
        assert_eq!(self.code, Some(code), "{}{}", self.output, self.log);
        self.log
    }

    /// The same, for a command that has something to say and then ends with this code.
    pub(crate) fn failed_text(self, code: i32) -> String {
        assert_eq!(self.code, Some(code), "{}{}", self.output, self.log);
        self.output
    }

    pub(crate) fn json(self) -> Value {
        serde_json::from_str(&self.good()).unwrap()
    }

    pub(crate) fn json_whatever_the_code(self) -> Value {
        serde_json::from_str(&self.output).expect(&self.log)
    }

    /// The findings of the doctor, by their codes.
    pub(crate) fn findings(self) -> Vec<String> {
        let report: Value = serde_json::from_str(&self.output).expect(&self.log);
        let findings = report["findings"].as_array().unwrap();
        let is_bad = findings.iter().any(|it| it["severity"] != "note");
        assert_eq!(self.code, Some(is_bad.into()), "{}", self.output);
        let codes = findings
            .iter()
            .map(|it| it["code"].as_str().unwrap().to_owned());
        codes.collect()
    }
}

fn run(arguments: &[&str], url: Option<&str>, input: &[u8], more: &[(&str, &str)]) -> Ended {
    let mut command = Command::new(env!("CARGO_BIN_EXE_inboxctl"));
    // The tests' own environment has a DATABASE_URL too.
    command.env_remove("DATABASE_URL").args(arguments);
    command.env_remove("LAMBDA_INBOX_STACK");
    command.env_remove("LAMBDA_INBOX_REDIS_URL");
    command.env_remove("LAMBDA_INBOX_DYNAMODB_TABLE");
    command.envs(url.map(|url| ("DATABASE_URL", url)));
    // The doctor tries whether it reaches SQS.
    command.env("AWS_ENDPOINT_URL", "http://127.0.0.1:9");
    command.envs(more.iter().copied());
    command
        .stdin(Stdio::piped())
        .stdout(Stdio::piped())
        .stderr(Stdio::piped());
    let mut child = command.spawn().unwrap();
    // A program that reads nothing may have ended.
    _ = child.stdin.take().unwrap().write_all(input);
    let output = child.wait_with_output().unwrap();
    Ended {
        output: String::from_utf8(output.stdout).unwrap(),
        log: String::from_utf8(output.stderr).unwrap(),
        code: output.status.code(),
    }
}

/// Runs it without a database. `input` is what it reads from standard input.
pub(crate) fn inboxctl(arguments: &[&str], input: Option<&str>) -> Ended {
    with_bytes(arguments, input.unwrap_or_default().as_bytes())
}

/// The same with a file in any encoding.
pub(crate) fn with_bytes(arguments: &[&str], input: &[u8]) -> Ended {
    run(arguments, None, input, &[])
}

/// Runs it without a database, and with more variables in the environment.
pub(crate) fn with_variables(arguments: &[&str], variables: &[(&str, &str)]) -> Ended {
    run(arguments, None, b"", variables)
}

/// Runs a command line with a server of the test in the place of AWS.
pub(crate) fn with_aws(aws: &wiremock::MockServer, world: Option<&World>, line: &str) -> Ended {
    let variables = [
        ("AWS_ENDPOINT_URL", &*aws.uri()),
        ("AWS_REGION", "eu-west-1"),
        ("AWS_ACCESS_KEY_ID", "test"),
        ("AWS_SECRET_ACCESS_KEY", "test"),
        ("AWS_EC2_METADATA_DISABLED", "true"),
    ];
    let url = world.map(|world| world.database.url());
    let arguments: Vec<_> = line.split(' ').collect();
    run(&arguments, url.as_deref(), b"", &variables)
}

pub(crate) struct World {
    pub(crate) database: TestDatabase,
    connection: PgConnection,
}

impl World {
    pub(crate) async fn empty() -> Self {
        Self::on(TestDatabase::create().await.unwrap()).await
    }

    pub(crate) async fn on(database: TestDatabase) -> Self {
        let connection = database.connect().await.unwrap();
        Self {
            database,
            connection,
        }
    }

    pub(crate) async fn migrated() -> Self {
        let schema = Schema::default();
        let script = migration_script(&schema);
        let database = TestDatabase::from_prepared_template(&script, async |connection| {
            create_time_ordered(connection, &schema).await.unwrap();
        });
        Self::on(database.await.unwrap()).await
    }

    pub(crate) fn run(&self, arguments: &[&str]) -> Ended {
        self.run_with(arguments, &[])
    }

    /// With more variables in the environment.
    pub(crate) fn run_with(&self, arguments: &[&str], variables: &[(&str, &str)]) -> Ended {
        run(arguments, Some(&self.database.url()), b"", variables)
    }

    pub(crate) async fn sql(&mut self, sql: &str) {
        let sql = AssertSqlSafe(sql.to_owned());
        sqlx::raw_sql(sql)
            .execute(&mut self.connection)
            .await
            .unwrap();
    }

    /// The URL of a new role with the rights of the prune and of the operate function.
    pub(crate) async fn operator(&mut self) -> String {
        let role = self.database.create_role(&[]).await.unwrap();
        let grants = include_str!("../../../lambda-inbox-store/roles/prune.sql");
        self.sql(&grants.replace("lambda_inbox_prune", role.get_username()))
            .await;
        role.to_url_lossy().into()
    }

    pub(crate) async fn key(&mut self, consumer: &str, source: &str, id: &str) {
        self.sql(&format!(
            "INSERT INTO lambda_inbox.inbox (consumer, source, message_id, transport_message_id, sent_at, fingerprint) \
             VALUES ('{consumer}', '{source}', '{id}', 'sqs-of-{id}', now(), '')"
        ))
        .await;
    }

    pub(crate) async fn failure(&mut self, consumer: &str, id: &str) {
        self.sql(&format!(
            "INSERT INTO lambda_inbox.inbox_failure (failed_at, consumer, source, message_id, transport_message_id, outcome, \
             error, receive_count) \
             VALUES (now() - interval '5 minutes', '{consumer}', 'order', '{id}', 'sqs-of-{id}', 'failed', 'no stock', 3)"
        ))
        .await;
    }

    pub(crate) async fn keys(&mut self) -> i64 {
        let sql = "SELECT count(*) FROM lambda_inbox.inbox";
        sqlx::query_scalar(sql)
            .fetch_one(&mut self.connection)
            .await
            .unwrap()
    }
}
