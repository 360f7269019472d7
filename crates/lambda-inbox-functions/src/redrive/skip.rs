//! Validates the `--skip` ids before any message is moved. With a mistyped id, the redrive would
//! move the very message that the operator wanted to leave in the DLQ.

use super::{Redrive, VISIBILITY_TIMEOUT};
use crate::dead_letters::DlqScan;
use crate::error::FunctionError;
use crate::sqs::sqs_error;
use lambda_inbox_store::stored_id;
use std::collections::HashSet;
use tokio::sync::watch::Receiver;
use tokio::time::Instant;

pub(super) const UNMATCHED_REASON: &str =
    "this id is in the skip list, but matched no message in this run";

/// Fails if a `--skip` id is not a UUID (the format of a MessageId) and matches no message. Such an
/// id is tolerated if the redrive would move nothing anyway. A well-formed id does not have to
/// match, so that a script can keep passing it after the message has been deleted.
pub(super) async fn validate_ids(
    command: &Redrive,
    scan: &mut DlqScan,
    interrupt: &Receiver<bool>,
    until: Instant,
) -> Result<(), FunctionError> {
    let now = Instant::now();
    let until = now + until.saturating_duration_since(now).min(VISIBILITY_TIMEOUT) / 3;
    let mut has_more = Ok(true);
    while has_more == Ok(true)
        && !unmatched_malformed_ids(command, scan).is_empty()
        && !*interrupt.borrow()
        && Instant::now() < until
    {
        has_more = scan.next_batch().await.map(|messages| messages.is_some());
    }
    let released = scan.release().await.map_err(|error| error.to_string());
    released
        .and(has_more)
        .map_err(|error| sqs_error(&scan.queue.url, error))?;
    let ids = unmatched_malformed_ids(command, scan);
    if !ids.is_empty() && scan.seen_ids.iter().any(|id| command.selects(id)) {
        return Err(FunctionError::SkipsNothing(ids.join(", ")));
    }
    scan.seen_ids.clear();
    scan.receipt_handles.clear();
    Ok(())
}

/// Returns the skip ids that are still unmatched and do not look like a MessageId.
fn unmatched_malformed_ids(command: &Redrive, scan: &DlqScan) -> Vec<String> {
    let mut ids = unmatched_ids(&command.skip, scan);
    ids.retain(|id| !is_uuid(&stored_id(id)));
    ids
}

fn is_uuid(id: &str) -> bool {
    id.split('-').map(str::len).eq([8, 4, 4, 4, 12])
        && id
            .bytes()
            .all(|byte| byte == b'-' || byte.is_ascii_hexdigit())
}

/// Returns the ids that have not matched any message in the scan so far.
pub(super) fn unmatched_ids(ids: &HashSet<String>, scan: &DlqScan) -> Vec<String> {
    let unmatched = ids.iter().filter(|id| !scan.has_seen(id));
    unmatched.cloned().collect()
}
