//! Applies the inbox pattern to one SQS event, and builds the response.
//!
//! SQS delivers a message at least once, so a function will eventually receive a message that it
//! has already processed. The inbox makes that harmless:
//!
//! 1. Every message has a **key** that is the same in each delivery.
//! 2. The key is inserted into a table with a unique index, and the handler runs **in the same
//!    transaction**. Key and effect therefore commit together or not at all. If the key already
//!    exists, the message is a duplicate and the handler does not run.
//! 3. The **partial batch response** lists every message that is not proven to have committed. SQS
//!    redelivers those, and Lambda deletes the others. The only exception is opt-in:
//!    [`MismatchPolicy::Skip`](crate::MismatchPolicy::Skip). If Lambda might ignore the list, no
//!    message runs.
//!
//! A crash at any point is safe. Before the COMMIT, Postgres rolls back both key and effect, and
//! the redelivery processes the message. After the COMMIT, the redelivery finds the key and is
//! acknowledged as a duplicate. By default, keys are kept for longer than SQS can keep a message.
//!
//! Two terms recur in this crate. An **engine** is a handler together with the database that stores
//! its keys, and a **verdict** is a record's outcome with its reason.

use crate::batch::{Batch, Engine, partial_batch_response};
use crate::deadline::Deadline;
use crate::error::InboxError;
use crate::process::require_partial_responses;
use crate::record::{Record, assign_keys};
use crate::settings::Settings;
use aws_lambda_events::sqs::SqsBatchResponse;
use std::sync::Arc;
use tracing::Instrument;

/// Processes the records of an SQS event, and returns the partial batch response.
///
/// # Errors
/// Fails the whole invocation if the engine does not support the queue, or if a record has no id to
/// report. By default, it also fails if the database was unusable and nothing committed. SQS then
/// redelivers all messages.
pub(crate) async fn process_sqs_batch(
    engine: &dyn Engine,
    settings: &Arc<Settings>,
    mut records: Vec<Record>,
    deadline: &Deadline,
) -> Result<SqsBatchResponse, InboxError> {
    if !records.is_empty() {
        require_partial_responses(&settings.consumer);
    }
    engine.check_supported(&records, settings)?;

    // Step 1. Find the keys. A record that has none is rejected, and is reported as failed.
    assign_keys(&mut records, settings, deadline).await;

    // Step 2. Claim, handle and settle each record.
    let batch = process_records(engine, settings, records, deadline).await;

    // Step 3. List what SQS must redeliver, unless the whole invocation must fail.
    batch.check_invocation()?;
    Ok(partial_batch_response(&batch.records))
}

/// Processes the records after [`assign_keys`] has run, and returns the batch with a verdict for
/// each record.
///
/// On Postgres, the engine does the following for each record (see `postgres/rust_handler.rs`):
///
/// - **Claim**: begin a transaction and insert the key. If another delivery has inserted the same
///   key but not committed yet, the unique index makes this one wait for the result. If that
///   takes too long, the record is *busy* and is redelivered.
/// - **Handle**: call the handler with the transaction's connection. If it fails, panics or runs
///   out of time, roll back.
/// - **Settle**: verify that the handler has not ended or aborted the transaction, and commit.
pub(crate) async fn process_records(
    engine: &dyn Engine,
    settings: &Arc<Settings>,
    records: Vec<Record>,
    deadline: &Deadline,
) -> Batch {
    let batch = Batch::new(
        Arc::clone(settings),
        deadline.clone(),
        records,
        engine.rolls_back(),
    );
    let work = async {
        let outage = engine.process(&batch).await.err();
        // Records that never started, because no time or connection was available, are redelivered.
        batch.complete_verdicts(outage);
        run_post_commit(engine, &batch).await;
    };
    work.instrument(batch.span.clone()).await;
    batch
}

/// Does the work that cannot change a verdict, such as sending the messages that handlers have
/// published, and changing the visibility timeout of failed messages.
async fn run_post_commit(engine: &dyn Engine, batch: &Batch) {
    let work = engine.post_commit(batch);
    #[cfg(feature = "sqs")]
    let work = futures_util::future::join(work, crate::backoff::set_retry_delays(batch));
    work.await;
}
