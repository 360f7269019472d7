//! Behind a pooler in transaction mode every transaction may meet another session: the real PgBouncer.

use crate::observability::telemetry::Lines;
use crate::support::handler_kinds::KINDS;
use crate::support::{MINUTE, World, invoke, many, meeting, one, swallow};
use lambda_inbox::sqlx::{self, PgConnection};
use lambda_inbox::{Connector, Handler, HandlerError, InboxBuilder, Message, Outcome};
use lambda_inbox_testkit::event::{Record, event};
use lambda_inbox_testkit::postgres::{PgBouncer, is_left_out};
use serde_json::{Value, json};
use std::time::Duration;

fn inbox(world: &World, pooler: &PgBouncer) -> InboxBuilder {
    world.inbox_on(Connector::from(pooler.options()).pooled())
}

fn batch(ids: impl IntoIterator<Item = u32>) -> Value {
    event(ids.into_iter().map(|n| {
        Record::new(json!(n).to_string())
            .message_id(format!("m-{n}"))
            .to_value()
    }))
}

async fn nothing(_: &Message<String>, _: &mut PgConnection) -> Result<(), HandlerError> {
    Ok(())
}

/// Fewer sessions than clients, so that sessions change hands all the time.
#[tokio::test]
async fn every_kind_of_handler_keeps_its_promise_behind_a_pooler() {
    if is_left_out("pgbouncer") {
        return;
    }
    let world = World::new().await;
    for (kind, serve) in KINDS {
        world.clear().await;
        let pooler = PgBouncer::start(&world.database, 3).await.unwrap();
        let services = [
            serve(inbox(&world, &pooler).connections(4)),
            serve(inbox(&world, &pooler).connections(4)),
            serve(inbox(&world, &pooler).connections(4)),
        ];
        for round in 0..5 {
            // Each pair of neighbours has half of its messages in common.
            let deliveries = services.iter().zip(0..).map(|(service, n)| {
                let first = round * 100 + n * 10;
                crate::support::invoke(service, MINUTE, batch(first..first + 20))
            });
            for answer in futures_util::future::join_all(deliveries).await {
                // Whoever meets the other's claim for too long reports it; it comes back.
                assert!(answer.is_ok(), "{kind}: {answer:?}");
            }
            for service in &services {
                let first = round * 100;
                let answer = world
                    .deliver(service, MINUTE, batch(first..first + 40))
                    .await;
                assert_eq!(answer, Ok(vec![]), "{kind}");
            }
        }
        let twice = "SELECT count(*) - count(DISTINCT message_id) FROM effect";
        assert_eq!(
            (
                world.keys().await,
                world.effects().await,
                world.count(twice).await
            ),
            (200, 200, 0),
            "{kind}"
        );
        let prepared = "SELECT count(*) FROM pg_stat_activity WHERE query ILIKE '%prepare %' \
                        AND pid <> pg_backend_pid() AND datname = current_database()";
        assert_eq!(world.count(prepared).await, 0, "{kind}");
    }
}

#[tokio::test]
async fn a_failing_handler_and_a_mismatch_are_told_behind_a_pooler_too() {
    if is_left_out("pgbouncer") {
        return;
    }
    struct Refuses;
    impl Handler<String> for Refuses {
        type Error = HandlerError;

        async fn handle(
            &self,
            message: &Message<String>,
            conn: &mut PgConnection,
        ) -> Result<(), HandlerError> {
            sqlx::raw_sql("INSERT INTO effect (message_id) VALUES ('x')")
                .execute(&mut *conn)
                .await?;
            match message.message_id() {
                "m-2" => Err(HandlerError::retry("no")),
                "m-3" => {
                    swallow(conn, "COMMIT").await?;
                    Err(HandlerError::retry("no"))
                }
                _ => Ok(()),
            }
        }
    }
    let world = World::new().await;
    let pooler = PgBouncer::start(&world.database, 2).await.unwrap();
    let service = inbox(&world, &pooler)
        .build()
        .unwrap()
        .text_handler(Refuses);
    let answer = world
        .deliver(&service, MINUTE, many(["m-1", "m-2", "m-3", "m-4"]))
        .await;
    assert_eq!(answer, Ok(vec!["m-2".to_owned(), "m-3".to_owned()]));
    assert_eq!((world.keys().await, world.effects().await), (2, 2));

    world.reports();
    let other = event([Record::new("another body").message_id("m-1").to_value()]);
    let answer = world.deliver(&service, MINUTE, other).await;
    assert_eq!(answer, Ok(vec!["m-1".to_owned()]));
    assert_eq!(world.outcomes(), [Outcome::Mismatch]);
}

/// A transaction's timeouts are the role's: what is missing is named, once.
#[tokio::test(flavor = "current_thread")]
async fn the_claims_wait_is_the_roles_own_and_what_it_lacks_is_named_once() {
    if is_left_out("pgbouncer") {
        return;
    }
    let world = World::new().await;
    let lines = Lines::default();
    let subscriber = tracing_subscriber::fmt().json().with_writer(lines.clone());
    let _here = lambda_inbox_testkit::log::capture(subscriber.finish());
    let sql = format!(
        "ALTER DATABASE \"{}\" SET lock_timeout = '100ms'",
        world.database.name()
    );
    sqlx::raw_sql(sqlx::AssertSqlSafe(sql))
        .execute(&mut world.admin().await)
        .await
        .unwrap();
    let pooler = PgBouncer::start(&world.database, 2).await.unwrap();
    let service = inbox(&world, &pooler)
        .build()
        .unwrap()
        .text_handler(nothing);
    let holder = world.hold(&["m-1"]).await;
    let answer = crate::support::invoke(&service, MINUTE, one("m-1")).await;
    assert_eq!(answer, Ok(vec!["m-1".to_owned()]));
    assert_eq!(world.outcomes(), [Outcome::Busy]);
    drop(holder);

    let log = lines.text();
    assert_eq!(log.matches("ALTER ROLE").count(), 2, "{log}");
    for missing in ["idle_in_transaction", "client_connection_check"] {
        assert!(log.contains(missing), "{missing}: {log}");
    }
}

/// Its transaction stays open in the pooler's session, for as long as the server lets it.
#[tokio::test]
async fn an_environment_that_freezes_behind_a_pooler_holds_its_message_until_its_deadline_and_no_longer()
 {
    if is_left_out("pgbouncer") {
        return;
    }
    let world = World::new().await;
    let pooler = PgBouncer::start(&world.database, 4).await.unwrap();
    let (here, there) = meeting(Ok(()));
    let frozen = inbox(&world, &pooler).build().unwrap().text_handler(there);
    // As long as it is not polled it is frozen.
    let mut invocation = Box::pin(invoke(&frozen, Duration::from_secs(3), one("m-1")));
    tokio::select! {
        _ = &mut invocation => panic!("it waits for us"),
        () = here.arrived() => {}
    }
    let service = inbox(&world, &pooler)
        .build()
        .unwrap()
        .text_handler(nothing);
    let mut answers = Vec::new();
    while answers.last() != Some(&Ok(vec![])) {
        assert!(answers.len() < 60, "{answers:?}");
        answers.push(invoke(&service, MINUTE, one("m-1")).await);
        // One busy message is no outage.
        assert!(answers.iter().all(Result::is_ok), "{answers:?}");
    }
    assert!(answers.len() > 1, "it was not held at all");
    drop(invocation);
}
