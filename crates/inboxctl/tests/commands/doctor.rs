//! The doctor on databases that each have one fault.

use crate::support::World;
use lambda_inbox_testkit::postgres::{Cluster, PgBouncer, is_left_out};
use sqlx::postgres::PgConnectOptions;
use sqlx::{AssertSqlSafe, ConnectOptions, Connection, PgConnection};
use wiremock::matchers::path_regex;
use wiremock::{Mock, MockServer, ResponseTemplate};

const DOCTOR: &[&str] = &[
    "doctor",
    "--json",
    "--accept=postgres-support-ends=The tests run on 14 too",
];

#[tokio::test]
async fn a_healthy_database_has_no_findings() {
    let mut world = World::migrated().await;
    world.key("payments", "sqs", "m-1").await;
    let report = world.run(DOCTOR).json();
    assert_eq!(report["findings"].as_array().unwrap().len(), 0, "{report}");
    let text = world.run(&["doctor"]).good();
    assert!(text.contains("queues: pass the functions"), "{text}");
    let connection = PgConnection::connect(&world.database.url()).await.unwrap();
    let end = match connection.server_version_num() < Some(150_000) {
        true => "1 note.\n",
        false => "No problems found in the database.\n",
    };
    assert!(text.ends_with(end), "{text}");
}

#[tokio::test]
async fn each_fault_of_a_database_is_found_and_nothing_else() {
    for (fault, expected) in [
        ("DROP SCHEMA lambda_inbox CASCADE", "tables-missing"),
        (
            "UPDATE lambda_inbox.migration SET version = 32",
            "migrations-missing",
        ),
        ("DROP TABLE lambda_inbox.migration", "migrations-missing"),
        ("DROP TABLE lambda_inbox.inbox_failure", "table-differs"),
        (
            "ALTER TABLE lambda_inbox.inbox ADD CHECK (source <> 'x')",
            "table-differs",
        ),
        (
            "ALTER FUNCTION lambda_inbox.place_published OWNER TO pg_monitor",
            "wrong-owner",
        ),
        (
            "ALTER TABLE lambda_inbox.inbox DROP CONSTRAINT inbox_pkey",
            "table-not-guarded",
        ),
        (
            "ALTER TABLE lambda_inbox.inbox DISABLE TRIGGER ALL",
            "table-not-guarded",
        ),
        (
            "ALTER TABLE lambda_inbox.inbox ALTER message_id TYPE text COLLATE \"default\"",
            "keys-have-a-collation",
        ),
        (
            "DO $$ BEGIN EXECUTE 'DROP TABLE lambda_inbox.inbox_by_time_' || \
             to_char((now() AT TIME ZONE 'UTC')::date + 2, 'YYYYMMDD'); END $$",
            "partitions-missing",
        ),
        (
            "INSERT INTO lambda_inbox.inbox (consumer, source, message_id, processed_at, fingerprint) \
             VALUES ('payments', 'sqs', 'm-1', now() - interval '60 days', '')",
            "keys-not-pruned",
        ),
        (
            "INSERT INTO lambda_inbox.outbox (id, destination, body, attributes, delay_seconds, published_at) \
             VALUES (gen_random_uuid(), 'orders', '', '{}', 0, now() - interval '1 hour')",
            "outbox-not-sent",
        ),
    ] {
        let mut world = World::migrated().await;
        world.sql(fault).await;
        let configured = [("LAMBDA_INBOX_RETENTION", "28d")];
        let found = world.run_with(DOCTOR, &configured).findings();
        assert_eq!(found, [expected], "{fault}");
    }
}

#[tokio::test]
async fn a_slower_key_and_a_missing_index_are_found_with_the_statements_to_paste() {
    let mut world = World::migrated().await;
    let fault = "ALTER TABLE lambda_inbox.inbox DROP CONSTRAINT inbox_pkey, ADD PRIMARY KEY (consumer, source, message_id); \
                 DROP INDEX lambda_inbox.inbox_processed_at";
    world.sql(fault).await;
    assert_eq!(world.run(DOCTOR).findings().len(), 2);
    let told = world.run(&["doctor"]).failed_text(1);
    for line in told.lines().map(str::trim) {
        if line.starts_with("CREATE ") || line.starts_with("ALTER ") {
            world.sql(line).await;
        }
    }
    assert!(world.run(DOCTOR).findings().is_empty(), "{told}");
}

/// The deployed functions know how long keys are kept.
#[tokio::test]
async fn old_keys_are_no_finding_if_nobody_says_how_old_they_may_be() {
    let mut world = World::migrated().await;
    world.key("payments", "sqs", "m-1").await;
    world
        .sql("UPDATE lambda_inbox.inbox SET processed_at = now() - interval '27 days'")
        .await;
    let report = world.run(DOCTOR).json();
    assert_eq!(report["findings"], serde_json::json!([]), "{report}");
    let open = report["not_checked"][0].as_str().unwrap();
    assert!(open.contains("LAMBDA_INBOX_RETENTION"), "{open}");
}

#[tokio::test]
async fn with_the_rights_of_a_consumer_a_healthy_database_has_no_findings() {
    let mut world = World::migrated().await;
    let options = world.database.create_role(&[]).await.unwrap();
    let grants = include_str!("../../../lambda-inbox-store/roles/consumer.sql");
    let grants = grants.replace("lambda_inbox_consumer", options.get_username());
    world.sql(&grants).await;
    let url = options.to_url_lossy();
    let report = world
        .run_with(DOCTOR, &[("DATABASE_URL", url.as_str())])
        .json();
    assert_eq!(report["findings"], serde_json::json!([]), "{report}");
    let open = report["not_checked"][0].as_str().unwrap();
    assert!(open.starts_with("migrations:"), "{open}");
}

#[tokio::test]
async fn a_role_without_its_rights_is_found_with_the_grants_to_paste() {
    let mut world = World::migrated().await;
    let role = format!("{}_reader", world.database.name());
    world.sql(&format!("CREATE ROLE \"{role}\"")).await;
    let variables = [("LAMBDA_INBOX_CONSUMER_ROLES", role.as_str())];
    let found = world.run_with(DOCTOR, &variables).findings();
    assert_eq!(found, ["grants-missing"]);
    let told = world.run_with(&["doctor"], &variables).failed_text(1);
    let grants: Vec<&str> = told
        .lines()
        .filter(|line| line.trim().starts_with("GRANT "))
        .collect();
    assert!(grants.len() > 5, "{told}");
    world.sql(&grants.join("\n")).await;
    let found = world.run_with(DOCTOR, &variables).findings();
    world
        .sql(&format!("DROP OWNED BY \"{role}\"; DROP ROLE \"{role}\""))
        .await;
    assert!(found.is_empty(), "{found:?}");
}

#[tokio::test]
async fn a_pooler_that_nobody_declared_is_found() {
    if is_left_out("pgbouncer") {
        return;
    }
    let world = World::migrated().await;
    let pooler = PgBouncer::start(&world.database, 1).await.unwrap();
    let url = pooler.url();
    let found = world.run_with(DOCTOR, &[("DATABASE_URL", &url)]).findings();
    assert_eq!(found, ["pooler-not-declared"]);
    let declared = [
        ("DATABASE_URL", url.as_str()),
        ("LAMBDA_INBOX_DB_POOLED", "on"),
    ];
    let found = world.run_with(DOCTOR, &declared).findings();
    assert!(found.is_empty(), "{found:?}");
}

#[tokio::test]
async fn a_template_is_checked_without_asking_the_database() {
    let template = concat!(env!("CARGO_MANIFEST_DIR"), "/tests/doctor/sam.yaml");
    let arguments = [DOCTOR, &["--template", template]].concat();
    let nowhere = [("DATABASE_URL", "postgres://nobody@127.0.0.1:1/nothing")];
    let world = World::empty().await;
    let found = world.run_with(&arguments, &nowhere).findings();
    assert!(found.is_empty(), "{found:?}");
}

/// On a server of its own, because roles belong to all databases of one.
#[tokio::test]
async fn a_prune_that_cannot_keep_partitions_is_found_with_the_statements_to_paste() {
    let (world, cluster) = (World::empty().await, Cluster::start().await.unwrap());
    let login = |role| {
        cluster
            .options()
            .username(role)
            .password("x")
            .database("shop")
    };
    let (owner, prune) = (login("shop"), login("Sweeper"));
    let sql = async |role: &PgConnectOptions, sql: &str| {
        let mut connection = role.connect().await.unwrap();
        let sql = sqlx::raw_sql(AssertSqlSafe(sql.to_owned()));
        sql.execute(&mut connection).await.unwrap();
    };
    let run = |role: &PgConnectOptions, arguments: &[&str]| {
        let url = role.to_url_lossy();
        let variables = [
            ("DATABASE_URL", url.as_str()),
            ("LAMBDA_INBOX_PRUNE_ROLE", "Sweeper"),
            ("LAMBDA_INBOX_RETENTION", "28d"),
        ];
        world.run_with(arguments, &variables)
    };
    let migrate = ["migrate", "--yes", "--time-ordered"];
    let admin = cluster.options();
    sql(&admin, "CREATE ROLE shop LOGIN CREATEROLE PASSWORD 'x'").await;
    sql(&admin, "CREATE DATABASE shop OWNER shop").await;
    run(&owner, &migrate).good();
    sql(&owner, "ALTER ROLE \"Sweeper\" PASSWORD 'x'").await;
    for fault in [
        "-- as migrated",
        "CREATE TABLE lambda_inbox.old PARTITION OF lambda_inbox.inbox_by_time FOR VALUES FROM ('2019-01-01Z') TO ('2019-01-02Z')",
        "REVOKE CREATE ON SCHEMA lambda_inbox FROM lambda_inbox_partitions",
    ] {
        sql(&owner, fault).await;
        assert_eq!(run(&prune, DOCTOR).findings(), ["partitions-not-owned"]);
        let report = run(&owner, DOCTOR).json_whatever_the_code();
        sql(&owner, report["findings"][0]["fix"].as_str().unwrap()).await;
        assert!(run(&prune, DOCTOR).findings().is_empty(), "{report}");
    }
    run(&prune, &["reopen", "2020-02-29", "--yes"]).good();
    // Each can drop the partition that the other has made.
    let drop = "DO $$ BEGIN EXECUTE 'DROP TABLE lambda_inbox.inbox_by_time_' || to_char(now(), 'YYYYMMDD'); END $$";
    sql(&prune, drop).await;
    run(&prune, &["prune", "--yes", "--consumer", "*"]).good();
    sql(&owner, drop).await;
    run(&owner, &migrate).good();
    sql(&prune, drop).await;
}

/// Answers every Lambda request with `lambda`. The account has no alarms, and SQS denies access.
async fn mount_account(aws: &MockServer, lambda: serde_json::Value) {
    let denied = serde_json::json!({"__type": "AccessDenied"});
    let good = || ResponseTemplate::new(200);
    // An empty map in CBOR.
    let no_alarms = good().set_body_bytes([0xa0]);
    for (path, answer) in [
        ("^/20", good().set_body_json(lambda)),
        (
            "DescribeAlarms",
            no_alarms.insert_header("smithy-protocol", "rpc-v2-cbor"),
        ),
        ("^/$", ResponseTemplate::new(403).set_body_json(denied)),
    ] {
        Mock::given(path_regex(path))
            .respond_with(answer)
            .mount(aws)
            .await;
    }
}

#[tokio::test]
async fn the_suggested_concurrency_leaves_connections_for_other_mappings() {
    let world = World::migrated().await;
    let suggested_for = async |queues: &[&str]| -> u64 {
        let aws = MockServer::start().await;
        let mappings = queues.iter().map(|queue| {
            serde_json::json!({
                "UUID": queue,
                "EventSourceArn": format!("arn:aws:sqs:eu-west-1:111122223333:{queue}"),
                "FunctionResponseTypes": ["ReportBatchItemFailures"],
            })
        });
        let lambda = serde_json::json!({"EventSourceMappings": mappings.collect::<Vec<_>>()});
        mount_account(&aws, lambda).await;
        let variables = [
            ("AWS_REGION", "eu-west-1"),
            ("AWS_ENDPOINT_URL", &aws.uri()),
            ("AWS_ACCESS_KEY_ID", "test"),
            ("AWS_SECRET_ACCESS_KEY", "test"),
        ];
        let output = world.run_with(&[DOCTOR, &["send"]].concat(), &variables);
        let findings = output.json_whatever_the_code()["findings"].to_string();
        let (_, value) = findings.split_once("MaximumConcurrency=").expect(&findings);
        let digits: String = value.chars().take_while(char::is_ascii_digit).collect();
        digits.parse().unwrap()
    };
    let alone = suggested_for(&["post"]).await;
    assert_eq!(suggested_for(&["post", "parcels"]).await, alone / 2);
}

/// The emulators have no provisioned mode, so Lambda is a mock.
#[tokio::test]
async fn provisioned_pollers_decide_how_many_connections_there_are() {
    let world = World::migrated().await;
    for (pollers, expected) in [(2, None), (300, Some("3000 concurrent invocations"))] {
        let aws = MockServer::start().await;
        let lambda = serde_json::json!({"EventSourceMappings": [{
            "EventSourceArn": "arn:aws:sqs:eu-west-1:111122223333:post",
            "FunctionResponseTypes": ["ReportBatchItemFailures"],
            "ProvisionedPollerConfig": {"MaximumPollers": pollers},
        }]});
        mount_account(&aws, lambda).await;
        let variables = [
            ("AWS_REGION", "eu-west-1"),
            ("AWS_ENDPOINT_URL", &aws.uri()),
            ("AWS_ACCESS_KEY_ID", "test"),
            ("AWS_SECRET_ACCESS_KEY", "test"),
        ];
        let queue = ["doctor", "arn:aws:sqs:eu-west-1:111122223333:post"];
        let told = world.run_with(&queue, &variables).good();
        assert!(told.contains("the reader of post opens"), "{told}");
        let ended = world.run_with(&[DOCTOR, &["send"]].concat(), &variables);
        let found = ended.json_whatever_the_code()["findings"].to_string();
        match expected {
            Some(seen) => assert!(
                found.contains(seen) && found.contains("MaximumPollers="),
                "{found}"
            ),
            None => assert_eq!(found, "[]"),
        }
    }
}

#[tokio::test]
async fn records_that_wait_for_long_are_found_by_their_status() {
    let mut world = World::migrated().await;
    let rows = "INSERT INTO lambda_inbox.inbox_parked (id, consumer, status, source, reason, failures, record, first_failed_at) \
                SELECT gen_random_uuid(), 'seats', status, 'kafka:sold', 'no row', 3, '', now() - interval '6 minutes' \
                FROM unnest('{failing,stored,due}'::text[]) AS status";
    world.sql(rows).await;
    assert!(world.run(DOCTOR).findings().is_empty());
    world
        .sql("UPDATE lambda_inbox.inbox_parked SET first_failed_at = now() - interval '16 minutes'")
        .await;
    let expected = ["due", "failing", "stored"].map(|it| format!("records-{it}-for-long"));
    assert_eq!(world.run(DOCTOR).findings(), expected);
    let hangs = "UPDATE lambda_inbox.inbox_parked SET running_until = now() + interval '1 hour' WHERE status = 'stored'";
    world.sql(hangs).await;
    assert_eq!(world.run(DOCTOR).findings(), expected);
    world
        .sql("ALTER TABLE lambda_inbox.inbox_parked RENAME first_failed_at TO since")
        .await;
    let open = world.run(DOCTOR).json_whatever_the_code()["not_checked"].to_string();
    assert!(open.contains("parked and failing records"), "{open}");
}

#[tokio::test]
async fn a_default_role_that_only_another_database_uses_is_not_checked() {
    let mut world = World::empty().await;
    let mut other = World::empty().await;
    let schema = format!("shared_{}", std::process::id());
    let role = format!("{schema}_consumer");
    let variables = [("LAMBDA_INBOX_SCHEMA", schema.as_str())];
    world.run_with(&["migrate", "--yes"], &variables).good();
    let is_reported = |world: &World| {
        world
            .run_with(DOCTOR, &variables)
            .output
            .contains("grants-missing")
    };
    let grant = format!("GRANT USAGE ON SCHEMA public TO {role}");
    world.sql(&format!("CREATE ROLE {role}")).await;
    let if_unused = is_reported(&world);
    other.sql(&grant).await;
    let if_used_elsewhere = is_reported(&world);
    world.sql(&grant).await;
    let if_used_in_both = is_reported(&world);
    other.sql(&format!("DROP OWNED BY {role}")).await;
    world
        .sql(&format!("DROP OWNED BY {role}; DROP ROLE {role}"))
        .await;
    assert_eq!(
        [if_unused, if_used_elsewhere, if_used_in_both],
        [true, false, true]
    );
}
