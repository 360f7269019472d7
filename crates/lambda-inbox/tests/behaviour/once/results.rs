//! What the run that makes a call and later runs get, and what they log.

use super::{capture_log, never};
use crate::support::World;
use lambda_inbox::Outcome::{Failed, Poison, Processed};
use lambda_inbox::{CallError, once, once_json};
use serde::{Deserialize, Serialize, de::DeserializeOwned};
use serde_json::{Value, json};
use std::collections::HashMap;
use std::sync::Arc;
use std::time::Duration;

const LIMIT: usize = 256 * 1024;

#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
struct Report {
    score: u64,
    text: String,
}

#[tokio::test]
async fn every_run_gets_long_text_a_struct_or_nothing() {
    let world = World::new().await;
    let (log, _guard) = capture_log();
    let work = async {
        for text in ["x".repeat(512), "x".repeat(513), "é".repeat(LIMIT / 2)] {
            assert!(once("text", text.len(), async { Ok(text.clone()) }).await? == text);
            assert!(once("text", text.len(), never()).await? == text);
        }
        let report = Report {
            score: u64::MAX,
            text: "SECRET\0".repeat(5000),
        };
        assert!(once_json("report", 1, async { Ok(report.clone()) }).await? == report);
        assert!(once_json("report", 1, never::<Report>()).await? == report);
        once_json("mail", 1, async { Ok(()) }).await?;
        Ok(once_json("mail", 1, never()).await?)
    };
    assert_eq!(world.run(work).await.0, Processed);
    let log = log.text();
    assert_eq!(
        log.matches("a call was skipped, and its stored result was used")
            .count(),
        5
    );
    assert!(
        !log.contains("SECRET")
            && !log.contains("cannot be stored")
            && !log.contains("acted twice"),
        "{log}"
    );
}

#[tokio::test]
async fn a_check_returns_the_calls_type() {
    let work = async {
        let lost = once_json::<[u8; 1]>("report", 1, async { Err("reset".into()) });
        lost.check_after(Duration::ZERO).await.unwrap_err();
        let checked = once_json("report", 1, never()).check(async { Ok([7]) });
        assert_eq!(checked.check_after(Duration::ZERO).await?, [7]);
        Ok(())
    };
    let world = World::new().await;
    assert_eq!(world.run(work).await.0, Processed);
    assert_eq!(world.calls().await, "1=[7]");
}

#[tokio::test]
async fn a_value_that_cannot_be_stored_reaches_the_first_run_and_a_later_run_names_the_repair() {
    async fn check<T: Clone + PartialEq + Serialize + DeserializeOwned + Send + Sync + 'static>(
        value: T,
        repaired: &str,
    ) {
        let world = World::new().await;
        let (log, _guard) = capture_log();
        let first = async move {
            assert!(once_json("report", 1, async { Ok(value.clone()) }).await? == value);
            Ok(())
        };
        assert_eq!(world.run(first).await.0, Processed);
        let replay = async || Ok(once_json("report", 1, never::<T>()).await.map(drop)?);
        let (outcome, reason) = world.run(replay()).await;
        assert_eq!(outcome, Poison);
        assert!(
            reason.starts_with("the result of the call \"report\" for \"1\""),
            "{reason}"
        );
        let attempt = &reason.split_once("inboxctl calls done ").unwrap().1[..36];
        world
            .sql(&format!(
                "SELECT id FROM lambda_inbox.replace_result('{attempt}', '{repaired}', true)"
            ))
            .await;
        assert_eq!(world.run(replay()).await.0, Processed);
        let log = log.text();
        assert_eq!(log.matches("cannot be stored as").count(), 1);
        assert!(
            !log.contains("SECRET") && !log.contains("acted twice"),
            "{log}"
        );
    }
    check(vec!["SECRET".repeat(LIMIT)], "[]").await;
    check(HashMap::from([((1, 2), 3)]), "{}").await;
    check(("SECRET".to_owned(), f64::INFINITY), "[\"\", 1]").await;
}

#[tokio::test]
async fn an_earlier_result_stays_and_gets_a_warning() {
    let world = Arc::new(World::new().await);
    let (log, _guard) = capture_log();
    let database = Arc::clone(&world);
    let call = async move {
        database
            .sql("UPDATE lambda_inbox.inbox_call SET result = 'earlier'")
            .await;
        Ok("later".to_owned())
    };
    let work = async {
        assert_eq!(once("charge", 1, call).await?, "earlier");
        Ok(())
    };
    assert_eq!(world.run(work).await.0, Processed);
    assert!(log.text().contains("may have acted twice"));
}

#[tokio::test]
async fn text_above_the_limit_reaches_the_run_that_has_it() {
    let work = async {
        let text = "x".repeat(LIMIT + 1);
        assert!(once("label", "called", async { Ok(text.clone()) }).await? == text);
        let checked = once("label", "called", never()).check(async { Ok(text.clone()) });
        assert!(checked.await? == text);
        let lost = once("label", "found", async { Err("reset".into()) });
        lost.check_after(Duration::ZERO).await.unwrap_err();
        let checked = once("label", "found", never()).check(async { Ok(text.clone()) });
        assert!(checked.check_after(Duration::ZERO).await? == text);
        Ok(())
    };
    let world = World::new().await;
    assert_eq!(world.run(work).await.0, Processed);
    let replay = async { Ok(once("label", "called", never()).await.map(drop)?) };
    let (outcome, reason) = world.run(replay).await;
    assert!(
        outcome == Poison && reason.contains("is missing"),
        "{reason}"
    );
}

#[tokio::test]
async fn text_is_never_mistaken_for_json() {
    let world = World::new().await;
    let work = async {
        for text in ["42", "\"42\"", "null", "", "a\0b"] {
            once("label", text.len(), async { Ok(text.to_owned()) }).await?;
            let stored: Value = once_json("label", text.len(), never()).await?;
            assert_eq!(stored, once("label", text.len(), never()).await?);
            assert!(stored.is_string());
        }
        assert_eq!(once("label", 3, never()).await?, "a\0b");
        once_json("code", 1, async { Ok("A-7".to_owned()) }).await?;
        assert_eq!(once("code", 1, never()).await?, "A-7");
        once_json("code", 2, async { Ok([7]) }).await?;
        Ok(once("code", 2, never()).await.map(drop)?)
    };
    let (outcome, reason) = world.run(work).await;
    assert!(
        outcome == Poison && reason.contains("\"code\" for \"2\""),
        "{reason}"
    );
}

#[tokio::test]
async fn a_result_without_a_kind_is_read_as_the_handler_says() {
    let world = World::new().await;
    world
        .sql("SELECT lambda_inbox.end_call('payments', 'rate', '1', gen_random_uuid(), '42')")
        .await;
    let work = async {
        assert_eq!(once("rate", 1, never()).await?, "42");
        assert_eq!(once_json("rate", 1, never::<u8>()).await?, 42);
        Ok(())
    };
    assert_eq!(world.run(work).await.0, Processed);
}

#[tokio::test]
async fn a_missing_result_only_satisfies_a_call_that_returns_nothing() {
    let world = World::new().await;
    let lost = once("mail", 1, async { Err("reset".into()) }).check_after(Duration::ZERO);
    world.run(async { Ok(lost.await.map(drop)?) }).await;
    world
        .sql("UPDATE lambda_inbox.inbox_call SET result = '', result_kind = 'missing'")
        .await;
    let nothing = async { Ok(once_json("mail", 1, never::<()>()).await?) };
    assert_eq!(world.run(nothing).await.0, Processed);
    let text = async { Ok(once("mail", 1, never()).await.map(drop)?) };
    assert_eq!(world.run(text).await.0, Poison);
}

#[tokio::test]
async fn a_replay_that_cannot_decode_its_result_asks_the_check_and_never_calls_again() {
    let long = || vec!["x".repeat(LIMIT)];
    let world = World::new().await;
    let first = async move {
        let call = once_json("label", 1, async { Ok(long()) });
        Ok(call.check(never()).await.map(drop)?)
    };
    assert_eq!(world.run(first).await.0, Processed);
    for (found, outcome, expected) in [
        (
            Err(CallError::not_done("no label")),
            Failed,
            "with under 128 KiB",
        ),
        (Err("status 503".into()), Failed, "status 503"),
        (Ok(long()), Processed, ""),
    ] {
        let replay = async move {
            let call = once_json("label", 1, never()).check(async { found });
            assert!(call.await? == long());
            Ok(())
        };
        let (seen, reason) = world.run(replay).await;
        assert_eq!(seen, outcome, "{reason}");
        assert!(reason.contains(expected), "{reason}");
        assert_eq!(world.calls().await, "1=");
    }
}

#[tokio::test]
async fn a_check_that_returns_an_empty_search_fails() {
    let world = World::new().await;
    let lost = once("charge", 1, async { Err("reset".into()) }).check_after(Duration::ZERO);
    world.run(async { Ok(lost.await.map(drop)?) }).await;
    for nothing in [json!([]), json!({}), json!(null), json!(false)] {
        let call = once_json("charge", 1, never()).check(async { Ok(nothing) });
        let (outcome, reason) = world
            .run(async { Ok(call.check_after(Duration::ZERO).await.map(drop)?) })
            .await;
        assert!(
            outcome == Failed && reason.contains("CallError::not_done"),
            "{reason}"
        );
        assert_eq!(world.calls().await, "1=?");
    }
    let call = once_json("charge", 1, never()).check(async { Ok(()) });
    let work = async { Ok(call.check_after(Duration::ZERO).await?) };
    assert_eq!(world.run(work).await.0, Processed);
}

#[tokio::test]
async fn the_warnings_say_what_happens_to_a_call_with_a_check() {
    let world = World::new().await;
    let (log, _guard) = capture_log();
    for (response, outcome) in [(Err("reset".into()), Failed), (Ok([2]), Processed)] {
        let call = once_json("charge", 1, async { response })
            .check(async { Err(CallError::not_done("no charge")) })
            .check_after(Duration::ZERO);
        assert_eq!(
            world.run(async { Ok(call.await.map(drop)?) }).await.0,
            outcome
        );
    }
    let log = log.text();
    for (text, count) in [
        ("a later delivery runs its check", 1),
        ("a call is made again, because its check found nothing", 1),
        ("needs a check", 0),
    ] {
        assert_eq!(log.matches(text).count(), count, "{log}");
    }
}
