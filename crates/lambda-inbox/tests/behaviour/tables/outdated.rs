//! Tables that are older than the code needs.

use crate::streams::parking::items;
use crate::support::handler_kinds::KINDS;
use crate::support::{EFFECT_TABLE, MINUTE, World, ask, invoke};
use lambda_inbox::Connector;
use lambda_inbox::tables::{Schema, migrate};
use lambda_inbox_testkit::event::{Record, event};
use lambda_inbox_testkit::postgres::TestDatabase;
use lambda_inbox_testkit::source::Source;

const ROWS: &str = "SELECT concat_ws(' ', (SELECT count(*) FROM effect), (SELECT count(*) FROM lambda_inbox.inbox), \
     (SELECT count(*) FROM lambda_inbox.inbox_parked), (SELECT count(*) FROM lambda_inbox.inbox_failure))";

#[tokio::test]
async fn an_invocation_fails_and_stores_nothing_until_the_tables_are_migrated() {
    let world = World::unmigrated(TestDatabase::create().await.unwrap());
    let dump = include_str!("../../formats/28.sql");
    ask(&mut world.admin().await, dump).await.unwrap();
    let mut admin = world.admin().await;
    ask(&mut admin, EFFECT_TABLE).await.unwrap();
    let pooled = || Connector::from(world.database.options()).pooled();
    let services = KINDS.map(|(_, serve)| [serve(world.inbox()), serve(world.inbox_on(pooled()))]);
    let events = [
        event([Record::new("1").to_value()]),
        Source::Kinesis.event(&items("a1")),
    ];

    let before = ask(&mut admin, ROWS).await.unwrap();
    for service in services.as_flattened() {
        for event in &events {
            let error = invoke(service, MINUTE, event.clone()).await.unwrap_err();
            assert!(error.contains("run `inboxctl migrate`"), "{error}");
        }
    }
    assert_eq!(ask(&mut admin, ROWS).await.unwrap(), before);

    migrate(&mut admin, &Schema::default()).await.unwrap();
    for service in services.as_flattened() {
        for event in &events {
            assert_eq!(invoke(service, MINUTE, event.clone()).await, Ok(vec![]));
        }
    }
    assert_eq!(world.effects().await, 2);
}
