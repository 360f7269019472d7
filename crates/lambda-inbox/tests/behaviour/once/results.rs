//! What the run that makes a call and later runs get, and what they log.

use super::{capture_log, never};
use crate::support::World;
use lambda_inbox::Outcome::{Failed, Poison, Processed};
use lambda_inbox::sqlx::PgConnection;
use lambda_inbox::{CallError, HandlerError, once, once_json};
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

async fn lose_response(tx: &PgConnection) -> Result<(), HandlerError> {
    let call = once(tx, "charge", &(), async { Err("reset".into()) }).id(1);
    Ok(call.check_after(Duration::ZERO).await.map(drop)?)
}

#[tokio::test]
async fn every_run_gets_long_text_a_struct_or_nothing() {
    let world = World::new().await;
    let (log, _guard) = capture_log();
    let work = async move |tx: &PgConnection| {
        for text in ["x".repeat(512), "x".repeat(513), "é".repeat(LIMIT / 2)] {
            assert!(
                once(tx, "text", &(), async { Ok(text.clone()) })
                    .id(text.len())
                    .await?
                    == text
            );
            assert!(once(tx, "text", &(), never()).id(text.len()).await? == text);
        }
        let report = Report {
            score: u64::MAX,
            text: "SECRET\0".repeat(5000),
        };
        assert!(
            once_json(tx, "report", &(), async { Ok(report.clone()) })
                .id(1)
                .await?
                == report
        );
        assert!(
            once_json(tx, "report", &(), never::<Report>())
                .id(1)
                .await?
                == report
        );
        once_json(tx, "mail", &(), async { Ok(()) }).id(1).await?;
        Ok(once_json(tx, "mail", &(), never()).id(1).await?)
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
    let lost = async move |tx: &PgConnection| {
        let call = once_json::<[u8; 1]>(tx, "report", &(), async { Err("reset".into()) }).id(1);
        Ok(call.check_after(Duration::ZERO).await.map(drop)?)
    };
    let work = async move |tx: &PgConnection| {
        let checked = once_json(tx, "report", &(), never())
            .id(1)
            .check(async { Ok([7]) });
        assert_eq!(checked.check_after(Duration::ZERO).await?, [7]);
        Ok(())
    };
    let world = World::new().await;
    world.run(lost).await;
    assert_eq!(world.run(work).await.0, Processed);
    assert_eq!(world.calls().await, "1=[7]");
}

#[tokio::test]
async fn a_value_that_cannot_be_stored_fails_the_first_run_and_a_later_run_names_the_repair() {
    async fn check<T: Serialize + DeserializeOwned + Send + 'static>(value: T, repaired: &str) {
        let world = World::new().await;
        let (log, _guard) = capture_log();
        let first = async move |tx: &PgConnection| {
            let call = once_json(tx, "report", &(), async { Ok(value) });
            assert!(call.id(1).await.is_err());
            Ok(())
        };
        let (outcome, reason) = world.run(first).await;
        assert!(
            outcome == Poison && reason.contains("was made, but"),
            "{reason}"
        );
        let ignores =
            async |tx: &PgConnection| Ok(once_json(tx, "report", &(), never::<()>()).id(1).await?);
        assert_eq!(world.run(ignores).await.0, Processed);
        let replay = async |tx: &PgConnection| {
            Ok(once_json(tx, "report", &(), never::<T>())
                .id(1)
                .await
                .map(drop)?)
        };
        let (outcome, reason) = world.run(replay).await;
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
        assert_eq!(world.run(replay).await.0, Processed);
        let log = log.text();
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
async fn an_optional_float_that_is_not_finite_is_none_on_every_run() {
    let world = World::new().await;
    let work = async |tx: &PgConnection| {
        let first = once_json(tx, "rate", &(), async { Ok(Some(f64::NAN)) });
        assert_eq!(first.id(1).await?, None);
        let retry = once_json(tx, "rate", &(), never::<Option<f64>>());
        assert_eq!(retry.id(1).await?, None);
        Ok(())
    };
    assert_eq!(world.run(work).await.0, Processed);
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
    let work = async move |tx: &PgConnection| {
        assert_eq!(once(tx, "charge", &(), call).id(1).await?, "earlier");
        Ok(())
    };
    assert_eq!(world.run(work).await.0, Processed);
    assert!(log.text().contains("may have acted twice"));
}

#[tokio::test]
async fn text_above_the_limit_fails_the_run_whose_call_or_check_would_store_it() {
    let world = World::new().await;
    let long = async || Ok("x".repeat(LIMIT + 1));
    let called = async move |tx: &PgConnection| {
        Ok(once(tx, "label", &(), long())
            .id("called")
            .independent()
            .await
            .map(drop)?)
    };
    let found = async move |tx: &PgConnection| {
        let checked = once(tx, "charge", &(), never()).id(1).check(long());
        Ok(checked.check_after(Duration::ZERO).await.map(drop)?)
    };
    let first = world.run(called).await;
    world.run(lose_response).await;
    for (outcome, reason) in [first, world.run(found).await] {
        assert!(
            outcome == Poison && reason.contains("at most 256 KiB"),
            "{reason}"
        );
    }
    assert_eq!(world.calls().await, "1= called=");
}

#[tokio::test]
async fn text_is_never_mistaken_for_json() {
    let world = World::new().await;
    let work = async move |tx: &PgConnection| {
        for text in ["42", "\"42\"", "null", "", "a\0b"] {
            once(tx, "label", &(), async { Ok(text.to_owned()) })
                .id(text.len())
                .await?;
            let stored: Value = once_json(tx, "label", &(), never()).id(text.len()).await?;
            assert_eq!(
                stored,
                once(tx, "label", &(), never()).id(text.len()).await?
            );
            assert!(stored.is_string());
        }
        assert_eq!(once(tx, "label", &(), never()).id(3).await?, "a\0b");
        once_json(tx, "code", &(), async { Ok("A-7".to_owned()) })
            .id(1)
            .await?;
        assert_eq!(once(tx, "code", &(), never()).id(1).await?, "A-7");
        once_json(tx, "code", &(), async { Ok([7]) }).id(2).await?;
        Ok(once(tx, "code", &(), never()).id(2).await.map(drop)?)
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
    let work = async move |tx: &PgConnection| {
        assert_eq!(once(tx, "rate", &(), never()).id(1).await?, "42");
        assert_eq!(once_json(tx, "rate", &(), never::<u8>()).id(1).await?, 42);
        Ok(())
    };
    assert_eq!(world.run(work).await.0, Processed);
}

#[tokio::test]
async fn a_missing_result_only_satisfies_a_call_that_returns_nothing() {
    let world = World::new().await;
    world.run(lose_response).await;
    world
        .sql("UPDATE lambda_inbox.inbox_call SET result = '', result_kind = 'missing'")
        .await;
    let nothing = async move |tx: &PgConnection| {
        Ok(once_json(tx, "charge", &(), never::<()>()).id(1).await?)
    };
    assert_eq!(world.run(nothing).await.0, Processed);
    let text = async move |tx: &PgConnection| {
        Ok(once(tx, "charge", &(), never()).id(1).await.map(drop)?)
    };
    assert_eq!(world.run(text).await.0, Poison);
}

#[tokio::test]
async fn a_fallback_is_not_called_while_the_first_calls_result_is_missing() {
    let world = World::new().await;
    world.run(lose_response).await;
    world
        .sql("UPDATE lambda_inbox.inbox_call SET result = '', result_kind = 'missing'")
        .await;
    let work = async move |tx: &PgConnection| {
        once(tx, "charge", &(), never()).id(1).await.unwrap_err();
        let fallback = once(tx, "fallback", &(), async { Ok("second".to_owned()) });
        Ok(fallback.id(1).await.map(drop)?)
    };
    assert_eq!(world.run(work).await.0, Poison);
    assert!(!world.calls().await.contains("second"));
}

#[tokio::test]
async fn a_replay_that_cannot_decode_its_result_runs_neither_the_call_nor_its_check() {
    let world = World::new().await;
    let first = async move |tx: &PgConnection| {
        let call = once_json(tx, "label", &(), async { Ok(vec!["x".repeat(LIMIT)]) }).id(1);
        Ok(call.check(never()).await.map(drop)?)
    };
    assert_eq!(world.run(first).await.0, Poison);
    let replay = async move |tx: &PgConnection| {
        let call = once_json(tx, "label", &(), never()).id(1);
        Ok(call.check(async { Ok([7]) }).await.map(drop)?)
    };
    let (outcome, reason) = world.run(replay).await;
    assert_eq!(outcome, Poison, "{reason}");
    assert!(reason.contains("with under 128 KiB"), "{reason}");
    assert_eq!(world.calls().await, "1=");
}

#[tokio::test]
async fn a_check_that_returns_an_empty_search_fails() {
    let world = World::new().await;
    world.run(lose_response).await;
    for nothing in [json!([]), json!({}), json!(null), json!(false)] {
        let work = async move |tx: &PgConnection| {
            let call = once_json(tx, "charge", &(), never())
                .id(1)
                .check(async { Ok(nothing) });
            Ok(call.check_after(Duration::ZERO).await.map(drop)?)
        };
        let (outcome, reason) = world.run(work).await;
        assert!(
            outcome == Failed && reason.contains("CallError::not_done"),
            "{reason}"
        );
        assert_eq!(world.calls().await, "1=?");
    }
    let work = async |tx: &PgConnection| {
        let call = once_json(tx, "charge", &(), never())
            .id(1)
            .check(async { Ok(()) });
        Ok(call.check_after(Duration::ZERO).await?)
    };
    assert_eq!(world.run(work).await.0, Processed);
}

#[tokio::test]
async fn the_warnings_say_what_happens_to_a_call_with_a_check() {
    let world = World::new().await;
    let (log, _guard) = capture_log();
    for (response, outcome) in [(Err("reset".into()), Failed), (Ok([2]), Processed)] {
        let work = async move |tx: &PgConnection| {
            let call = once_json(tx, "charge", &(), async { response })
                .id(1)
                .check(async { Err(CallError::not_done("no charge")) })
                .check_after(Duration::ZERO);
            Ok(call.await.map(drop)?)
        };
        assert_eq!(world.run(work).await.0, outcome);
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
