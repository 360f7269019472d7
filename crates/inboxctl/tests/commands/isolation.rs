//! The doctor and the operator's commands on a database with a strict default isolation level.

use crate::support::World;
use serde_json::Value;
use std::time::Duration;

const SETTING: &str = "default_transaction_isolation";

async fn set_database_level(world: &mut World, level: &str) {
    let name = world.database.name();
    let sql = format!("ALTER DATABASE \"{name}\" SET {SETTING} = '{level}'");
    world.sql(&sql).await;
}

/// Returns the doctor's findings about isolation levels, for a consumer with this role.
fn findings(world: &World, role: &str) -> Vec<Value> {
    let variables = [("LAMBDA_INBOX_CONSUMER_ROLES", role)];
    let report = world.run_with(&["doctor", "--json"], &variables);
    let report = report.json_whatever_the_code();
    let findings = report["findings"].as_array().unwrap().iter();
    let is_about_isolation = |finding: &&Value| finding["code"].to_string().contains("isolation");
    findings.filter(is_about_isolation).cloned().collect()
}

#[tokio::test]
async fn a_strict_default_is_not_a_finding() {
    let mut world = World::migrated().await;
    let role = world.database.create_role(&[(SETTING, "SERIALIZABLE")]);
    let role = role.await.unwrap();
    set_database_level(&mut world, "repeatable read").await;
    assert!(findings(&world, role.get_username()).is_empty());
}

#[tokio::test]
async fn a_role_that_is_weaker_than_its_database_is_a_warning_until_its_fix_has_run() {
    let mut world = World::migrated().await;
    let role = world.database.create_role(&[]).await.unwrap();
    let role = role.get_username();
    set_database_level(&mut world, "serializable").await;
    let in_database = format!("IN DATABASE \"{}\"", world.database.name());
    for (place, level) in [("", "read committed"), (&in_database, "repeatable read")] {
        let lower = format!("ALTER ROLE \"{role}\" {place} SET {SETTING} = '{level}'");
        world.sql(&lower).await;
        let finding = findings(&world, role).remove(0);
        assert_eq!(
            [&finding["severity"], &finding["code"], &finding["subject"]],
            ["warning", "role-isolation-weaker", role]
        );
        assert!(finding["seen"].to_string().contains(level), "{finding}");

        world.sql(finding["fix"].as_str().unwrap()).await;
        let remaining = findings(&world, role);
        assert!(remaining.is_empty(), "{remaining:?}");
    }
}

#[tokio::test]
async fn a_weaker_role_is_found_by_its_privilege_to_insert_keys() {
    let mut world = World::migrated().await;
    let role = world.database.create_role(&[(SETTING, "read committed")]);
    let role = role.await.unwrap();
    let role = role.get_username();
    set_database_level(&mut world, "serializable").await;
    let revoke = format!("REVOKE ALL ON lambda_inbox.inbox FROM \"{role}\"");
    world.sql(&revoke).await;
    assert!(findings(&world, "nobody").is_empty());

    let grant = format!("GRANT INSERT ON lambda_inbox.inbox TO \"{role}\"");
    world.sql(&grant).await;
    let finding = findings(&world, "nobody").remove(0);
    assert_eq!(
        [&finding["code"], &finding["subject"]],
        ["role-isolation-weaker", role]
    );

    // A role's settings only apply when it logs in.
    world.sql(&format!("ALTER ROLE \"{role}\" NOLOGIN")).await;
    assert!(findings(&world, "nobody").is_empty());
}

#[tokio::test(flavor = "multi_thread")]
async fn an_outbox_message_is_skipped_although_a_sender_has_just_changed_it() {
    let mut world = World::migrated().await;
    set_database_level(&mut world, "serializable").await;
    let mut sender = world.database.connect().await.unwrap();
    let publish = "SELECT row_id::text FROM \
        lambda_inbox.publish('arn:aws:sqs:eu-central-1:111122223333:labels', 'print')";
    let id: String = sqlx::query_scalar(publish)
        .fetch_one(&mut sender)
        .await
        .unwrap();
    let fail = sqlx::raw_sql("BEGIN; UPDATE lambda_inbox.outbox SET error = 'timeout'");
    fail.execute(&mut sender).await.unwrap();
    let commit = tokio::spawn(async move {
        let is_blocking = "SELECT EXISTS (SELECT FROM pg_locks \
            WHERE NOT granted AND transactionid = pg_current_xact_id()::xid)";
        let query = || sqlx::query_scalar::<_, bool>(is_blocking);
        while !query().fetch_one(&mut sender).await.unwrap() {
            tokio::time::sleep(Duration::from_millis(5)).await;
        }
        sqlx::raw_sql("COMMIT").execute(&mut sender).await.unwrap();
    });

    world.run(&["outbox", "--skip", &id, "--yes"]).good();

    commit.await.unwrap();
    let status = sqlx::query_scalar::<_, String>("SELECT status FROM lambda_inbox.outbox");
    let mut connection = world.database.connect().await.unwrap();
    assert_eq!(status.fetch_one(&mut connection).await.unwrap(), "skipped");
}
