//! The functions migrate and prune: their settings, input and answers, also on the command line.

use crate::json::{ANY, NUMBER, TEXT, assert_has};
use crate::shop::{DAY, OWN, Shop, record};
use lambda_inbox::{Consumer, sqlx};
use lambda_inbox_functions::{FunctionSettings, check};
use lambda_inbox_testkit::consumer::Invocation;
use serde_json::json;
use wiremock::{Mock, ResponseTemplate, matchers::method};

#[tokio::test]
async fn migrate_makes_tables_and_grants_rights() {
    let shop = Shop::open().await;
    let roles = [
        shop.database.create_role(&[]).await.unwrap(),
        shop.database.create_role(&[]).await.unwrap(),
    ];
    let [consumer, prune] = roles.each_ref().map(|it| it.get_username());
    let variables = format!(
        "LAMBDA_INBOX_SCHEMA=branch LAMBDA_INBOX_CONSUMER_ROLES={consumer} LAMBDA_INBOX_CONSUMER_POOLED=30s LAMBDA_INBOX_PRUNE_ROLE={prune}"
    );
    let answer = shop
        .invoke(
            "lambda-inbox-migrate",
            &variables,
            json!({ "layout": "time-ordered" }),
        )
        .await;
    assert_has(
        &answer,
        json!({
            "schema": "branch", "before": 0, "after": NUMBER, "layout": "time-ordered",
            "partitions_created": [TEXT], "roles": [consumer, prune],
        }),
    );

    let again = json!({ "schema": "lambda_inbox", "before": answer["after"], "after": answer["after"], "layout": "keyed" });
    assert_has(&shop.inboxctl("migrate --yes").await, again.clone());
    for program in ["PROGRAM=migrate", "PROGRAM=own-tables"] {
        assert_has(&shop.invoke(OWN, program, json!({})).await, again.clone());
    }
    assert_eq!(shop.bookings().await, ["migrated"]);
}

#[tokio::test]
async fn migrate_answers_cloud_formation() {
    let shop = Shop::open().await;
    Mock::given(method("PUT"))
        .respond_with(ResponseTemplate::new(200))
        .mount(&shop.server)
        .await;
    let data = json!({ "Schema": "lambda_inbox", "VersionBefore": TEXT, "VersionAfter": TEXT, "Layout": "time-ordered" });
    for (request, data) in [("Create", &data), ("Update", &data), ("Delete", &json!({}))] {
        let event = json!({
            "RequestType": request, "ResponseURL": shop.server.uri(), "StackId": "s", "RequestId": request,
            "LogicalResourceId": "Tables", "ResourceProperties": { "Layout": "time-ordered" },
        });
        shop.invoke("lambda-inbox-migrate", "", event).await;
        let told = shop
            .server
            .received_requests()
            .await
            .unwrap()
            .pop()
            .unwrap();
        assert_has(
            &told.body_json().unwrap(),
            json!({
                "Status": "SUCCESS", "StackId": "s", "RequestId": request, "LogicalResourceId": "Tables",
                "PhysicalResourceId": "lambda-inbox-tables", "Data": data,
            }),
        );
    }
}

#[tokio::test]
async fn prune_deletes_old_keys() {
    let shop = Shop::open().await;
    shop.inboxctl("migrate --time-ordered --yes").await;
    shop.report(shop.inbox(), record("old", "tea")).await;
    let mut connection = shop.database.connect().await.unwrap();
    sqlx::query("UPDATE lambda_inbox.inbox SET processed_at = now() - interval '40 days'")
        .execute(&mut connection)
        .await
        .unwrap();
    shop.report(shop.inbox(), record("new", "tea")).await;

    let table = json!({ "rows": 0, "oldest_seconds": ANY });
    let report = |dry_run: bool, rows: u8| {
        json!({
            "finished": true, "dry_run": dry_run, "rows": rows, "batches": NUMBER, "seconds": NUMBER,
            "oldest_seconds": NUMBER, "rows_left": NUMBER, "oldest_transaction_seconds": ANY,
            "consumers": [{ "consumer": "shop", "kept_seconds": NUMBER, "rows": rows, "oldest_seconds": NUMBER }],
            "time_ordered": { "rows": 0, "oldest_seconds": ANY, "created": [], "dropped": [], "kept": [], "in_use": [] },
            "failures": table, "outbox": table,
        })
    };
    let input = json!({
        "retention": "20d", "retentions": { "shop": "50d" }, "failure_retention": "36h",
        "batch_rows": 10, "dry_run": true, "force": false,
    });
    assert_has(
        &shop.invoke(OWN, "PROGRAM=prune", input).await,
        report(true, 0),
    );
    assert_has(
        &shop.inboxctl("prune --retention 20d --dry-run").await,
        report(true, 1),
    );
    let too_short = shop
        .function("lambda-inbox-prune", "")
        .await
        .invoke(&json!({ "retention": "1h" }))
        .await;
    assert!(matches!(too_short, Invocation::FunctionError(_)));
    let schedule =
        json!({ "source": "aws.events", "detail-type": "Scheduled Event", "detail": {} });
    assert_has(
        &shop.invoke("lambda-inbox-prune", "", schedule).await,
        report(false, 1),
    );
    assert_has(
        &shop.inboxctl("prune --retention 1h --force --yes").await,
        report(false, 0),
    );
}

#[test]
fn each_variable_is_read() {
    let variables = [
        ("LAMBDA_INBOX_RETENTION", "20d"),
        ("LAMBDA_INBOX_RETENTION_PER_CONSUMER", "shop=35d,stock=21d"),
        ("LAMBDA_INBOX_FAILURE_RETENTION", "48h"),
        ("LAMBDA_INBOX_OUTBOX_RETENTION", "3d"),
        ("LAMBDA_INBOX_PRUNE_BATCH_ROWS", "100"),
        ("LAMBDA_INBOX_PRUNE_FORCE", "on"),
        (
            "LAMBDA_INBOX_QUEUES",
            "shop=arn:aws:sqs:eu-central-1:111122223333:orders",
        ),
        ("LAMBDA_INBOX_QUEUE_RETENTION", "4d,stock=1d"),
        ("LAMBDA_INBOX_DEAD_LETTERS", "come-back"),
        ("LAMBDA_INBOX_CONSUMER_POOLED", "off"),
    ];
    for (wrong, _) in variables {
        assert!(
            FunctionSettings::read(|name| (name == wrong).then(|| "?".into())).is_err(),
            "{wrong}"
        );
    }
    assert!(
        FunctionSettings::read(|name| (name == "LAMBDA_INBOX_DEAD_LETTERS").then(|| "stay".into()))
            .is_ok()
    );
    let settings = FunctionSettings::read(|name| {
        variables
            .iter()
            .find(|it| it.0 == name)
            .map(|it| it.1.into())
    })
    .unwrap();
    let (kept, shop) = (settings.retention(), Consumer::new("shop").unwrap());
    assert_eq!(
        [
            kept.of_others(),
            kept.of(&shop),
            kept.of_failures(),
            kept.of_outbox()
        ],
        [20, 35, 2, 3].map(|days| DAY * days)
    );
    assert!(settings.is_forced());

    let lifetime = |days| settings.lifetime("returns", true, DAY * days, DAY * days);
    assert!(lifetime(4).total() >= DAY * 8);
    assert!(check(kept, &[lifetime(4)]).is_ok());
    assert!(
        check(kept, &[lifetime(14)])
            .unwrap_err()
            .setting()
            .contains("LAMBDA_INBOX_RETENTION")
    );
}
