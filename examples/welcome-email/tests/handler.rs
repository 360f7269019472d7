//! Runs the compiled function the way Lambda does, with a temporary database and a stand-in for SES.

mod ses;

use lambda_inbox::tables::{Schema, migrate};
use lambda_inbox::{BoxError, sqlx};
use lambda_inbox_testkit::consumer::Invocation;
use lambda_inbox_testkit::event::{Record, event};
use lambda_inbox_testkit::postgres::TestDatabase;
use lambda_inbox_testkit::runtime::{LocalRuntime, Sink};
use ses::{Fault, Ses};
use tokio::net::TcpSocket;

const SKIP_DELAY: &str =
    "UPDATE lambda_inbox.inbox_call SET started_at = started_at - interval '2 minutes'";

struct Mailer {
    function: LocalRuntime,
    ses: Ses,
    database: TestDatabase,
}

impl Mailer {
    /// Also returns SES's socket, which refuses connections until the test listens on it.
    async fn start_without_ses() -> Result<(Self, TcpSocket), BoxError> {
        let database = TestDatabase::create().await?;
        let mut connection = database.connect().await?;
        migrate(&mut connection, &Schema::default()).await?;
        sqlx::raw_sql(include_str!("../schema.sql"))
            .execute(&mut connection)
            .await?;
        let socket = TcpSocket::new_v4()?;
        socket.bind("127.0.0.1:0".parse()?)?;
        let ses_url = format!("http://{}", socket.local_addr()?);
        let function = LocalRuntime::builder(env!("CARGO_BIN_EXE_welcome-email"))
            .env("DATABASE_URL", database.url())
            .env("SENDER", "hello@example.com")
            .env("AWS_ENDPOINT_URL_SESV2", ses_url)
            .env("AWS_REGION", "eu-central-1")
            .env("AWS_ACCESS_KEY_ID", "test")
            .env("AWS_SECRET_ACCESS_KEY", "test")
            .env("AWS_EC2_METADATA_DISABLED", "true")
            .stdout(Sink::Null)
            .start()
            .await?;
        let mailer = Self {
            function,
            ses: Ses::default(),
            database,
        };
        Ok((mailer, socket))
    }

    async fn start() -> Result<Self, BoxError> {
        let (mailer, socket) = Self::start_without_ses().await?;
        mailer.ses.serve(socket.listen(8)?);
        Ok(mailer)
    }

    async fn deliver(&mut self, message_id: &str) -> Invocation {
        let user = Record::new(r#"{"id": "u-1", "email": "new@example.com"}"#);
        let event = event([user.message_id(message_id)]);
        self.function.invoke(&event).await
    }

    async fn query(&self, sql: &'static str) -> Result<Vec<String>, BoxError> {
        let mut connection = self.database.connect().await?;
        Ok(sqlx::query_scalar(sql).fetch_all(&mut connection).await?)
    }
}

#[tokio::test]
async fn a_redelivery_and_a_duplicate_send_one_email() -> Result<(), BoxError> {
    let mut mailer = Mailer::start().await?;
    for message_id in ["m-1", "m-1", "m-2"] {
        assert_eq!(mailer.deliver(message_id).await, Invocation::success());
    }
    assert_eq!(mailer.ses.take_recipients().await, ["new@example.com"]);
    let rows = mailer.query("SELECT email_id FROM welcome_email").await?;
    assert_eq!(rows, ["email-1"]);
    Ok(())
}

#[tokio::test]
async fn the_email_goes_out_later_if_ses_is_unreachable_or_throttles() -> Result<(), BoxError> {
    let (mut mailer, socket) = Mailer::start_without_ses().await?;
    assert_eq!(mailer.deliver("m-1").await, Invocation::failures(["m-1"]));

    mailer.ses.serve(socket.listen(8)?);
    mailer.ses.fail_next(Fault::Throttle).await;
    assert_eq!(mailer.deliver("m-1").await, Invocation::failures(["m-1"]));

    assert_eq!(mailer.deliver("m-1").await, Invocation::success());
    assert_eq!(mailer.ses.take_recipients().await, ["new@example.com"]);
    Ok(())
}

#[tokio::test]
async fn a_lost_response_sends_no_second_email() -> Result<(), BoxError> {
    let mut mailer = Mailer::start().await?;
    mailer.ses.fail_next(Fault::LoseResponse).await;
    for _ in 0..2 {
        assert_eq!(mailer.deliver("m-1").await, Invocation::failures(["m-1"]));
        mailer.query(SKIP_DELAY).await?;
    }
    assert_eq!(mailer.ses.take_recipients().await, ["new@example.com"]);
    let unknown = "SELECT message_id FROM lambda_inbox.inbox_call WHERE result IS NULL";
    assert_eq!(mailer.query(unknown).await?, ["u-1"]);
    Ok(())
}
