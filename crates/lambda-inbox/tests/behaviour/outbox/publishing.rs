//! Messages for other services are stored with the effect, or not at all.

use crate::support::{MINUTE, World, many, one, store_effect};
use lambda_inbox::lambda_runtime::{Context, LambdaEvent};
use lambda_inbox::outbox::{self, Outgoing};
use lambda_inbox::sqlx::{self, PgConnection, Row};
use lambda_inbox::{HandlerError, InboxEvent, Message, Outcome};
use lambda_inbox_testkit::event::{Record, event};
use serde_json::Value;
use std::time::Duration;
use tower::ServiceExt;

const QUEUE: &str = "https://sqs.eu-central-1.amazonaws.com/111122223333/invoices";
const FIFO: &str = "arn:aws:sqs:eu-central-1:111122223333:invoices.fifo";
const TOPIC: &str = "arn:aws:sns:eu-central-1:111122223333:invoices";

async fn tell_the_next(
    message: &Message<String>,
    connection: &mut PgConnection,
) -> Result<(), HandlerError> {
    store_effect(message, connection).await?;
    outbox::publish(connection, Outgoing::text(QUEUE, &message.body)).await?;
    match message.body.as_str() {
        "fails" => Err("it fails after it has published".into()),
        _ => Ok(()),
    }
}

async fn published(world: &World) -> Vec<String> {
    sqlx::query_scalar("SELECT body FROM lambda_inbox.outbox ORDER BY body")
        .fetch_all(&mut *world.shared().await)
        .await
        .unwrap()
}

#[tokio::test]
async fn a_message_is_published_if_and_only_if_its_handler_commits() {
    let world = World::new().await;
    let service = world.inbox().build().unwrap().text_handler(tell_the_next);
    for _ in 0..2 {
        let answer = world
            .deliver(&service, MINUTE, many(["a", "fails", "b"]))
            .await;
        assert_eq!(answer, Ok(vec!["fails".to_owned()]));
    }
    assert_eq!(published(&world).await, ["a", "b"]);
}

#[tokio::test]
async fn a_message_carries_all_that_was_asked_for_and_the_trace_of_its_cause() {
    async fn tell(_: &Message<String>, connection: &mut PgConnection) -> Result<(), HandlerError> {
        let message = Outgoing::json(QUEUE, &[1, 2])
            .group("customer-7")
            .delay(Duration::from_secs(60))
            .attribute("kind", "it's \"paid\"")
            .attribute("amount", 12);
        outbox::publish(connection, message).await?;
        Ok(())
    }
    const TRACE: &str = "Root=1-5759e988-bd862e3fe1be46a994272793;Sampled=1";
    let world = World::new().await;
    let service = world.inbox().build().unwrap().text_handler(tell);
    let record = Record::new("x").trace_header(TRACE).to_value();
    assert_eq!(
        world.deliver(&service, MINUTE, event([record])).await,
        Ok(vec![])
    );
    let row = sqlx::query("SELECT *, attributes::text AS json FROM lambda_inbox.outbox");
    let row = row.fetch_one(&mut *world.shared().await).await.unwrap();
    let text = |name: &str| row.get::<Option<String>, _>(name);
    let arn = "arn:aws:sqs:eu-central-1:111122223333:invoices";
    assert_eq!(text("destination").as_deref(), Some(arn));
    assert_eq!(text("body").as_deref(), Some("[1,2]"));
    assert_eq!(text("group_id").as_deref(), Some("customer-7"));
    assert_eq!(text("trace").as_deref(), Some(TRACE));
    assert_eq!(
        text("json").as_deref(),
        Some(r#"{"kind": "it's \"paid\"", "amount": 12}"#)
    );
    assert_eq!(row.get::<i32, _>("delay_seconds"), 60);
}

#[tokio::test]
async fn it_works_without_an_inbox_around_it() {
    let world = World::new().await;
    let mut connection = world.admin().await;
    for (body, end) in [("kept", "COMMIT"), ("gone", "ROLLBACK")] {
        sqlx::raw_sql("BEGIN")
            .execute(&mut connection)
            .await
            .unwrap();
        let message = Outgoing::text(FIFO, body).group("x");
        outbox::publish(&mut connection, message).await.unwrap();
        sqlx::raw_sql(end).execute(&mut connection).await.unwrap();
    }
    assert_eq!(published(&world).await, ["kept"]);
}

#[tokio::test]
async fn a_nul_in_a_customers_text_stops_nothing() {
    let world = World::new().await;
    let mut connection = world.admin().await;
    let message = Outgoing::text(QUEUE, "Ann\0e").attribute("name", "\0");
    outbox::publish(&mut connection, message).await.unwrap();
    assert_eq!(published(&world).await, ["Ann\u{FFFD}e"]);
}

#[tokio::test]
async fn what_can_never_be_sent_is_refused_with_what_to_write_instead() {
    let world = World::new().await;
    let mut connection = world.admin().await;
    let many = (0..10).fold(Outgoing::text(QUEUE, "x"), |message, n| {
        message.attribute(format!("a{n}"), n)
    });
    let hour = Duration::from_secs(3600);
    for (message, expected) in [
        (Outgoing::text("invoices", "x"), "write the URL or the ARN"),
        (Outgoing::text(FIFO, "x"), ".group("),
        (Outgoing::text(FIFO, "x").group(""), ".group("),
        (Outgoing::text(QUEUE, "x").delay(hour), "15 minutes"),
        (Outgoing::text(FIFO, "x").group("g").delay(MINUTE), "FIFO"),
        (Outgoing::text(TOPIC, "x").delay(MINUTE), "topics"),
        (
            Outgoing::text(QUEUE, "x").attribute("kind", ""),
            "not empty",
        ),
        (Outgoing::text(QUEUE, "x").attribute("kind", true), "texts"),
        (
            Outgoing::text(QUEUE, "x").attribute("inbox-id", "x"),
            "inbox-id",
        ),
        (many, "nine"),
        (Outgoing::text(FIFO, "x").group("a b"), "no blanks"),
        (Outgoing::text(QUEUE, ""), "there must be a body"),
        (Outgoing::text(TOPIC, "x".repeat(300_000)), "262144 bytes"),
    ] {
        let error = outbox::publish(&mut connection, message).await.unwrap_err();
        assert!(error.to_string().contains(expected), "{error}");
    }
    sqlx::raw_sql("DROP TABLE lambda_inbox.outbox")
        .execute(&mut connection)
        .await
        .unwrap();
    let error = outbox::publish(&mut connection, Outgoing::text(QUEUE, "x")).await;
    assert!(
        format!("{error:?}").contains("run the migrate function"),
        "{error:?}"
    );
}

#[tokio::test]
async fn attribute_names_and_sizes_are_held_against_what_the_destination_takes() {
    let world = World::new().await;
    let mut connection = world.admin().await;
    let named = |name: &str| Outgoing::text(QUEUE, "x").attribute(name, 1);
    let sized = |to, bytes, max| Outgoing::text(to, "x".repeat(bytes)).maximum_message_size(max);
    let long = "n".repeat(257);
    for name in ["a b", "a:b", ".a", "a.", "a..b", "AWS.a", "amazon.a", &long] {
        let error = outbox::publish(&mut connection, named(name)).await;
        assert!(format!("{error:?}").contains("no AWS."), "{name}");
    }
    for message in [
        sized(QUEUE, 5_000, 4_096),
        sized(TOPIC, 1_100_000, 9_999_999),
    ] {
        let error = outbox::publish(&mut connection, message).await;
        assert!(matches!(error, Err(outbox::PublishError::Size { .. })));
    }
    for message in [
        named("a.B-1_ä"),
        named("awsx"),
        named(&long[1..]),
        sized(TOPIC, 900_000, 1 << 20),
    ] {
        outbox::publish(&mut connection, message).await.unwrap();
    }
    assert_eq!(published(&world).await.len(), 4);
}

#[tokio::test]
async fn a_batch_of_one_forwards_the_raised_count_by_which_lambda_stops_a_loop() {
    let cases = include_str!("../../../../../tests/conformance/traces/lineage.json");
    let cases: Vec<Value> = serde_json::from_str(cases).unwrap();
    let world = World::new().await;
    let service = world.inbox().build().unwrap().text_handler(tell_the_next);
    for (number, case) in cases.iter().enumerate() {
        let batch_size = case["batch_size"].as_u64().unwrap();
        let records = (0..batch_size).map(|position| {
            let record = Record::new(format!("{number}-{position}"));
            match case["record"].as_str() {
                Some(header) => record.trace_header(header),
                None => record,
            }
        });
        let event = InboxEvent::from_json(event(records).to_string()).unwrap();
        let mut context = Context::default();
        context.xray_trace_id = case["invocation"].as_str().map(str::to_owned);
        let invocation = service.clone().oneshot(LambdaEvent::new(event, context));
        invocation.await.unwrap();

        let traces = sqlx::query_scalar("DELETE FROM lambda_inbox.outbox RETURNING trace");
        let traces: Vec<String> = traces.fetch_all(&mut *world.shared().await).await.unwrap();
        let expected = vec![case["published"].as_str().unwrap(); batch_size as usize];
        assert_eq!(traces, expected, "{}", case["name"]);
    }
}

/// The outbox may send a message twice, and SQS then gives the second copy another MessageId.
#[tokio::test]
async fn the_next_consumer_recognises_a_second_copy() {
    const ID: &str = "0194f3a2-7b1c-7d3e-8f4a-5b6c7d8e9f00";
    let world = World::new().await;
    let service = world.inbox().build().unwrap().text_handler(store_effect);
    let copy = |id: &str| {
        let record = Record::new("x").message_id(id);
        event([record.attribute("inbox-id", "String", ID).to_value()])
    };
    for id in ["m-1", "m-2"] {
        assert_eq!(world.deliver(&service, MINUTE, copy(id)).await, Ok(vec![]));
    }
    let keys: Vec<String> = world
        .reports()
        .iter()
        .map(|r| r.key.as_ref().unwrap().id().to_owned())
        .collect();
    assert_eq!((keys, world.effects().await), (vec![ID.to_owned(); 2], 1));

    let forged = Record::new("y")
        .attribute("inbox-id", "String", "7")
        .to_value();
    let answer = world.deliver(&service, MINUTE, event([forged])).await;
    assert_eq!(answer.unwrap().len(), 1);
    assert_eq!(world.outcomes(), [Outcome::Poison]);
    assert_eq!(
        world.deliver(&service, MINUTE, one("m-3")).await,
        Ok(vec![])
    );
}
