//! Which functions count as sharing a consumer name.

use lambda_inbox_connect::sqlstate;
use lambda_inbox_store::{Schema, create_time_ordered, migrate};
use lambda_inbox_testkit::postgres::TestDatabase;
use sqlx::{AssertSqlSafe, Executor, PgConnection};

async fn migrated(database: &TestDatabase) -> PgConnection {
    let mut connection = database.connect().await.unwrap();
    migrate(&mut connection, &Schema::new("Other").unwrap())
        .await
        .unwrap();
    connection
        .execute("SET search_path = \"Other\"")
        .await
        .unwrap();
    connection
}

/// `reader` is a consumer, a function and a queue, with spaces between them.
async fn warns(connection: &mut PgConnection, reader: &str) -> sqlx::Result<bool> {
    let query = sqlx::query_scalar("SELECT note_reader($1, $2, $3) IS NOT NULL");
    let query = reader.split(' ').fold(query, |query, it| query.bind(it));
    query.fetch_one(connection).await
}

#[tokio::test]
async fn only_another_function_that_lately_read_another_queue_is_a_reason_to_warn() {
    let database = TestDatabase::create().await.unwrap();
    let mut connection = migrated(&database).await;
    // Earlier readers, their age, whether they are accepted, the next reader, whether it warns, and the rows that are left.
    for case @ (earlier, age, is_accepted, next, expected, rows) in [
        ("c f q", "23 hours", false, "c g r", true, 2),
        ("c f q", "25 hours", false, "c g r", false, 2),
        ("c f q", "0", false, "d g r", false, 2),
        ("c f q", "0", false, "c g q", false, 2),
        ("c f q", "0", false, "c f r", false, 2),
        ("c f q,c f r", "0", false, "c g r", false, 3),
        ("c f q,c f s,c g s", "0", false, "c g r", true, 4),
        ("c f q,c g r", "0", false, "c f q", true, 2),
        ("c f q,c g r", "25 hours", false, "c g r", false, 2),
        ("c f q,c g r", "8 days", false, "c h s", false, 3),
        ("c f q,c g r", "1 hour", true, "c g r", false, 2),
        ("c f q,c g r", "1 hour", true, "c h s", true, 3),
        ("c f q", "91 days", false, "d g r", false, 1),
        ("c f q", "91 days", true, "d g r", false, 2),
    ] {
        for reader in earlier.split(',') {
            warns(&mut connection, reader).await.unwrap();
        }
        let sql = format!(
            "UPDATE inbox_reader SET last_seen = now() - interval '{age}', is_accepted = {is_accepted}"
        );
        connection.execute(AssertSqlSafe(sql)).await.unwrap();
        let warned = warns(&mut connection, next).await.unwrap();
        let left = connection
            .execute("DELETE FROM inbox_reader")
            .await
            .unwrap();
        assert_eq!((warned, left.rows_affected()), (expected, rows), "{case:?}");
    }
    let longest = format!("{} f q", "c".repeat(128));
    assert!(!warns(&mut connection, &longest).await.unwrap());
    let (long_name, long_queue) = (format!("c{longest}"), format!("c f {}", "q".repeat(512)));
    for malformed in ["c' f q", " f q", "c f\n q", &long_name, &long_queue] {
        let error = warns(&mut connection, malformed).await.unwrap_err();
        assert_eq!(sqlstate(&error).as_deref(), Some("22023"));
    }
}

#[tokio::test]
async fn a_function_waits_for_one_that_is_noted_at_the_same_instant_but_not_for_ever() {
    let database = TestDatabase::create().await.unwrap();
    let (mut first, mut second) = (migrated(&database).await, migrated(&database).await);
    first.execute("BEGIN").await.unwrap();
    assert!(!warns(&mut first, "c f q").await.unwrap());
    let error = warns(&mut second, "c g r").await.unwrap_err();
    assert_eq!(sqlstate(&error).as_deref(), Some("55P03"));

    // So that a slow machine does not fail the rest.
    second
        .execute("ALTER FUNCTION note_reader SET lock_timeout = '1min'")
        .await
        .unwrap();
    let commit = async {
        let waits = "SELECT FROM pg_locks WHERE NOT granted AND pg_backend_pid() = ANY (pg_blocking_pids(pid))";
        while first.fetch_all(waits).await.unwrap().is_empty() {}
        first.execute("COMMIT").await.unwrap();
    };
    assert!(tokio::join!(warns(&mut second, "c g r"), commit).0.unwrap());
}

#[tokio::test]
async fn a_function_that_is_already_known_passes_while_its_row_is_locked() {
    let database = TestDatabase::create().await.unwrap();
    let (mut operator, mut function) = (migrated(&database).await, migrated(&database).await);
    warns(&mut function, "c f q").await.unwrap();
    for (age, passes) in [("11 minutes", true), ("30 minutes", false)] {
        pass(&mut operator, age).await;
        let lock = "BEGIN; UPDATE inbox_reader SET is_accepted = true";
        operator.execute(lock).await.unwrap();
        assert_eq!(warns(&mut function, "c f q").await.is_ok(), passes, "{age}");
        operator.execute("ROLLBACK").await.unwrap();
    }
}

/// Returns the letters of `refuse_duplicates` for the function g on the queue r.
async fn refusals(connection: &mut PgConnection, messages: &str, answers: &str) -> String {
    let sql = "SELECT split_part(refuse_duplicates('c', 'g', 'r', $1::jsonb, $2), ' ', 1)";
    let query = sqlx::query_scalar(sql).bind(messages).bind(answers);
    query.fetch_one(connection).await.unwrap()
}

#[tokio::test]
async fn a_duplicate_is_refused_if_a_function_with_another_queue_was_active_when_its_key_committed()
{
    let database = TestDatabase::create().await.unwrap();
    let mut connection = migrated(&database).await;
    let accept = "UPDATE inbox_reader SET is_accepted = true";
    let accept_one = "UPDATE inbox_reader SET is_accepted = (function_name = 'f')";
    let idle_since = "UPDATE inbox SET processed_at = now() - interval '9 days'; \
        UPDATE inbox_reader SET first_seen = now() - interval '9 days', last_seen = now() - interval '9 days'";
    let stopped_before = "UPDATE inbox_reader SET first_seen = now() - interval '9 days', last_seen = now() - interval '2 hours'";
    let started_after = "UPDATE inbox SET processed_at = now() - interval '2 hours'";
    for case @ (readers, then, expected) in [
        ("c f q,c g r", "", "s"),
        ("c f q", "", "s"),
        ("c f q,c g r", accept, "d"),
        ("c f q,c g r", accept_one, "s"),
        ("c f q,c g r", idle_since, "s"),
        ("c f q,c g r", stopped_before, "d"),
        ("c f q,c g r", started_after, "d"),
        ("d f q,c g r", "", "d"),
        ("c g q,c g r", "", "d"),
        ("c f r,c g r", "", "d"),
        ("c f q,c f r", "", "d"),
        ("c f q,c g q,c g r", "", "d"),
        ("c f q,c f s,c g s,c g r", "", "s"),
    ] {
        let key = "DELETE FROM inbox; DELETE FROM inbox_reader; \
            INSERT INTO inbox (consumer, source, message_id, fingerprint, transport_message_id) VALUES ('c', 'id', 'k', '', 'first')";
        connection.execute(key).await.unwrap();
        for reader in readers.split(',') {
            warns(&mut connection, reader).await.unwrap();
        }
        connection.execute(then).await.unwrap();
        let letters = refusals(&mut connection, r#"[["k", "id", "second"]]"#, "d").await;
        assert_eq!(letters, expected, "{case:?}");
    }
    let messages = r#"[["k", "id", "first"], ["k", "id", "second"], ["new", "id", "third"], [], ["pruned", "id", "fourth"]]"#;
    assert_eq!(refusals(&mut connection, messages, "dmndd").await, "dsnds");
}

#[tokio::test]
async fn in_the_time_ordered_layout_a_duplicate_is_compared_with_the_row_of_its_send_time() {
    let database = TestDatabase::create().await.unwrap();
    let mut connection = migrated(&database).await;
    let schema = Schema::new("Other").unwrap();
    create_time_ordered(&mut connection, &schema).await.unwrap();
    warns(&mut connection, "c f q").await.unwrap();
    let insert = "INSERT INTO inbox_by_time (consumer, source, message_id, sent_at, fingerprint, transport_message_id) \
        VALUES ('c', 'outbox', 'k', date_trunc('second', now()) + interval '7 ms', '', 'first') \
        RETURNING (1000 * extract(epoch FROM sent_at))::bigint";
    let sent_at: i64 = sqlx::query_scalar(insert)
        .fetch_one(&mut connection)
        .await
        .unwrap();
    let messages =
        format!(r#"[["k", "outbox", "first", {sent_at}], ["k", "outbox", "second", {sent_at}]]"#);
    assert_eq!(refusals(&mut connection, &messages, "dd").await, "ds");
}

async fn pass(connection: &mut PgConnection, time: &str) {
    let back = format!("- interval '{time}'");
    let sql = format!(
        "UPDATE inbox SET processed_at = processed_at {back}; UPDATE inbox_reader SET first_seen = first_seen {back}, \
         last_seen = last_seen {back}, quarters = ARRAY(SELECT unnest(quarters) {back})"
    );
    connection.execute(AssertSqlSafe(sql)).await.unwrap();
}

#[tokio::test]
async fn functions_on_one_stream_share_a_name_only_if_both_keep_getting_batches() {
    let database = TestDatabase::create().await.unwrap();
    let mut connection = migrated(&database).await;
    // A letter is a batch of that function, a space is a quarter of an hour, and a slash is a day.
    for (what, batches, is_shared) in [
        ("deployed together", "fgfg", true),
        ("a second one comes later", "f fg fg fg fg fg", true),
        ("a quiet stream", "f/fg/gf/fg/gf/fg", true),
        ("one has a filter", "f fg f f fg f f fg f f fg f f fg", true),
        ("new versions and aliases", "ff ff ff ff ff", false),
        ("replaced at once", "ffgg g g g g", false),
        ("replaced with an overlap", "f f f fgfg fgfg g g g g", false),
        ("rolled back", "f f fgfg gfgf f f f", false),
        (
            "blue and green",
            "f f fg g g/g gf f f/f fg g g/g gf f f/f fg g",
            false,
        ),
    ] {
        for queue in [
            "arn:aws:kinesis:r:1:stream/s",
            "arn:aws:kinesis:r:1:stream/s/consumer/NAME:1",
            "kafka:t",
            "arn:aws:sqs:r:1:q",
        ] {
            let mut has_warned = false;
            for step in batches.chars() {
                let reader = format!("c NAME {queue}").replace("NAME", &step.to_string());
                match step {
                    ' ' => pass(&mut connection, "15 minutes").await,
                    '/' => pass(&mut connection, "24 hours").await,
                    _ => has_warned |= warns(&mut connection, &reader).await.unwrap(),
                }
            }
            assert_eq!(
                has_warned,
                is_shared && !queue.contains("sqs"),
                "{what}: {queue}"
            );
            connection
                .execute("DELETE FROM inbox_reader")
                .await
                .unwrap();
        }
    }
}

#[tokio::test]
async fn a_function_is_told_of_a_new_name_unless_it_has_the_keys_or_several_inboxes() {
    let database = TestDatabase::create().await.unwrap();
    let mut connection = migrated(&database).await;
    let copy = "INSERT INTO inbox SELECT 'new', source, message_id, sent_at, processed_at, status, fingerprint FROM inbox";
    let repeat = "INSERT INTO inbox (consumer, source, message_id, fingerprint) VALUES ('new', 'sqs', 'm', '')";
    let long_ago = "INSERT INTO inbox_reader VALUES ('new', 'f', 'q', now() - interval '2 hours')";
    let tenants = "INSERT INTO inbox_reader VALUES ('tenant', 'f', 'q', now() - interval '2 days', now() - interval '1 minute'); \
        UPDATE inbox_reader SET last_seen = now() WHERE consumer = 'old'";
    for case @ (before, queue, own_names, is_told) in [
        ("", "q", "{new}", true),
        (repeat, "q", "{new}", true),
        ("", "r", "{new}", false),
        ("", "q", "{old,new}", false),
        ("DELETE FROM inbox", "q", "{new}", false),
        (copy, "q", "{new}", false),
        (long_ago, "q", "{new}", false),
        (tenants, "q", "{new}", false),
    ] {
        let old = "DELETE FROM inbox; DELETE FROM inbox_reader; SELECT note_reader('old', 'f', 'q'); \
            INSERT INTO inbox (consumer, source, message_id, fingerprint) VALUES ('old', 'sqs', 'm', '')";
        connection.execute(old).await.unwrap();
        pass(
            &mut connection,
            if before == long_ago {
                "1 day"
            } else {
                "15 minutes"
            },
        )
        .await;
        connection.execute(before).await.unwrap();
        let check = sqlx::query_scalar("SELECT check_consumer('new', 'f', $1, $2::text[])");
        let answer: String = check
            .bind(queue)
            .bind(own_names)
            .fetch_one(&mut connection)
            .await
            .unwrap();
        assert_eq!(answer.contains("name from old to new"), is_told, "{case:?}");
    }
}

async fn check(connection: &mut PgConnection) -> String {
    let check = sqlx::query_scalar("SELECT check_consumer('c', 'f', 'q', '{c}')");
    check.fetch_one(connection).await.unwrap()
}

#[tokio::test]
async fn the_check_plans_no_long_query_if_there_is_nothing_to_find() {
    let database = TestDatabase::create().await.unwrap();
    let mut connection = migrated(&database).await;
    // Each long query needs one of these functions, and would now fail.
    let setup = "SELECT note_reader('other', 'g', 'q'), note_reader('c', 'f', 'r'); \
        INSERT INTO inbox_retention (consumer, function_name, reported_at) VALUES ('c', 'prune', now()); \
        DROP FUNCTION shared_names, last_commit, gauges_of_stopped_prune";
    connection.execute(setup).await.unwrap();
    assert_eq!(check(&mut connection).await, r#"{"warnings":{}}"#);
}

#[tokio::test]
async fn the_check_reports_a_prune_of_this_consumer_that_has_missed_a_run() {
    let database = TestDatabase::create().await.unwrap();
    let mut connection = migrated(&database).await;
    for case @ (consumer, reported_at, is_reported) in [
        ("c", "now() - interval '70 minutes'", false),
        ("c", "now() - interval '76 minutes'", true),
        ("*", "now() - interval '76 minutes'", true),
        ("other", "now() - interval '76 minutes'", false),
        ("c", "NULL", true),
    ] {
        let setup = format!(
            "DELETE FROM inbox_retention; \
             INSERT INTO inbox_retention (consumer, function_name, reported_at) VALUES ('{consumer}', 'prune', {reported_at})"
        );
        connection.execute(AssertSqlSafe(setup)).await.unwrap();
        let findings = check(&mut connection).await;
        assert_eq!(findings.contains("gauges"), is_reported, "{case:?}");
    }
}
