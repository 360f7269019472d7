//! What can be a handler, and what a handler learns of its message.

use crate::support::{MINUTE, World, one, store_effect};
use anyhow::Context;
use lambda_inbox::aws_lambda_events::sqs::SqsBatchResponse;
use lambda_inbox::lambda_runtime::LambdaEvent;
use lambda_inbox::sqlx::{self, PgConnection};
use lambda_inbox::{
    Handler, HandlerError, InboxError, InboxEvent, InboxService, Message, Outcome, Permanent,
};
use lambda_inbox_testkit::event::{Record, event};
use std::time::{Duration, SystemTime};
use tower::{Service, ServiceBuilder};

#[derive(serde::Deserialize)]
struct Payment {
    amount: i64,
}

async fn bare(payment: &Message<Payment>, _: &mut PgConnection) -> Result<(), HandlerError> {
    if payment.body.amount == 7 {
        Ok(())
    } else {
        Err("another amount".into())
    }
}

struct Desk {
    amount: i64,
}

impl Handler<Payment> for Desk {
    type Error = HandlerError;

    async fn handle(
        &self,
        payment: &Message<Payment>,
        _: &mut PgConnection,
    ) -> Result<(), HandlerError> {
        if payment.body.amount == self.amount {
            Ok(())
        } else {
            Err("another amount".into())
        }
    }
}

#[tokio::test]
async fn a_bare_async_fn_and_a_struct_are_handlers_alike() {
    let world = World::new().await;
    let inbox = || world.inbox().build().unwrap();
    let payment = |id: &str| event([Record::new(r#"{"amount":7}"#).message_id(id).to_value()]);
    let answer = world
        .deliver(&inbox().handler(bare), MINUTE, payment("m-1"))
        .await;
    assert_eq!(answer, Ok(vec![]));
    let answer = world
        .deliver(&inbox().handler(Desk { amount: 7 }), MINUTE, payment("m-2"))
        .await;
    assert_eq!(answer, Ok(vec![]));
    let answer = world
        .deliver(&inbox().handler(Desk { amount: 8 }), MINUTE, payment("m-3"))
        .await;
    assert_eq!(answer, Ok(vec!["m-3".to_owned()]));
}

#[derive(Debug, thiserror::Error)]
enum ChargeError {
    #[error("there is no account {0}")]
    NoAccount(i64, #[source] Permanent),
    #[error("the card service is down")]
    CardService,
    #[error("the database failed")]
    Database(#[from] sqlx::Error),
}

/// The amount chooses the error.
async fn charge(
    payment: &Message<Payment>,
    connection: &mut PgConnection,
) -> Result<(), ChargeError> {
    match payment.body.amount {
        1 => Err(ChargeError::NoAccount(7, Permanent)),
        2 => Err(ChargeError::CardService),
        3 => {
            sqlx::query("SELECT 1 / 0").execute(connection).await?;
            Ok(())
        }
        _ => Ok(()),
    }
}

#[tokio::test]
async fn a_handler_may_return_any_error_and_the_error_says_whether_it_is_permanent() {
    async fn through_anyhow(
        payment: &Message<Payment>,
        connection: &mut PgConnection,
    ) -> anyhow::Result<()> {
        charge(payment, connection).await.context("charging")
    }
    async fn permanent_itself(_: &Message<Payment>, _: &mut PgConnection) -> anyhow::Result<()> {
        Err(Permanent.into())
    }
    async fn of_sqlx(_: &Message<Payment>, _: &mut PgConnection) -> Result<(), sqlx::Error> {
        Err(sqlx::Error::RowNotFound)
    }
    struct Charge;
    impl Handler<Payment> for Charge {
        type Error = ChargeError;

        async fn handle(
            &self,
            payment: &Message<Payment>,
            connection: &mut PgConnection,
        ) -> Result<(), ChargeError> {
            charge(payment, connection).await
        }
    }
    let world = World::new().await;
    let inbox = || world.inbox().build().unwrap();
    let payments = || {
        event(
            ["1", "2", "3", "4"].map(|n| Record::new(format!(r#"{{"amount":{n}}}"#)).message_id(n)),
        )
    };
    let services = [
        inbox().handler(charge),
        inbox().handler(Charge),
        inbox().handler(through_anyhow),
    ];
    for service in services {
        world.deliver(&service, MINUTE, payments()).await.unwrap();
        let reports = world.reports();
        let expected = [
            (
                Outcome::Poison,
                "there is no account 7: a retry cannot succeed",
            ),
            (Outcome::Failed, "the card service is down"),
            (
                Outcome::Failed,
                "the database failed: division by zero (SQLSTATE 22012)",
            ),
            (Outcome::Processed, ""),
        ];
        for (report, (outcome, reason)) in reports.iter().zip(expected) {
            let said = report.reason.as_deref().unwrap_or_default();
            assert_eq!(report.outcome, outcome, "{reports:?}");
            assert_eq!(said.trim_start_matches("charging: "), reason);
        }
        // The fourth is a duplicate for the next service.
        let forget = sqlx::query("DELETE FROM lambda_inbox.inbox");
        forget.execute(&mut world.admin().await).await.unwrap();
    }
    for (service, outcome) in [
        (inbox().handler(permanent_itself), Outcome::Poison),
        (inbox().handler(of_sqlx), Outcome::Failed),
    ] {
        let payment = event([Record::new(r#"{"amount":1}"#)]);
        world.deliver(&service, MINUTE, payment).await.unwrap();
        assert_eq!(world.outcomes(), [outcome]);
    }
}

#[test]
fn a_message_for_a_unit_test_needs_no_event() {
    let message = Message::for_test(Payment { amount: 7 });
    assert_eq!(
        (message.body.amount, message.message_id()),
        (7, "test-message")
    );
    assert_eq!(message.idempotency_key().len(), 36);
    let record = Record::new("").message_id("m-1").receive_count(3);
    let record = record.attribute("order-id", "String", "o-7");
    let record = serde_json::from_value(record.to_value()).unwrap();
    let message = Message::for_test_with(record, Payment { amount: 7 });
    assert_eq!(
        (message.key().id(), message.receive_count().get()),
        ("m-1", 3)
    );
    assert_eq!(message.attribute_text("order-id"), Some("o-7"));
}

#[tokio::test]
async fn the_service_meets_the_runtimes_bounds_and_composes_with_tower_layers() {
    fn assert_service<S>(_: &S)
    where
        S: Service<LambdaEvent<InboxEvent>, Response = SqsBatchResponse> + Clone + Send + 'static,
        S::Future: Send,
    {
    }
    let world = World::new().await;
    let inner = world.inbox().build().unwrap().text_handler(store_effect);
    assert_service::<InboxService>(&inner);

    let layered = ServiceBuilder::new()
        .map_err(|error: InboxError| error)
        .map_response(|mut response: SqsBatchResponse| {
            response.batch_item_failures.clear();
            response
        })
        .service(inner);
    assert_service(&layered);
    let _ = || lambda_inbox::run(layered.clone());
    assert_eq!(
        world.deliver(&layered, MINUTE, one("m-1")).await,
        Ok(vec![])
    );
}

#[tokio::test]
async fn a_message_carries_everything_that_came_with_it() {
    async fn look(message: &Message<String>, _: &mut PgConnection) -> Result<(), HandlerError> {
        let sent_at = SystemTime::UNIX_EPOCH + Duration::from_millis(1_767_600_000_123);
        let seen = [
            message.message_id() == "m-1",
            message.key().source() == "sqs" && message.key().id() == "m-1",
            message.receive_count().get() == 3,
            message.sent_at() == Some(sent_at),
            message.group_id() == Some("tenant-1"),
            message.deduplication_id() == Some("dd-1"),
            message.attribute_text("order-id") == Some("ord-1"),
            message.attribute_text("Order-Id").is_none(),
            message
                .attribute("order-id")
                .is_some_and(|a| a.data_type.as_deref() == Some("String")),
            message.trace_header() == Some("Root=1-5759e988-bd862e3fe1be46a994272793"),
            message.system_attribute("SenderId").is_some(),
            message.record().receipt_handle.is_some(),
            message.idempotency_key().len() == 36,
            message.body == "the body",
        ];
        match seen.iter().position(|ok| !ok) {
            None => Ok(()),
            Some(index) => Err(format!("number {index} is wrong").into()),
        }
    }
    let world = World::new().await;
    let service = world.inbox().build().unwrap().text_handler(look);
    let record = Record::new("the body")
        .message_id("m-1")
        .receive_count(3)
        .sent_at(SystemTime::UNIX_EPOCH + Duration::from_millis(1_767_600_000_123))
        .group("tenant-1")
        .deduplication_id("dd-1")
        .attribute("order-id", "String", "ord-1")
        .trace_header("Root=1-5759e988-bd862e3fe1be46a994272793");
    let answer = world
        .deliver(&service, MINUTE, event([record.to_value()]))
        .await;
    assert_eq!(answer, Ok(vec![]), "{:?}", world.reports());
}

/// What is stored beside the key: the time of SQS, the database's time, and the delivery's id only
/// where the key is another.
#[tokio::test]
async fn a_row_says_when_the_message_was_sent_and_by_which_delivery_it_was_won() {
    let world = World::new().await;
    let service = world.inbox().build().unwrap().text_handler(store_effect);
    let by_attribute = world
        .inbox()
        .key(lambda_inbox::key::KeyStrategy::attribute("order-id"));
    let by_attribute = by_attribute.build().unwrap().text_handler(store_effect);
    let record = |id: &str| {
        Record::new(id)
            .message_id(id)
            .sent_at(SystemTime::UNIX_EPOCH + Duration::from_millis(1_767_600_000_123))
            .attribute("order-id", "String", "ord-1")
            .to_value()
    };
    assert_eq!(
        world
            .deliver(&service, MINUTE, event([record("m-1")]))
            .await,
        Ok(vec![])
    );
    assert_eq!(
        world
            .deliver(&by_attribute, MINUTE, event([record("m-2")]))
            .await,
        Ok(vec![])
    );
    let as_it_should_be = "SELECT count(*) FROM lambda_inbox.inbox \
        WHERE consumer = 'payments' AND status = 'processed' AND octet_length(fingerprint) = 33 \
        AND sent_at = '2026-01-05T08:00:00.123Z' AND processed_at > now() - interval '1 hour' \
        AND (source, message_id, coalesce(transport_message_id, '')) \
          IN (('sqs', 'm-1', ''), ('order-id', 'ord-1', 'm-2'))";
    assert_eq!(world.count(as_it_should_be).await, 2);
}

/// The user's code is more than the handler: a body's own way of decoding, and a key function.
#[tokio::test]
async fn a_panic_in_decoding_or_in_a_key_function_costs_its_record_alone() {
    struct Fragile;
    impl<'de> serde::Deserialize<'de> for Fragile {
        fn deserialize<D: serde::Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
            let number = u8::deserialize(deserializer)?;
            assert_ne!(number, 2, "on purpose");
            Ok(Self)
        }
    }
    async fn accept(_: &Message<Fragile>, _: &mut PgConnection) -> Result<(), HandlerError> {
        Ok(())
    }
    let batch = || event(["1", "2", "3"].map(|n| Record::new(n).message_id(n).to_value()));
    let world = World::new().await;
    let service = world.inbox().build().unwrap().handler(accept);
    assert_eq!(
        world.deliver(&service, MINUTE, batch()).await,
        Ok(vec!["2".to_owned()])
    );

    let key = lambda_inbox::key::Custom::new(|content| {
        assert_ne!(content.body, Some("2"), "on purpose");
        Ok((
            "numbers".to_owned(),
            content.body.unwrap_or_default().to_owned(),
        ))
    });
    let service = world
        .inbox()
        .key(key)
        .build()
        .unwrap()
        .text_handler(store_effect);
    assert_eq!(
        world.deliver(&service, MINUTE, batch()).await,
        Ok(vec!["2".to_owned()])
    );
    assert_eq!(world.effects().await, 2);
}

/// The compiler refuses either of these impls if the one for functions could overlap with it.
#[tokio::test]
async fn a_shared_type_and_a_wrapper_for_any_body_are_handlers() {
    use lambda_inbox::Handler;

    #[derive(serde::Deserialize)]
    struct Order(#[expect(dead_code, reason = "only its type counts")] u32);
    struct App;
    struct Wrapper<H>(H);

    impl Handler<Order> for std::sync::Arc<App> {
        type Error = HandlerError;

        async fn handle(
            &self,
            order: &Message<Order>,
            tx: &mut PgConnection,
        ) -> Result<(), HandlerError> {
            crate::support::store_id(order, tx).await
        }
    }

    impl<T: Sync, H: Handler<T>> Handler<T> for Wrapper<H> {
        type Error = H::Error;

        async fn handle(
            &self,
            message: &Message<T>,
            tx: &mut PgConnection,
        ) -> Result<(), H::Error> {
            self.0.handle(message, tx).await
        }
    }

    let world = World::new().await;
    let handler = Wrapper(std::sync::Arc::new(App));
    let service = world.inbox().build().unwrap().handler(handler);
    let answer = world
        .deliver(&service, MINUTE, crate::support::one("7"))
        .await;
    assert_eq!((answer, world.effects().await), (Ok(vec![]), 1));
}

#[tokio::test]
async fn a_value_that_postgres_quotes_is_not_in_the_reason() {
    async fn cast(message: &Message<String>, tx: &mut PgConnection) -> Result<(), HandlerError> {
        let (name, value) = message.body.split_once(' ').unwrap();
        let query = sqlx::query(sqlx::AssertSqlSafe(format!("SELECT $1::text::{name}")));
        query.bind(value).execute(tx).await?;
        Ok(())
    }
    let world = World::new().await;
    let service = world.inbox().build().unwrap().text_handler(cast);
    for (body, expected) in [
        (
            "int 4111 1111",
            "invalid input syntax for type integer... (SQLSTATE 22P02)",
        ),
        (
            "tsquery 4111 1111",
            "syntax error in tsquery... (SQLSTATE 42601)",
        ),
        (
            "timestamptz 2020-01-01 00:00 Card/No",
            "time zone ... (SQLSTATE 22023)",
        ),
        ("int2 41111111", "value ... (SQLSTATE 22003)"),
        (
            "date 4111-41-11",
            "date/time field value out of range... (SQLSTATE 22008)",
        ),
    ] {
        let record = Record::new(body);
        let batch = event([record]);
        world.deliver(&service, MINUTE, batch).await.unwrap();
        assert_eq!(world.reports().remove(0).reason.unwrap(), expected);
    }
}

#[tokio::test]
async fn by_default_messages_run_one_at_a_time() {
    let world = World::new().await;
    let inbox = lambda_inbox::Inbox::builder("payments", world.database.options());
    let count_earlier = lambda_inbox::handler_fn(async |_: &Message<String>, tx| {
        let sql = "INSERT INTO effect (message_id) SELECT (SELECT count(*) FROM effect) FROM pg_sleep(0.02)";
        sqlx::raw_sql(sql).execute(tx).await?;
        Ok(())
    });
    let service = inbox.build().unwrap().text_handler(count_earlier);
    let batch = crate::support::many(["a", "b", "c", "d", "e", "f"]);
    assert_eq!(world.deliver(&service, MINUTE, batch).await, Ok(vec![]));
    assert_eq!(
        world
            .count("SELECT count(DISTINCT message_id) FROM effect")
            .await,
        6
    );
}
