//! Several calls of one handler at the same time.

use super::capture_log;
use crate::support::World;
use futures_util::future::{pending, try_join};
use lambda_inbox::Outcome::Processed;
use lambda_inbox::sqlx::PgConnection;
use lambda_inbox::{CallError, once};
use tokio::sync::Notify;

#[tokio::test]
async fn a_call_that_is_no_longer_polled_does_not_block_the_others() {
    let world = World::new().await;
    let work = async move |tx: &PgConnection| {
        let mut stalled = once(tx, "mail", &(), async { Ok("1".to_owned()) })
            .id("a")
            .into_future();
        let _ = futures_util::poll!(&mut stalled);
        once(tx, "mail", &(), async { Ok("2".to_owned()) })
            .id("b")
            .await?;
        stalled.await?;
        Ok(())
    };
    assert_eq!(world.run(work).await.0, Processed);
    assert_eq!(world.calls().await, "a=1 b=2");
}

#[tokio::test]
async fn a_call_that_fails_or_is_dropped_gets_one_warning() {
    let world = World::new().await;
    let (log, _guard) = capture_log();
    let work = async move |tx: &PgConnection| {
        once(tx, "mail", &(), async { Err("reset".into()) })
            .id("failed")
            .independent()
            .await
            .unwrap_err();
        let started = Notify::new();
        let slow = once(tx, "mail", &(), async {
            started.notify_one();
            pending().await
        })
        .id("slow")
        .independent();
        let refused = once(tx, "mail", &(), async {
            started.notified().await;
            Err(CallError::not_done("429"))
        })
        .id("refused")
        .independent();
        try_join(slow.into_future(), refused.into_future()).await?;
        Ok(())
    };
    world.run(work).await;
    assert_eq!(world.calls().await, "failed=? slow=?");
    let log = log.text();
    let warnings = log
        .lines()
        .filter(|line| line.contains("the outcome of a call is unknown"));
    let found = warnings.map(|line| (line.contains("\"failed\""), line.contains("join_all")));
    assert_eq!(
        Vec::from_iter(found),
        [(true, false), (false, true)],
        "{log}"
    );
}
