//! A row can be visible on the primary while its synchronous standby lacks it. Nothing is acknowledged because of such a row.

use crate::streams::parking::{items, sql};
use crate::support::handler_kinds::KINDS;
use crate::support::{MINUTE, World, ask, invoke};
use futures_util::future::{LocalBoxFuture, join_all};
use futures_util::stream::FuturesUnordered;
use futures_util::{FutureExt, StreamExt};
use lambda_inbox::sqlx::{Connection, PgConnection};
use lambda_inbox::tables::{Layout, Schema, create_time_ordered};
use lambda_inbox::{Connector, InboxService};
use lambda_inbox_store::{Consumer, find_processed};
use lambda_inbox_testkit::event::{Record, event};
use lambda_inbox_testkit::postgres::{Cluster, TestDatabase, is_left_out};
use lambda_inbox_testkit::source::Source;
use serde_json::Value;
use std::time::{Duration, SystemTime};
use tokio::time::sleep;

pub(crate) const WAITING: &str =
    "SELECT count(*) FROM pg_stat_activity WHERE wait_event = 'SyncRep'";

/// Each of these ends with its name.
type Askers<'a> = FuturesUnordered<LocalBoxFuture<'a, String>>;

/// A primary whose own default is not to wait. So the tests can change it while it has no standby.
pub(crate) async fn primary() -> Option<(Cluster, World)> {
    if is_left_out("pg_basebackup") {
        return None;
    }
    let cluster = Cluster::builder().setting("synchronous_commit", "local");
    let cluster = cluster.start().await.unwrap();
    let world = World::on(TestDatabase::create_on(&cluster.options()).await.unwrap()).await;
    Some((cluster, world))
}

pub(crate) async fn require_a_standby(world: &World) {
    sql(
        world,
        "ALTER SYSTEM SET synchronous_standby_names = 'walreceiver'",
    )
    .await;
    sql(world, "SELECT pg_reload_conf()").await;
    until(
        world,
        "SELECT count(*) WHERE current_setting('synchronous_standby_names') <> ''",
        1,
    )
    .await;
    // The setting counts once the checkpointer has read it, which it does before a checkpoint.
    sql(world, "CHECKPOINT").await;
}

pub(crate) async fn until(world: &World, count: &'static str, least: usize) {
    while world.count(count).await < i64::try_from(least).unwrap() {
        sleep(Duration::from_millis(20)).await;
    }
}

/// All must wait until a standby has started, and then end. Returns how many effects the standby has once it has taken over.
async fn all_wait_for_a_standby(
    cluster: &Cluster,
    world: &World,
    mut askers: Askers<'_>,
) -> String {
    let all = askers.len();
    tokio::select! {
        name = askers.next() => panic!("{name:?} has not waited"),
        () = until(world, WAITING, all) => {}
    }
    let (standby, _) = tokio::join!(cluster.standby(), askers.count());
    let standby = standby.unwrap();
    let options = standby.options().database(world.database.name());
    let mut connection = PgConnection::connect_with(&options).await.unwrap();
    let on_a_reader = "SELECT lambda_inbox.has_committed('payments', 'm')::text";
    assert_eq!(ask(&mut connection, on_a_reader).await.unwrap(), "true");
    ask(&mut connection, "SELECT pg_promote()").await.unwrap();
    ask(&mut connection, "SELECT count(*)::text FROM effect")
        .await
        .unwrap()
}

fn batch(ids: &[impl AsRef<str>]) -> Value {
    event(ids.iter().map(|id| {
        Record::new("1")
            .message_id(id.as_ref())
            .sent_at(SystemTime::now())
    }))
}

fn acknowledges(
    name: String,
    service: InboxService,
    event: Value,
) -> LocalBoxFuture<'static, String> {
    Box::pin(async move {
        assert_eq!(invoke(&service, MINUTE, event).await, Ok(vec![]), "{name}");
        name
    })
}

#[tokio::test]
async fn a_commit_that_waits_is_never_cancelled_and_ending_its_session_acknowledges_nothing() {
    let Some((cluster, world)) = primary().await else {
        return;
    };
    let services = KINDS.map(|(kind, serve)| (kind, serve(world.inbox())));
    for (_, service) in &services {
        assert_eq!(invoke(service, MINUTE, batch(&["m"])).await, Ok(vec![]));
    }
    require_a_standby(&world).await;
    let time = Duration::from_secs(5);
    let answers = join_all(
        services
            .iter()
            .map(|(kind, service)| invoke(service, time, batch(&[kind]))),
    )
    .await;
    assert!(!answers.contains(&Ok(vec![])), "{answers:?}");
    // By now each timeout of their transactions has passed.
    sleep(Duration::from_secs(1)).await;
    assert_eq!((world.count(WAITING).await, world.effects().await), (3, 1));

    world.database.terminate_backends().await.unwrap();
    until(&world, "SELECT count(*) FROM effect", 4).await;
    let again = services.map(|(kind, service)| acknowledges(kind.into(), service, batch(&[kind])));
    assert_eq!(
        all_wait_for_a_standby(&cluster, &world, Askers::from_iter(again)).await,
        "4"
    );
}

#[tokio::test]
async fn duplicates_and_parked_records_wait_for_the_standby_with_every_kind_of_handler() {
    let Some((cluster, world)) = primary().await else {
        return;
    };
    create_time_ordered(&mut world.admin().await, &Schema::default())
        .await
        .unwrap();
    sql(
        &world,
        "ALTER TABLE effect ADD CHECK (message_id NOT LIKE 'bad%')",
    )
    .await;
    let inbox = |setup| match setup {
        "time-ordered" => world.inbox().layout(Layout::TimeOrdered),
        "one flush" => world.inbox().one_flush(true),
        "pooled" => world.inbox_on(Connector::from(world.database.options()).pooled()),
        _ => world.inbox(),
    };
    let mut cases = vec![("parked", Source::Kinesis.event(&items("no-json!")))];
    for setup in ["keyed", "time-ordered", "one flush", "pooled"] {
        cases.extend([(setup, batch(&["m"])), (setup, batch(&["m-1", "m-2"]))]);
    }
    let askers = Askers::new();
    for (kind, serve) in KINDS {
        for (setup, event) in &cases {
            let deliver = || {
                acknowledges(
                    format!("{kind}, {setup}"),
                    serve(inbox(*setup)),
                    event.clone(),
                )
            };
            deliver().await;
            askers.push(deliver());
        }
        // The set that finds the duplicate does not commit.
        let (service, bad) = (serve(world.inbox()), format!("bad {kind}"));
        askers.push(Box::pin(async move {
            assert_eq!(
                invoke(&service, MINUTE, batch(&["m", &bad])).await,
                Ok(vec![bad.clone()])
            );
            bad
        }));
    }
    require_a_standby(&world).await;
    assert_eq!(all_wait_for_a_standby(&cluster, &world, askers).await, "6");
}

#[tokio::test]
async fn the_sql_functions_and_the_redrive_wait_only_if_they_find_a_key_and_there_are_standbys() {
    let Some((cluster, world)) = primary().await else {
        return;
    };
    let mut admin = world.admin().await;
    let claim = |id| {
        format!(
            "BEGIN; SELECT lambda_inbox.claim('payments', '{id}'); INSERT INTO effect VALUES ('{id}')"
        )
    };
    let questions = |id| {
        [
            format!("SELECT lambda_inbox.has_committed('payments', '{id}')"),
            format!("SELECT lambda_inbox.look_up('payments', '{id}', 'sqs', NULL)"),
            format!(r#"SELECT lambda_inbox.look_up_set('payments', '[["{id}", "sqs", "00"]]')"#),
        ]
    };
    let writes = |id| {
        format!(
            "{}; SELECT (pg_current_xact_id_if_assigned() IS NOT NULL)::text",
            questions(id).join("; ")
        )
    };
    sql(&world, &format!("{}; COMMIT", claim("m"))).await;
    assert_eq!(ask(&mut admin, &writes("m")).await.unwrap(), "false");
    require_a_standby(&world).await;
    assert_eq!(ask(&mut admin, &writes("new")).await.unwrap(), "false");

    // Without autocommit, a connection asks and claims in one transaction. It must not find its own key, even without the trigger.
    sql(
        &world,
        "ALTER TABLE lambda_inbox.inbox DISABLE TRIGGER inbox_commit",
    )
    .await;
    assert_eq!(
        ask(&mut admin, &format!("BEGIN; {}", writes("m")))
            .await
            .unwrap(),
        "true"
    );
    ask(&mut admin, &claim("own")).await.unwrap();
    let refusal = ask(&mut admin, &writes("own")).await.unwrap_err();
    assert!(refusal.starts_with("25001"), "{refusal}");

    let (askers, world) = (Askers::new(), &world);
    for question in questions("m") {
        for text in [
            format!("BEGIN READ ONLY; {question}; {question}; COMMIT"),
            question,
        ] {
            askers.push(Box::pin(async move {
                ask(&mut world.admin().await, &text).await.unwrap();
                text
            }));
        }
    }
    let redrive = async {
        let (mut admin, consumer) = (world.admin().await, Consumer::new("payments").unwrap());
        let found = find_processed(&mut admin, &Schema::default(), &consumer, &["m"]).await;
        assert!(found.unwrap().contains_key("m"));
        "the redrive".to_owned()
    };
    askers.push(redrive.boxed_local());
    assert_eq!(all_wait_for_a_standby(&cluster, world, askers).await, "1");
}
