//! Sends this invocation's outbox messages before the function returns, so that the receiving
//! service does not have to wait for the scheduled relay.

use crate::batch::Batch;
use lambda_inbox_store::Store;
use std::sync::Once;

/// Sends the batch's outbox messages if that is enabled, and otherwise warns once. The scheduled
/// relay sends any message that is not sent here.
#[cfg_attr(
    not(feature = "sqs"),
    expect(unused_variables, reason = "only the `sqs` feature uses `store`")
)]
pub(super) async fn send_published(store: &Store, batch: &Batch) {
    let ids = batch.published.take();
    if ids.is_empty() {
        return;
    }
    #[cfg(feature = "sqs")]
    if batch.settings.sends_outbox {
        return send(store, batch, &ids).await;
    }
    static WARNING: Once = Once::new();
    WARNING.call_once(|| {
        tracing::warn!(
            "messages stay in the outbox until the relay sends them: LAMBDA_INBOX_SEND_OUTBOX is \
             not enabled"
        );
    });
}

/// Sends the outbox rows with these ids if a connection is free. A failure is only logged.
#[cfg(feature = "sqs")]
async fn send(store: &Store, batch: &Batch, ids: &[String]) {
    use crate::outbox::{Relayed, send_all};
    use lambda_inbox_connect::chain;
    use lambda_inbox_store::outbox::Search;
    use std::time::Duration;
    use tokio::time::{Instant, timeout_at};

    /// How long sending may delay the response.
    const SEND_TIMEOUT: Duration = Duration::from_secs(2);
    /// The time that is reserved for marking the rows as sent.
    const MARK_SENT_RESERVE: Duration = Duration::from_millis(300);

    let settings = &batch.settings;
    let Some(slot) = store.try_slot() else {
        return;
    };
    let latest = Instant::now() + SEND_TIMEOUT + MARK_SENT_RESERVE;
    let until = batch.deadline.post_commit_until().min(latest);
    let send_until = until.checked_sub(MARK_SENT_RESERVE).unwrap_or(until);
    let work = async {
        let connection = slot.connection(send_until).await;
        let mut connection = connection.map_err(|error| chain(&error))?;
        let table = &connection.table().clone();
        let search = Search {
            only: Some(ids),
            #[cfg(feature = "poll")]
            leaves_failed: crate::process::queue_url().map_or(Duration::ZERO, |_| {
                crate::postgres::sweep::FAILED_MESSAGE_WAIT
            }),
            ..Search::default()
        };
        let sent = send_all(connection.pg_connection(), table, search, send_until).await;
        let Relayed { failed, parked, .. } = sent.map_err(|error| chain(&error))?;
        connection.keep();
        if failed + parked == 0 {
            Ok(())
        } else {
            Err("some messages could not be sent".to_owned())
        }
    };
    let reason = match timeout_at(until, work).await {
        Ok(Ok(())) => return,
        Ok(Err(reason)) => reason,
        Err(_) => "the time limit was reached".to_owned(),
    };
    tracing::warn!(
        consumer = settings.consumer.as_str(),
        reason,
        "messages stay in the outbox until the relay's next scheduled run"
    );
}
