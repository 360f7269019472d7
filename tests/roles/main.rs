//! Each function's database role may do what its statements need and no more, on a real server.

#![allow(clippy::unwrap_used)] // In helpers too, which Clippy does not take for tests.

mod database;
mod inspect;

use database::{CONSUMER, Database, POOLED, PRUNE};
use lambda_inbox::outbox::{self, Outgoing};
use lambda_inbox::{HandlerError, Inbox, InboxEvent, Message, tables::migrate};
use lambda_inbox_store::outbox::{Search, SendResult, due, note};
use lambda_inbox_store::{Duty, Pruner, Retention, Role, Schema, Table, grant};
use lambda_inbox_testkit::consumer::{Consumer, InProcess, Invocation};
use lambda_inbox_testkit::event::{Record, event};
use lambda_inbox_testkit::postgres::Cluster;
use serde_json::Value;
use sqlx::{Connection, PgConnection};
use std::time::Duration;

const TIMEOUT: Duration = Duration::from_secs(60);

async fn failures(consumer: &mut impl Consumer, records: &[(&str, &str)]) -> usize {
    let records = records
        .iter()
        .map(|(id, body)| Record::new(*body).message_id(*id));
    let Invocation::Response(response) = consumer.invoke(event(records), TIMEOUT).await else {
        panic!("a response was expected");
    };
    let response: Value = serde_json::from_slice(&response).unwrap();
    response["batchItemFailures"].as_array().unwrap().len()
}

/// What examples/payments does to its tables.
async fn pay(message: &Message<String>, conn: &mut PgConnection) -> Result<(), HandlerError> {
    if message.body == "commits and fails" {
        sqlx::raw_sql("COMMIT").execute(&mut *conn).await?;
        return Err("on purpose".into());
    }
    sqlx::query("UPDATE account SET balance = balance + $1 WHERE id = $2 AND balance + $1 >= 0")
        .bind(1_i64)
        .bind("shop")
        .execute(&mut *conn)
        .await?;
    sqlx::query(
        "INSERT INTO payment (payment_id, from_account, to_account, amount) VALUES ($1, $2, $3, $4)",
    )
    .bind(&message.body)
    .bind("till")
    .bind("shop")
    .bind(1_i64)
    .execute(&mut *conn)
    .await?;
    Ok(())
}

#[tokio::test]
async fn the_consumer_can_do_all_that_an_inbox_does() {
    let database = Database::start().await;
    let inbox = Inbox::builder("payments", database.options(CONSUMER))
        .failure_log(true)
        .build()
        .unwrap();
    let mut consumer = InProcess::<_, InboxEvent>::new(inbox.text_handler(pay));
    let batch = [("1", "one"), ("2", "two")];
    assert_eq!(failures(&mut consumer, &batch).await, 0);
    assert_eq!(failures(&mut consumer, &batch).await, 0, "duplicates");
    assert_eq!(
        failures(&mut consumer, &[("1", "other")]).await,
        1,
        "a mismatch"
    );
    // The trigger refuses its COMMIT.
    assert_eq!(
        failures(&mut consumer, &[("3", "commits and fails")]).await,
        1
    );

    let mut owner = database.owner().await;
    let keys: Vec<String> =
        sqlx::query_scalar("SELECT message_id FROM lambda_inbox.inbox ORDER BY 1")
            .fetch_all(&mut owner)
            .await
            .unwrap();
    assert_eq!(keys, ["1", "2"]);
    let logged: i64 = sqlx::query_scalar("SELECT count(*) FROM lambda_inbox.inbox_failure")
        .fetch_one(&mut owner)
        .await
        .unwrap();
    assert_eq!(logged, 2);
}

#[tokio::test]
async fn the_prune_can_prune() {
    let database = Database::start().await;
    let mut owner = database.owner().await;
    sqlx::raw_sql(
        "INSERT INTO lambda_inbox.inbox (consumer, source, message_id, processed_at, fingerprint)
         VALUES ('payments', 'sqs', 'old', now() - interval '40 days', ''),
                ('payments', 'sqs', 'new', now(), '');
         INSERT INTO lambda_inbox.inbox_failure (failed_at, consumer, outcome, error, receive_count)
         VALUES (now() - interval '90 days', 'payments', 'failed', 'x', 1)",
    )
    .execute(&mut owner)
    .await
    .unwrap();
    let pruner = Pruner::builder(Schema::default(), Retention::default())
        .build()
        .unwrap();
    let mut connection = database.connect(PRUNE).await;
    let until = tokio::time::Instant::now() + Duration::from_secs(60);
    let report = pruner.run(&mut connection, until).await.unwrap();
    assert!(report.finished, "{report:?}");
    let keys: Vec<String> = sqlx::query_scalar("SELECT message_id FROM lambda_inbox.inbox")
        .fetch_all(&mut owner)
        .await
        .unwrap();
    assert_eq!(keys, ["new"]);
}

/// The prune's role sends what consumers have left in the outbox.
#[tokio::test]
async fn the_consumer_can_publish_and_both_can_send() {
    let database = Database::start().await;
    let mut consumer = database.connect(CONSUMER).await;
    for (role, group) in [(CONSUMER, "a"), (PRUNE, "b")] {
        let message = Outgoing::text("arn:aws:sqs:eu-central-1:111122223333:next.fifo", group);
        let id = outbox::publish(&mut consumer, message.group(group))
            .await
            .unwrap();
        let mut connection = database.connect(role).await;
        let limit = Duration::from_secs(60);
        let due = due(&mut connection, &Table::default(), Search::default(), limit)
            .await
            .unwrap();
        let messages = due.groups.concat();
        assert_eq!(messages.len(), 1, "{role}");
        assert_eq!(messages[0].id, id.to_string());
        let sent = (&messages[0], SendResult::Sent);
        note(&mut connection, &Schema::default(), &[sent])
            .await
            .unwrap();
    }
}

#[tokio::test]
async fn everything_else_is_refused() {
    let database = Database::start().await;
    let schema_changes = [
        "CREATE TABLE public.mine (id int)",
        "CREATE TABLE lambda_inbox.mine (id int)",
        "CREATE SCHEMA mine",
        "ALTER TABLE lambda_inbox.inbox ADD COLUMN mine int",
        "ALTER TABLE account ADD COLUMN mine int",
        "DROP TABLE lambda_inbox.inbox",
        "DROP TABLE account",
        "DROP INDEX lambda_inbox.inbox_processed_at",
        "TRUNCATE lambda_inbox.inbox",
        "TRUNCATE account",
        "CREATE ROLE mine",
    ];
    let consumer_only = [
        "UPDATE lambda_inbox.inbox SET status = 'ignored'",
        "DELETE FROM lambda_inbox.inbox",
        "SELECT error FROM lambda_inbox.inbox_failure",
        "DELETE FROM lambda_inbox.inbox_failure",
        "DELETE FROM account",
        "INSERT INTO account VALUES ('mine', 1)",
        "UPDATE account SET id = 'mine'",
        "SELECT * FROM payment",
        "DELETE FROM payment",
        "SELECT FROM lambda_inbox.migration",
        "SELECT lambda_inbox.open_transactions()",
        "SELECT lambda_inbox.session_waits()",
        "DELETE FROM lambda_inbox.outbox",
        "UPDATE lambda_inbox.outbox SET body = 'mine'",
    ];
    let prune_only = [
        "SELECT * FROM account",
        "SELECT id FROM account",
        "SELECT * FROM payment",
        "UPDATE account SET balance = 0",
        "DELETE FROM payment",
        "INSERT INTO lambda_inbox.inbox (consumer, source, message_id, fingerprint) VALUES ('a', 'b', 'c', '')",
        "UPDATE lambda_inbox.inbox SET status = 'ignored'",
        "UPDATE lambda_inbox.inbox SET message_id = 'mine'",
        "UPDATE lambda_inbox.outbox SET destination = 'mine'",
        "INSERT INTO lambda_inbox.outbox (id, destination, body, attributes, delay_seconds) \
         VALUES (gen_random_uuid(), 'a', 'b', '{}', 0)",
        "DELETE FROM lambda_inbox.migration",
    ];
    for (role, statements) in [(CONSUMER, &consumer_only[..]), (PRUNE, &prune_only[..])] {
        let mut connection = database.connect(role).await;
        for statement in schema_changes.iter().chain(statements) {
            let result = sqlx::raw_sql(*statement).execute(&mut connection).await;
            let error = result.expect_err(statement);
            let code = error.as_database_error().and_then(|error| error.code());
            assert_eq!(
                code.as_deref(),
                Some("42501"),
                "{role}: {statement}: {error}"
            );
        }
    }
}

#[tokio::test]
async fn granting_again_changes_nothing_and_keeps_what_somebody_has_set() {
    let database = Database::start().await;
    database
        .apply("ALTER ROLE lambda_inbox_consumer SET statement_timeout = '7min'")
        .await;
    let before = catalogue(&database).await;
    assert!(before.contains("statement_timeout=7min"), "{before}");
    database.grant_all().await;
    database.apply(database::GRANTS).await;
    assert_eq!(catalogue(&database).await, before);
}

/// A role's lock_timeout would end the waits of handlers, which are their own where nothing is pooled.
#[tokio::test]
async fn only_a_pooled_consumer_has_timeouts_of_its_role() {
    let database = Database::start().await;
    let mut owner = database.owner().await;
    for (name, duty, expected) in [
        ("direct", Duty::Consumer, None),
        ("pooled", POOLED, Some("lock_timeout=250ms")),
    ] {
        let role = Role::new(name).unwrap();
        grant(&mut owner, &Schema::default(), &role, duty)
            .await
            .unwrap();
        let settings: Option<String> =
            sqlx::query_scalar("SELECT rolconfig::text FROM pg_roles WHERE rolname = $1")
                .bind(name)
                .fetch_one(&mut owner)
                .await
                .unwrap();
        match expected {
            Some(expected) => assert!(settings.unwrap().contains(expected)),
            None => assert_eq!(settings, None),
        }
    }
}

#[tokio::test]
async fn a_pooled_role_of_0_1_10_loses_the_settings_that_hide_the_databases() {
    let database = Database::start().await;
    let mut owner = database.owner().await;
    let role = Role::new(CONSUMER).unwrap();
    for (timeout, expected) in [("30s", 0), ("2s", 1)] {
        let sql = format!(
            "ALTER ROLE lambda_inbox_consumer SET statement_timeout = '{timeout}'; \
             ALTER ROLE lambda_inbox_consumer SET idle_in_transaction_session_timeout = '30s'; \
             ALTER ROLE lambda_inbox_consumer SET default_transaction_read_only = off"
        );
        let sql = sqlx::raw_sql(sqlx::AssertSqlSafe(sql));
        sql.execute(&mut owner).await.unwrap();
        grant(&mut owner, &Schema::default(), &role, POOLED)
            .await
            .unwrap();
        let sql = "SELECT count(*) FROM pg_roles, unnest(rolconfig) AS setting \
                   WHERE rolname = 'lambda_inbox_consumer' AND setting ~ '^statement_timeout|read_only'";
        let count: i64 = sqlx::query_scalar(sql).fetch_one(&mut owner).await.unwrap();
        assert_eq!(count, expected, "{timeout}");
    }
}

/// Else a long message is ended each time that it runs.
#[tokio::test]
async fn behind_a_proxy_the_roles_idle_timeout_is_not_shorter_than_the_functions_timeout() {
    let database = Database::start().await;
    let mut owner = database.owner().await;
    let role = Role::new(CONSUMER).unwrap();
    for (set, timeout, expected) in [
        (None, 30, "30s"),
        (None, 120, "120s"),
        // It was shortened again, and harms nobody.
        (None, 30, "120s"),
        (Some("7000"), 30, "30s"),
        (Some("0.1min"), 30, "30s"),
        (Some("5min"), 30, "5min"),
        (Some("0"), 30, "0"),
    ] {
        if let Some(set) = set {
            let sql = format!(
                "ALTER ROLE lambda_inbox_consumer SET idle_in_transaction_session_timeout = '{set}'"
            );
            let sql = sqlx::raw_sql(sqlx::AssertSqlSafe(sql));
            sql.execute(&mut owner).await.unwrap();
        }
        let duty = Duty::PooledConsumer(Duration::from_secs(timeout));
        grant(&mut owner, &Schema::default(), &role, duty)
            .await
            .unwrap();
        let sql = "SELECT rolconfig FROM pg_roles WHERE rolname = 'lambda_inbox_consumer'";
        let settings: Vec<String> = sqlx::query_scalar(sql).fetch_one(&mut owner).await.unwrap();
        let expected = format!("idle_in_transaction_session_timeout={expected}");
        assert!(settings.contains(&expected), "{expected}: {settings:?}");
    }
}

#[tokio::test]
async fn a_new_pooled_role_weakens_no_default_of_its_database() {
    let database = Database::start().await;
    let strict = "DO $$ BEGIN EXECUTE format(\
        'ALTER DATABASE %1$I SET default_transaction_isolation = serializable; \
         ALTER DATABASE %1$I SET synchronous_commit = remote_apply', current_database()); END $$";
    let mut owner = database.owner().await;
    sqlx::raw_sql(strict).execute(&mut owner).await.unwrap();
    let mut owner = database.owner().await;
    let role = Role::new("newcomer").unwrap();
    let mut names_after_grant = async |before: &'static str| -> Vec<String> {
        sqlx::raw_sql(before).execute(&mut owner).await.unwrap();
        grant(&mut owner, &Schema::default(), &role, POOLED)
            .await
            .unwrap();
        let sql = "SELECT split_part(setting, '=', 1) FROM pg_roles, unnest(rolconfig) AS setting \
                   WHERE rolname = 'newcomer' AND setting ~ 'isolation|synchronous|^lock|^statement|read_only' ORDER BY 1";
        sqlx::query_scalar(sql).fetch_all(&mut owner).await.unwrap()
    };
    assert_eq!(names_after_grant("SELECT").await, ["lock_timeout"]);

    // Functions of earlier releases may rely on an existing role's level.
    let lower = "ALTER ROLE newcomer SET default_transaction_isolation = 'read committed'";
    assert_eq!(
        names_after_grant(lower).await,
        ["default_transaction_isolation", "lock_timeout"]
    );
}

/// Everything that the roles are and may.
async fn catalogue(database: &Database) -> String {
    let sql = "SELECT concat_ws(' ', \
         (SELECT string_agg(concat(rolname, rolcanlogin, rolconfig), ';' ORDER BY rolname) FROM pg_roles), \
         (SELECT string_agg(concat(relname, relacl), ';' ORDER BY oid) FROM pg_class), \
         (SELECT string_agg(concat(attrelid, attacl), ';' ORDER BY attrelid, attnum) FROM pg_attribute \
          WHERE attacl IS NOT NULL), \
         (SELECT string_agg(concat(nspname, nspacl), ';' ORDER BY oid) FROM pg_namespace))";
    sqlx::query_scalar(sql)
        .fetch_one(&mut database.owner().await)
        .await
        .unwrap()
}

/// PostgreSQL 14 gives this right to everybody, and a role of another program may need it.
#[tokio::test]
async fn everybody_may_create_tables_in_public_only_as_long_as_other_roles_exist() {
    for (others, expected) in [("", false), ("CREATE ROLE theirs", true)] {
        let cluster = Cluster::start().await.unwrap();
        let mut owner = PgConnection::connect_with(&cluster.options())
            .await
            .unwrap();
        let as_on_14 = format!("GRANT CREATE ON SCHEMA public TO PUBLIC; {others}");
        let as_on_14 = sqlx::raw_sql(sqlx::AssertSqlSafe(as_on_14));
        as_on_14.execute(&mut owner).await.unwrap();
        migrate(&mut owner, &Schema::default()).await.unwrap();
        let role = Role::new("ours").unwrap();
        // The second run must not take what the first has left.
        for _ in 0..2 {
            grant(&mut owner, &Schema::default(), &role, Duty::Consumer)
                .await
                .unwrap();
        }
        let may: bool =
            sqlx::query_scalar("SELECT has_schema_privilege('ours', 'public', 'CREATE')")
                .fetch_one(&mut owner)
                .await
                .unwrap();
        assert_eq!(may, expected, "{others:?}");
    }
}

/// On RDS: a role that is made logs in by a token; one with a password of its own would be locked out by that.
#[tokio::test]
async fn only_a_role_that_is_made_logs_in_by_iam() {
    let database = Database::start().await;
    database
        .apply("CREATE ROLE rds_iam; CREATE ROLE theirs LOGIN PASSWORD 'x'")
        .await;
    let mut owner = database.owner().await;
    for (name, is_member) in [("theirs", false), ("ours", true)] {
        for duty in [POOLED, Duty::Prune] {
            let role = Role::new(name).unwrap();
            grant(&mut owner, &Schema::default(), &role, duty)
                .await
                .unwrap();
        }
        let found: bool = sqlx::query_scalar("SELECT pg_has_role($1, 'rds_iam', 'MEMBER')")
            .bind(name)
            .fetch_one(&mut owner)
            .await
            .unwrap();
        assert_eq!(found, is_member, "{name}");
    }
}

#[tokio::test]
async fn names_may_have_capitals_and_dollar_signs() {
    let database = Database::start().await;
    let mut owner = database.owner().await;
    let schema = Schema::new("Odd$$Schema").unwrap();
    migrate(&mut owner, &schema).await.unwrap();
    for duty in [POOLED, Duty::Prune] {
        let role = Role::new("Odd$$Role").unwrap();
        grant(&mut owner, &schema, &role, duty).await.unwrap();
    }
    let sql = "SELECT has_table_privilege('Odd$$Role', '\"Odd$$Schema\".inbox', 'SELECT, DELETE')";
    let may: bool = sqlx::query_scalar(sql).fetch_one(&mut owner).await.unwrap();
    assert!(may);
}

/// The owner of a database that exists may lack CREATEROLE; an administrator has made the roles then.
#[tokio::test]
async fn an_owner_that_makes_no_roles_still_grants_and_else_says_what_it_lacks() {
    let database = Database::start().await;
    database
        .apply(
            "CREATE ROLE modest LOGIN PASSWORD 'a-test''s';
             DO $$ BEGIN EXECUTE format('GRANT CREATE ON DATABASE %I TO modest', current_database()); END $$;
             ALTER ROLE lambda_inbox_prune RESET ALL;
             CREATE ROLE new_consumer LOGIN;",
        )
        .await;
    let mut modest = database.connect("modest").await;
    let schema = Schema::new("theirs").unwrap();
    migrate(&mut modest, &schema).await.unwrap();

    let role = |name| Role::new(name).unwrap();
    for (name, duty) in [
        ("lambda_inbox_prune", Duty::Prune),
        // Its timeouts are missing, which matters behind a proxy only, and is warned of there.
        ("new_consumer", POOLED),
    ] {
        grant(&mut modest, &schema, &role(name), duty)
            .await
            .unwrap();
    }
    let error = grant(&mut modest, &schema, &role("nobody"), Duty::Prune)
        .await
        .unwrap_err();
    assert!(error.to_string().contains("CREATEROLE"), "{error}");
}

#[tokio::test]
async fn databases_that_make_the_same_roles_at_once_do_not_fail() {
    let database = Database::start().await;
    let mut tasks = tokio::task::JoinSet::new();
    for number in 0..4 {
        let mut owner = database.database(&format!("db_{number}")).await;
        migrate(&mut owner, &Schema::default()).await.unwrap();
        tasks.spawn(async move {
            for duty in [POOLED, Duty::Prune] {
                for name in ["shared_a", "shared_b"] {
                    let role = Role::new(name).unwrap();
                    grant(&mut owner, &Schema::default(), &role, duty)
                        .await
                        .unwrap();
                }
            }
        });
    }
    tasks.join_all().await;
}
