//! The commands behind the real PgBouncer in session mode.

use crate::support::{World, with_variables};
use lambda_inbox_testkit::postgres::{PgBouncer, is_left_out};

pub(crate) async fn session_pooler(world: &World) -> PgBouncer {
    let settings = [("pool_mode", "session")];
    PgBouncer::start_with(&world.database.options(), 1, &settings)
        .await
        .unwrap()
}

#[tokio::test]
async fn the_commands_work_once_the_mode_is_declared() {
    if is_left_out("pgbouncer") {
        return;
    }
    let mut world = World::empty().await;
    let pooler = session_pooler(&world).await;
    let url = pooler.url();
    let run = |mode: &str, line: &str| {
        let variables = [
            ("DATABASE_URL", url.as_str()),
            ("LAMBDA_INBOX_DB_POOLED", mode),
            ("LAMBDA_INBOX_LAYOUT", "time-ordered"),
            ("AWS_REGION", "eu-west-1"),
            ("AWS_ACCESS_KEY_ID", "test"),
            ("AWS_SECRET_ACCESS_KEY", "test"),
            ("AWS_EC2_METADATA_DISABLED", "true"),
        ];
        with_variables(&line.split(' ').collect::<Vec<_>>(), &variables)
    };
    run("session", "migrate --yes").good();
    let refusal = run("off", "status").failed(3);
    let advice = run("off", "doctor").failed_text(1);
    for text in [refusal, advice] {
        assert!(text.contains("LAMBDA_INBOX_DB_POOLED=session"), "{text}");
    }

    for key in ["old", "mistaken", "kept"] {
        world.key("invoices", "sqs", key).await;
    }
    world.sql("UPDATE lambda_inbox.inbox SET processed_at = now() - interval '1 year' WHERE message_id = 'old'").await;
    for line in [
        "status",
        "explain kept",
        "failures",
        "parked list",
        "calls",
        "outbox",
        "relay",
        "reopen 2021-05-04 --yes",
        "forget mistaken --consumer invoices --yes",
        "prune --consumer * --retention 30d --yes",
        "doctor",
    ] {
        run("session", line).good();
    }
    assert_eq!(world.keys().await, 1);
}
