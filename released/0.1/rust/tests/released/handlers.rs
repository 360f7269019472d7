//! Each kind of handler, what it is given, and what it may return.

use crate::shop::{MINUTE, Shop, booking, deliver, insert, record};
use lambda_inbox::aws_lambda_events::sqs::{SqsBatchResponse, SqsMessage};
use lambda_inbox::lambda_runtime::{Context, Diagnostic, LambdaEvent};
use lambda_inbox::sqlx::{self, Connection, PgConnection};
use lambda_inbox::{
    BoxError, BulkError, BulkHandler, Handler, HandlerError, InboxError, InboxEvent, Message,
    Permanent, RetryAfter, StatementError,
};
use lambda_inbox_testkit::consumer::Invocation;
use lambda_inbox_testkit::event::event;
use serde_json::json;
use std::time::UNIX_EPOCH;
use tower::ServiceExt;

#[derive(serde::Deserialize)]
struct Order {
    item: String,
}

async fn one(order: &Message<Order>, connection: &mut PgConnection) -> Result<(), sqlx::Error> {
    let mut savepoint = connection.begin().await?;
    insert(&mut savepoint, &order.body.item).await?;
    savepoint.commit().await
}

async fn text(message: &Message<String>, connection: &mut PgConnection) -> Result<(), BoxError> {
    let order: Order = serde_json::from_str(&message.body)?;
    Ok(insert(connection, &order.item).await?)
}

async fn raw(
    message: &Message<SqsMessage>,
    connection: &mut PgConnection,
) -> Result<(), HandlerError> {
    let order: Order = serde_json::from_str(message.body.body.as_deref().ok_or("no body")?)?;
    Ok(insert(connection, &order.item).await?)
}

async fn many(orders: &[Message<Order>], connection: &mut PgConnection) -> Result<(), BulkError> {
    for order in orders {
        if order.body.item == "sold out" {
            return Err(BulkError::messages([(
                order,
                HandlerError::permanent("sold out"),
            )]));
        }
        insert(connection, &order.body.item).await?;
    }
    Ok(())
}

struct Till;

impl Handler<Order> for Till {
    type Error = sqlx::Error;

    async fn handle(
        &self,
        order: &Message<Order>,
        connection: &mut PgConnection,
    ) -> Result<(), Self::Error> {
        one(order, connection).await
    }
}

impl BulkHandler<Order> for Till {
    type Error = BulkError;

    async fn handle(
        &self,
        orders: &[Message<Order>],
        connection: &mut PgConnection,
    ) -> Result<(), Self::Error> {
        many(orders, connection).await
    }
}

#[tokio::test]
async fn each_kind_books_once_and_reports_the_bad_record() {
    let shop = Shop::open().await;
    let inbox = || shop.inbox().build().unwrap();
    let statement = "INSERT INTO booking SELECT body ->> 'item' FROM fresh
        WHERE position > 0 AND key = message_id AND source = 'sqs'
        AND sent_at IS NOT NULL AND receive_count = 1 AND group_id IS NULL";
    let services = [
        inbox().handler(one),
        inbox().handler::<Order, _>(Till),
        inbox().text_handler(text),
        inbox().record_handler(raw),
        inbox().bulk_handler(many),
        inbox().bulk_handler::<Order, _>(Till),
        inbox().statement(statement).unwrap(),
    ];
    for (n, service) in services.iter().enumerate() {
        let good = record(&format!("m-{n}"), json!({ "item": n.to_string() }));
        for _ in 0..2 {
            assert_eq!(
                deliver(service, [good.clone(), record("bad", "{")]).await,
                Invocation::failures(["bad"])
            );
        }
    }
    let orders = ["7", "sold out"].map(|item| record(item, json!({ "item": item })));
    assert_eq!(
        deliver(&services[4], orders).await,
        Invocation::failures(["sold out"])
    );
    assert_eq!(
        shop.bookings().await,
        ["0", "1", "2", "3", "4", "5", "6", "7"]
    );
    assert!(matches!(
        inbox().statement("DROP TABLE booking"),
        Err(StatementError::Verb)
    ));
}

#[tokio::test]
async fn a_message_tells_about_its_record() {
    const TRACE: &str = "Root=1-67891233-abcdef012345678912345678";
    async fn look(message: &Message<String>, _: &mut PgConnection) -> Result<(), HandlerError> {
        assert_eq!((message.message_id(), message.key().id()), ("m-1", "m-1"));
        // Other services have stored it.
        assert_eq!(
            message.idempotency_key(),
            "4c90e98e-a213-5585-b60e-50ea2657a92f"
        );
        assert_eq!(message.receive_count().get(), 2);
        assert_eq!(message.sent_at(), Some(UNIX_EPOCH + MINUTE * 29_000_000));
        assert_eq!(
            (message.group_id(), message.deduplication_id()),
            (Some("g"), Some("d"))
        );
        assert_eq!(message.trace_header(), Some(TRACE));
        assert_eq!(message.attribute_text("tenant"), Some("north"));
        assert!(message.attribute("seal").unwrap().binary_value.is_some());
        assert_eq!(message.system_attribute("SequenceNumber"), Some("9"));
        assert!(message.sns().is_none() && message.event_bridge().is_none());
        assert!(message.remaining_time().is_some());
        let record: &SqsMessage = message.record();
        assert_eq!(
            Message::for_test_with(record.clone(), 7).message_id(),
            "m-1"
        );
        Ok(())
    }
    let shop = Shop::open().await;
    let record = record("m-1", "tea")
        .queue("orders.fifo")
        .group("g")
        .deduplication_id("d")
        .sequence_number("9")
        .receive_count(2)
        .sent_at(UNIX_EPOCH + MINUTE * 29_000_000)
        .trace_header(TRACE)
        .attribute("tenant", "String", "north")
        .binary_attribute("seal", [1, 2]);
    let service = shop.inbox().build().unwrap().text_handler(look);
    assert_eq!(deliver(&service, [record]).await, Invocation::success());
    assert_eq!(Message::for_test(7).body, 7);
}

#[tokio::test]
async fn the_inbox_is_a_tower_service_and_a_failure_stops_its_fifo_group() {
    let shop = Shop::open().await;
    let call = |json: String| {
        booking(shop.inbox()).oneshot(LambdaEvent::new(
            InboxEvent::from_json(json).unwrap(),
            Context::default(),
        ))
    };
    let records = [("fail", "a"), ("behind", "a"), ("beside", "b")]
        .map(|(id, group)| record(id, id).queue("orders.fifo").group(group));
    let response: SqsBatchResponse = call(event(records).to_string()).await.unwrap();
    let failed: Vec<_> = response
        .batch_item_failures
        .iter()
        .map(|it| &it.item_identifier)
        .collect();
    assert_eq!(failed, ["fail", "behind"]);
    assert_eq!(shop.bookings().await, ["beside"]);

    let error = call("7".into()).await.unwrap_err();
    assert!(matches!(error, InboxError::Event { .. }));
    assert!(!Diagnostic::from(error).error_message.is_empty());
}

#[test]
fn an_error_says_whether_a_retry_can_help() {
    assert!(HandlerError::permanent("never").is_permanent());
    assert!(HandlerError::from(Permanent).is_permanent());
    assert!(!HandlerError::retry_after(MINUTE, "later").is_permanent());
    assert!(!HandlerError::from(RetryAfter::new(MINUTE)).is_permanent());
    assert_eq!(
        HandlerError::retry("not now").error().to_string(),
        "not now"
    );
}
