//! Reads a DLQ without moving anything, for the commands that list messages before or after a change.

use super::redrive::{postgres, print_cause, run_until_done};
use crate::call::{Common, Error, has_database};
use crate::interrupt::{self, EXIT_INTERRUPTED};
use crate::progress::Progress;
use lambda_inbox_functions::redrive::{Cause, KeyKind, KeyStore, Redrive};

/// Returns a dry run over all messages in the DLQ. The queues are given by URL or ARN.
pub(super) fn dry_run_of(dlq: String, queue: String, consumer: &str) -> Redrive {
    Redrive {
        from: dlq,
        to: queue,
        consumer: consumer.to_owned(),
        key: Some(KeyKind::Other),
        dry_run: true,
        ..Redrive::default()
    }
}

/// Returns the messages in the DLQ that `scan` selects, by cause.
pub(super) async fn read_dlq(common: &Common, scan: &Redrive) -> Result<Vec<Cause>, Error> {
    let keys = match can_read_log(common) {
        true => postgres(common),
        false => KeyStore::Unavailable,
    };
    let progress = Progress::new("reading the DLQ");
    // The scan must make its messages visible again before Ctrl-C ends the process.
    let interrupt = Some(interrupt::subscribe());
    let report = run_until_done(scan, &keys, &interrupt, drop).await?;
    drop(progress);
    if interrupt.is_some_and(|interrupt| *interrupt.borrow()) {
        std::process::exit(EXIT_INTERRUPTED.into());
    }
    match report.error {
        Some(error) => Err(format!("the DLQ could not be read: {error}").into()),
        None => Ok(report.causes),
    }
}

/// Prints every cause and group, because each group's data needs to be corrected afterwards.
pub(super) fn print_in_full(common: &Common, causes: &[Cause]) {
    for cause in causes {
        print_cause(common, cause, usize::MAX);
    }
}

pub(super) fn can_read_log(common: &Common) -> bool {
    common.function.is_some() || has_database()
}
