//! Two functions under one consumer name, and what else a consumer checks about its deployment.

use super::support::{assert_booked_once, payment};
use lambda_inbox_testkit::consumer::Invocation;
use lambda_inbox_testkit::event::{Record, event};
use lambda_inbox_testkit::postgres::{PgBouncer, is_left_out};
use lambda_inbox_testkit::runtime::{LocalRuntime, LocalRuntimeBuilder};
use lambda_inbox_testkit::source::{Item, Source};
use lambda_inbox_tests::bank::Bank;
use lambda_inbox_tests::{NONE, binary, failures, local_function, logged};
use std::process::Command;
use tempfile::NamedTempFile;

/// Delivers two payments in a batch each, from a queue of the function's name. Returns the warnings, each of which must
/// have been counted.
async fn warnings(function: LocalRuntimeBuilder, name: &str, payments: [usize; 2]) -> Vec<String> {
    let (log, function) = logged(function.function_name(name));
    let mut function = function.start().await.unwrap();
    for number in payments {
        let batch = event([payment(number).queue(name)]);
        assert_eq!(failures(&function.invoke(&batch).await), NONE);
    }
    let log = std::fs::read_to_string(log).unwrap();
    let with = |text| log.lines().filter(move |line| line.contains(text));
    assert_eq!(
        with(r#""lambda_inbox.inbox.shared_names":1"#).count(),
        with("consumer name").count()
    );
    with("WARN").map(str::to_owned).collect()
}

/// Whether the program warns if it is set up to poll this queue. Its batch comes from a file, so it needs no SQS.
fn poller_warns(bank: &Bank, account: &str, queue: &str) -> bool {
    let mut batch = event([payment(1)]);
    batch["Records"][0]["eventSourceARN"] =
        format!("arn:aws:sqs:eu-west-1:{account}:{queue}").into();
    let file = NamedTempFile::new().unwrap();
    std::fs::write(&file, batch.to_string()).unwrap();
    let output = Command::new(binary("payments"))
        .env_clear()
        .env("DATABASE_URL", bank.database.url())
        .env(
            "LAMBDA_INBOX_QUEUE_URL",
            format!("http://127.0.0.1/{account}/{queue}"),
        )
        .env("LAMBDA_INBOX_EVENT_FILE", file.path())
        .output()
        .unwrap();
    let said = String::from_utf8([output.stdout, output.stderr].concat()).unwrap();
    assert!(output.status.success(), "{said}");
    said.contains("share the consumer name")
}

#[tokio::test]
async fn programs_with_one_file_name_warn_if_they_poll_different_queues() {
    let mut bank = Bank::open().await;
    // An earlier release has noted the program under the name of its file alone.
    bank.execute(
        "SELECT lambda_inbox.note_reader('payments', 'payments', 'arn:aws:sqs:eu-west-1:1:orders')",
    )
    .await;
    for _replica in 0..2 {
        assert!(!poller_warns(&bank, "1", "orders"));
    }
    let longest = "q".repeat(80);
    assert!(poller_warns(&bank, "1", &longest));
    bank.execute("UPDATE lambda_inbox.inbox_reader SET is_accepted = true")
        .await;
    assert!(!poller_warns(&bank, "1", &longest));
    assert!(poller_warns(&bank, "2", "orders"));
}

#[tokio::test]
async fn the_second_function_warns_once_and_needs_no_grant_for_it() {
    let mut bank = Bank::open().await;
    assert_eq!(
        warnings(bank.local("payments"), "first", [1, 2]).await,
        NONE
    );
    let role = bank.database.create_role(&[]).await.unwrap();
    let grants = "GRANT USAGE ON SCHEMA lambda_inbox TO PUBLIC; GRANT SELECT, INSERT ON lambda_inbox.inbox TO PUBLIC";
    bank.execute(grants).await;
    let said = warnings(local_function("payments", &role), "second", [1, 2]).await;
    assert_eq!(said.len(), 1, "{said:?}");
    for part in ["payments: first reads arn:", ":first; second reads arn:"] {
        assert!(said[0].contains(part), "{said:?}");
    }
}

#[tokio::test]
async fn a_run_under_sam_local_is_not_recorded_as_another_function() {
    let mut bank = Bank::open().await;
    for (name, is_local, payments) in [("Payments", "true", [1, 2]), ("deployed", "false", [3, 4])]
    {
        let function = bank.local("payments").env("AWS_SAM_LOCAL", is_local);
        assert_eq!(warnings(function, name, payments).await, NONE);
    }
    let sql = "SELECT function_name FROM lambda_inbox.inbox_reader";
    let readers: Vec<(String,)> = bank.rows(sql).await;
    assert_eq!(readers, [("deployed".to_owned(),)]);
    assert_booked_once(&mut bank, 1..=4).await;
}

#[tokio::test]
async fn it_warns_behind_a_pooler() {
    if is_left_out("pgbouncer") {
        return;
    }
    let bank = Bank::open().await;
    let pooler = PgBouncer::start(&bank.database, 1).await.unwrap();
    warnings(bank.local("payments"), "first", [1, 2]).await;
    let pooled = local_function("payments", &pooler.options()).env("LAMBDA_INBOX_DB_POOLED", "on");
    let said = warnings(pooled, "second", [1, 2]).await.concat();
    assert!(said.contains("share the consumer name"), "{said}");
}

#[tokio::test]
async fn payments_whose_key_is_their_message_id_are_booked_if_the_name_cannot_be_checked() {
    let mut bank = Bank::open().await;
    let no_answer = bank.proxy.hold_before(b"check_consumer");
    assert_eq!(warnings(bank.local("payments"), "f", [1, 2]).await, NONE);
    no_answer.held().await;
    for (fault, payments) in [
        ("BEGIN; LOCK lambda_inbox.inbox_reader", [3, 4]),
        ("ROLLBACK; DROP FUNCTION lambda_inbox.note_reader", [5, 6]),
    ] {
        bank.execute(fault).await;
        assert_eq!(warnings(bank.local("payments"), "f", payments).await, NONE);
    }
    assert_booked_once(&mut bank, 1..=6).await;
}

#[tokio::test]
async fn a_new_name_is_told_that_it_has_no_keys() {
    let mut bank = Bank::open().await;
    for _version in 0..2 {
        assert_eq!(warnings(bank.local("payments"), "f", [1, 2]).await, NONE);
    }
    bank.execute("UPDATE lambda_inbox.inbox SET consumer = 'old'; UPDATE lambda_inbox.inbox_reader SET consumer = 'old'").await;
    let said = warnings(bank.local("payments"), "f", [3, 4]).await.concat();
    assert!(
        said.contains("from old to payments. The new name has no keys"),
        "{said}"
    );
}

#[tokio::test]
async fn on_citus_no_message_runs_until_the_script_has_run() {
    let mut bank = Bank::open().await;
    bank.execute(include_str!("../../citus/stand_in.sql")).await;
    let mut function = bank.local("payments").start().await.unwrap();
    let batch = event([payment(1)]);
    for _delivery in 0..2 {
        assert_outage(&function.invoke(&batch).await, "run the migration");
    }
    bank.execute("BEGIN; LOCK lambda_inbox.inbox_reader").await;
    assert_outage(
        &function.invoke(&batch).await,
        "check of the deployment failed",
    );
    bank.execute("ROLLBACK").await;
    assert_booked_once(&mut bank, []).await;

    bank.execute(include_str!(
        "../../../crates/lambda-inbox-store/citus_two_phase.sql"
    ))
    .await;
    assert_eq!(failures(&function.invoke(&batch).await), NONE);
    assert_booked_once(&mut bank, [1]).await;
}

#[track_caller]
fn assert_outage(invocation: &Invocation, reason: &str) {
    let text = format!("{invocation:?}");
    assert!(
        !matches!(invocation, Invocation::Response(_)) && text.contains(reason),
        "{text}"
    );
}

/// A copy of an outbox message, as SNS delivers it to one of several queues.
fn copy_for(queue: &str, number: usize) -> Record {
    let outbox_id = format!("01a30c11-5e00-7abc-9def-{number:012}");
    let record = payment(number).attribute("inbox-id", "String", outbox_id);
    record.message_id(format!("{queue}-{number}")).queue(queue)
}

async fn start(bank: &Bank, name: &str) -> (NamedTempFile, LocalRuntime) {
    let (log, function) = logged(bank.local("payments").function_name(name));
    (log, function.start().await.unwrap())
}

async fn deliver(
    function: &mut LocalRuntime,
    records: impl IntoIterator<Item = Record>,
) -> Vec<String> {
    failures(&function.invoke(&event(records)).await)
}

#[tokio::test]
async fn a_message_fails_if_another_function_may_have_committed_its_key() {
    let mut bank = Bank::open().await;
    let (log, mut ledger) = start(&bank, "ledger").await;
    let (_log, mut mailer) = start(&bank, "mailer").await;
    // The ledger's periodic check runs before the mailer is known.
    assert_eq!(deliver(&mut ledger, [copy_for("ledger", 1)]).await, NONE);
    assert_eq!(
        deliver(&mut mailer, [1, 2].map(|n| copy_for("mailer", n))).await,
        ["mailer-1"]
    );
    // From the third receive, the keys are looked up first.
    for count in [1, 3] {
        let batch = [1, 2].map(|n| copy_for("ledger", n).receive_count(count));
        assert_eq!(deliver(&mut ledger, batch).await, ["ledger-2"]);
    }
    let log = std::fs::read_to_string(log).unwrap();
    let mut skipped = log
        .lines()
        .filter(|line| line.contains("duplicate skipped"));
    assert!(
        skipped.clone().count() == 2 && skipped.all(|line| line.contains("ledger-1")),
        "{log}"
    );
    assert_eq!(log.matches(r#"inbox.duplicates":1"#).count(), 2, "{log}");
    assert!(
        log.contains("the function mailer may have") && log.contains("give each its own name"),
        "{log}"
    );

    let remedy =
        "UPDATE \"lambda_inbox\".inbox_reader SET is_accepted = true WHERE consumer = 'payments'";
    assert!(log.replace('\\', "").contains(remedy), "{log}");
    bank.execute(remedy).await;
    assert_eq!(deliver(&mut ledger, [copy_for("ledger", 2)]).await, NONE);
    bank.assert_booked_now([1, 2]).await;
}

#[tokio::test]
async fn a_refused_duplicate_holds_up_only_its_own_group() {
    let mut bank = Bank::open().await;
    let (_log, mut ledger) = start(&bank, "ledger").await;
    let (_log, mut mailer) = start(&bank, "mailer").await;
    assert_eq!(deliver(&mut ledger, [copy_for("ledger", 2)]).await, NONE);
    for count in [1, 2, 3] {
        let batch = [(1, "a"), (2, "a"), (3, "a"), (4, "b")]
            .map(|(n, group)| copy_for("mailer.fifo", n).group(group).receive_count(count));
        assert_eq!(
            deliver(&mut mailer, batch).await,
            ["mailer.fifo-2", "mailer.fifo-3"]
        );
    }
    bank.assert_booked_now([1, 2, 4]).await;
}

#[tokio::test]
async fn a_key_that_can_be_shared_is_neither_committed_nor_acknowledged_without_the_check() {
    let mut bank = Bank::open().await;
    let (_log, mut function) = start(&bank, "ledger").await;
    bank.execute("BEGIN; LOCK lambda_inbox.inbox_reader").await;
    assert_eq!(
        deliver(&mut function, [payment(1).queue("ledger")]).await,
        NONE
    );
    let batch = event([copy_for("ledger", 2)]);
    assert_outage(
        &function.invoke(&batch).await,
        "check of the deployment failed",
    );
    bank.execute("ROLLBACK").await;
    bank.assert_booked_now([1]).await;
    assert_eq!(failures(&function.invoke(&batch).await), NONE);

    bank.execute("DROP FUNCTION lambda_inbox.other_readers")
        .await;
    assert_eq!(
        deliver(&mut function, [2, 3].map(|n| copy_for("ledger", n))).await,
        ["ledger-2"]
    );
    bank.assert_booked_now(1..=3).await;
}

#[tokio::test]
async fn only_a_batch_with_duplicates_of_such_keys_takes_another_round_trip() {
    let bank = Bank::open().await;
    let (_log, mut function) = start(&bank, "ledger").await;
    let mut round_trips = async |records: [Record; 2]| {
        bank.proxy.reset_round_trips();
        assert_eq!(deliver(&mut function, records).await, NONE);
        bank.proxy.round_trips()
    };
    let plain = |numbers: [usize; 2]| numbers.map(|n| payment(n).queue("ledger"));
    let shareable = |numbers: [usize; 2]| numbers.map(|n| copy_for("ledger", n));
    round_trips(plain([1, 2])).await;
    round_trips(plain([1, 2])).await;
    assert_eq!(
        round_trips(shareable([3, 4])).await,
        round_trips(plain([5, 6])).await
    );
    assert_eq!(
        round_trips(shareable([3, 4])).await,
        round_trips(plain([5, 6])).await + 1
    );
}

#[tokio::test]
async fn two_functions_on_one_stream_warn_but_not_a_replacement_and_each_stands_in_for_a_stopped_prune()
 {
    let item = |number| {
        Item::new(
            number as u64,
            payment(number).to_value()["body"].as_str().unwrap(),
        )
    };
    for (turns, is_shared) in [([0, 1, 1, 0, 0, 1], true), ([0, 0, 0, 1, 1, 1], false)] {
        let (mut bank, mut functions) = (Bank::open().await, Vec::new());
        bank.execute("INSERT INTO lambda_inbox.inbox_retention VALUES ('*', 1e6, now(), 'hourly', now() - interval '2 hours')").await;
        let batches = [
            vec![item(1), Item::new(9, "no JSON")],
            vec![item(2)],
            vec![item(3)],
        ];
        for name in ["billing", "shipping"] {
            let function = bank.local("payments").env("LAMBDA_INBOX_OVERTAKE", "on");
            let (log, function) = logged(function.function_name(name));
            functions.push((log, function.start().await.unwrap(), batches.iter()));
        }
        for turn in turns {
            let (_, function, batches) = &mut functions[turn];
            let batch = Source::Kinesis.event(batches.next().unwrap());
            assert_eq!(failures(&function.invoke(&batch).await), NONE);
        }
        let log = std::fs::read_to_string(&functions[1].0).unwrap();
        assert_eq!(log.contains(r#"shared_names":1"#), is_shared, "{log}");
        let gauge = log
            .lines()
            .find(|it| it.contains(r#""lambda_inbox.prune.parked_records":1"#));
        assert!(
            gauge.unwrap().contains(r#""function_name":"hourly""#),
            "{log}"
        );
    }
}
