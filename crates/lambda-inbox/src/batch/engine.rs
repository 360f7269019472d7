//! The seam between the pipeline and the place where keys are kept.

use super::Batch;
use crate::deadline::Deadline;
use crate::error::{InboxError, Outage};
use crate::record::{Delivery, Record};
use crate::settings::Settings;
use futures_util::future::BoxFuture;

/// A handler, together with the store of its keys. An engine that reads only SQS needs the first two methods.
pub(crate) trait Engine: Send + Sync {
    /// Refuses an event for which it cannot keep the promise, before any record runs.
    fn check(&self, delivery: &Delivery, settings: &Settings) -> Result<(), InboxError>;

    /// Claims, runs and settles the records, and gives each its verdict with [`Batch::decide`]. It may call a record
    /// committed only if that is proven. A record without a verdict counts as not started.
    ///
    /// # Errors
    /// If the store cannot be used. The verdicts that were given still hold.
    fn run<'a>(&'a self, batch: &'a Batch) -> BoxFuture<'a, Result<(), Outage>>;

    /// Does what is left when each record has its verdict, such as parking records and sending the outbox. It must end
    /// before the response is due.
    fn finish<'a>(&'a self, _batch: &'a Batch) -> BoxFuture<'a, ()> {
        Box::pin(async {})
    }

    /// Before a batch of a source other than SQS: finds out which records have failed before, and refuses those that are
    /// parked. Returns whether a person wants parked records to run again.
    fn look_up<'a>(
        &'a self,
        _records: &'a mut [Record],
        _deadline: &'a Deadline,
    ) -> BoxFuture<'a, Result<bool, Outage>> {
        Box::pin(async { Ok(false) })
    }

    /// The next parked records that a person wants to run again. Empty if there are none, or if they cannot be read now.
    fn take_due<'a>(&'a self, _deadline: &'a Deadline) -> BoxFuture<'a, Vec<Record>> {
        Box::pin(async { Vec::new() })
    }
}
