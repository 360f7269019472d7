//! `--stack` with options and variables that contradict it, and with missing permissions.

use crate::stack::{
    ROOT_TEMPLATE, added, flat, inbox_variables, prune_variables, states, without_operate,
};
use crate::stack_account::{Account, FUNCTION, MAPPING, State, TABLES, arn};
use serde_json::json;

/// The root template, whose consumer name only the database knows.
fn root() -> State {
    State {
        recorded_readers: &["shipping"],
        ..flat(ROOT_TEMPLATE, "parcels.fifo", "*")
    }
}

#[tokio::test]
async fn the_stacks_variable_does_not_override_a_database() {
    let account = Account::new(added()).await;
    let shell = [
        ("LAMBDA_INBOX_STACK", "shop"),
        ("DATABASE_URL", "postgres://127.0.0.1:9/sandbox"),
    ];
    for line in ["migrate --yes", "prune --retention 1s --force --yes"] {
        let said = account.run_with(line, &shell).failed(3);
        assert!(
            said.contains("unset one of them, or pass --stack"),
            "{said}"
        );
    }
    assert!(account.state().invoked.is_empty());
}

#[tokio::test]
async fn the_shell_may_name_the_stacks_own_table_as_terraforms_output_does() {
    let mut state = flat(&ROOT_TEMPLATE[..1], "parcels", "");
    state
        .variables
        .insert("ship-fn", json!({ "LAMBDA_INBOX_DYNAMODB_TABLE": "keys" }));
    let account = Account::new(state).await;
    let shell = |table| {
        [
            ("LAMBDA_INBOX_STACK", "shop"),
            ("LAMBDA_INBOX_DYNAMODB_TABLE", table),
        ]
    };
    account.run_with("env", &shell("keys")).good();
    account.run_with("env", &shell("sandbox")).failed(3);
}

#[tokio::test]
async fn a_consumer_or_a_queue_that_is_not_the_stacks_is_rejected() {
    let foreign = "release --queue https://sqs.eu-west-1.amazonaws.com/999999999999/parcels.fifo";
    let distant = "release --queue arn:aws:sqs:us-east-1:111122223333:parcels.fifo";
    for (state, line, error) in [
        (
            added(),
            "release --queue bills.fifo --consumer shipping",
            "no mapping of shipping reads bills.fifo",
        ),
        (
            added(),
            "causes --consumer biling",
            "no consumer biling, only billing, shipping",
        ),
        (added(), "causes --consumer bill-fn", "no consumer bill-fn"),
        (
            root(),
            "release --consumer ship-fn",
            "no consumer ship-fn, only shipping",
        ),
        (
            root(),
            "pause --consumer billing",
            "no consumer billing, only shipping",
        ),
        (root(), foreign, "no mapping of shop reads https"),
        (root(), distant, "no mapping of shop reads arn"),
    ] {
        let account = Account::new(state).await;
        let said = account.run(&format!("{line} --stack shop")).failed(3);
        assert!(said.contains(error), "{line}: {said}");
        assert!(account.state().received_from.is_empty());
        assert!(!states(&account).contains(&"Disabled"));
    }
    let own = foreign.replace("999999999999", "111122223333");
    let account = Account::new(root()).await;
    account
        .run(&format!(
            "env --stack shop {}",
            own.trim_start_matches("release ")
        ))
        .good();
}

#[tokio::test]
async fn a_consumer_that_only_shares_the_prune_function_has_no_mapping() {
    let mut state = added();
    state
        .variables
        .insert("prune-fn", prune_variables("shipping,billing,mail"));
    let account = Account::new(state).await;
    account.run("causes --stack shop --consumer mail").good();
    let said = account.run("pause --stack shop --consumer mail").failed(3);
    assert!(said.contains("no event source mapping"), "{said}");
}

#[tokio::test]
async fn a_function_with_a_construct_for_each_queue_is_one_consumer_unless_their_databases_differ()
{
    let resources = &[
        (FUNCTION, "Ship0A0A0A0A", "ship-fn"),
        (MAPPING, "OneMapping", "0"),
        (MAPPING, "TwoMapping", "1"),
        (TABLES, "OneTables1A1A1A1A", "a"),
        (FUNCTION, "OnePrune2A2A2A2A", "prune-fn"),
        (TABLES, "TwoTables1B1B1B1B", "b"),
        (FUNCTION, "TwoPrune2B2B2B2B", "prune-two-fn"),
        (FUNCTION, "TwoOperate3B3B3B3B", "operate-fn"),
    ];
    let mut state = flat(resources, "parcels", "shipping");
    state.mappings.push(["ship-fn", "letters", "Enabled"]);
    state
        .variables
        .insert("prune-two-fn", prune_variables("shipping"));
    state.stacks.get_mut("shop").unwrap().template = json!({ "Resources": {
        "OneMapping": { "DependsOn": ["OneTables1A1A1A1A"] },
        "TwoMapping": { "DependsOn": ["TwoTables1B1B1B1B"] },
        "OneTables1A1A1A1A": { "Type": TABLES },
        "TwoTables1B1B1B1B": { "Type": TABLES },
    }});
    let account = Account::new(state).await;
    account.run("causes --stack shop").good();
    let names = account
        .run("env --stack shop --queue parcels --json")
        .json();
    assert_eq!(names["ConsumerName"], "shipping");
    assert_eq!(names["OperateFunctionName"], "operate-fn");

    account.state().variables.get_mut("prune-fn").unwrap()["LAMBDA_INBOX_DB_HOST"] = json!("other");
    let said = account.run("causes --stack shop").failed(3);
    assert!(said.contains("has several inboxes"), "{said}");
    let names = account
        .run("env --stack shop --queue parcels --json")
        .json();
    assert_eq!(names["OperateFunctionName"], json!(null));
}

#[tokio::test]
async fn without_the_database_pause_and_resume_name_the_function() {
    let mut state = root();
    state.denied = Some("invocations");
    let account = Account::new(state).await;
    let pause = "pause --stack shop --consumer billing";
    let said = account.run(pause).failed(3);
    assert!(said.contains("cannot confirm that billing"), "{said}");
    assert_eq!(states(&account), ["Enabled"]);
    let said = account.run(&format!("{pause} --yes")).good();
    assert!(said.starts_with("the function ship-fn is paused"), "{said}");
    assert_eq!(states(&account), ["Disabled"]);
    account.run("resume --stack shop").good();
    assert_eq!(states(&account), ["Enabled"]);
}

#[tokio::test]
async fn one_of_several_unnamed_consumers_is_paused_by_its_function() {
    let resources = &[(FUNCTION, "Ship", "ship-fn"), (FUNCTION, "Bill", "bill-fn")];
    let mut state = flat(resources, "parcels", "*");
    state.mappings.push(["bill-fn", "bills", "Enabled"]);
    state.variables.insert("bill-fn", inbox_variables());
    let account = Account::new(state).await;
    let said = account
        .run("pause --stack shop --consumer billing")
        .failed(3);
    assert!(said.contains("--consumer-function"), "{said}");
    let said = account.run("ui --stack shop --consumer billing").failed(3);
    assert!(said.contains("several consumers"), "{said}");
    account
        .run("pause --stack shop --consumer-function bill-fn")
        .good();
    assert_eq!(states(&account), ["Enabled", "Disabled"]);
}

#[tokio::test]
async fn a_mistyped_name_does_not_pause_the_consumer_whose_name_is_unknown() {
    let mut state = added();
    let variables = json!({ "LAMBDA_INBOX_DYNAMODB_TABLE": "keys" });
    state.variables.insert("thumbnail-fn", variables);
    let account = Account::new(state).await;
    let said = account
        .run("pause --stack shop --consumer biling")
        .failed(3);
    assert!(said.contains("cannot confirm that biling"), "{said}");
    assert!(!states(&account).contains(&"Disabled"));
    account
        .run("redrive --stack shop --consumer thumbnails --to pictures --dry-run")
        .good();
}

#[tokio::test]
async fn env_replaces_the_variable_of_another_stack() {
    let account = Account::new(root()).await;
    let shell = [("LAMBDA_INBOX_STACK", "production")];
    let script = account.run_with("env --stack shop", &shell).good();
    assert!(
        script.contains("export LAMBDA_INBOX_STACK=shop\n"),
        "{script}"
    );
    assert!(
        !account
            .run("env --stack shop")
            .good()
            .contains("LAMBDA_INBOX_STACK")
    );
}

#[tokio::test]
async fn plain_names_are_in_the_stacks_region() {
    let account = Account::new(root()).await;
    let stack = arn("cloudformation", "stack/shop/1");
    for line in [
        "explain order-7 --queue parcels.fifo",
        "causes --function operate-fn",
    ] {
        let shell = [("AWS_REGION", "us-east-1")];
        account
            .run_with(&format!("{line} --stack {stack}"), &shell)
            .good();
    }
}

#[tokio::test]
async fn a_redrive_takes_no_retention_that_the_database_knows() {
    let account = Account::new(root()).await;
    for key in ["other", "message-id"] {
        let said = account
            .run(&format!(
                "redrive --stack shop --key {key} --keys-kept 420d --yes"
            ))
            .failed(2);
        assert!(said.contains("remove --keys-kept"), "{said}");
    }
    let shell = [("LAMBDA_INBOX_RETENTION", "1d")];
    let said = account
        .run_with("redrive --stack shop --dry-run", &shell)
        .failed(3);
    assert!(said.contains("LAMBDA_INBOX_RETENTION is set"), "{said}");
    assert!(account.state().received_from.is_empty());
}

#[tokio::test]
async fn a_dry_run_does_not_replace_the_kind_of_key() {
    let account = Account::new(without_operate()).await;
    let said = account
        .run("redrive --stack shop --consumer shipping --key message-id --dry-run")
        .failed(3);
    assert!(said.contains("has no operate function"), "{said}");
}

#[tokio::test]
async fn explain_shows_the_databases_answer_if_the_stacks_dlq_cannot_be_read() {
    let account = Account::new(root()).await;
    for action in ["ReceiveMessage", "GetQueueUrl"] {
        account.state().denied = Some(action);
        let explained = account.run("explain order-7 --stack shop");
        assert!(
            explained.log.contains("no DLQ is searched"),
            "{}",
            explained.log
        );
        assert!(explained.good().contains("no key order-7"));
        account
            .run("explain order-7 --stack shop --queue parcels.fifo")
            .failed(3);
    }
}

#[tokio::test]
async fn the_commands_in_a_cause_reach_the_same_stack() {
    let said = Account::new(root()).await.run("causes --stack shop").good();
    for command in ["calls accept 7", "reopen 2026-03-31"] {
        assert!(
            said.contains(&format!("`inboxctl --stack shop {command}`")),
            "{said}"
        );
    }
}
