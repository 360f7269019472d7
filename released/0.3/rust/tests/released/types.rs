//! Signatures that the tests do not call. It is enough that they compile.

use crate::shop::{DAY, MINUTE, SECOND};
use lambda_inbox::dynamodb::{
    Client, DynamoDbInbox, DynamoDbInboxBuilder, Handler, TransactWriteItem,
};
use lambda_inbox::key::JsonPointer;
use lambda_inbox::outbox::{RelayError, Relayed, relay_to};
use lambda_inbox::sqlx::PgConnection;
use lambda_inbox::tables::Schema;
use lambda_inbox::{
    BuildError, HandlerError, InboxService, Message, MismatchPolicy, OutagePolicy, Report,
    S3TestEvents,
};
use lambda_inbox_functions::{Error, MigrateAnswer, MigrateReport, run_migrate, run_prune};

/// The programs of a project from `init`.
const MIGRATE: fn(&'static str) -> Result<(), Error> = run_migrate;
const PRUNE: fn() -> Result<(), Error> = run_prune;

fn report(report: MigrateReport) -> (MigrateAnswer, Option<String>) {
    (report.answer, report.warning)
}

fn control_number() -> Option<String> {
    lambda_inbox_edi::x12_control_number("42").ok()
}

async fn relay(connection: &mut PgConnection, queues: &[String]) -> Result<Relayed, RelayError> {
    relay_to(
        connection,
        &Schema::default(),
        queues,
        tokio::time::Instant::now(),
    )
    .await
}

struct Idle;

impl Handler<String> for Idle {
    type Error = HandlerError;

    async fn handle(
        &self,
        _: &Message<String>,
        _: &Client,
    ) -> Result<Vec<TransactWriteItem>, HandlerError> {
        Ok(vec![])
    }
}

fn on_dynamodb(
    client: Client,
    policies: (MismatchPolicy, OutagePolicy, S3TestEvents),
) -> Result<InboxService, BuildError> {
    let builder: DynamoDbInboxBuilder = DynamoDbInbox::builder("payments", client, "keys")
        .key(JsonPointer::new("/id"))
        .may_differ(["/at"])
        .unwrap([lambda_inbox::envelope::Envelope::Sns])
        .concurrency(2_usize)
        .retention(DAY)
        .settle_margin(SECOND)
        .reserve(SECOND)
        .time_limit(MINUTE)
        .retry_pause_max(MINUTE)
        .mismatch_policy(policies.0)
        .outage_policy(policies.1)
        .s3_test_events(policies.2)
        .on_outcome(|_: &Report| {});
    Ok(builder.build()?.text_handler(Idle))
}
