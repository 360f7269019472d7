//! `--stack` on the layouts that our templates deploy, and `pause`, `resume` and `env`.

use crate::stack_account::{Account, FUNCTION, MAPPING, NESTED, Stack, State, TABLES, arn};
use crate::support::inboxctl;
use serde_json::{Value, json};
use std::process::Command;

pub(crate) fn inbox_variables() -> Value {
    json!({ "LAMBDA_INBOX_FAILURE_LOG": "on" })
}

pub(crate) fn prune_variables(consumers: &str) -> Value {
    json!({ "LAMBDA_INBOX_PRUNE_CONSUMERS": consumers, "LAMBDA_INBOX_RETENTION": "42d" })
}

/// A project that has used `add` for two of its three functions, and has its own migrations.
pub(crate) fn added() -> State {
    let stack = |resources, parameters| Stack {
        resources,
        parameters,
        ..Stack::default()
    };
    let root: &[_] = &[
        (FUNCTION, "Ship", "ship-fn"),
        (FUNCTION, "Bill", "bill-fn"),
        (FUNCTION, "Thumbnail", "thumbnail-fn"),
        (FUNCTION, "MigrateFunction", "own-migrations"),
        (NESTED, "LambdaInbox", "inbox"),
        (NESTED, "LambdaInboxAlarms", "ship-alarms"),
        (NESTED, "LambdaInboxAlarmsBill", "bill-alarms"),
    ];
    let inbox: &[_] = &[
        (FUNCTION, "Migrate", "migrate-fn"),
        (FUNCTION, "Prune", "prune-fn"),
        (TABLES, "Tables", "tables"),
        (FUNCTION, "OperateFunction", "operate-fn"),
    ];
    State {
        stacks: [
            ("shop", stack(root, &[])),
            ("inbox", stack(inbox, &[])),
            (
                "ship-alarms",
                stack(
                    &[],
                    &[("Consumer", "ship-fn"), ("ConsumerName", "shipping")],
                ),
            ),
            (
                "bill-alarms",
                stack(&[], &[("Consumer", "bill-fn"), ("ConsumerName", "billing")]),
            ),
        ]
        .into(),
        variables: [
            ("ship-fn", inbox_variables()),
            ("bill-fn", inbox_variables()),
            ("elsewhere-fn", inbox_variables()),
            ("prune-fn", prune_variables("shipping,billing")),
        ]
        .into(),
        mappings: vec![
            ["ship-fn:live", "parcels", "Enabled"],
            ["bill-fn", "bills.fifo", "Enabled"],
            ["thumbnail-fn", "pictures", "Enabled"],
            ["elsewhere-fn", "parcels", "Enabled"],
            ["ship-fn", "dead-parcels", "Updating"],
        ],
        ..State::default()
    }
}

pub(crate) fn without_operate() -> State {
    let mut state = added();
    let inbox = state.stacks.get_mut("inbox").unwrap();
    inbox.resources = &inbox.resources[..3];
    state
}

/// A stack without nested stacks or outputs, whose function `ship-fn` reads `source`.
pub(crate) fn flat(
    resources: &'static [(&str, &str, &str)],
    source: &'static str,
    pruned: &str,
) -> State {
    State {
        stacks: [(
            "shop",
            Stack {
                resources,
                ..Stack::default()
            },
        )]
        .into(),
        variables: [
            ("ship-fn", inbox_variables()),
            ("prune-fn", prune_variables(pruned)),
        ]
        .into(),
        mappings: vec![["ship-fn", source, "Enabled"]],
        ..State::default()
    }
}

pub(crate) const ROOT_TEMPLATE: &[(&str, &str, &str)] = &[
    (FUNCTION, "ConsumerFunction", "ship-fn"),
    (FUNCTION, "PruneFunction", "prune-fn"),
    (FUNCTION, "OperateFunction", "operate-fn"),
    (TABLES, "Tables", "tables"),
];

pub(crate) fn states(account: &Account) -> Vec<&'static str> {
    account.state().mappings.iter().map(|it| it[2]).collect()
}

#[tokio::test]
async fn a_dry_run_needs_only_the_stack_and_one_of_its_consumers() {
    let account = Account::new(State {
        throttled_requests: 2,
        ..added()
    })
    .await;
    let said = account.run("redrive --stack shop --dry-run").failed(3);
    assert!(said.contains("--consumer: billing, shipping\n"), "{said}");
    let said = account
        .run("redrive --stack shop --consumer biling")
        .failed(3);
    assert!(said.contains("has no consumer biling"), "{said}");

    for choice in ["--consumer shipping", "--to parcels"] {
        account.state().invoked.clear();
        account
            .run(&format!("--stack shop redrive --dry-run {choice}"))
            .good();
        let mut state = account.state();
        let (function, event) = state.invoked.drain(..).next().unwrap();
        assert_eq!(function, "operate-fn");
        assert_eq!(event["lookup"]["consumer"], "shipping");
        assert_eq!(event["lookup"]["queue"], arn("sqs", "parcels"));
        assert_eq!(state.received_from.pop().unwrap(), "dead-parcels");
    }
}

#[tokio::test]
async fn only_a_dry_run_guesses_the_kind_of_key() {
    for (state, consumer, key) in [
        (added(), "billing", "--key message-id"),
        (without_operate(), "shipping", "--key other"),
    ] {
        let account = Account::new(state).await;
        let line = format!("redrive --stack shop --consumer {consumer} --yes");
        let said = account.run(&line).failed(3);
        assert!(said.contains(key), "{said}");
        assert!(account.state().received_from.is_empty());
        let preview = account.run(&format!("{line} --dry-run"));
        assert!(preview.log.contains(key), "{}", preview.log);
        preview.good();
        account.run(&format!("{line} {key}")).good();
    }
}

#[tokio::test]
async fn the_shells_databases_are_ignored_even_without_an_operate_function() {
    let account = Account::new(without_operate()).await;
    let shell = [
        ("DATABASE_URL", "postgres://127.0.0.1:9/sandbox"),
        ("LAMBDA_INBOX_DYNAMODB_TABLE", "sandbox"),
    ];
    let redrive = account.run_with(
        "redrive --stack shop --consumer shipping --key other --yes",
        &shell,
    );
    for part in [
        "Stack shop in account 111122223333",
        "DATABASE_URL is ignored",
        "kept (42d)",
    ] {
        assert!(redrive.log.contains(part), "{}", redrive.log);
    }
    redrive.good();
    let said = account.run_with("causes --stack shop", &shell).failed(3);
    assert!(said.contains("\"The operate function\""), "{said}");
    account
        .run_with("explain order-7 --stack shop --consumer shipping", &shell)
        .good();
}

#[tokio::test]
async fn each_command_runs_in_its_function_unless_one_is_passed() {
    let account = Account::new(added()).await;
    for (line, function) in [
        ("migrate --yes", "migrate-fn"),
        ("prune --dry-run", "prune-fn"),
        ("status", "operate-fn"),
        ("forget order-7 --consumer billing", "operate-fn"),
        ("parked retry --all --consumer billing --yes", "operate-fn"),
        ("status --function mine", "mine"),
    ] {
        account.run(&format!("{line} --stack shop"));
        let invoked = account.state().invoked.pop();
        assert_eq!(invoked.expect(line).0, function);
    }
    let advice = account.run("relay --stack shop").failed_text(3);
    assert!(
        advice.contains("`inboxctl --stack shop outbox`"),
        "{advice}"
    );
}

#[tokio::test]
async fn status_shows_the_queues_without_an_operate_function_and_if_that_fails() {
    for (state, code) in [(without_operate(), 0), (added(), 3)] {
        let counts = &[("bills.fifo", "12"), ("dead-bills.fifo", "3")];
        let account = Account::new(State { counts, ..state }).await;
        account.run("pause --stack shop --consumer billing").good();
        let text = account.run("status --stack shop").failed_text(code);
        let words = Vec::from_iter(text.split_whitespace()).join(" ");
        for row in [
            "shipping enabled 0 0 0 parcels",
            "billing paused 12 0 3 bills.fifo",
        ] {
            assert!(words.contains(row), "{text}");
        }
    }
}

#[tokio::test]
async fn resume_needs_a_confirmation_if_newer_messages_would_overtake_a_fifo_dlq() {
    let counts = &[("dead-bills.fifo", "3"), ("dead-parcels", "5")];
    let account = Account::new(State { counts, ..added() }).await;
    for consumer in ["billing", "shipping"] {
        let line = format!("pause --stack shop --consumer {consumer}");
        account.run(&line).good();
    }
    account
        .run("resume --stack shop --consumer shipping")
        .good();
    let resume = "resume --stack shop --consumer billing";
    let said = account.run(resume).failed(3);
    assert!(said.contains("DLQ of bills.fifo has 3 messages"), "{said}");
    assert_eq!(states(&account)[..2], ["Enabled", "Disabled"]);
    account.run(&format!("{resume} --yes")).good();
    assert_eq!(states(&account)[1], "Enabled");
}

#[tokio::test]
async fn release_chooses_the_only_consumer_of_a_fifo_queue() {
    let account = Account::new(added()).await;
    let said = account.run("release --stack shop").failed(3);
    assert!(said.contains("add --yes"), "{said}");
    assert_eq!(account.state().received_from[0], "dead-bills.fifo");
}

#[tokio::test]
async fn a_name_that_the_stack_lacks_comes_from_the_database_or_the_user() {
    let account = Account::new(flat(ROOT_TEMPLATE, "parcels", "*")).await;
    let said = account.run("forget order-7 --stack shop").failed(3);
    assert!(said.contains("pass --consumer"), "{said}");
    let name = |line: &str| account.run(line).json()["ConsumerName"].clone();
    assert_eq!(name("env --stack shop --json --consumer mine"), "mine");
    account.state().recorded_readers = &["shipping"];
    assert_eq!(name("env --stack shop --json"), "shipping");
}

#[tokio::test]
async fn each_construct_of_a_cdk_stack_has_its_own_functions() {
    let resources = &[
        (FUNCTION, "Ship0A0A0A0A", "ship-fn"),
        (FUNCTION, "Bill0B0B0B0B", "bill-fn"),
        (MAPPING, "InboxMapping", "0"),
        (MAPPING, "InboxTwoMapping", "1"),
        (TABLES, "InboxTables1A1A1A1A", "a"),
        (TABLES, "InboxTwoTables1B1B1B1B", "b"),
        (FUNCTION, "InboxTwoPrune2B2B2B2B", "prune-two-fn"),
        (FUNCTION, "InboxPrune2A2A2A2A", "prune-fn"),
    ];
    let mut state = flat(resources, "parcels", "shipping");
    state.mappings.push(["bill-fn", "bills", "Enabled"]);
    // No construct has created this mapping.
    state.mappings.push(["ship-fn", "letters", "Enabled"]);
    state.variables.insert("bill-fn", inbox_variables());
    state
        .variables
        .insert("prune-two-fn", prune_variables("billing"));
    state.stacks.get_mut("shop").unwrap().template = json!({ "Resources": {
        "InboxMapping": { "DependsOn": ["Role", "InboxTables1A1A1A1A"] },
        "InboxTwoMapping": { "DependsOn": ["InboxTwoTables1B1B1B1B"] },
        "InboxTables1A1A1A1A": { "Type": TABLES },
        "InboxTwoTables1B1B1B1B": { "Type": TABLES },
    }});
    let account = Account::new(state).await;
    let names = account
        .run("env --stack shop --consumer billing --json")
        .json();
    assert_eq!(names["ConsumerFunctionName"], "bill-fn");
    assert_eq!(names["PruneFunctionName"], "prune-two-fn");
    let names = account
        .run("env --stack shop --queue letters --json")
        .json();
    assert_eq!(names["ConsumerName"], "shipping");
    assert!(account.run("status --stack shop").good().contains("bills"));
    account.run("prune --stack shop --consumer shipping --dry-run");
    let (function, event) = account.state().invoked.pop().unwrap();
    assert_eq!((&*function, event.get("consumers")), ("prune-fn", None));
    account.run("prune --stack shop --consumer shipping --function shared-fn --dry-run");
    let (_, event) = account.state().invoked.pop().unwrap();
    assert_eq!(event["consumers"], json!(["shipping"]));
}

#[tokio::test]
async fn each_nested_stack_has_its_own_consumer_even_if_its_function_is_elsewhere() {
    let root = &[(NESTED, "Ship", "ship"), (NESTED, "Bill", "bill")];
    let mut state = flat(root, "parcels", "shipping");
    let ship: &[_] = &[
        (MAPPING, "InboxMapping", "0"),
        (TABLES, "InboxTables1A1A1A1A", "a"),
        (FUNCTION, "InboxPrune2A2A2A2A", "prune-fn"),
    ];
    let bill: &[_] = &[
        (MAPPING, "InboxMapping", "1"),
        (TABLES, "InboxTables1A1A1A1A", "b"),
        (FUNCTION, "InboxPrune2A2A2A2A", "prune-two-fn"),
    ];
    for (name, resources) in [("ship", ship), ("bill", bill)] {
        state.stacks.entry(name).or_default().resources = resources;
    }
    state.mappings.push(["bill-fn", "bills", "Enabled"]);
    state.variables.insert("bill-fn", inbox_variables());
    state
        .variables
        .insert("prune-two-fn", prune_variables("billing"));
    let account = Account::new(state).await;
    account.run("pause --stack shop --consumer billing").good();
    assert_eq!(states(&account), ["Enabled", "Disabled"]);
}

#[tokio::test]
async fn pause_stops_all_mappings_of_one_consumer_and_resume_leaves_out_its_dlq() {
    let account = Account::new(added()).await;
    account.run("pause --stack shop").failed(3);
    let said = account.run("pause --stack shop --consumer shipping").good();
    assert!(said.contains("another 45s"), "{said}");
    let (on, off) = ("Enabled", "Disabled");
    assert_eq!(states(&account), [off, on, on, on, off]);
    account
        .run("resume --stack shop --consumer shipping")
        .good();
    // The last mapping is for the consumer's own DLQ.
    assert_eq!(states(&account), [on, on, on, on, off]);
}

#[tokio::test]
async fn a_shell_reads_the_names_unchanged_and_loses_those_of_another_stack() {
    let name = "it's $(false)";
    let account = Account::new(flat(ROOT_TEMPLATE, "stream/clicks/consumer/fast:1", name)).await;
    let script = account.run("env --stack shop").good()
        + r#"echo "$ConsumerName|$QueueUrl|$StreamName|$DiscardedRecordsBucket|$LogGroupName""#;
    let mut shell = Command::new("sh");
    let printed = shell
        .args(["-c", &script])
        .env("QueueUrl", "stale")
        .output();
    assert_eq!(
        String::from_utf8_lossy(&printed.unwrap().stdout),
        format!("{name}||clicks|lost|/aws/lambda/ship-fn\n")
    );
}

#[tokio::test]
async fn terraforms_variable_needs_no_cloudformation() {
    let account = Account::new(State {
        stacks: [].into(),
        ..added()
    })
    .await;
    let on_call = json!({
        "consumer": "shipping", "function_arn": arn("lambda", "function:ship-fn"),
        "prune": "prune-fn", "operate": null,
    });
    let shell = [
        ("LAMBDA_INBOX_STACK", &*on_call.to_string()),
        ("QueueUrl", "stray"),
    ];
    let names = account.run_with("env --json", &shell).json();
    assert_eq!(names["ConsumerFunctionName"], "ship-fn:live");
    assert!(names["QueueUrl"].as_str().unwrap().ends_with("/parcels"));
    account.run_with("redrive --dry-run", &shell).good();
    let sandbox = [shell[0], ("DATABASE_URL", "postgres://127.0.0.1:9/sandbox")];
    let said = account.run_with("redrive --dry-run", &sandbox).failed(3);
    assert!(said.contains(r#"--stack "$LAMBDA_INBOX_STACK""#), "{said}");
    account
        .run_with(&format!("redrive --dry-run --stack {on_call}"), &sandbox)
        .good();
    let said = account.run_with("env --stack shpo", &shell).failed(3);
    assert!(said.contains("no stack shpo in eu-west-1"), "{said}");
}

#[test]
fn without_a_stack_the_options_are_required() {
    for line in [
        "redrive --dry-run",
        "release",
        "discard 7",
        "verify",
        "forget order-7",
        "parked drop --all",
        "explain order-7 --show-body",
        "status --consumer billing",
        "pause",
        "env",
    ] {
        let said = inboxctl(&Vec::from_iter(line.split(' ')), None).failed(2);
        assert!(said.contains("--stack NAME"), "{line}: {said}");
    }
}
