//! The program by hand, with an event from a file.

use super::support::{assert_booked_once, payment, payment_with};
use lambda_inbox_testkit::event::{Record, event};
use lambda_inbox_tests::bank::{Bank, id};
use lambda_inbox_tests::binary;
use std::process::Command;

/// Whether it succeeded, and what it printed.
fn run(bank: &Bank, event: impl AsRef<[u8]>) -> (bool, String) {
    let file = tempfile::NamedTempFile::new().unwrap();
    std::fs::write(&file, event).unwrap();
    let output = Command::new(binary("payments"))
        .env_clear()
        .env("DATABASE_URL", bank.database.url())
        .env("LAMBDA_INBOX_EVENT_FILE", file.path())
        .output()
        .unwrap();
    let said = String::from_utf8([output.stdout, output.stderr].concat()).unwrap();
    (output.status.success(), said)
}

#[tokio::test]
async fn an_event_file_may_have_a_byte_order_mark_but_must_be_utf_8() {
    let mut bank = Bank::open().await;
    let text = format!("\u{feff}{}\r\n", event([payment(1)]));
    let utf16 = Vec::from_iter(text.encode_utf16().flat_map(u16::to_le_bytes));
    for file in [&utf16[..], &utf16[2..], b"\"M\xe1laga\""] {
        let (is_done, said) = run(&bank, file);
        assert!(!is_done && said.contains("UTF-8"), "{said}");
    }
    assert_eq!(run(&bank, &text), (true, id(1) + ": processed\n"));
    assert_eq!(run(&bank, text), (true, id(1) + ": duplicate skipped\n"));
    assert_booked_once(&mut bank, [1]).await;
}

#[tokio::test]
async fn the_program_fails_if_a_message_would_come_back_or_the_file_is_no_event() {
    let mut bank = Bank::open().await;
    let mixed = event([Record::new("secret").message_id("bad"), payment(1)]).to_string();
    for (text, expected) in [
        (&*mixed, "bad: poison: "),
        ("secret", "an event looks like"),
        ("{}", "needs Records"),
        (
            r#"{"Records": [{"messageId": "m", "body": {}}]}"#,
            "a string as",
        ),
        (
            &event([payment_with(1, "other".into())]).to_string(),
            "change the messageId",
        ),
    ] {
        let (is_done, said) = run(&bank, text);
        assert!(
            !is_done && said.contains(expected) && !said.contains("secret"),
            "{said}"
        );
    }
    assert_booked_once(&mut bank, [1]).await;
}

#[tokio::test]
async fn control_characters_do_not_reach_the_terminal() {
    let bank = Bank::open().await;
    let record = Record::new("no JSON").message_id("a\u{1b}[2J\u{9b}\r");
    let (_, said) = run(&bank, event([record]).to_string());
    assert!(said.contains(r"a\u{1b}[2J\u{9b}\r: poison"), "{said}");
    assert!(!said.contains(['\u{1b}', '\u{9b}', '\r']), "{said:?}");
}
