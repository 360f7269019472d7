//! A case in a program that polls a real SQS API. Its dead letters are redriven until none is left. Then each message must have one
//! effect, and the next service must have heard of each.

use crate::case::{Case, Kind};
use crate::published::{destination, judge_told};
use crate::service::{body, service};
use crate::world::MEND;
use aws_sdk_sqs::Client;
use aws_sdk_sqs::config::Builder;
use aws_sdk_sqs::config::timeout::TimeoutConfig;
use aws_sdk_sqs::types::QueueAttributeName as Name;
use lambda_inbox::aws_lambda_events::sqs::{SqsBatchResponse, SqsEvent};
use lambda_inbox::lambda_runtime::{Context, LambdaEvent};
use lambda_inbox::sqlx::{self, Connection, PgConnection};
use lambda_inbox::{Inbox, InboxError, InboxEvent, InboxService};
use lambda_inbox_connect::aws;
use lambda_inbox_functions::redrive::{KeyKind, KeyStore, Redrive, redrive};
use serde_json::json;
use std::collections::HashSet;
use std::env::var;
use std::sync::{Arc, LazyLock};
use std::time::Duration;
use tokio::time::{Instant, sleep};
use tower::{ServiceExt, service_fn};

/// Far more than any case needs.
const TIME_MAX: Duration = Duration::from_secs(130);

/// The test's own client has no timeouts, because a busy emulator may take seconds to answer.
static SQS: LazyLock<Client> = LazyLock::new(|| {
    let config = Builder::from(&aws::config("eu-central-1".to_owned(), "SQS"));
    Client::from_conf(config.timeout_config(TimeoutConfig::disabled()).build())
});
static LIVE: LazyLock<String> = LazyLock::new(|| var("LAMBDA_INBOX_QUEUE_URL").unwrap());

/// Panics if a rule does not hold.
pub(crate) async fn run(case: &Case) {
    let name = LIVE.rsplit('/').next().unwrap();
    let dead = format!("arn:aws:sqs:eu-central-1:000000000000:dead-{name}");
    let policy = json!({ "deadLetterTargetArn": dead, "maxReceiveCount": 2 });
    let dead = create(&dead, None).await;
    create(name, Some(policy.to_string())).await;
    let next = create(&destination("effects"), None).await;
    create(&destination("others"), None).await;
    for (number, sent) in case.messages.iter().enumerate() {
        let mut request = SQS.send_message().queue_url(&*LIVE);
        if case.is_fifo() {
            request = request
                .message_group_id(sent.group.to_string())
                .message_deduplication_id(number.to_string());
        }
        request
            .message_body(body(case, number))
            .send()
            .await
            .unwrap();
    }
    let inbox = Inbox::builder_from_env("hostile")
        .unwrap()
        .time_limit(Duration::from_secs(1));
    let (inbox, loses_answers) = (service(case, 1, inbox, Arc::default()), case.duplicates);
    let hurried = service_fn(move |event| hurry(inbox.clone(), event, loses_answers));
    tokio::select! {
        ended = lambda_inbox::run(hurried) => panic!("polling has ended: {ended:?}"),
        () = sleep(TIME_MAX) => panic!("the queues or the outbox were never empty"),
        () = operate(case, &dead, &next) => {}
    }
}

async fn create(arn: &str, policy: Option<String>) -> String {
    let mut request = SQS
        .create_queue()
        .queue_name(arn.rsplit(':').next().unwrap());
    if arn.ends_with(".fifo") {
        request = request.attributes(Name::FifoQueue, "true");
    }
    if let Some(policy) = policy {
        request = request.attributes(Name::RedrivePolicy, policy);
    }
    request.send().await.unwrap().queue_url.unwrap()
}

/// Has failed messages delivered again at once. If answers are lost, booked messages become dead letters too.
async fn hurry(
    inbox: InboxService,
    event: LambdaEvent<InboxEvent>,
    loses_answers: bool,
) -> Result<SqsBatchResponse, InboxError> {
    // An event shows its JSON in no other way.
    let text = format!("{:?}", event.payload);
    let json = &text[text.find('{').unwrap()..=text.rfind('}').unwrap()];
    let records = serde_json::from_str::<SqsEvent>(json).unwrap().records;
    let answer = inbox.oneshot(event).await.ok().filter(|_| !loses_answers);
    let mut response = SqsBatchResponse::default();
    for record in records {
        let id = record.message_id.unwrap();
        let failures = answer.as_ref().map(|it| &it.batch_item_failures);
        if failures.is_none_or(|all| all.iter().any(|it| it.item_identifier == id)) {
            response.add_failure(id);
            let request = SQS.change_message_visibility().queue_url(&*LIVE);
            // If this fails, the message comes later.
            let _ = request
                .set_receipt_handle(record.receipt_handle)
                .visibility_timeout(0)
                .send()
                .await;
        }
    }
    Ok(response)
}

async fn operate(case: &Case, dead: &str, next: &str) {
    let mut admin = PgConnection::connect(&var("DATABASE_URL").unwrap())
        .await
        .unwrap();
    let keys = KeyStore::Postgres(Box::new(|lookup| {
        Box::pin(async move {
            let event = LambdaEvent::new(json!({ "lookup": lookup }), Context::default());
            let answer = json!(lambda_inbox_functions::operate(event).await?);
            Ok(serde_json::from_value(answer["lookup"].clone())?)
        })
    }));
    loop {
        while !is_empty(&LIVE).await {
            sleep(Duration::from_millis(300)).await;
        }
        if is_empty(dead).await {
            break;
        }
        if case.kind == Kind::Statement {
            sqlx::raw_sql(MEND).execute(&mut admin).await.unwrap();
        }
        let command = Redrive {
            from: dead.to_owned(),
            to: LIVE.to_string(),
            consumer: "hostile".to_owned(),
            key: Some(KeyKind::MessageId),
            ..Redrive::default()
        };
        let until = Instant::now() + Duration::from_secs(900);
        println!("{:?}", Box::pin(redrive(command, &keys, None, until)).await);
    }
    let effects = sqlx::query_scalar("SELECT message::text FROM effect ORDER BY position");
    let effects: Vec<String> = effects.fetch_all(&mut admin).await.unwrap();
    let effects: Vec<usize> = effects.iter().map(|it| it.parse().unwrap()).collect();
    let mut sorted = effects.clone();
    sorted.sort_unstable();
    assert_eq!(sorted, Vec::from_iter(0..case.messages.len()), "effects");
    // What a busy emulator has not taken in time need not wait for minutes.
    let unsent = "UPDATE lambda_inbox.outbox SET due_at = now(), error = NULL WHERE done_at IS NULL AND error IS NOT NULL; \
         SELECT FROM lambda_inbox.outbox WHERE done_at IS NULL";
    while !sqlx::raw_sql(unsent)
        .fetch_all(&mut admin)
        .await
        .unwrap()
        .is_empty()
    {
        sleep(Duration::from_millis(300)).await;
    }
    judge_told(case, &arrived(next).await, &effects).unwrap();
}

async fn is_empty(queue: &str) -> bool {
    let request = SQS
        .get_queue_attributes()
        .queue_url(queue)
        .attribute_names(Name::All);
    let attributes = request.send().await.ok().and_then(|it| it.attributes);
    let counts = [
        Name::ApproximateNumberOfMessages,
        Name::ApproximateNumberOfMessagesNotVisible,
    ];
    attributes.is_some_and(|all| counts.iter().all(|count| all[count] == "0"))
}

/// The bodies that the next inbox would book.
async fn arrived(queue: &str) -> Vec<String> {
    let (mut bodies, mut ids) = (Vec::new(), HashSet::new());
    while !is_empty(queue).await {
        let request = SQS
            .receive_message()
            .queue_url(queue)
            .message_attribute_names("All");
        for message in request.send().await.unwrap().messages.unwrap_or_default() {
            if ids.insert(
                message.message_attributes.unwrap()["inbox-id"]
                    .string_value
                    .clone(),
            ) {
                bodies.extend(message.body);
            }
            let request = SQS.delete_message().queue_url(queue);
            request
                .set_receipt_handle(message.receipt_handle)
                .send()
                .await
                .unwrap();
        }
    }
    bodies
}
