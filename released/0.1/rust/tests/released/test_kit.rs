//! The test kit's servers, proxy and runtime.

use crate::shop::{MINUTE, OWN, SECOND, Shop, insert, record};
use lambda_inbox::sqlx::{self, ConnectOptions, Connection};
use lambda_inbox::{Connector, Inbox, Outcome};
use lambda_inbox_testkit::consumer::{Consumer, Invocation};
use lambda_inbox_testkit::event::event;
use lambda_inbox_testkit::postgres::{Cluster, PgBouncer, TestDatabase, is_left_out};
use lambda_inbox_testkit::proxy::Proxy;
use lambda_inbox_testkit::runtime::Sink;

#[tokio::test]
async fn a_database_has_roles_and_shows_its_transactions() {
    let first = TestDatabase::create().await.unwrap();
    let database = TestDatabase::create_on(&first.admin_options())
        .await
        .unwrap();
    let role = database
        .create_role(&[("lock_timeout", "7s")])
        .await
        .unwrap();
    let timeout: String = sqlx::query_scalar("SHOW lock_timeout")
        .fetch_one(&mut role.connect().await.unwrap())
        .await
        .unwrap();
    assert_eq!(timeout, "7s");

    let mut connection = database.connect().await.unwrap();
    sqlx::query("BEGIN").execute(&mut connection).await.unwrap();
    assert!(
        database
            .open_transactions()
            .await
            .unwrap()
            .iter()
            .any(|it| it.query == "BEGIN")
    );
    assert!(database.terminate_backends().await.unwrap() >= 1);
    assert!(connection.ping().await.is_err());
    database.drop_now().await.unwrap();
}

#[tokio::test]
async fn a_cluster_has_a_standby() {
    if is_left_out("pg_basebackup") {
        return;
    }
    let cluster = Cluster::start().await.unwrap();
    assert!(cluster.folder().is_dir());
    let standby = cluster.standby().await.unwrap();
    let mut connection = standby.options().connect().await.unwrap();
    let is_standby: bool = sqlx::query_scalar("SELECT pg_is_in_recovery()")
        .fetch_one(&mut connection)
        .await
        .unwrap();
    assert!(is_standby);
    standby.stop();
}

#[tokio::test]
async fn a_consumer_runs_behind_pgbouncer() {
    if is_left_out("pgbouncer") {
        return;
    }
    let shop = Shop::open().await;
    let pooler = PgBouncer::start(&shop.database, 2).await.unwrap();
    let inbox = shop.watch(Inbox::builder(
        "shop",
        Connector::from(pooler.options()).pooled(),
    ));
    assert_eq!(
        shop.outcome(inbox, record("m-1", "tea")).await,
        Outcome::Processed
    );
    let pooler = PgBouncer::start_unnoticed(&shop.database, 2).await.unwrap();
    sqlx::PgConnection::connect(&pooler.url()).await.unwrap();
}

#[tokio::test]
async fn the_proxy_counts_holds_and_cuts() {
    let shop = Shop::open().await;
    let options = shop.database.options();
    let proxy = Proxy::start(options.get_host(), options.get_port())
        .await
        .unwrap();
    assert!(proxy.addr().ip().is_loopback());
    let connect = async || proxy.options(&options).connect().await.unwrap();
    let mut connection = connect().await;
    proxy.set_delay(SECOND / 1000);
    proxy.reset_round_trips();
    connection.ping().await.unwrap();
    assert_eq!((proxy.connections(), proxy.round_trips()), (1, 1));

    let hold = proxy.hold_before(b"held");
    let (inserted, ()) = tokio::join!(insert(&mut connection, "held"), async {
        hold.held().await;
        assert!(shop.bookings().await.is_empty());
        hold.release();
    });
    inserted.unwrap();
    proxy.cut();
    assert!(connection.ping().await.is_err());

    let cut = proxy.cut_before(b"never sent");
    assert!(insert(&mut connect().await, "never sent").await.is_err());
    let lost = proxy.lose_reply_to(b"unanswered");
    assert!(insert(&mut connect().await, "unanswered").await.is_err());
    lost.wait().await;
    assert!(cut.fired());
    assert_eq!(shop.bookings().await, ["held", "unanswered"]);

    let mut connection = connect().await;
    proxy.black_hole(true);
    assert!(
        tokio::time::timeout(SECOND / 20, connection.ping())
            .await
            .is_err()
    );
}

#[tokio::test]
async fn the_runtime_starts_a_killed_function_again() {
    let shop = Shop::open().await;
    let mut function = shop
        .runtime(OWN, "")
        .stderr(Sink::Null)
        .start()
        .await
        .unwrap();
    let record = record("m-1", "tea");
    assert_eq!(record.id(), "m-1");
    let event = event([record]);
    assert!(function.pid().is_some() && function.killer().kill());
    // This one may still meet the dying process.
    function.invoke_within(&event, MINUTE).await;
    assert_eq!(
        Consumer::invoke(&mut function, event, MINUTE).await,
        Invocation::success()
    );
    assert_eq!(function.starts(), 2);
    assert_eq!(shop.bookings().await, ["tea"]);
}
