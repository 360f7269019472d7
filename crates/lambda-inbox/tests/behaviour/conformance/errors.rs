//! The cases of `errors/`. For an action, the server raises the error once, and we watch what the inbox does then.

use super::{FOLDER, load};
use crate::streams::parking::sql;
use crate::support::{MINUTE, World, one, store_effect};
use lambda_inbox::sqlx::{self, PgConnection};
use lambda_inbox::{HandlerError, Message, Outcome};
use lambda_inbox_testkit::event::{Record, event};
use serde::Deserialize;
use std::path::Path;

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct Case {
    name: String,
    stage: String,
    sqlstate: Option<String>,
    action: String,
}

/// A message's id names its stage and its SQLSTATE. A sequence counts the tries, because no roll-back undoes that.
const TRIGGERS: &str = "
    CREATE SEQUENCE tries;
    CREATE FUNCTION fail_once() RETURNS trigger LANGUAGE plpgsql AS $$ BEGIN
        IF NEW.message_id LIKE TG_NAME || '-_____' THEN
            IF nextval('tries') = 1 THEN RAISE USING ERRCODE = right(NEW.message_id, 5); END IF;
        END IF;
        RETURN NEW;
    END $$;
    CREATE TRIGGER claim BEFORE INSERT ON lambda_inbox.inbox FOR EACH ROW EXECUTE FUNCTION fail_once();
    CREATE TRIGGER handler BEFORE INSERT ON effect FOR EACH ROW EXECUTE FUNCTION fail_once();
    CREATE CONSTRAINT TRIGGER commit AFTER INSERT ON effect INITIALLY DEFERRED FOR EACH ROW EXECUTE FUNCTION fail_once()";

#[tokio::test]
async fn each_error_of_postgres_is_followed_by_the_action_of_its_case() {
    let world = World::new().await;
    sql(&world, TRIGGERS).await;
    let cases: Vec<Case> = load(&Path::new(FOLDER).join("errors/actions.json"));
    assert!(!cases.is_empty());
    let mut problems = Vec::new();
    for case in cases {
        let action = action_after(&world, &case).await;
        if action != case.action {
            problems.push(format!("{}: {action}, expected {}", case.name, case.action));
        }
    }
    assert!(problems.is_empty(), "{}", problems.join("\n"));
}

async fn action_after(world: &World, case: &Case) -> String {
    sql(world, "SELECT setval('tries', 1, false)").await;
    let id = format!(
        "{}-{}",
        case.stage,
        case.sqlstate.as_deref().unwrap_or("cut")
    );
    let proxy = world.proxy().await;
    let _cut = proxy.cut_before(b"claim-cut");
    let inbox = world.inbox_behind(&proxy).build().unwrap();
    let answer = world
        .deliver(&inbox.text_handler(store_effect), MINUTE, one(&id))
        .await;
    let tries = world.count("SELECT last_value FROM tries").await;
    match (answer, &world.outcomes()[..], proxy.connections()) {
        (Err(_), _, 1) => "outage".into(),
        (Ok(_), [Outcome::Processed], 2) => "reconnect".into(),
        (Ok(_), [Outcome::Processed], 1) if tries == 2 => "again".into(),
        (Ok(_), [Outcome::Busy], 1) => "busy".into(),
        (Ok(_), [Outcome::Failed], 1) => "fail".into(),
        other => format!("{other:?}"),
    }
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct Redaction {
    name: String,
    error: String,
    logged: String,
}

#[tokio::test]
async fn an_error_is_reported_and_stored_without_logins_and_queries() {
    async fn fail(message: &Message<String>, _: &mut PgConnection) -> Result<(), HandlerError> {
        Err(message.body.as_str().into())
    }
    let world = World::new().await;
    let inbox = world.inbox().failure_log(true);
    let service = inbox.build().unwrap().text_handler(fail);
    let cases: Vec<Redaction> = load(&Path::new(FOLDER).join("errors/redaction.json"));
    assert!(!cases.is_empty());
    for case in cases {
        let event = event([Record::new(case.error)]);
        world.deliver(&service, MINUTE, event).await.unwrap();
        let reported = world.reports().remove(0).reason;
        assert_eq!(reported.as_ref(), Some(&case.logged), "{}", case.name);
        let query = sqlx::query_scalar("DELETE FROM lambda_inbox.inbox_failure RETURNING error");
        let stored: Vec<String> = query.fetch_all(&mut world.admin().await).await.unwrap();
        assert_eq!(stored, [case.logged], "{}", case.name);
    }
}
