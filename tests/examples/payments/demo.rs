//! The demo must show what it promises, in both directions.

use std::process::{Command, Output};

use lambda_inbox_tests::binary;

#[test]
fn the_demo_ends_with_exactly_once_in_spite_of_kills_and_second_deliveries() {
    let output = demo(&["--messages", "60"]);
    assert_eq!(output.status.code(), Some(0), "{output:?}");
    let line = last_line(&output);
    assert!(
        line.starts_with("exactly once: yes (60 messages, "),
        "{line}"
    );
    assert!(
        line.ends_with(" deliveries, 60 effects, ledger balanced)"),
        "{line}"
    );
}

#[test]
fn the_demo_without_an_inbox_shows_double_bookings() {
    let output = demo(&["--messages", "60", "--no-inbox"]);
    assert_eq!(output.status.code(), Some(0), "{output:?}");
    let line = last_line(&output);
    assert!(
        line.starts_with("exactly once: no (60 messages, "),
        "{line}"
    );
    assert!(
        line.contains(" payments booked more than once, ledger wrong "),
        "{line}"
    );
    assert!(!line.contains(" 0 payments booked more"), "{line}");
}

#[test]
fn the_demo_charges_each_card_once_although_answers_are_lost() {
    let output = demo(&["--messages", "60", "--card"]);
    assert_eq!(output.status.code(), Some(0), "{output:?}");
    let line = last_line(&output);
    assert!(
        line.ends_with(" 60 effects, ledger balanced, 60 card charges)"),
        "{line}"
    );
    let text = String::from_utf8(output.stdout).unwrap();
    assert_eq!(count(&text, "answer was lost"), 2, "{text}");
    assert!(count(&text, "searches for a charge") >= 2, "{text}");
}

#[test]
fn the_demo_without_an_inbox_shows_double_charges() {
    let output = demo(&["--messages", "60", "--card", "--no-inbox"]);
    assert_eq!(output.status.code(), Some(0), "{output:?}");
    let text = String::from_utf8(output.stdout).unwrap();
    // Six payments are delivered twice.
    assert!(
        count(&text, "payments charged more than once") >= 6,
        "{text}"
    );
    assert!(
        text.ends_with(" payments charged more than once)\n"),
        "{text}"
    );
}

#[test]
fn the_demo_refuses_to_charge_cards_on_dynamodb() {
    let output = demo(&["--card", "--store", "dynamodb"]);
    assert_eq!(output.status.code(), Some(2), "{output:?}");
    let text = String::from_utf8(output.stderr).unwrap();
    assert!(text.contains("leave out --store"), "{text}");
}

#[test]
fn the_demo_on_dynamodb_books_once_in_spite_of_conflicts_and_lost_answers() {
    let output = demo(&["--store", "dynamodb", "--messages", "20"]);
    assert_eq!(output.status.code(), Some(0), "{output:?}");
    let line = last_line(&output);
    assert!(line.ends_with(" 20 effects, ledger balanced)"), "{line}");
    let text = String::from_utf8(output.stdout).unwrap();
    for figure in [
        "duplicates skipped",
        "conflicts between transactions",
        "answer was lost",
    ] {
        assert!(count(&text, figure) > 0, "{figure}\n{text}");
    }
}

#[test]
fn the_demo_on_dynamodb_without_an_inbox_shows_double_bookings() {
    let output = demo(&["--store", "dynamodb", "--messages", "10", "--no-inbox"]);
    assert_eq!(output.status.code(), Some(0), "{output:?}");
    let line = last_line(&output);
    assert!(
        line.starts_with("exactly once: no (10 messages, "),
        "{line}"
    );
    assert!(!line.contains(" 0 payments booked more"), "{line}");
}

#[test]
fn a_demo_whose_function_is_not_built_says_how_to_build_it() {
    let folder = tempfile::tempdir().unwrap();
    let alone = folder.path().join("demo");
    std::fs::copy(binary("examples/demo"), &alone).unwrap();
    let output = Command::new(alone).output().unwrap();
    assert_eq!(output.status.code(), Some(2), "{output:?}");
    let text = String::from_utf8(output.stderr).unwrap();
    assert!(
        text.contains("cargo build -p payments --bins --examples"),
        "{text}"
    );
}

fn demo(arguments: &[&str]) -> Output {
    Command::new(binary("examples/demo"))
        .args(arguments)
        .output()
        .unwrap()
}

/// Returns the count in the row of the results table whose label ends with `label`.
fn count(text: &str, label: &str) -> u32 {
    let (_, rest) = text.split_once(label).unwrap();
    rest.split_whitespace().next().unwrap().parse().unwrap()
}

fn last_line(output: &Output) -> String {
    let text = String::from_utf8(output.stdout.clone()).unwrap();
    text.lines().last().unwrap_or_default().to_owned()
}
