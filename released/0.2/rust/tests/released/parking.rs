//! Parked records: the settings, the metric, `inboxctl parked` and the operate function.

use crate::json::{ANY, TEXT, assert_has};
use crate::shop::{DAY, MINUTE, OWN, Shop, booking, insert};
use crate::sources::{finish, invoke};
use lambda_inbox::sqlx::PgConnection;
use lambda_inbox::{HandlerError, Message};
use lambda_inbox_functions::parked::{Choice, ParkedAnswer, ParkedCommand};
use lambda_inbox_testkit::consumer::Invocation;
use lambda_inbox_testkit::source::{Item, Source};
use serde_json::{Value, json};

/// The bad record, beside a good one that is new in each round.
fn beside_a_good_one(bad: &Item, round: u64) -> Value {
    let mut good = Item::new(round, format!("tea {round}")).key("good");
    good.partition = 1;
    Source::Kafka.event(&[good, bad.clone()])
}

/// Parks one record, and returns its id in its source.
async fn park(shop: &Shop) -> String {
    let items = [
        Item::new(1, "tea").key("a"),
        Item::new(2, "poison").key("b").header("ref", "r-2"),
    ];
    let event = Source::Kafka.event(&items);
    for _ in 0..2 {
        finish(&booking(shop.inbox()), event.clone()).await;
    }
    assert_eq!(shop.bookings().await, ["tea"]);
    format!("0:2:{}", event["records"]["orders-0"][1]["timestamp"])
}

async fn run_due_records(shop: &Shop) {
    async fn mended(
        message: &Message<String>,
        connection: &mut PgConnection,
    ) -> Result<(), HandlerError> {
        let seen = format!(
            "mended {} {}",
            message.body,
            message.attribute_text("ref").unwrap()
        );
        Ok(insert(connection, &seen).await?)
    }
    let service = shop.inbox().build().unwrap().text_handler(mended);
    finish(&service, json!({ "lambdaInbox": "parked" })).await;
}

fn listed(id: &str, status: &str) -> Value {
    json!({
        "now": TEXT, "has_more": false,
        "counts": [{ "consumer": "shop", "status": status, "count": ANY, "oldest_at": TEXT }],
        "records": [{
            "id": TEXT, "consumer": "shop", "status": status, "source": "kafka:orders", "message_id": id, "key": id,
            "group_id": "b", "reason": TEXT, "failures": 1, "first_failed_at": TEXT, "last_failed_at": TEXT,
        }],
    })
}

fn with_body() -> Value {
    json!({ "records": [{ "record": { "data": "cG9pc29u", "headers": { "ref": "ci0y" } } }] })
}

#[tokio::test]
async fn inboxctl_shows_a_parked_record_and_has_it_run_again() {
    let shop = Shop::open().await;
    let id = park(&shop).await;
    let list = shop.inboxctl("parked list --consumer shop --limit 5").await;
    assert_has(&list, listed(&id, "parked"));
    let row = list["records"][0]["id"].as_str().unwrap();
    assert_has(
        &shop
            .inboxctl(&format!("parked show {row} --consumer shop --show-body"))
            .await,
        with_body(),
    );
    assert!(shop.inboxctl(&format!("parked show {id}")).await["records"][0]["record"].is_null());
    assert_has(
        &shop.inboxctl("status").await["parked"],
        json!([{ "consumer": "shop", "status": "parked" }]),
    );
    assert_has(
        &shop.inboxctl(&format!("explain {id}")).await["parked"],
        json!([{ "id": row }]),
    );

    assert_has(
        &shop.inboxctl(&format!("parked retry {id} --dry-run")).await,
        json!({ "named": 1, "changed": 0 }),
    );
    run_due_records(&shop).await;
    assert_eq!(shop.bookings().await, ["tea"]);
    assert_has(
        &shop
            .inboxctl("parked retry --consumer shop --all --older-than-keys")
            .await,
        json!({ "changed": 1 }),
    );
    assert_has(&shop.inboxctl("parked list").await, listed(&id, "due"));
    for _ in 0..2 {
        run_due_records(&shop).await;
    }
    assert_eq!(shop.bookings().await, ["mended poison r-2", "tea"]);
    assert_eq!(shop.inboxctl("parked list").await["records"], json!([]));
}

#[tokio::test]
async fn inboxctl_drops_a_record_only_after_a_yes() {
    let shop = Shop::open().await;
    let id = park(&shop).await;
    for refused in [
        format!("parked drop {id}"),
        "parked drop unknown --yes".into(),
    ] {
        let output = shop.command("inboxctl", &refused).output().await.unwrap();
        assert_eq!(output.status.code(), Some(3), "{output:?}");
    }
    assert_has(
        &shop.inboxctl(&format!("parked drop {id} --yes")).await,
        json!({ "changed": 1 }),
    );
    assert_eq!(shop.inboxctl("parked list").await["records"], json!([]));
}

#[tokio::test]
async fn the_operate_function_takes_the_same_commands() {
    let shop = Shop::open().await;
    let id = park(&shop).await;
    let list = shop
        .operate(
            "parked",
            json!({ "list": { "consumer": "shop", "limit": 5 } }),
        )
        .await;
    assert_has(&list, listed(&id, "parked"));
    let answer: ParkedAnswer = serde_json::from_value(list).unwrap();
    let show = json!({ "show": { "id": id, "consumer": "shop", "show_body": true } });
    assert_has(&shop.operate("parked", show).await, with_body());
    assert_has(
        &shop
            .operate("parked", json!({ "glance": { "id": id } }))
            .await,
        listed(&id, "parked"),
    );

    let mut choice = Choice::default();
    (choice.ids, choice.seen_at) = (vec![answer.records[0].id.clone()], Some(answer.now));
    let retry = json!(ParkedCommand::Retry(choice));
    assert_has(
        &shop.operate("parked", retry).await,
        json!({ "named": 1, "changed": 1 }),
    );
    let drop = json!({ "drop": { "consumer": "shop", "all": true, "older_than_keys": false, "dry_run": false } });
    assert_has(&shop.operate("parked", drop).await, json!({ "changed": 1 }));
}

#[tokio::test]
async fn a_record_that_goes_on_failing_is_parked_after_its_time() {
    let (shop, bad) = (Shop::open().await, Item::new(1, "fail").key("b"));
    let patient = booking(shop.inbox().park_after(DAY));
    for round in 0..4 {
        let ended = invoke(&patient, beside_a_good_one(&bad, round)).await;
        assert!(matches!(ended, Invocation::FunctionError(_)), "{ended:?}");
    }
    assert_has(
        &shop.inboxctl("parked list").await,
        json!({ "records": [{ "status": "failing" }] }),
    );

    let mut function = shop.function(OWN, "LAMBDA_INBOX_PARK_AFTER_S=0").await;
    let mut round = 4;
    while !matches!(
        function.invoke(&beside_a_good_one(&bad, round)).await,
        Invocation::Response(_)
    ) {
        round += 1;
        assert!(round < 30, "{:#?}", shop.log.all());
    }
    assert_has(
        &shop.inboxctl("parked list").await,
        json!({ "records": [{ "status": "parked" }] }),
    );

    let name = "lambda_inbox.inbox.parked";
    assert_eq!(lambda_inbox::metrics::PARKED, name);
    let line = tokio::time::timeout(MINUTE, shop.log.line_with(&format!("\"{name}\""))).await;
    let definition = json!({ "Namespace": "lambda-inbox", "Dimensions": [["function_name"]], "Metrics": [{ "Name": name }] });
    assert_has(
        &serde_json::from_str(&line.unwrap()).unwrap(),
        json!({ name: 1, "function_name": "till", "_aws": { "CloudWatchMetrics": [definition] } }),
    );
}
