//! What the run that makes a call and later runs get, and what they log.

use super::{capture_log, never};
use crate::support::World;
use lambda_inbox::Outcome::{Poison, Processed};
use lambda_inbox::{once, once_json};
use serde::{Deserialize, Serialize, de::DeserializeOwned};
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
        assert_eq!(log.matches("cannot be stored as JSON").count(), 1);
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
