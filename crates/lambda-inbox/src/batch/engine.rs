//! The seam between the pipeline and the place where keys are kept.

use super::Batch;
use crate::deadline::Deadline;
use crate::error::{InboxError, Outage};
use crate::record::{Delivery, Record};
use crate::settings::Settings;
use futures_util::future::BoxFuture;

/// A handler, together with the store of its keys. An engine that reads only SQS needs the first four methods.
pub(crate) trait Engine: Send + Sync {
    /// The name by which `inboxctl verify` knows it.
    fn name(&self) -> &'static str;

    /// Refuses an event that it cannot run safely, before any record runs. An engine that parks no records must refuse
    /// [`Delivery::Whole`], because one bad record would hold up its shard for ever.
    fn check(&self, delivery: &Delivery, settings: &Settings) -> Result<(), InboxError>;

    /// Whether the work of a handler that is stopped is taken back.
    fn rolls_back(&self) -> bool;

    /// Claims, runs and settles the records, and gives each its verdict with [`Batch::set_verdict`]. A record without a
    /// verdict counts as not started. The engine must:
    ///
    /// - call a record committed only if that is proven;
    /// - run the records of a [lane](Batch::make_lanes) one after the other;
    /// - give a record with a [refusal](Record::rejection) that verdict, and never run it;
    /// - run no record behind one of its [group](Record::group) that [goes back](Record::needs_redelivery);
    /// - [acknowledge first](Batch::acknowledge_first) if the batch [may hold](Batch::needs_lookup_first) records;
    /// - start a record only if [`Batch::turns`] allows it;
    /// - run each handler under [`supervise`](super::supervise::supervise) until its turn ends, and that within
    ///   [`span::around`](super::span::around).
    ///
    /// # Errors
    /// If the store cannot be used. The verdicts that were given still hold.
    fn run<'a>(&'a self, batch: &'a Batch) -> BoxFuture<'a, Result<(), Outage>>;

    /// Does what is left when each record has its verdict, such as parking records and sending the outbox. It must end
    /// before the response is due.
    fn finish<'a>(&'a self, _batch: &'a Batch) -> BoxFuture<'a, ()> {
        Box::pin(async {})
    }

    /// For `inboxctl verify`: whether the key of a record has committed.
    fn has_key<'a>(
        &'a self,
        _batch: &'a Batch,
        _record: &'a Record,
    ) -> BoxFuture<'a, Result<bool, Outage>> {
        Box::pin(async { Err(Outage("this engine takes no probes".to_owned())) })
    }

    /// Before a batch of a source other than SQS: finds out which records have failed before, and refuses those that are
    /// parked or must wait. Returns whether records are stored or due.
    fn look_up<'a>(
        &'a self,
        _records: &'a mut [Record],
        _deadline: &'a Deadline,
    ) -> BoxFuture<'a, Result<bool, Outage>> {
        Box::pin(async { Ok(false) })
    }

    /// The sources that have stored or due records. `None` if the store cannot tell them apart.
    fn waiting_sources<'a>(
        &'a self,
        _deadline: &'a Deadline,
    ) -> BoxFuture<'a, Result<Option<Vec<String>>, Outage>> {
        Box::pin(async { Ok(None) })
    }

    /// The next stored or due records of a source, or of all. Empty if there are none, or if they cannot be read now.
    fn take_due<'a>(
        &'a self,
        _source: Option<&'a str>,
        _is_repeat: bool,
        _deadline: &'a Deadline,
    ) -> BoxFuture<'a, Vec<Record>> {
        Box::pin(async { Vec::new() })
    }
}
