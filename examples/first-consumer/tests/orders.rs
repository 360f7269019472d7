//! The real program, with a real Postgres and a card service that only pretends.

use lambda_inbox::sqlx;
use lambda_inbox::tables::{Schema, migrate};
use lambda_inbox_testkit::consumer::Invocation;
use lambda_inbox_testkit::event::{Record, event};
use lambda_inbox_testkit::postgres::TestDatabase;
use lambda_inbox_testkit::runtime::LocalRuntime;
use std::error::Error;
use std::time::Duration;
use wiremock::matchers::any;
use wiremock::{Mock, MockServer, ResponseTemplate};

#[tokio::test]
async fn an_order_is_charged_once_though_the_function_crashes_and_the_producer_repeats_it()
-> Result<(), Box<dyn Error>> {
    let database = TestDatabase::create().await?; // ends with the test
    let mut connection = database.connect().await?;
    migrate(&mut connection, &Schema::default()).await?;
    sqlx::raw_sql(include_str!("../schema.sql"))
        .execute(&mut connection)
        .await?;

    let cards = MockServer::start().await;
    let slowly = ResponseTemplate::new(200).set_delay(Duration::from_secs(60));
    Mock::given(any())
        .respond_with(slowly)
        .up_to_n_times(1)
        .mount(&cards)
        .await;
    Mock::given(any())
        .respond_with(ResponseTemplate::new(200))
        .mount(&cards)
        .await;

    let mut function = LocalRuntime::builder(env!("CARGO_BIN_EXE_orders"))
        .env("DATABASE_URL", database.url())
        .env("CARD_SERVICE", cards.uri())
        .start()
        .await?;
    let order = |sent_at: u32| {
        let order = r#"{"id":"o-7","card":"tok_1","amount":4200}"#;
        let body = format!(r#"{{"type":"order.confirmed","sentAt":{sent_at},"order":{order}}}"#);
        event([Record::new(body)])
    };

    // The process is killed while it waits for the card service.
    let killer = function.killer();
    let kill = async {
        while cards
            .received_requests()
            .await
            .unwrap_or_default()
            .is_empty()
        {
            tokio::time::sleep(Duration::from_millis(10)).await;
        }
        killer.kill();
    };
    let delivery = order(1);
    let (crashed, ()) = tokio::join!(function.invoke(&delivery), kill);
    assert_eq!(crashed, Invocation::Crashed);

    // The call may still be running for two minutes, so let that time pass.
    sqlx::query(
        "UPDATE lambda_inbox.inbox_call SET started_at = started_at - interval '2 minutes'",
    )
    .execute(&mut connection)
    .await?;

    // SQS delivers the message again. Then the producer sends the order once more.
    assert_eq!(function.invoke(&delivery).await, Invocation::success());
    assert_eq!(function.invoke(&order(2)).await, Invocation::success());

    let orders: i64 = sqlx::query_scalar("SELECT count(*) FROM orders")
        .fetch_one(&mut connection)
        .await?;
    assert_eq!(orders, 1);
    let requests = cards.received_requests().await.unwrap_or_default();
    let keys: Vec<_> = requests
        .iter()
        .map(|request| &request.headers["idempotency-key"])
        .collect();
    assert_eq!(keys.len(), 2); // the crashed attempt and the second one,
    assert_eq!(keys[0], keys[1]); // which the card service takes for one
    Ok(())
}
