//! The settings and hooks of the builder.

use crate::shop::{DAY, MINUTE, SECOND, Shop, booking, deliver, record};
use lambda_inbox::sqlx;
use lambda_inbox::tables::{Layout, Schema, create_time_ordered, migrate};
use lambda_inbox::{
    BuildError, Clock, Connector, Consumer, Inbox, MismatchPolicy, OutagePolicy, Outcome,
    S3TestEvents,
};
use lambda_inbox_testkit::consumer::Invocation;
use lambda_inbox_testkit::proxy::Proxy;
use serde_json::json;
use std::time::{Duration, SystemTime};
use tokio::time::Instant;

#[tokio::test]
async fn the_hook_is_told_each_outcome_as_the_settings_decide() {
    let shop = Shop::open().await;
    let report = shop.report(shop.inbox(), record("m-1", "fail")).await;
    assert_eq!(report.consumer, Consumer::new("shop").unwrap());
    assert_eq!(
        (
            report.consumer.as_str(),
            report.position,
            report.message_id.as_deref(),
            report.outcome
        ),
        ("shop", 0, Some("m-1"), Outcome::Failed)
    );
    assert!(report.reason.unwrap().contains("not now"));

    struct Tomorrow;
    impl Clock for Tomorrow {
        fn now(&self) -> SystemTime {
            SystemTime::now() + DAY
        }
    }
    let s3 = |id| {
        record(
            id,
            json!({ "Service": "Amazon S3", "Event": "s3:TestEvent" }),
        )
    };
    let at = |id, time: u8| record(id, json!({ "item": "tea", "at": time }));
    let inbox = || shop.inbox();
    for (inbox, record, outcome) in [
        (inbox(), record("m-1", "poison"), Outcome::Poison),
        (inbox(), at("m-1", 1), Outcome::Processed),
        (inbox(), at("m-1", 2), Outcome::Mismatch),
        (
            inbox().may_differ(["/at"]),
            at("m-2", 1),
            Outcome::Processed,
        ),
        (
            inbox().may_differ(["/at"]),
            at("m-2", 2),
            Outcome::Duplicate,
        ),
        (inbox(), s3("m-3"), Outcome::Ignored),
        (
            inbox().s3_test_events(S3TestEvents::Handle),
            s3("m-4"),
            Outcome::Processed,
        ),
        (inbox().clock(Tomorrow), at("m-5", 1), Outcome::NotStarted),
    ] {
        assert_eq!(shop.outcome(inbox, record).await, outcome);
    }
    assert_eq!(
        deliver(&booking(inbox()), [at("m-1", 2)]).await,
        Invocation::failures(["m-1"])
    );
    let skips = booking(inbox().mismatch_policy(MismatchPolicy::Skip));
    assert_eq!(deliver(&skips, [at("m-1", 2)]).await, Invocation::success());

    let mut other = shop.database.connect().await.unwrap();
    for sql in ["BEGIN", "SELECT lambda_inbox.claim('shop', 'm-6')"] {
        sqlx::query(sql).execute(&mut other).await.unwrap();
    }
    assert_eq!(
        shop.outcome(inbox().claim_wait(SECOND / 50), at("m-6", 1))
            .await,
        Outcome::Busy
    );
}

#[test]
fn outcomes_keep_their_names() {
    use Outcome::*;
    for outcome in [
        Processed, Ignored, Duplicate, Mismatch, Busy, NotStarted, Failed, Poison, Unknown,
    ] {
        let (name, is_committed) = match outcome {
            Processed => ("processed", true),
            Ignored => ("ignored", true),
            Duplicate => ("duplicate", true),
            Mismatch => ("mismatch", false),
            Busy => ("busy", false),
            NotStarted => ("not_started", false),
            Failed => ("failed", false),
            Poison => ("poison", false),
            Unknown => ("unknown", false),
        };
        assert_eq!(
            (outcome.as_str(), outcome.is_committed()),
            (name, is_committed)
        );
        assert_eq!(outcome.to_string(), name);
    }
}

#[tokio::test]
async fn each_schema_and_layout_keeps_keys() {
    let shop = Shop::open().await;
    let schema = Schema::new("branch").unwrap();
    assert_eq!(schema, "branch".parse().unwrap());
    assert_eq!(
        [Schema::DEFAULT, Schema::default().name()],
        ["lambda_inbox"; 2]
    );
    let mut connection = shop.database.connect().await.unwrap();
    migrate(&mut connection, &schema).await.unwrap();
    let made = create_time_ordered(&mut connection, &schema).await.unwrap();
    assert!(made.created && !made.partitions.is_empty());
    for (layout, name) in [
        (Layout::Keyed, "keyed"),
        (Layout::TimeOrdered, "time-ordered"),
    ] {
        assert_eq!((Layout::named(name), layout.name()), (Some(layout), name));
        let record = record(name, "tea");
        assert_eq!(
            shop.outcome(shop.inbox(), record.clone()).await,
            Outcome::Processed
        );
        for outcome in [Outcome::Processed, Outcome::Duplicate] {
            let inbox = shop
                .inbox()
                .schema(schema.clone())
                .layout(layout)
                .connections(1)
                .settle_margin(SECOND)
                .reserve(SECOND * 2)
                .time_limit(MINUTE)
                .send_outbox(false);
            assert_eq!(shop.outcome(inbox, record.clone()).await, outcome);
        }
    }
    assert!(
        shop.inbox()
            .retry_pause_max(MINUTE)
            .send_outbox(true)
            .build()
            .is_ok()
    );
    assert!(matches!(
        shop.inbox().connections(0).build(),
        Err(BuildError::NoConnections)
    ));
    assert!(matches!(
        shop.inbox().time_limit(Duration::ZERO).build(),
        Err(BuildError::NoTimeLimit)
    ));
    assert!(matches!(
        shop.inbox().settle_margin(MINUTE).reserve(SECOND).build(),
        Err(BuildError::Margins { .. })
    ));
}

#[tokio::test]
async fn an_outage_fails_the_invocation_or_each_record() {
    let shop = Shop::open().await;
    let options = shop.database.options();
    let proxy = Proxy::start(options.get_host(), options.get_port())
        .await
        .unwrap();
    proxy.refuse(true);
    let inbox = || Inbox::builder("shop", proxy.options(&options));
    assert!(matches!(
        deliver(&booking(inbox()), [record("m-1", "tea")]).await,
        Invocation::FunctionError(_)
    ));
    let each = booking(inbox().outage_policy(OutagePolicy::ReportEach));
    assert_eq!(
        deliver(&each, [record("m-1", "tea")]).await,
        Invocation::failures(["m-1"])
    );
}

#[tokio::test]
async fn a_connector_opens_connections() {
    let shop = Shop::open().await;
    let connector = || Connector::from(shop.database.options());
    assert!(connector().pooled().is_pooled() && !connector().is_pooled());
    let pooled = shop.watch(Inbox::builder("shop", connector().pooled()));
    assert_eq!(
        shop.outcome(pooled, record("m-1", "tea")).await,
        Outcome::Processed
    );

    let reader = connector().read_only();
    reader.forget();
    let _: Option<&str> = reader.weak_tls();
    let mut connection = reader.connect(Instant::now() + MINUTE).await.unwrap();
    assert!(
        sqlx::query("DELETE FROM booking")
            .execute(&mut connection)
            .await
            .is_err()
    );

    let wrong = Connector::from(shop.database.options().database("not_there"));
    let error = wrong.connect(Instant::now() + MINUTE).await.unwrap_err();
    assert_eq!(error.sqlstate().as_deref(), Some("3D000"));
    let _: bool = error.needs_a_fix();
}
