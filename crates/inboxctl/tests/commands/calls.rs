//! `inboxctl calls`, and what other commands say about calls.

use crate::marked::marked;
use crate::redrive::sqs;
use crate::support::{World, with_aws};
use lambda_inbox_testkit::proxy::Proxy;
use serde_json::{Value, json};
use sqlx::ConnectOptions;
use std::path::Path;
use std::process::Command;
use wiremock::matchers::{any, body_string_contains};
use wiremock::{Mock, MockServer, ResponseTemplate};

const ENDED: &str = "0197a1c2-6c2e-7d41-9c1a-0f4c5b6a7d8e";
const RUNNING: &str = "0197a1c2-6c2e-7d41-9c1a-111111111111";
const MISSING: &str = "0197a1c2-6c2e-7d41-9c1a-333333333333";

impl World {
    /// Begins a charge as a consumer does, and returns the database's decision.
    async fn begin_charge(&self, consumer: &str, id: &str, attempt: &str, seconds: f64) -> Value {
        let sql = "SELECT lambda_inbox.begin_call($1, 'charge', $2, $3::uuid, $4, NULL)";
        let query = sqlx::query_scalar(sql).bind(consumer).bind(id);
        let mut connection = self.database.connect().await.unwrap();
        let query = query.bind(attempt).bind(seconds).fetch_one(&mut connection);
        let decision: String = query.await.unwrap();
        serde_json::from_str(&decision).unwrap()
    }

    /// Returns the decision for another delivery of the order whose attempt has ended.
    async fn redeliver_order(&self) -> Value {
        let attempt = "0197a1c2-6c2e-7d41-9c1a-222222222222";
        let mut state = self.begin_charge("payments", "order-7", attempt, 0.0).await;
        for field in ["attempt", "has_caught_up"] {
            state.as_object_mut().unwrap().remove(field);
        }
        state
    }

    /// Begins a call of the message order/order-9, and returns the state of the database's decision.
    async fn begin_request(&self, name: &str, attempt: &str, hash: &str) -> Value {
        let sql = "SELECT lambda_inbox.begin_call('payments', $1, NULL, $2::uuid, 0, NULL, NULL, $3, 'order', 'order-9')";
        let query = sqlx::query_scalar(sql).bind(name).bind(attempt);
        let mut connection = self.database.connect().await.unwrap();
        let decision: String = query
            .bind(hash.as_bytes())
            .fetch_one(&mut connection)
            .await
            .unwrap();
        serde_json::from_str::<Value>(&decision).unwrap()["state"].take()
    }

    /// Runs a block of the runbook's section about an outage, as it is printed.
    fn run_outage_block(&self, folder: &Path, script: &str, options: &str) {
        let script = format!("inboxctl() {{ \"$PROGRAM\" \"$@\" {options}; }}\n{script}");
        let output = Command::new("bash")
            .args(["-ec", &script])
            .env("PROGRAM", env!("CARGO_BIN_EXE_inboxctl"))
            .env("DATABASE_URL", self.database.url())
            .current_dir(folder)
            .output()
            .unwrap();
        assert!(output.status.success(), "{output:?}");
    }
}

async fn world() -> World {
    let world = World::migrated().await;
    world
        .begin_charge("billing", "bill-1", RUNNING, 3600.0)
        .await;
    world.begin_charge("payments", "order-7", ENDED, 0.0).await;
    world
}

#[tokio::test]
async fn the_list_puts_running_calls_last_and_says_if_it_is_cut_off() {
    let world = world().await;
    let list = world.line("calls").good();
    let lines: Vec<_> = list.lines().collect();
    assert!(
        lines[1].starts_with(ENDED) && lines[1].ends_with("unknown"),
        "{list}"
    );
    assert!(
        lines[2].starts_with(RUNNING) && lines[2].contains("may be running until"),
        "{list}"
    );
    assert!(
        list.contains("calls not-done") && !list.contains("There are more"),
        "{list}"
    );

    let first = world.line("calls --limit 1").good();
    assert!(first.contains("There are more"), "{first}");
    assert!(!first.contains(RUNNING), "{first}");
    let running = world.line("calls --consumer billing").good();
    assert!(
        !running.contains(ENDED) && !running.contains("not-done"),
        "{running}"
    );
    let none = world.line("calls --consumer stock").good();
    assert_eq!(
        none,
        "No call of the consumer \"stock\" has an unknown outcome or blocks a message.\n"
    );
}

#[tokio::test]
async fn the_operators_role_resolves_a_call_and_the_next_delivery_follows() {
    for (arguments, decision) in [
        (
            &["done", ENDED, "--result", "ch_'ü"][..],
            json!({"state": "done", "result": "ch_'ü", "kind": "text"}),
        ),
        (
            &["done", ENDED, "--result-json", "-7"],
            json!({"state": "done", "result": "-7", "kind": "json"}),
        ),
        (
            &["done", ENDED, "--result-json", "null"],
            json!({"state": "done", "result": "null", "kind": "json"}),
        ),
        (&["not-done", ENDED], json!({"state": "call"})),
    ] {
        let mut world = world().await;
        let url = world.operator().await;
        let run = |more: &[&str]| {
            world.run_with(
                &[&["calls"], arguments, more].concat(),
                &[("DATABASE_URL", &url)],
            )
        };
        assert!(run(&[]).failed(3).contains("--yes"));
        assert_eq!(
            run(&["--dry-run", "--yes", "--json"]).json()["calls"][0]["id"],
            "order-7"
        );
        assert_eq!(world.redeliver_order().await["state"], "unknown");

        let ended = run(&["--yes"]);
        assert!(
            ended.log.contains("order-7") && !ended.log.contains("ch_"),
            "{}",
            ended.log
        );
        let output = ended.good();
        assert!(
            output.contains("inboxctl redrive") && !output.contains("ch_"),
            "{output}"
        );
        assert_eq!(world.redeliver_order().await, decision);
        assert!(run(&["--yes"]).failed(3).contains("may have been resolved"));
    }
}

#[tokio::test]
async fn what_cannot_be_resolved_is_refused_before_the_prompt() {
    let world = world().await;
    for (line, reason) in [
        (format!("not-done {RUNNING}"), "may still be running"),
        (format!("done {RUNNING} --result="), "may still be running"),
        (
            format!("done {ENDED} --result= --consumer billing"),
            "no selected call",
        ),
        (
            format!("--consumer billing done {ENDED} --result="),
            "no selected call",
        ),
    ] {
        let said = world.line(&format!("calls {line}")).failed(3);
        assert!(said.contains(reason) && !said.contains("ch_"), "{said}");
    }
    world
        .line(&format!("calls not-done {ENDED} --result ch_1"))
        .failed(2);
    assert_eq!(world.redeliver_order().await["state"], "unknown");
}

#[tokio::test]
async fn an_id_cannot_control_the_terminal_and_is_exact_in_json() {
    let world = World::migrated().await;
    let id = "a\u{1b}[2K\nb";
    world.begin_charge("payments", id, ENDED, 0.0).await;
    for line in [
        "calls".to_owned(),
        format!("calls done {ENDED} --result= --dry-run"),
    ] {
        let output = world.line(&line).good();
        assert!(output.contains(r"a\u{1b}[2K\nb"), "{output}");
    }
    assert_eq!(world.line("calls --json").json()["calls"][0]["id"], id);
}

#[tokio::test]
async fn status_reports_only_calls_that_have_ended_and_stops_counting() {
    let mut world = world().await;
    let counts = json!({"exactly": 1});
    assert_eq!(world.line("status --json").json()["unknown_calls"], counts);
    assert!(world.line("status").good().contains("unknown outcome: 1;"));
    world
        .line(&format!("calls done {ENDED} --result= --yes"))
        .good();
    assert!(!world.line("status").good().contains("unknown outcome"));

    let many = "INSERT INTO lambda_inbox.inbox_call SELECT 'audit', 'mail', n, gen_random_uuid(), now(), 0 \
                FROM generate_series(1, 10050) AS n";
    world.sql(many).await;
    assert!(
        world
            .line("status")
            .good()
            .contains("unknown outcome: 1000+;")
    );
    assert!(
        world
            .line("calls --limit 20000")
            .good()
            .contains("There are more")
    );
}

#[tokio::test]
async fn an_older_function_must_be_upgraded_for_calls_but_not_for_status() {
    let (world, lambda) = (world().await, MockServer::start().await);
    let message =
        "the input is invalid: unknown variant `calls`, expected one of `redrive`, `relay`";
    let refusal = ResponseTemplate::new(200).insert_header("x-amz-function-error", "Unhandled");
    Mock::given(body_string_contains("calls"))
        .respond_with(refusal.set_body_json(json!({"errorMessage": message})))
        .mount(&lambda)
        .await;
    let answers = json!({
        "status": world.line("status --json").json(),
        "parked": world.line("parked list --json").json(),
    });
    let answers = ResponseTemplate::new(200).set_body_json(answers);
    Mock::given(any())
        .respond_with(answers)
        .mount(&lambda)
        .await;

    let said = with_aws(&lambda, None, "calls --function shop").failed(3);
    assert!(
        said.contains("shop is older than inboxctl") && said.contains("deploy"),
        "{said}"
    );
    let status = with_aws(&lambda, None, "status --json --function shop");
    assert!(
        status.log.contains("shop is older than inboxctl"),
        "{}",
        status.log
    );
    assert_eq!(status.json()["unknown_calls"], Value::Null);
}

#[tokio::test]
async fn each_failed_attempt_is_reported_and_the_others_are_resolved() {
    for (verb, state) in [("done --result-json null", "done"), ("not-done", "call")] {
        let world = world().await;
        let line = format!("calls {verb} {RUNNING} {ENDED} {MISSING} {ENDED} --json");
        assert!(world.line(&line).failed(3).contains("--yes"));
        for (flag, state) in [("--dry-run", "unknown"), ("--yes", state)] {
            let ended = world.line(&format!("{line} {flag}"));
            assert_eq!(ended.output.matches("attempt").count(), 1);
            let said = ended.failed(3);
            for text in [
                &format!("error: {RUNNING}: "),
                &format!("error: {MISSING}: "),
                "2 of 3",
            ] {
                assert!(said.contains(text), "{said}");
            }
            assert_eq!(world.redeliver_order().await["state"], state);
        }
    }
}

#[tokio::test]
async fn a_word_that_is_not_an_attempt_changes_nothing() {
    let world = world().await;
    for (position, arguments) in [
        (2, &["done", ENDED, "ch_1"][..]),
        (1, &["done", "order-7"]),
        (2, &["done", ENDED, "--result", "ch_1", "ch_2"]),
        (2, &["not-done", ENDED, "done", RUNNING]),
        (3, &["not-done", ENDED, RUNNING, "\u{2014}dry-run"]),
        (2, &["not-done", ENDED, &RUNNING[1..]]),
        (4, &["not-done", ENDED, "", ENDED, "ch_1"]),
        (1, &["not-done", "\r", ""]),
    ] {
        let words = [&["calls"], arguments, &["--yes"]].concat();
        let ended = world.run_with(&words, &[("DATABASE_URL", &world.database.url())]);
        let said = ended.failed(2);
        let expected = format!("item {position} is not a UUID from the ATTEMPT column");
        assert!(said.contains(&expected), "{said}");
        assert!(said.contains("--result") && !said.contains("ch_"), "{said}");
        assert_eq!(world.redeliver_order().await["state"], "unknown");
    }
}

#[tokio::test]
async fn the_runbook_accepts_lists_with_crlf_a_byte_order_mark_and_blank_lines() {
    for start in ["\u{feff}", "\u{feff}\r\n", "\n"] {
        for (script, options, file, result, decision) in [
            (
                marked("outage-resolve"),
                "--yes",
                "attempts.txt",
                "",
                json!({"state": "call"}),
            ),
            (
                marked("outage-results"),
                "",
                "results.txt",
                " ch 1",
                json!({"state": "done", "result": "ch 1", "kind": "text"}),
            ),
        ] {
            let world = World::migrated().await;
            world.begin_charge("payments", "order-7", ENDED, 0.0).await;
            world
                .begin_charge("payments", "order-8", RUNNING, 0.0)
                .await;
            let folder = tempfile::tempdir().unwrap();
            let list = format!("{start}{ENDED}{result}\r\n\r\n \t\n\n{RUNNING}{result}\r\n\r\n");
            std::fs::write(folder.path().join(file), list).unwrap();
            world.run_outage_block(folder.path(), &script, options);
            assert_eq!(world.line("calls --json").json()["calls"], json!([]));
            assert_eq!(world.redeliver_order().await, decision);
        }
    }
}

#[tokio::test]
async fn a_mistaken_result_is_refused() {
    let world = world().await;
    for (arguments, reason) in [
        ("--result VALUE", "placeholder"),
        ("--replace --result VALUE", "placeholder"),
        ("", "--result-json null for nothing"),
        ("--replace", "--result"),
        (&format!("{RUNNING} --replace --result="), "one call"),
        (
            &format!("{RUNNING} --replace --result-json null"),
            "one call",
        ),
        (&format!("{RUNNING} --result ch_1"), "one call"),
    ] {
        let line = format!("calls done {ENDED} {arguments} --yes");
        let said = world.line(&line).failed(2);
        assert!(said.contains(reason) && !said.contains("ch_"), "{said}");
    }
    assert_eq!(world.redeliver_order().await["state"], "unknown");
}

#[tokio::test]
async fn a_missing_result_is_supplied_and_only_replace_overwrites_one() {
    let mut world = world().await;
    let url = world.operator().await;
    let long = "ch_".repeat(20_000);
    for (arguments, code, text, stored) in [
        ("--result=", 0, "was resolved", ""),
        ("--result false", 3, "use --result-json", ""),
        (r#"--result {"id":"ch_1"}"#, 3, "use --result-json", ""),
        ("--result-json ch_1", 3, "not valid JSON", ""),
        ("--result ch_1 --dry-run", 0, "would be", ""),
        ("--result ch_1 --consumer billing", 3, "no selected", ""),
        ("--result ch_1", 0, "was replaced", "ch_1"),
        ("--result=", 3, "--replace", "ch_1"),
        ("--result ch_2", 3, "--replace", "ch_1"),
        ("--replace --result ch_2 --dry-run", 0, "OVERWRITES", "ch_1"),
        (&format!("--replace --result {long}"), 0, "order-7", &long),
        ("--replace --result=", 0, "was replaced", ""),
    ] {
        let line = format!("calls done {ENDED} --yes {arguments}");
        let words: Vec<_> = line.split_whitespace().collect();
        let ended = world.run_with(&words, &[("DATABASE_URL", &url)]);
        let said = ended.output.clone() + &ended.failed(code);
        assert!(said.contains(text) && !said.contains("ch_"), "{said}");
        assert_eq!(world.redeliver_order().await["result"], stored);
    }
}

#[tokio::test]
async fn an_older_function_gets_a_new_field_only_with_replace() {
    let world = world().await;
    let lambda = MockServer::start().await;
    let refusal = ResponseTemplate::new(200).insert_header("x-amz-function-error", "Unhandled");
    Mock::given(body_string_contains("replace"))
        .respond_with(refusal.set_body_json(json!({"errorMessage": "unknown field `replace`"})))
        .mount(&lambda)
        .await;
    let answer = json!({"calls": world.line("calls --consumer payments --json").json()});
    let answer = ResponseTemplate::new(200).set_body_json(answer);
    Mock::given(any()).respond_with(answer).mount(&lambda).await;

    let line = format!("calls done {ENDED} --result ch_1 --yes --function shop");
    with_aws(&lambda, None, &line).good();
    let said = with_aws(&lambda, None, &format!("{line} --replace")).failed(3);
    assert!(said.contains("shop is older than inboxctl"), "{said}");
}

#[tokio::test]
async fn explain_and_redrive_mention_the_consumers_calls_that_have_ended() {
    let world = world().await;
    for (consumer, notes) in [("payments", 1), ("billing", 0)] {
        let sqs = sqs("0", "0").await;
        let redrive = format!("redrive --from {0}/1/dead --to {0}/1/orders", sqs.uri());
        for (line, code) in [
            ("explain order-7".to_owned(), 0),
            (format!("{redrive} --dry-run"), 0),
            (format!("{redrive} --yes"), 0),
            // The note precedes the prompt, which fails without a terminal.
            (redrive, 3),
        ] {
            let line = format!("{line} --consumer {consumer}");
            let said = with_aws(&sqs, Some(&world), &line).failed(code);
            assert_eq!(said.matches("inboxctl calls").count(), notes, "{line}");
        }
    }
}

#[tokio::test]
async fn the_doctor_reports_unknown_calls_as_a_note() {
    let world = world().await;
    let severity = || {
        let report = world.line("doctor --json").json_whatever_the_code();
        let mut findings = report["findings"].as_array().unwrap().iter();
        let finding = findings.find(|finding| finding["code"] == "calls-unknown");
        finding.map(|finding| finding["severity"].clone())
    };
    assert_eq!(severity(), Some(json!("note")));
    world
        .line(&format!("calls done {ENDED} --result= --yes"))
        .good();
    assert_eq!(severity(), None);
}

#[tokio::test]
async fn the_runbook_resolves_the_200_calls_of_an_outage_and_no_others() {
    let mut world = world().await;
    let outage = "INSERT INTO lambda_inbox.inbox_call SELECT 'payments', 'charge', n, gen_random_uuid(), \
                  '2026-01-31T02:30Z', 0 FROM generate_series(1, 200) AS n";
    world.sql(outage).await;
    let folder = tempfile::tempdir().unwrap();
    // This replaces the first block, so that the tests don't need jq.
    let list = world.line("calls --limit 10000").good();
    let rows = list.lines().filter(|row| row.contains("2026-01-31"));
    let attempts: Vec<_> = rows.filter_map(|row| row.split(' ').next()).collect();
    std::fs::write(folder.path().join("attempts.txt"), attempts.join("\n")).unwrap();
    world.run_outage_block(folder.path(), &marked("outage-resolve"), "--yes");
    let left = world.line("calls --json").json();
    assert_eq!(left["calls"].as_array().unwrap().len(), 2);

    let result = r#"label "a\nb""#;
    std::fs::write(
        folder.path().join("results.txt"),
        format!("{ENDED} {result}"),
    )
    .unwrap();
    world.run_outage_block(folder.path(), &marked("outage-results"), "");
    assert_eq!(world.redeliver_order().await["result"], result);
}

#[tokio::test]
async fn an_operator_is_warned_about_a_check_and_told_how_to_correct_not_done() {
    let world = world().await;
    let list = world.line("calls").good();
    assert!(list.contains("If a call has a `check`"), "{list}");
    let (before_redrive, _) = list.split_once("Redrive the message").unwrap();
    assert!(before_redrive.contains("pause the consumer"), "{list}");
    let preview = world.line(&format!("calls not-done {ENDED} --dry-run"));
    assert!(preview.good().contains("without running its `check`"));

    world.line(&format!("calls not-done {ENDED} --yes")).good();
    let correction = format!("calls done {ENDED} --replace --result ch_1 --yes");
    let error = world.line(&correction).failed(3);
    assert!(error.contains("by mistake, pause the consumer"), "{error}");
}

#[tokio::test]
async fn accept_needs_a_result_and_warns_before_it_releases_a_changed_request() {
    let mut world = World::migrated().await;
    let url = world.operator().await;
    let run = |line: String| {
        let words: Vec<_> = line.split_whitespace().collect();
        world.run_with(&words, &[("DATABASE_URL", &url)])
    };
    let accept = |flags: &str| run(format!("calls accept {ENDED} {flags}"));
    world.begin_request("charge", ENDED, "1400").await;
    let said = accept("--yes").failed(3);
    assert!(said.contains(&format!("calls done {ENDED}")), "{said}");
    run(format!("calls done {ENDED} --result ch_1 --yes")).good();

    assert!(accept("--yes").failed(3).contains("blocks no message"));
    assert_eq!(
        world.begin_request("charge", MISSING, "2400").await,
        "refused"
    );
    assert!(accept("").failed(3).contains("--yes"));
    assert!(
        accept("--yes --consumer billing")
            .failed(3)
            .contains("no selected call")
    );
    let preview = accept("--dry-run").good();
    assert!(
        preview.contains("CURRENT values") && preview.contains("SKIPPED"),
        "{preview}"
    );
    assert_eq!(
        world.begin_request("charge", MISSING, "2400").await,
        "refused"
    );

    let ended = accept("--yes --json");
    assert!(ended.log.contains("was accepted"), "{}", ended.log);
    assert!(!ended.log.contains("ch_") && !ended.output.contains("ch_"));
    assert_eq!(ended.json()["calls"][0]["message_id"], "order-9");
    assert_eq!(world.begin_request("charge", MISSING, "2400").await, "done");
}

#[tokio::test]
async fn explain_lists_the_calls_of_a_message_without_a_key_but_not_their_results() {
    let mut world = World::migrated().await;
    world.begin_request("charge", ENDED, "a").await;
    world.begin_request("mail\u{1b}", MISSING, "a").await;
    world
        .line(&format!("calls done {ENDED} --result ch_1 --yes"))
        .good();
    let list = world.line("calls").good();
    assert!(
        list.contains("MESSAGE") && list.contains(" order-9 "),
        "{list}"
    );

    let charge =
        format!(r#"made the call "charge" for "key:order#order-9": done (attempt {ENDED})"#);
    let mail = r#""mail\u{1b}" for "key:order#order-9": its outcome is unknown"#;
    let story = world.line("explain order-9").good();
    assert!(story.contains(&charge) && story.contains(mail), "{story}");
    let json = world.line("explain order-9 --json").json();
    assert_eq!(json["calls"][0]["outcome"], "done");
    assert!(!format!("{story}{json}").contains("ch_1"));
    let other = world
        .line("explain order-9 --consumer billing --json")
        .json();
    assert_eq!(other["calls"], json!([]));

    for _ in 0..22 {
        world.failure("payments", "order-9").await;
    }
    let story = world.line("explain sqs-of-order-9").good();
    assert!(
        story.contains(&charge) && story.contains("failed 22 times"),
        "{story}"
    );
    assert_eq!(story.matches("no stock").count(), 1, "{story}");
}

#[tokio::test]
async fn explain_says_so_if_its_role_may_not_list_calls() {
    let mut world = World::migrated().await;
    world.key("payments", "order", "order-9").await;
    let role = world.database.create_role(&[]).await.unwrap();
    let name = role.get_username();
    let grants = format!(
        "GRANT USAGE ON SCHEMA lambda_inbox TO \"{name}\"; GRANT SELECT ON ALL TABLES IN SCHEMA lambda_inbox TO \"{name}\""
    );
    world.sql(&grants).await;
    let url = role.to_url_lossy().to_string();
    let story = world
        .run_with(&["explain", "order-9"], &[("DATABASE_URL", &url)])
        .good();
    assert!(
        story.contains("was processed") && story.contains("are not shown"),
        "{story}"
    );
    assert!(
        !world
            .line("explain order-9")
            .good()
            .contains("are not shown")
    );
}

#[tokio::test]
async fn many_attempts_need_one_connection_for_the_prompt_and_one_for_the_change() {
    let world = world().await;
    world
        .begin_charge("payments", "order-8", MISSING, 0.0)
        .await;
    let options = world.database.options();
    let proxy = Proxy::start(options.get_host(), options.get_port())
        .await
        .unwrap();
    let url = proxy.options(&options).to_url_lossy().to_string();
    let words = ["calls", "not-done", ENDED, RUNNING, MISSING, "--yes"];
    let said = world.run_with(&words, &[("DATABASE_URL", &url)]).failed(3);
    assert!(said.contains("1 of 3"), "{said}");
    assert_eq!(proxy.connections(), 2);
}

#[tokio::test]
async fn an_older_function_must_be_upgraded_for_accept_and_for_several_attempts() {
    for (arguments, message) in [
        (format!("accept {ENDED}"), "unknown variant `accept`"),
        (
            format!("not-done {ENDED} {RUNNING}"),
            "unknown field `resolve_each`",
        ),
    ] {
        let lambda = MockServer::start().await;
        let refusal = ResponseTemplate::new(200).insert_header("x-amz-function-error", "Unhandled");
        Mock::given(body_string_contains(message.split('`').nth(1).unwrap()))
            .respond_with(refusal.set_body_json(json!({"errorMessage": message})))
            .mount(&lambda)
            .await;
        let said = with_aws(
            &lambda,
            None,
            &format!("calls {arguments} --yes --function shop"),
        )
        .failed(3);
        assert!(said.contains("shop is older than inboxctl"), "{said}");
    }
}

#[tokio::test]
async fn the_list_says_why_each_call_blocks_its_message_until_it_is_accepted() {
    let world = World::migrated().await;
    let mut connection = world.database.connect().await.unwrap();
    for (name, attempt, message) in [
        ("charge", ENDED, "order-9"),
        ("mail", RUNNING, "order-8"),
        ("label", MISSING, "order-7"),
    ] {
        let sql = "SELECT lambda_inbox.end_call('payments', $1, NULL, $2::uuid, 'ok', 'text', NULL, 'a', 'order', $3, $1 = 'mail')";
        let end = sqlx::query(sql).bind(name).bind(attempt).bind(message);
        end.execute(&mut connection).await.unwrap();
    }
    assert_eq!(world.begin_request("charge", ENDED, "b").await, "refused");
    let skip = "SELECT lambda_inbox.mark_skipped_calls('payments', 'order', 'order-7', NULL)";
    sqlx::query(skip).execute(&mut connection).await.unwrap();

    let list = world.line("calls").good();
    for (attempt, reason) in [(ENDED, "changed"), (RUNNING, "wrote"), (MISSING, "skipped")] {
        let is_listed = |line: &str| line.starts_with(attempt) && line.ends_with(reason);
        assert!(list.lines().any(is_listed), "{list}");
    }
    assert!(!world.line("status").good().contains("unknown outcome"));
    let preview = world
        .line(&format!("calls accept {MISSING} --dry-run"))
        .good();
    assert!(preview.contains("may make NEW calls"), "{preview}");
    let upper = ENDED.to_uppercase();
    world
        .line(&format!("calls accept {upper} {RUNNING} {MISSING} --yes"))
        .good();
    assert!(world.line("calls").good().starts_with("No call"));
}

#[tokio::test]
async fn only_replace_undoes_a_finished_call() {
    let world = world().await;
    world
        .line(&format!("calls done {ENDED} --result ch_1 --yes"))
        .good();
    let refused = world
        .line(&format!("calls not-done {ENDED} --yes"))
        .failed(3);
    assert!(refused.contains("not-done --replace"), "{refused}");
    let preview = world
        .line(&format!("calls not-done {ENDED} --replace --dry-run"))
        .good();
    assert!(preview.contains("DELETED"), "{preview}");
    assert_eq!(world.redeliver_order().await["state"], "done");
    world
        .line(&format!("calls not-done {ENDED} --replace --yes"))
        .good();
    assert_eq!(world.redeliver_order().await["state"], "call");
}
