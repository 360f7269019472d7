//! The commands as people run them, on a real database.

#![allow(
    clippy::expect_used,
    clippy::unwrap_used,
    reason = "a test fails by panicking"
)]

mod account;
mod calls;
mod causes;
#[cfg(unix)]
mod closed_pipe;
mod doctor;
mod dry_run;
mod dynamodb;
mod function;
mod isolation;
mod key;
mod laptop;
mod large_dlq;
mod letters;
mod load;
#[path = "../../../../tests/manual/marked.rs"]
mod marked;
mod oldest_unsent;
mod other_servers;
mod outdated;
mod parked;
mod parking;
mod questions;
mod redis;
mod redrive;
mod redrive_results;
mod refusals;
mod relay;
mod release;
mod reopen;
mod row_security;
mod sequences;
mod session_pooler;
mod shared_names;
mod slips;
mod sources;
mod stack;
mod stack_account;
mod stack_mistakes;
mod stored;
mod support;
mod ui;

use support::{World, inboxctl};

#[test]
fn each_command_has_an_example_in_its_help() {
    let help = inboxctl(&["--help"], None).good();
    let commands = help.split("Commands:").nth(1).unwrap();
    let commands = commands.split("Options:").next().unwrap().lines();
    let names = commands.filter_map(|line| line.split_whitespace().next());
    let names: Vec<&str> = names.filter(|name| *name != "help").collect();
    assert!(names.len() > 10, "{names:?}");
    for name in names {
        let help = inboxctl(&[name, "--help"], None).good();
        let (_, example) = help.split_once("Example").expect(name);
        assert!(example.contains(&format!("inboxctl {name}")), "{help}");
    }
}

#[test]
fn the_help_shows_only_the_common_options_that_a_command_uses() {
    for (command, has_function, has_json) in [
        ("status", true, true),
        ("parked list", true, true),
        ("calls done", true, true),
        ("key", false, true),
        ("init", false, true),
        ("sandbox", false, true),
        ("completions", false, false),
    ] {
        let arguments: Vec<_> = command.split(' ').chain(["--help"]).collect();
        let help = inboxctl(&arguments, None).good();
        let shown = (help.contains("--function <"), help.contains("--json"));
        assert_eq!(shown, (has_function, has_json), "{help}");
    }
    let help = inboxctl(&["verify", "--help"], None).good();
    assert!(
        help.contains("The optional lambda-inbox-operate function"),
        "{help}"
    );
}

#[test]
fn the_common_options_are_accepted_before_and_after_any_command() {
    for line in [
        "--json --function shop key --by json:/id",
        "key --by json:/id --function shop --json",
    ] {
        let arguments: Vec<_> = line.split(' ').collect();
        assert!(
            inboxctl(&arguments, Some(r#"{"id": "a-1"}"#))
                .json()
                .is_object()
        );
    }
    inboxctl(
        &["completions", "bash", "--json", "--function", "shop"],
        None,
    )
    .good();
    for line in [
        "--function shop migrate --print",
        "migrate --print --function shop",
    ] {
        let arguments: Vec<_> = line.split(' ').collect();
        let said = inboxctl(&arguments, None).failed(3);
        assert!(said.contains("--function"), "{said}");
    }
}

#[test]
fn the_version_is_that_of_the_packages() {
    let package = include_str!("../../../../packages/node/package.json");
    let package: serde_json::Value = serde_json::from_str(package).unwrap();
    let expected = format!("inboxctl {}\n", package["version"].as_str().unwrap());
    assert_eq!(inboxctl(&["--version"], None).good(), expected);
    assert!(inboxctl(&["--help"], None).good().contains("--version"));
}

#[test]
fn shells_can_complete_the_commands() {
    for shell in ["bash", "zsh", "fish"] {
        let script = inboxctl(&["completions", shell], None).good();
        assert!(
            ["explain", "dry-run", "not-done"]
                .iter()
                .all(|word| script.contains(word)),
            "{shell}"
        );
    }
}

#[test]
fn without_a_database_the_error_names_both_ways_to_give_one() {
    let said = inboxctl(&["status"], None).failed(3);
    assert!(
        said.contains("DATABASE_URL") && said.contains("--function"),
        "{said}"
    );
}

#[tokio::test]
async fn nothing_is_changed_unless_somebody_says_yes() {
    let mut world = World::migrated().await;
    world.key("payments", "order", "order-7").await;
    for arguments in [
        &["forget", "order-7", "--consumer", "payments"][..],
        &["prune", "--retention", "28d", "--consumer", "*"],
        &["migrate"],
        &["outbox", "--skip", "0197a1c2-6c2e-7d41-9c1a-0f4c5b6a7d8e"],
        &[
            "redrive",
            "--from",
            "a",
            "--to",
            "b",
            "--consumer",
            "payments",
        ],
    ] {
        let said = world.run(arguments).failed(3);
        assert!(
            said.contains("nothing was changed") && said.contains("--yes"),
            "{said}"
        );
    }
    assert_eq!(world.keys().await, 1);
}

#[tokio::test]
async fn migrate_creates_the_tables_and_the_second_time_changes_nothing() {
    let world = World::empty().await;
    let said = world.run(&["status"]).failed(3);
    assert!(said.contains("run the migrate function"), "{said}");
    let created = world.run(&["migrate", "--yes"]).good();
    assert!(created.contains("from version 0 to"), "{created}");
    let again = world.run(&["migrate", "--yes"]).good();
    assert!(again.contains("up to date"), "{again}");
    let json = world.run(&["migrate", "--yes", "--json"]).json();
    assert_eq!(json["before"], json["after"]);
}

#[tokio::test]
async fn prune_deletes_old_keys_and_its_dry_run_only_counts() {
    let mut world = World::migrated().await;
    world.key("payments", "sqs", "young").await;
    world.key("payments", "sqs", "old").await;
    world
        .sql("UPDATE lambda_inbox.inbox SET processed_at = now() - interval '90 days' WHERE message_id = 'old'")
        .await;
    // The deployed function may keep keys for longer than the default.
    let unknown = world.run(&["prune", "--yes"]).failed(3);
    assert!(
        unknown.contains("--function") && unknown.contains("--retention"),
        "{unknown}"
    );
    let unlisted = world.line("prune --yes --retention 28d").failed(3);
    assert!(unlisted.contains("--consumer"), "{unlisted}");
    let configured = [
        ("LAMBDA_INBOX_RETENTION", "28d"),
        ("LAMBDA_INBOX_PRUNE_CONSUMERS", "*"),
    ];
    let counted = world.run_with(&["prune", "--dry-run"], &configured).good();
    assert!(counted.contains("1 row can be deleted"), "{counted}");
    assert_eq!(world.keys().await, 2);
    let deleted = world
        .line("prune --yes --retention 28d --consumer *")
        .good();
    assert!(deleted.contains("1 row deleted"), "{deleted}");
    assert_eq!(world.keys().await, 1);
    let refused = world
        .line("prune --yes --retention 1d --consumer payments")
        .failed(3);
    assert!(refused.contains("14d"), "{refused}");
    assert_eq!(world.keys().await, 1);
}

#[tokio::test]
async fn an_id_that_the_outbox_does_not_have_is_no_success() {
    let world = World::migrated().await;
    let id = "0197a1c2-6c2e-7d41-9c1a-0f4c5b6a7d8e";
    for option in ["--retry", "--skip"] {
        let said = world.run(&["outbox", option, id, "--yes"]).failed(3);
        assert!(said.contains("those ids were ignored"), "{said}");
    }
}

#[tokio::test]
async fn forget_deletes_the_key_that_was_meant_and_leaves_a_line_in_the_log() {
    let mut world = World::migrated().await;
    for (consumer, source) in [
        ("payments", "order"),
        ("stock", "order"),
        ("stock", "refund"),
    ] {
        world.key(consumer, source, "order-7").await;
    }
    let forget =
        |more: &[&'static str]| [&["forget", "order-7", "--yes", "--consumer"], more].concat();
    world.run(&forget(&["payments", "--dry-run"])).good();
    assert_eq!(world.keys().await, 3);
    let done = world.run(&forget(&["payments"]));
    assert!(
        done.log.contains("forgotten") && done.log.contains("order-7"),
        "{}",
        done.log
    );
    done.good();
    assert_eq!(world.keys().await, 2);
    let missing = world.run(&forget(&["payments"])).failed(3);
    assert!(missing.contains("no key order-7"), "{missing}");
    let unclear = world.run(&forget(&["stock"])).failed(3);
    assert!(
        unclear.contains("--source order, or --source refund"),
        "{unclear}"
    );
    assert_eq!(world.keys().await, 2);
    world.run(&forget(&["stock", "--source", "refund"])).good();
    assert_eq!(world.keys().await, 1);
}
