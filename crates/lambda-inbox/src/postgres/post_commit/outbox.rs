//! A consumer sends what its own messages have published before it returns, so that the next service need not wait for the
//! schedule.

use crate::batch::Batch;
use lambda_inbox_store::Store;
use std::sync::Once;

/// Whatever fails here is sent by the schedule.
#[cfg_attr(
    not(feature = "sqs"),
    expect(unused_variables, reason = "nothing can be sent")
)]
pub(super) async fn send_own(store: &Store, batch: &Batch) {
    let ids = batch.published.take();
    if ids.is_empty() {
        return;
    }
    #[cfg(feature = "sqs")]
    if batch.settings.sends_outbox {
        return send(store, batch, &ids).await;
    }
    static SAID: Once = Once::new();
    SAID.call_once(|| {
        tracing::warn!(
            "messages stay in the outbox until the relay sends them: LAMBDA_INBOX_SEND_OUTBOX is not on"
        );
    });
}

#[cfg(feature = "sqs")]
async fn send(store: &Store, batch: &Batch, ids: &[String]) {
    use crate::outbox::{Relayed, send_all};
    use lambda_inbox_connect::chain;
    use lambda_inbox_store::outbox::Search;
    use std::time::Duration;
    use tokio::time::{Instant, timeout_at};

    /// How long sending may delay the response.
    const SEND_MAX: Duration = Duration::from_secs(2);
    /// The time that is kept for noting what was sent.
    const NOTE_MAX: Duration = Duration::from_millis(300);

    let settings = &batch.settings;
    let Some(slot) = store.try_slot() else {
        return;
    };
    let latest = Instant::now() + SEND_MAX + NOTE_MAX;
    let until = batch.deadline.response_until().min(latest);
    let send_until = until.checked_sub(NOTE_MAX).unwrap_or(until);
    let work = async {
        let connection = slot.connection(send_until).await;
        let mut connection = connection.map_err(|error| chain(&error))?;
        let table = &connection.table().clone();
        let search = Search {
            only: Some(ids),
            #[cfg(feature = "poll")]
            leaves_failed: crate::process::queue_url()
                .map_or(Duration::ZERO, |_| crate::postgres::sweep::LEAVES_FAILED),
            ..Search::default()
        };
        let sent = send_all(connection.session(), table, search, send_until).await;
        let Relayed { failed, parked, .. } = sent.map_err(|error| chain(&error))?;
        connection.keep();
        match failed + parked {
            0 => Ok(()),
            _ => Err("some could not be sent".to_owned()),
        }
    };
    let reason = match timeout_at(until, work).await {
        Ok(Ok(())) => return,
        Ok(Err(reason)) => reason,
        Err(_) => "the time was up".to_owned(),
    };
    tracing::warn!(
        consumer = settings.consumer.as_str(),
        reason,
        "messages stay in the outbox until its next scheduled run"
    );
}
