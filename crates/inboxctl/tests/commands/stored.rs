//! `inboxctl parked` with stored records, groups, a bad release, and more rows than one chunk.

use crate::support::{World, with_aws};
use serde_json::{Value, json};
use sqlx::AssertSqlSafe;
use wiremock::matchers::any;
use wiremock::{Mock, MockServer, Request, ResponseTemplate};

impl World {
    /// Notes records as a consumer does, such as `a1:failed a2:behind`. The letter is the group.
    async fn note(&mut self, records: &str) {
        for (name, cause) in records.split(' ').filter_map(|it| it.split_once(':')) {
            let group = &name[..1];
            self.sql(&format!(
                "SELECT lambda_inbox.note_record('sales', md5('{name}')::uuid, 'kafka:sales', '{name}', '{name}', '{group}', \
                 'no tax for {name}', '{{}}', '{cause}', NULL, NULL, true, 300, true)"
            )).await;
        }
    }

    /// The keys of the rows that meet a condition.
    async fn rows_with(&self, condition: &str) -> String {
        let sql = format!(
            "SELECT key FROM lambda_inbox.inbox_parked WHERE {condition} ORDER BY position"
        );
        let mut connection = self.database.connect().await.unwrap();
        let keys = sqlx::query_scalar::<_, String>(AssertSqlSafe(sql));
        keys.fetch_all(&mut connection).await.unwrap().join(" ")
    }

    /// Takes the next records as a consumer does. Returns all that are running.
    async fn take(&mut self) -> String {
        self.sql("SELECT FROM lambda_inbox.take_records('sales', 600, false, 300, true)")
            .await;
        self.rows_with("running_until > now()").await
    }

    #[track_caller]
    fn assert_says(&self, line: &str, parts: &[&str]) {
        let told = self.line(line).good();
        assert!(parts.iter().all(|it| told.contains(it)), "{told}");
    }
}

/// The third failure stores a1.
const STORED: &str = "a1:failed a1:failed a1:failed a2:behind";

#[tokio::test]
async fn a_stored_record_is_explained_and_a_retry_only_ends_its_pause() {
    let mut world = World::migrated().await;
    world.note(STORED).await;
    for line in ["status", "parked list", "parked show a1", "explain a2"] {
        world.assert_says(line, &["stored", "again by"]);
    }
    for line in ["parked retry a1", "parked retry --consumer sales --all"] {
        world.sql("UPDATE lambda_inbox.inbox_parked SET strikes = 1, runs_alone = (key = 'a1'), running_until = NULL, last_failed_at = now() + interval '1 hour'").await;
        assert_eq!(world.take().await, "");
        world.assert_says(line, &["run by themselves", "aws lambda invoke"]);
        assert_eq!(world.rows_with("status = 'stored'").await, "a1 a2");
        assert_eq!(world.take().await, "a1 a2");
    }
    for choice in ["drop a1", "skip a1", "skip --consumer sales --all"] {
        let said = world.line(&format!("parked {choice} --yes")).failed(3);
        assert!(said.contains("running"), "{said}");
    }
}

#[tokio::test]
async fn a_stored_record_is_dropped_only_by_its_id() {
    let mut world = World::migrated().await;
    world.note(&format!("{STORED} b1:hopeless")).await;
    let all = "parked drop --consumer sales --all --yes";
    world.assert_says(all, &["1 record will never run", "leaves 2 records stored"]);
    assert!(world.line(all).failed(3).contains("leaves stored"));
    world.line("parked drop a1 --yes").good();
    assert_eq!(world.rows_with("true").await, "a2");
}

#[tokio::test]
async fn a_record_that_has_never_failed_is_dropped_only_by_its_id() {
    let mut world = World::migrated().await;
    // An outage counts the deliveries of b1, and then stores it.
    world
        .note(&format!("{STORED}{}", " b1:not_run".repeat(5)))
        .await;
    world
        .line("parked skip --consumer sales --all --yes")
        .good();
    let all = "parked drop --consumer sales --all --yes";
    world.assert_says(
        all,
        &["1 record will never run", "2 records that never failed"],
    );
    world.line("parked retry --consumer sales --all").good();
    assert!(world.line(all).failed(3).contains("that have failed"));
    assert_eq!(world.rows_with("true").await, "a2 b1");
    world.line("parked drop a2 b1 --yes").good();
    world.note("c1:hopeless").await;
    assert!(!world.line(all).good().contains("leaves"));
    assert_eq!(world.rows_with("true").await, "");
}

#[tokio::test]
async fn skip_parks_after_a_yes_and_all_leaves_the_note_of_a_start() {
    let mut world = World::migrated().await;
    world.note(&format!("{STORED} b1:failed c1:started")).await;
    assert!(world.line("parked skip a1").failed(3).contains("add --yes"));
    world.line("parked skip a1 --dry-run").good();
    // They fail again while the person reads the question, and a1's invocation has died.
    world.sql("UPDATE lambda_inbox.inbox_parked SET last_failed_at = now() + interval '1 hour', running_until = CASE key WHEN 'a1' THEN now() END").await;
    world.assert_says("parked skip a1 --yes", &["1 record will be overtaken"]);
    let said = world.line("parked skip b1 a1 --yes").failed(3);
    assert!(said.contains("is parked or due"), "{said}");
    assert_eq!(world.take().await, "a2");
    world.note("d1:behind").await;
    world.assert_says(
        "parked skip --consumer sales --all --yes",
        &["2 records will", "leaves 1 record stored"],
    );
    let skipped = "status = 'parked' AND last_commit IS NULL AND running_until IS NULL";
    assert_eq!(world.rows_with(skipped).await, "a1 b1 d1");
    assert_eq!(world.rows_with("reason LIKE '%skipped%'").await, "d1");
}

#[tokio::test]
async fn a_retry_by_id_overtakes_only_the_earlier_records_of_its_group() {
    let mut world = World::migrated().await;
    world
        .note("b1:hopeless a1:hopeless a2:hopeless a3:hopeless a4:hopeless")
        .await;
    world.sql("UPDATE lambda_inbox.inbox_parked SET stops_retry = true, runs_alone = true, running_until = now()").await;
    world.assert_says("parked retry a2 a3", &["overtakes 1 earlier parked record"]);
    assert_eq!(world.rows_with("stops_retry").await, "b1 a4");
    assert_eq!(world.take().await, "a2 a3");
    world.line("parked retry --consumer sales --all").good();
    assert_eq!(world.rows_with("stops_retry OR runs_alone").await, "");
}

#[tokio::test]
async fn the_list_points_at_a_bad_release_but_not_at_one_bad_record() {
    let mut world = World::migrated().await;
    world.note(&format!("{STORED} a3:behind a4:behind")).await;
    world.assert_says("parked list", &["committed nothing since", "bad release"]);
    world.key("sales", "kafka:sales", "z1").await;
    let told = world.line("parked list").good();
    assert!(
        !told.contains("bad release") && told.contains("parked skip ID"),
        "{told}"
    );
    world.note("b1:hopeless c1:failed").await;
    world.assert_says(
        "parked list",
        &["3 of the listed records of sales", "Pause the mapping"],
    );
}

#[tokio::test]
async fn all_takes_a_transaction_for_each_chunk_and_passes_chunks_with_nothing_to_do() {
    let mut world = World::migrated().await;
    world.sql("INSERT INTO lambda_inbox.inbox_parked (id, consumer, status, source, key, reason, failures, record) \
               SELECT gen_random_uuid(), CASE n WHEN 1500 THEN 'stock' ELSE 'sales' END, \
                 CASE WHEN n <= 1200 THEN 'stored' ELSE 'parked' END, 'rabbitmq', n, '', 1, '' FROM generate_series(1, 3001) AS n").await;
    let all = |verb: &str| {
        let answer = world
            .line(&format!(
                "parked {verb} --consumer sales --all --yes --json"
            ))
            .json();
        json!([answer["changed"], answer["stored"], answer["next"]])
    };
    assert_eq!(all("retry"), json!([1800, 1200, null]));
    let first_of_its_transaction =
        "position IN (SELECT min(position) FROM lambda_inbox.inbox_parked GROUP BY xmin::text)";
    assert_eq!(
        world.rows_with(first_of_its_transaction).await,
        "1 1201 2002"
    );
    assert_eq!(all("drop"), json!([1800, 1200, null]));
    assert_eq!(all("skip"), json!([1200, 0, null]));
}

#[tokio::test]
async fn a_function_whose_time_has_ended_is_called_again_with_its_cursor() {
    let lambda = MockServer::start().await;
    let answer = |request: &Request| {
        let sent: Value = request.body_json().unwrap();
        let choice = &sent["parked"]["retry"];
        let next = match (
            choice.get("after").map(Value::as_i64),
            choice["seen_at"].as_str(),
        ) {
            (None, None) => Some(7),
            (Some(Some(7)), Some("noon")) => Some(9),
            (Some(Some(9)), Some("noon")) => None,
            _ => return ResponseTemplate::new(400),
        };
        let answer = json!({"now": "noon", "counts": [], "records": [], "has_more": false, "named": 0, "changed": 2, "next": next});
        ResponseTemplate::new(200).set_body_json(json!({ "parked": answer }))
    };
    Mock::given(any()).respond_with(answer).mount(&lambda).await;
    let told = with_aws(
        &lambda,
        None,
        "parked retry --consumer sales --all --function shop",
    )
    .good();
    assert!(told.starts_with("6 records will run again"), "{told}");
}
