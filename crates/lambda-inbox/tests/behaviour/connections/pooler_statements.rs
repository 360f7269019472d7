//! Behind the real PgBouncer, a handler's own statement runs, whatever the handler and the settings say.

use crate::observability::telemetry::Lines;
use crate::support::handler_kinds::KINDS;
use crate::support::{MINUTE, World, ask, invoke, many, one};
use lambda_inbox::sqlx::postgres::PgTypeInfo;
use lambda_inbox::sqlx::{
    self, AssertSqlSafe, Column, Connection, Executor, PgConnection, Row, SqlSafeStr,
};
use lambda_inbox::{Connector, InboxBuilder, InboxService, Message, handler_fn, nested};
use lambda_inbox_testkit::event::{Record, event};
use lambda_inbox_testkit::postgres::{PgBouncer, is_left_out};
use lambda_inbox_testkit::proxy::Proxy;
use std::sync::atomic::{AtomicU32, Ordering::Relaxed};
use std::sync::{Arc, Mutex};
use tokio::sync::Barrier;

const IGNORES: (&str, &str) = ("ignore_startup_parameters", "extra_float_digits, options");
const TRACKS: (&str, &str) = ("max_prepared_statements", "100");

async fn pgbouncer(world: &World, settings: &[(&str, &str)]) -> PgBouncer {
    let options = world.database.options();
    PgBouncer::start_with(&options, 2, settings).await.unwrap()
}

/// Writes `kind` with a statement of its own. A message whose id ends in 0 waits for the other consumer's.
fn consumer(inbox: InboxBuilder, kind: &'static str, meeting: Arc<Barrier>) -> InboxService {
    let handler = handler_fn(async move |message: &Message<String>, tx| {
        let sql = format!("INSERT INTO effect (message_id) VALUES ($1 || ' as {kind}')");
        let insert = sqlx::query(AssertSqlSafe(sql)).bind(&message.body);
        insert.execute(tx).await?;
        if message.body.ends_with('0') {
            meeting.wait().await;
        }
        Ok(())
    });
    inbox.build().unwrap().text_handler(handler)
}

/// Two consumers first work in two sessions at once. Then they take turns, and both get the session that was used last.
/// Returns the log.
async fn charge_and_refund(world: &World, connector: impl Fn() -> Connector) -> String {
    let lines = Lines::default();
    let subscriber = tracing_subscriber::fmt().json().with_writer(lines.clone());
    let _here = lambda_inbox_testkit::log::capture(subscriber.finish());
    let meeting = Arc::new(Barrier::new(2));
    let [charge, refund] = ["charge", "refund"]
        .map(|kind| consumer(world.inbox_on(connector()), kind, Arc::clone(&meeting)));
    for round in 0..4 {
        let [of_charge, of_refund] = ["charge", "refund"].map(|it| one(&format!("{it} {round}")));
        let charged = invoke(&charge, MINUTE, of_charge);
        let refunded = invoke(&refund, MINUTE, of_refund);
        let answers = match round {
            0 => tokio::join!(charged, refunded),
            _ => (charged.await, refunded.await),
        };
        assert_eq!(answers, (Ok(vec![]), Ok(vec![])), "round {round}");
    }
    let right = "SELECT count(*) FROM effect WHERE message_id ~ '^(\\w+) . as \\1$'";
    assert_eq!((world.count(right).await, world.effects().await), (8, 8));
    lines.text()
}

/// How often the log names the setting.
fn warnings(log: &str) -> usize {
    log.matches("LAMBDA_INBOX_DB_POOLED=on").count()
}

#[tokio::test]
async fn with_the_setting_each_consumer_runs_its_own_statement() {
    if is_left_out("pgbouncer") {
        return;
    }
    let world = World::new().await;
    let pooler = pgbouncer(&world, &[]).await;
    let log = charge_and_refund(&world, || Connector::from(pooler.options()).pooled()).await;
    assert_eq!(warnings(&log), 0, "{log}");
}

fn declared_as_session(pooler: &PgBouncer) -> Connector {
    let read = |name| match name {
        "DATABASE_URL" => Some(pooler.url()),
        "LAMBDA_INBOX_DB_POOLED" => Some("session".to_owned()),
        _ => None,
    };
    Connector::from_variables(read).unwrap()
}

#[tokio::test]
async fn every_kind_of_handler_commits_once_behind_a_pooler_in_session_mode() {
    if is_left_out("pgbouncer") {
        return;
    }
    let world = World::new().await;
    for (kind, serve) in KINDS {
        world.clear().await;
        let pooler = pgbouncer(&world, &[("pool_mode", "session")]).await;
        let service = serve(world.inbox_on(declared_as_session(&pooler)).connections(2));
        let batch = event((0..5).map(|n| Record::new(n.to_string())));
        for _ in 0..2 {
            let answer = world.deliver(&service, MINUTE, batch.clone()).await;
            assert_eq!(answer, Ok(vec![]), "{kind}");
        }
        assert_eq!(world.effects().await, 5, "{kind}");
    }
}

#[tokio::test]
async fn consumers_are_safe_if_session_is_declared_for_a_pooler_in_transaction_mode() {
    if is_left_out("pgbouncer") {
        return;
    }
    let world = World::new().await;
    let pooler = pgbouncer(&world, &[]).await;
    let log = charge_and_refund(&world, || declared_as_session(&pooler)).await;
    assert_eq!(warnings(&log), 0, "{log}");
}

#[tokio::test]
async fn without_the_setting_the_pooler_is_found_and_named_once_by_each_consumer() {
    if is_left_out("pgbouncer") {
        return;
    }
    for (settings, sign) in [(&[][..], "refuses options"), (&[IGNORES], "drops options")] {
        let world = World::new().await;
        let pooler = pgbouncer(&world, settings).await;
        let log = charge_and_refund(&world, || pooler.options().into()).await;
        assert_eq!((warnings(&log), log.matches(sign).count()), (2, 2), "{log}");
    }
}

#[tokio::test]
async fn a_pooler_that_passes_all_options_on_is_found_by_a_used_session() {
    if is_left_out("pgbouncer") {
        return;
    }
    let world = World::new().await;
    let name = world.database.name();
    let passes = format!("ALTER DATABASE \"{name}\" SET lambda_inbox.direct = on");
    ask(&mut world.admin().await, &passes).await.unwrap();
    let options = world.database.options();
    let pooler = PgBouncer::start_with(&options, 1, &[IGNORES]).await;
    let pooler = pooler.unwrap();
    for kind in ["charge", "refund"] {
        let inbox = world.inbox_on(pooler.options());
        let service = consumer(inbox, kind, Arc::new(Barrier::new(1)));
        assert_eq!(world.deliver(&service, MINUTE, one(kind)).await, Ok(vec![]));
    }
    let right = "SELECT count(*) FROM effect WHERE message_id ~ '^(\\w+) as \\1$'";
    assert_eq!(world.count(right).await, 2);
}

#[tokio::test]
async fn every_kind_of_handler_commits_its_first_batch_behind_an_undeclared_pooler() {
    if is_left_out("pgbouncer") {
        return;
    }
    let world = World::new().await;
    for (kind, serve) in KINDS {
        for settings in [&[][..], &[IGNORES]] {
            world.clear().await;
            let pooler = pgbouncer(&world, settings).await;
            let service = serve(world.inbox_on(pooler.options()).connections(2));
            let batch = event((0..6).map(|n| Record::new(n.to_string())));
            for _ in 0..2 {
                let answer = world.deliver(&service, MINUTE, batch.clone()).await;
                assert_eq!(answer, Ok(vec![]), "{kind} {settings:?}");
            }
            assert_eq!(world.effects().await, 6, "{kind} {settings:?}");
        }
    }
}

#[tokio::test]
async fn no_handler_runs_without_the_users_own_options() {
    if is_left_out("pgbouncer") {
        return;
    }
    for settings in [&[][..], &[IGNORES]] {
        let world = World::new().await;
        let pooler = pgbouncer(&world, settings).await;
        let inbox = world.inbox_on(pooler.options().options([("search_path", "tenant")]));
        let service = consumer(inbox, "charge", Arc::new(Barrier::new(1)));
        let error = invoke(&service, MINUTE, one("m-1")).await.unwrap_err();
        assert!(error.contains("options in DATABASE_URL"), "{error}");
        assert_eq!(world.effects().await, 0);
    }
}

#[tokio::test]
async fn a_pooler_that_is_wrongly_said_to_track_statements_is_found() {
    if is_left_out("pgbouncer") {
        return;
    }
    let world = World::new().await;
    let pooler = pgbouncer(&world, &[]).await;
    let connector = || Connector::from(pooler.options()).pooled_with_tracking();
    let log = charge_and_refund(&world, connector).await;
    assert_eq!(log.matches("does not track").count(), 2, "{log}");
}

/// `.ci/run pgbouncer` runs it, with a PgBouncer that is new enough.
#[tokio::test]
async fn a_tracking_pooler_works_with_each_setting_and_can_save_a_round_trip() {
    if is_left_out("pgbouncer 1.21") {
        return;
    }
    type Declare = fn(Connector) -> Connector;
    // The claim, the handler's query, and the commit.
    let ways: [(Declare, _, _); 3] = [
        (Connector::pooled_with_tracking, 0, 3),
        (Connector::pooled, 0, 4),
        (|connector| connector, 2, 4),
    ];
    for (declare, warned, round_trips) in ways {
        let world = World::new().await;
        let pooler = pgbouncer(&world, &[TRACKS]).await;
        let log = charge_and_refund(&world, || declare(pooler.options().into())).await;
        assert_eq!(warnings(&log), warned, "{log}");

        let options = pooler.options();
        let proxy = Proxy::start("127.0.0.1", options.get_port()).await.unwrap();
        let inbox = world.inbox_on(declare(proxy.options(&options).into()));
        let service = consumer(inbox, "fee", Arc::new(Barrier::new(1)));
        for id in ["first", "second"] {
            proxy.reset_round_trips();
            assert_eq!(invoke(&service, MINUTE, one(id)).await, Ok(vec![]));
        }
        assert_eq!(proxy.round_trips(), round_trips);
    }
}

/// Each message's body is a query. The handler notes the type of its result, and ignores errors if `is_lenient`.
fn reader(inbox: InboxBuilder, is_lenient: bool) -> (InboxService, Arc<Mutex<Vec<String>>>) {
    let seen = Arc::new(Mutex::new(Vec::new()));
    let noted = Arc::clone(&seen);
    let handler = handler_fn(async move |message: &Message<String>, tx| {
        let query = sqlx::query(AssertSqlSafe(message.body.clone()));
        let row = nested(tx, async |tx| query.fetch_one(tx).await).await;
        let name = row.as_ref().map(|row| row.column(0).type_info());
        let name = name.map_or("error".to_owned(), ToString::to_string);
        noted.lock().unwrap().push(name);
        if !is_lenient {
            row?;
        }
        Ok(())
    });
    (inbox.build().unwrap().text_handler(handler), seen)
}

#[tokio::test]
async fn the_users_enums_are_read_at_the_first_try() {
    if is_left_out("pgbouncer") {
        return;
    }
    let world = World::new().await;
    let types = "CREATE TYPE mood AS ENUM ('calm'); CREATE TYPE tier AS ENUM ('gold')";
    ask(&mut world.admin().await, types).await.unwrap();
    let pooler = pgbouncer(&world, &[]).await;
    let inbox = world.inbox_on(Connector::from(pooler.options()).pooled());
    let (service, seen) = reader(inbox, true);
    let types = ["mood", "mood[]", "tier", "tsvector"];
    let queries = types.map(|name| format!("SELECT NULL::{name}"));
    let batch = many(queries.iter().map(String::as_str));
    assert_eq!(world.deliver(&service, MINUTE, batch).await, Ok(vec![]));
    assert_eq!(*seen.lock().unwrap(), types);
}

#[tokio::test]
async fn any_other_type_is_read_in_the_same_invocation_even_if_the_handler_ignores_errors() {
    if is_left_out("pgbouncer") {
        return;
    }
    for is_lenient in [false, true] {
        let world = World::new().await;
        let pooler = pgbouncer(&world, &[]).await;
        let options = pooler.options();
        let proxy = Proxy::start("127.0.0.1", options.get_port()).await.unwrap();
        let inbox = world.inbox_on(Connector::from(proxy.options(&options)).pooled());
        let (service, seen) = reader(inbox, is_lenient);
        assert_eq!(invoke(&service, MINUTE, one("SELECT 1")).await, Ok(vec![]));
        let late = "CREATE TYPE late AS ENUM ('a')";
        ask(&mut world.admin().await, late).await.unwrap();
        let answer = invoke(&service, MINUTE, one("SELECT 'a'::late")).await;
        assert_eq!(answer, Ok(vec![]));
        assert_eq!(*seen.lock().unwrap(), ["INT4", "error", "late"]);
        assert_eq!(proxy.connections(), 1);
    }
}

#[tokio::test]
async fn a_handler_with_many_new_types_commits_at_its_first_delivery() {
    if is_left_out("pgbouncer") {
        return;
    }
    let world = World::new().await;
    let types = (0..8).map(|n| format!("CREATE TYPE billing.t{n} AS (n int);"));
    let types = format!("CREATE SCHEMA billing; {}", String::from_iter(types));
    ask(&mut world.admin().await, &types).await.unwrap();
    let pooler = pgbouncer(&world, &[]).await;
    let handler = handler_fn(async |_: &Message<String>, tx| {
        for n in 0..8 {
            let query = sqlx::query(AssertSqlSafe(format!("SELECT NULL::billing.t{n}")));
            let row = query.fetch_one(&mut *tx).await;
            row.map_err(lambda_inbox::HandlerError::permanent)?;
        }
        Ok(())
    });
    let inbox = world.inbox_on(Connector::from(pooler.options()).pooled());
    let service = inbox.build().unwrap().text_handler(handler);
    assert_eq!(invoke(&service, MINUTE, one("m-1")).await, Ok(vec![]));
}

#[tokio::test]
async fn a_types_name_means_what_the_handlers_search_path_says() {
    if is_left_out("pgbouncer") {
        return;
    }
    async fn handle(_: &Message<String>, tx: &mut PgConnection) -> sqlx::Result<()> {
        let path = sqlx::raw_sql("SET LOCAL search_path = tenant");
        path.execute(&mut *tx).await?;
        let sql = "INSERT INTO invoice VALUES ($1)".into_sql_str();
        tx.prepare_with(sql, &[PgTypeInfo::with_name("status")])
            .await?;
        let row = sqlx::query("SELECT NULL::tier").fetch_one(tx).await?;
        assert_eq!(row.column(0).type_info().to_string(), "tier");
        Ok(())
    }
    let world = World::new().await;
    let types = "CREATE TYPE status AS ENUM ('paid'); CREATE TYPE summary AS (status status); \
                 CREATE SCHEMA tenant; SET search_path = tenant; \
                 CREATE TYPE status AS ENUM ('paid'); CREATE TYPE tier AS ENUM ('gold'); CREATE TABLE invoice (status status)";
    ask(&mut world.admin().await, types).await.unwrap();
    let pooler = pgbouncer(&world, &[]).await;
    let inbox = world.inbox_on(Connector::from(pooler.options()).pooled());
    let service = inbox.build().unwrap().text_handler(handle);
    assert_eq!(invoke(&service, MINUTE, one("m-1")).await, Ok(vec![]));
}

#[tokio::test]
async fn a_direct_connection_keeps_its_prepared_statements() {
    let world = World::new().await;
    let cached = Arc::new(AtomicU32::new(0));
    let noted = Arc::clone(&cached);
    let handler = handler_fn(async move |_: &Message<String>, tx| {
        sqlx::query("SELECT 1").execute(&mut *tx).await?;
        noted.store(tx.cached_statements_size().try_into()?, Relaxed);
        Ok(())
    });
    let service = world.inbox().build().unwrap().text_handler(handler);
    assert_eq!(invoke(&service, MINUTE, one("m-1")).await, Ok(vec![]));
    assert_eq!(cached.load(Relaxed), 1);
}
