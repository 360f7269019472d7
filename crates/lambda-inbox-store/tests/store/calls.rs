//! The SQL functions for calls: privileges, resolving, expiry and plans. `LARGE_TABLE_ROWS=1000000`
//! tries a million rows.

use crate::retention::support::{DAY, World, consumer, days, keeping, usual};
use lambda_inbox_store::Retention;
use lambda_inbox_testkit::postgres::TestDatabase;
use serde_json::Value;
use sqlx::{AssertSqlSafe, Connection, PgConnection, Row};

const FIRST: &str = "00000000-0000-4000-8000-000000000001";
const SECOND: &str = "00000000-0000-4000-8000-000000000002";

/// Calls a function, and returns its result or the SQLSTATE of its error.
pub(crate) async fn call(connection: &mut PgConnection, function: &str) -> String {
    let sql =
        format!("SELECT coalesce(min(result::text), '') FROM lambda_inbox.{function} AS result");
    match sqlx::raw_sql(AssertSqlSafe(sql))
        .fetch_all(connection)
        .await
    {
        Ok(rows) => rows[0].get(0),
        Err(error) => error
            .as_database_error()
            .unwrap()
            .code()
            .unwrap()
            .into_owned(),
    }
}

fn begin(id: &str, attempt: &str, check_after: i32) -> String {
    format!("begin_call('shop', 'charge', '{id}', '{attempt}', {check_after}, NULL)")
}

fn end(id: &str, attempt: &str, result: &str) -> String {
    format!("end_call('shop', 'charge', '{id}', '{attempt}', {result})")
}

/// The arguments of a call that belongs to the message order/7, and whose request has this hash.
fn of_message(hash: &str) -> String {
    format!("request_hash => {hash}, message_source => 'order', message_id => '7'")
}

fn begin_request(attempt: &str, hash: &str) -> String {
    format!(
        "begin_call('shop', 'charge', NULL, '{attempt}', 0, NULL, {})",
        of_message(hash)
    )
}

fn end_request(result: &str, hash: &str, has_written: bool) -> String {
    format!(
        "end_call('shop', 'charge', NULL, '{FIRST}', {result}, {}, has_written => {has_written})",
        of_message(hash)
    )
}

/// Returns the `state` and the `reason` that `begin_call` responds with.
async fn decide(world: &mut World, function: &str) -> (String, String) {
    let response = call(&mut world.connection, function).await;
    let json: Value = serde_json::from_str(&response).unwrap();
    let field = |name: &str| json[name].as_str().unwrap_or_default().to_owned();
    (field("state"), field("reason"))
}

async fn state(world: &mut World, function: &str) -> String {
    decide(world, function).await.0
}

/// Adds a call whose attempt is a year old, and whose result was last used so many days ago.
async fn add(world: &mut World, consumer: &str, id: &str, days_unused: Option<u32>) {
    let outcome = days_unused.map_or("NULL, NULL".to_owned(), |days| {
        format!("'ok', now() - interval '{days} days'")
    });
    let sql = format!(
        "INSERT INTO lambda_inbox.inbox_call VALUES ('{consumer}', 'charge', '{id}', gen_random_uuid(), now() - interval '1 year', 120, {outcome})"
    );
    world.run(sql).await;
}

async fn ids(world: &mut World) -> Vec<String> {
    world
        .texts("SELECT id FROM lambda_inbox.inbox_call WHERE name <> '' ORDER BY id")
        .await
}

#[tokio::test]
async fn only_consumers_record_calls_and_only_operators_see_and_resolve_them() {
    let database = TestDatabase::create().await.unwrap();
    let revoke = sqlx::raw_sql("ALTER DEFAULT PRIVILEGES REVOKE EXECUTE ON FUNCTIONS FROM PUBLIC");
    revoke
        .execute(&mut database.connect().await.unwrap())
        .await
        .unwrap();
    let mut world = World::on(database).await;
    add(&mut world, "shop", "old", Some(100)).await;
    for (privilege, may_record, may_operate) in [
        ("SELECT", false, false),
        ("INSERT", true, false),
        ("DELETE", false, true),
    ] {
        let options = world.database.create_role(&[]).await.unwrap();
        let role = options.get_username();
        let grants = format!(
            "GRANT USAGE ON SCHEMA lambda_inbox TO \"{role}\"; GRANT {privilege} ON lambda_inbox.inbox TO \"{role}\""
        );
        world.run(grants).await;
        let connection = &mut PgConnection::connect_with(&options).await.unwrap();
        for (function, is_allowed) in [
            (begin("a", FIRST, 0), may_record),
            (end("b", SECOND, "NULL"), may_record),
            ("unknown_calls()".to_owned(), may_operate),
            (format!("resolve_call('{FIRST}', false)"), may_operate),
            (format!("replace_result('{FIRST}', 'ch_1')"), may_operate),
            (format!("accept_call('{FIRST}')"), may_operate),
            (format!("undo_call('{FIRST}')"), may_operate),
            ("blocking_calls()".to_owned(), may_operate),
            (
                "mark_skipped_calls('shop', 'order', '7', NULL)".to_owned(),
                may_record,
            ),
            ("calls_of_message('7', 10)".to_owned(), may_operate),
        ] {
            let is_denied = call(connection, &function).await == "42501";
            assert_eq!(is_denied, !is_allowed, "{privilege}: {function}");
        }
        let pruned = call(connection, "delete_results(NULL, now(), false, 10, NULL)").await;
        assert_eq!(pruned.contains(r#""rows" : 1"#), may_operate, "{privilege}");
    }
    assert!(ids(&mut world).await.is_empty());
}

#[tokio::test]
async fn a_handlers_id_cannot_reach_the_call_of_another_message() {
    let mut world = World::new().await;
    let connection = &mut world.connection;
    let arguments = format!("'{FIRST}', 0, NULL, NULL, NULL, 'globex', 'o-2'");
    for (id, is_refused) in [("key:acme#o-1", true), ("key:o-1", false)] {
        let begin = format!("begin_call('shop', 'charge', '{id}', {arguments})");
        assert_eq!(
            call(connection, &begin).await == "22023",
            is_refused,
            "{id}"
        );
    }
}

#[tokio::test]
async fn a_resolution_needs_the_current_attempt_and_waits_for_its_own_delay() {
    let connection = &mut World::new().await;
    let connection = &mut connection.connection;
    call(connection, &begin("young", FIRST, 600)).await;
    assert_eq!(
        call(connection, &format!("resolve_call('{FIRST}', false)")).await,
        "55006"
    );
    // A later deployment with a shorter delay does not check it earlier either.
    assert!(
        call(connection, &begin("young", SECOND, 0))
            .await
            .contains("retry")
    );

    call(connection, &begin("old", SECOND, 0)).await;
    for (arguments, expected) in [
        ("NULL", "22023"),
        ("true", "22023"),
        ("true, NULL", "22023"),
        ("false, 'ch_1'", "22023"),
        ("true, repeat('x', 256 * 1024 + 1)", "22023"),
        ("true, '1', 'number'", "22023"),
        ("true, 'ch_1'", ""),
        ("false", "P0002"),
    ] {
        let resolve = format!("resolve_call('{SECOND}', {arguments})");
        assert_eq!(call(connection, &resolve).await, expected, "{arguments}");
    }
    assert!(
        call(connection, &begin("old", FIRST, 0))
            .await
            .contains("ch_1")
    );
    assert_eq!(
        call(connection, &begin("new", FIRST, 120_000)).await,
        "22023"
    );
}

#[tokio::test]
async fn a_late_result_does_not_complete_the_call_of_another_scope() {
    let mut world = World::new().await;
    let begin = format!("begin_call('shop', 'charge', 'a', '{SECOND}', 0, NULL, 'south')");
    call(&mut world.connection, &begin).await;
    for (attempt, scope, stored) in [(FIRST, "north", "?"), (SECOND, "south", "south")] {
        let end = end("a", attempt, &format!("'{scope}', 'text', '{scope}'"));
        assert!(call(&mut world.connection, &end).await.contains(scope));
        let results = world.texts("SELECT coalesce(result, '?') FROM lambda_inbox.inbox_call");
        assert_eq!(results.await, [stored]);
    }
}

#[tokio::test]
async fn different_keys_never_share_a_default_id_and_its_format_is_fixed() {
    let mut world = World::new().await;
    let random: String = (0..16).map(|n| format!("' || md5('{n}') || '")).collect();
    let longest_source = "#".repeat(512);
    for (source, id, expected) in [
        ("a", "b#c", "call"),
        ("a#b", "c", "call"),
        ("a%23b", "c", "call"),
        ("", "a#b#c", "call"),
        ("b", "b#c", "call"),
        ("a", "0197A1C2-6C2E-7D41-9C1A-0F4C5B6A7D8E", "call"),
        ("a", "0197a1c2-6c2e-7d41-9c1a-0f4c5b6a7d8e", "unknown"),
        ("a#b", "c", "unknown"),
        (&longest_source, &random, "call"),
    ] {
        let begin = format!(
            "begin_call('shop', 'charge', NULL, gen_random_uuid(), 0, NULL, NULL, NULL, '{source}', '{id}')"
        );
        assert_eq!(state(&mut world, &begin).await, expected, "{source} {id}");
    }
    let mut stored = ids(&mut world).await;
    stored.retain(|id| id.len() < 512);
    let expected = [
        "key:#a#b#c",
        "key:a#0197a1c2-6c2e-7d41-9c1a-0f4c5b6a7d8e",
        "key:a#b#c",
        "key:a%23b#c",
        "key:a%2523b#c",
        "key:b#b#c",
    ];
    assert_eq!(stored, expected);

    for key in ["NULL, '7'", "'order', NULL", "'order', ' '"] {
        let begin =
            format!("begin_call('shop', 'charge', NULL, '{FIRST}', 0, NULL, NULL, NULL, {key})");
        assert_eq!(call(&mut world.connection, &begin).await, "22023", "{key}");
    }
}

#[tokio::test]
async fn a_changed_request_is_refused_until_the_call_has_a_result_and_is_accepted() {
    let mut world = World::new().await;
    let accept = format!("accept_call('{FIRST}')");
    let changed = begin_request(SECOND, "'b'");
    assert_eq!(
        state(&mut world, &begin_request(FIRST, "'a'")).await,
        "call"
    );

    let (decision, reason) = decide(&mut world, &changed).await;
    assert_eq!(decision, "refused");
    assert!(
        reason.contains(&format!("calls not-done {FIRST}")),
        "{reason}"
    );
    let after_check = changed.replace("0, NULL", &format!("0, '{FIRST}'"));
    assert_eq!(state(&mut world, &after_check).await, "refused");
    assert_eq!(call(&mut world.connection, &accept).await, "P0002");
    assert_eq!(
        state(&mut world, &begin_request(SECOND, "'a'")).await,
        "unknown"
    );

    let resolve = format!("resolve_call('{FIRST}', true, 'ch_1', 'text')");
    call(&mut world.connection, &resolve).await;
    let (decision, reason) = decide(&mut world, &changed).await;
    assert_eq!(decision, "refused");
    assert!(
        reason.contains(&format!("calls accept {FIRST}")),
        "{reason}"
    );
    assert!(
        !reason.contains("not-done") && !reason.contains("ch_1"),
        "{reason}"
    );
    assert_eq!(
        state(&mut world, &begin_request(SECOND, "'a'")).await,
        "done"
    );

    for other in [
        format!("accept_call('{FIRST}', 'other')"),
        format!("accept_call('{SECOND}')"),
    ] {
        assert_eq!(call(&mut world.connection, &other).await, "");
    }
    assert_eq!(state(&mut world, &changed).await, "refused");
    assert!(
        call(&mut world.connection, &accept)
            .await
            .contains("key:order#7")
    );
    assert_eq!(state(&mut world, &changed).await, "done");
}

#[tokio::test]
async fn the_request_may_change_once_the_service_certainly_has_not_acted() {
    for not_done in [
        end_request("NULL", "'a'", false),
        format!("resolve_call('{FIRST}', false)"),
    ] {
        let mut world = World::new().await;
        call(&mut world.connection, &begin_request(FIRST, "'a'")).await;
        call(&mut world.connection, &not_done).await;
        assert_eq!(
            state(&mut world, &begin_request(SECOND, "'b'")).await,
            "call"
        );
        assert_eq!(
            state(&mut world, &begin_request(FIRST, "'a'")).await,
            "refused"
        );
    }
}

#[tokio::test]
async fn a_late_result_keeps_the_request_that_it_answers() {
    let mut world = World::new().await;
    call(&mut world.connection, &begin_request(SECOND, "'b'")).await;
    call(&mut world.connection, &end_request("'for a'", "'a'", false)).await;
    call(&mut world.connection, &end_request("'for b'", "'b'", false)).await;
    assert_eq!(
        state(&mut world, &begin_request(SECOND, "'b'")).await,
        "refused"
    );
    assert_eq!(
        state(&mut world, &begin_request(SECOND, "'a'")).await,
        "done"
    );
}

#[tokio::test]
async fn release_0_2_and_this_release_use_each_others_records() {
    let old_begin =
        |id| format!("begin_call('shop', 'charge', '{id}', gen_random_uuid(), 0, NULL, 'north')");
    let old_end = |id| end(id, FIRST, "'ch_1', 'text', 'north'");
    let new_begin =
        |id, hash| old_begin(id).replace("'north'", &format!("'north', {}", of_message(hash)));
    let mut world = World::new().await;

    assert_eq!(state(&mut world, &old_begin("old")).await, "call");
    assert_eq!(state(&mut world, &new_begin("old", "'a'")).await, "unknown");
    call(&mut world.connection, &old_end("old")).await;
    for hash in ["'a'", "'b'"] {
        assert_eq!(state(&mut world, &new_begin("old", hash)).await, "done");
    }

    assert_eq!(state(&mut world, &new_begin("new", "'a'")).await, "call");
    assert_eq!(state(&mut world, &old_begin("new")).await, "unknown");
    call(&mut world.connection, &old_end("new")).await;
    assert_eq!(state(&mut world, &old_begin("new")).await, "done");
    assert_eq!(state(&mut world, &new_begin("new", "'b'")).await, "refused");
}

#[tokio::test]
async fn a_call_that_has_written_is_refused_until_it_is_accepted() {
    for (result, outcome) in [("'ch_1'", "done"), ("NULL", "unknown")] {
        let mut world = World::new().await;
        let retry = begin_request(SECOND, "'a'");
        call(&mut world.connection, &begin_request(FIRST, "'a'")).await;
        call(&mut world.connection, &end_request(result, "'a'", true)).await;
        let outcomes = world.texts("SELECT outcome FROM lambda_inbox.calls_of_message('7', 10)");
        assert_eq!(outcomes.await, [outcome]);
        let (decision, reason) = decide(&mut world, &retry).await;
        assert_eq!(decision, "refused");
        assert!(reason.contains("inbox.outside"), "{reason}");

        call(&mut world.connection, &end_request("'ch_1'", "'a'", false)).await;
        assert_eq!(state(&mut world, &retry).await, "refused");
        call(&mut world.connection, &format!("accept_call('{FIRST}')")).await;
        assert_eq!(state(&mut world, &retry).await, "done");
    }
}

#[tokio::test]
async fn a_late_write_does_not_block_the_call_of_another_scope() {
    let mut world = World::new().await;
    let begin = "begin_call('shop', 'charge', 'a', gen_random_uuid(), 0, NULL, 'south')";
    call(&mut world.connection, begin).await;
    for (scope, expected) in [("north", "unknown"), ("south", "refused")] {
        let write = format!("NULL, scope => '{scope}', has_written => true");
        call(&mut world.connection, &end("a", FIRST, &write)).await;
        assert_eq!(state(&mut world, begin).await, expected);
    }
}

#[tokio::test]
async fn an_operators_result_can_have_256_kib() {
    let mut world = World::new().await;
    call(&mut world.connection, &begin("a", FIRST, 0)).await;
    for (function, letter) in [
        (format!("resolve_call('{FIRST}', true, RESULT)"), 'ä'),
        (format!("replace_result('{FIRST}', RESULT, true)"), 'ü'),
    ] {
        let longest = letter.to_string().repeat(128 * 1024);
        let too_long = function.replace("RESULT", &format!("'{longest}x'"));
        assert_eq!(call(&mut world.connection, &too_long).await, "22023");
        let allowed = function.replace("RESULT", &format!("'{longest}'"));
        call(&mut world.connection, &allowed).await;
        let stored = world.texts("SELECT result FROM lambda_inbox.inbox_call");
        assert!(stored.await == [longest], "{function}");
    }
}

#[tokio::test]
async fn only_the_selected_result_is_replaced_and_overwriting_is_explicit() {
    const RESULTS: &str =
        "SELECT coalesce(result, 'unknown') FROM lambda_inbox.inbox_call ORDER BY id";
    let mut world = World::new().await;
    call(&mut world.connection, &end("a", FIRST, "''")).await;
    call(&mut world.connection, &begin("b", SECOND, 0)).await;
    for (attempt, arguments, answer, stored) in [
        (FIRST, "''", "22023", ""),
        (FIRST, "NULL", "22023", ""),
        (SECOND, "'ch_1', true", "", ""),
        (FIRST, "'ch_1', true, 'other'", "", ""),
        (FIRST, "'ch_1'", "(shop", "ch_1"),
        (FIRST, "'ch_2'", "55000", "ch_1"),
        (FIRST, "'ch_2', NULL", "55000", "ch_1"),
        (FIRST, "'ch_2', true, 'shop'", "(shop", "ch_2"),
    ] {
        let replace = format!("replace_result('{attempt}', {arguments})");
        let returned = call(&mut world.connection, &replace).await;
        assert_eq!(returned.split(',').next(), Some(answer), "{replace}");
        assert_eq!(world.texts(RESULTS).await, [stored, "unknown"], "{replace}");
    }
}

#[tokio::test]
async fn a_late_result_counts_but_a_late_refusal_deletes_no_other_attempt() {
    let mut world = World::new().await;
    let connection = &mut world.connection;
    call(connection, &begin("a", FIRST, 0)).await;
    let replace = format!("begin_call('shop', 'charge', 'a', '{SECOND}', 600, '{FIRST}')");
    // The stricter delay of the new caller applies to the replacement too.
    assert!(call(connection, &replace).await.contains("retry"));
    assert!(
        call(connection, &replace.replace("600", "0"))
            .await
            .contains("\"call\"")
    );

    call(connection, &end("a", FIRST, "NULL")).await;
    assert!(call(connection, "unknown_calls()").await.contains(SECOND));
    assert!(
        call(connection, &end("a", FIRST, "'late'"))
            .await
            .contains("late")
    );
    assert!(
        call(connection, &end("a", SECOND, "'later'"))
            .await
            .contains("\"late\"")
    );
    call(connection, &end("a", SECOND, "NULL")).await;
    assert_eq!(ids(&mut world).await, ["a"]);
}

#[tokio::test]
async fn results_expire_one_retention_after_their_last_use_in_both_layouts() {
    for (mut world, is_keyed) in [
        (World::new().await, true),
        (World::time_ordered().await, false),
    ] {
        for (consumer, id, days_unused) in [
            ("shop", "expired", Some(20)),
            ("shop", "recent", Some(14)),
            ("shop", "returned", Some(20)),
            ("shop", "resolved", None),
            ("shop", "unknown", None),
            ("other", "not pruned", Some(20)),
            ("stream", "needed by a parked record", Some(45)),
            ("stream", "expired before it was parked", Some(70)),
        ] {
            add(&mut world, consumer, id, days_unused).await;
        }
        call(&mut world.connection, &begin("returned", FIRST, 0)).await;
        let resolve = "SELECT lambda_inbox.resolve_call(attempt, true, '', 'text') FROM lambda_inbox.inbox_call WHERE id = 'resolved'";
        world.run(resolve).await;
        let parked = "INSERT INTO lambda_inbox.inbox_parked (id, consumer, status, source, reason, failures, first_failed_at, record) \
                      VALUES (gen_random_uuid(), 'stream', 'parked', 'kafka:orders', '', 1, now() - interval '40 days', '')";
        world.run(parked).await;
        if is_keyed {
            for name in ["shop", "other", "stream"] {
                world.keys(name, 1, 15.0 * DAY).await;
            }
        }
        let only = || keeping(Retention::default().only([consumer("shop"), consumer("stream")]));
        world.prune(only().dry_run(true)).await;
        assert_eq!(ids(&mut world).await.len(), 8);

        world.prune(only().batch_rows(1)).await;
        let kept = [
            "needed by a parked record",
            "not pruned",
            "recent",
            "resolved",
            "returned",
            "unknown",
        ];
        assert_eq!(ids(&mut world).await, kept, "keyed: {is_keyed}");

        world
            .prune(keeping(
                Retention::default().consumer(consumer("other"), days(30)),
            ))
            .await;
        assert_eq!(ids(&mut world).await, kept, "keyed: {is_keyed}");
        world.prune(usual()).await;
        assert!(!ids(&mut world).await.contains(&"not pruned".to_owned()));
    }
}

#[tokio::test]
async fn no_function_reads_more_because_the_table_has_grown() {
    const READ: &str = "SELECT sum(pg_stat_get_xact_tuples_returned(oid))::int8 FROM pg_class WHERE relname LIKE 'inbox_call%'";
    let rows: u32 = std::env::var("LARGE_TABLE_ROWS").map_or(10_000, |rows| rows.parse().unwrap());
    let functions = [
        begin("1", FIRST, 0),
        begin("2", FIRST, 0),
        begin("new", FIRST, 0),
        end("new", FIRST, "NULL"),
        end("new", FIRST, "'ok'"),
        begin_request(FIRST, "'a'"),
        end_request("NULL", "'a'", true),
        end_request("'ok'", "'a'", false),
        format!(
            "begin_call('shop', 'charge', 'linked', '{FIRST}', 0, NULL, {})",
            of_message("'a'")
        ),
        "find_earlier_calls('shop', 'order', '7')".to_owned(),
        "mark_skipped_calls('shop', 'order', '7', NULL)".to_owned(),
        "blocking_calls(NULL, 100)".to_owned(),
        "calls_of_message('7', 100)".to_owned(),
        "unknown_calls(NULL, NULL, 100)".to_owned(),
        "unknown_calls('shop', NULL, 100)".to_owned(),
        "unknown_calls('other', NULL, 100)".to_owned(),
        format!("unknown_calls(NULL, '{SECOND}', 100)"),
        format!("resolve_call('{SECOND}', true, 'ok')"),
        "delete_results('{shop}', now(), false, 100, NULL)".to_owned(),
        "delete_results(NULL, now() - interval '1 day', false, 100, NULL)".to_owned(),
    ];
    let mut world = World::new().await;
    // The statistics and the cached plans date from when the table had a single row.
    world
        .run("ALTER TABLE lambda_inbox.inbox_call SET (autovacuum_enabled = off)")
        .await;
    add(&mut world, "shop", "only", None).await;
    world.run("ANALYZE lambda_inbox.inbox_call").await;
    for _ in 0..10 {
        for function in &functions {
            call(&mut world.connection, function).await;
        }
        world.run("DELETE FROM lambda_inbox.inbox_call").await;
    }
    let fill = format!(
        "INSERT INTO lambda_inbox.inbox_call SELECT 'shop', 'charge', n, CASE n WHEN 3 THEN '{SECOND}' ELSE gen_random_uuid() END, now(), 0, \
         CASE WHEN n % 2 = 0 THEN 'ok' END, CASE WHEN n % 2 = 0 THEN now() END, NULL, NULL, NULL, 'order', n FROM generate_series(1, {rows}) AS n"
    );
    world.run(fill).await;
    for function in &functions {
        world.run("BEGIN").await;
        let before = world.number(READ).await;
        call(&mut world.connection, function).await;
        let read = world.number(READ).await - before;
        world.run("ROLLBACK").await;
        println!("{function}: {read} entries");
        assert!(read <= 250, "{function} has read {read} entries");
    }
}
