//! The Redis engine. Records that share a key or a message group form a *lane*, and each lane runs
//! as a separate future. For each record in turn, the lane claims the key, runs the handler, and
//! *marks* the key as done.
//!
//! A lane needs one of `concurrency` *permits* to run a handler, and holds it until the mark is
//! written. A crash therefore repeats at most one message for each permit.
//!
//! If a record has to wait for a permit, its key is read immediately but claimed only once the lane
//! has the permit. As a result, duplicates need no permit, and no claim is left behind if time runs
//! out.
//!
//! Each key is claimed separately, so that a cluster can distribute the keys. One script per batch
//! would need all keys in one hash slot, and marking them at the end would let a crash repeat the
//! whole batch. Handlers are stopped here too, because a few that hang would starve the rest.

use super::connection::with_deadline;
use super::gate::HandlerGate;
use super::handler::ErasedHandler;
use super::keys::Keys;
use super::server::Server;
use crate::batch::{Batch, Engine, span};
use crate::error::Outage;
use crate::outcome::Verdict;
use futures_util::StreamExt;
use futures_util::future::{BoxFuture, join};
use futures_util::stream::FuturesUnordered;
use std::collections::HashSet;
use std::pin::pin;
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::{Semaphore, SemaphorePermit};
use tokio::time::Instant;
use tracing::Span;

pub(super) struct RedisEngine {
    pub(super) server: Arc<Server>,
    /// How long a key is kept after it is marked as done, which is the configured retention plus 12
    /// hours.
    pub(super) retention: Duration,
    pub(super) handler: Box<dyn ErasedHandler>,
}

/// The state that the lanes of one batch share.
struct Invocation<'a> {
    batch: &'a Batch,
    handler: &'a dyn ErasedHandler,
    keys: Keys<'a>,
    permits: &'a Semaphore,
    gate: HandlerGate,
}

/// A lane's permit to run a handler, or `None` while it has none.
type Permit<'a> = Option<SemaphorePermit<'a>>;

impl Engine for RedisEngine {
    fn name(&self) -> &'static str {
        "redis"
    }

    fn rolls_back(&self) -> bool {
        false
    }

    /// Runs all lanes of the batch. This never returns an error, because the other nodes of a
    /// cluster may still work. An outage is reported in the verdict of each affected record
    /// instead.
    fn process<'a>(&'a self, batch: &'a Batch) -> BoxFuture<'a, Result<(), Outage>> {
        Box::pin(async move {
            if !batch.timekeeper.may_start() {
                return Ok(());
            }
            let permit_count = batch.worker_count.min(batch.records.len());
            let invocation = Invocation {
                batch,
                handler: &*self.handler,
                keys: Keys::new(&self.server, batch, self.retention),
                permits: &Semaphore::new(permit_count),
                gate: HandlerGate::default(),
            };
            if batch.needs_lookup_first() {
                batch.acknowledge_duplicates_first(&invocation.keys.look_up_all().await);
            }
            let lanes = FuturesUnordered::new();
            for _ in 0..batch.make_lanes() {
                let permit = invocation.permits.try_acquire().ok();
                lanes.push(invocation.run_lane(batch.take_lane().into(), permit));
            }
            lanes.collect::<()>().await;
            Ok(())
        })
    }
}

impl<'a> Invocation<'a> {
    /// Processes the records of a lane in order. The keys of the waiting records are looked up
    /// concurrently, so that duplicates are found early.
    async fn run_lane(&self, lane: Vec<usize>, mut permit: Permit<'a>) {
        let waiting = &lane[usize::from(permit.is_some())..];
        let run = async {
            let mut failed_groups = HashSet::new();
            for (index, &position) in lane.iter().enumerate() {
                let record = &self.batch.records[position];
                let group = record.group.as_deref();
                let claim = match record.verdict.get().or(record.rejection.as_ref()) {
                    Some(verdict) => Err(verdict.clone()),
                    None if group.is_some_and(|group| failed_groups.contains(group)) => {
                        Err(Verdict::group_blocked())
                    }
                    None => self.claim_with_permit(&lane[index..], &mut permit).await,
                };
                match claim {
                    Ok(handler_deadline) => self.run_and_settle(position, handler_deadline).await,
                    Err(verdict) => self.batch.set_verdict(position, verdict),
                }
                failed_groups.extend(group.filter(|_| record.needs_redelivery()));
            }
            drop(permit);
        };
        join(self.keys.look_up_each(waiting), run).await;
    }

    /// Waits for a permit unless the lane has one, and claims the first record in `rest`, which is
    /// the remainder of a lane. Returns the deadline for its handler. If the record must not run,
    /// returns its verdict as the error.
    async fn claim_with_permit(
        &self,
        rest: &[usize],
        permit: &mut Permit<'a>,
    ) -> Result<Instant, Verdict> {
        let position = rest[0];
        if permit.is_none() || self.keys.is_looked_up(position) {
            self.keys.look_up(position).await?;
        }
        if permit.is_none() {
            self.wait_for_permit(rest, permit).await;
            // If any command has failed, the server may be down. Release the permit and test the
            // server with a read, so that all waiting lanes find out concurrently instead of one
            // after the other.
            if self.keys.has_any_failed() {
                *permit = None;
                self.keys.read(position).await?;
                self.wait_for_permit(rest, permit).await;
            }
        }
        if !self.batch.timekeeper.may_start() {
            return Err(Verdict::too_late_to_start());
        }
        let mut claim = pin!(self.keys.claim(position));
        if let Ok(claimed) = with_deadline(self.keys.unresponsive_at(), &mut claim).await {
            return claimed;
        }
        // This key's cluster node may be unresponsive, so release the permit for the lanes whose
        // keys are on other nodes.
        *permit = None;
        claim.await?;
        self.wait_for_permit(rest, permit).await;
        // Claim again, because the claim may have expired in the meantime or been lost in a
        // failover.
        self.keys.claim(position).await
    }

    /// Waits for a permit. In the meantime, the batch reserves time for the records in `rest`,
    /// unless a lookup has shown that they will not run. This can shorten the time limit of the
    /// handlers that are running.
    async fn wait_for_permit(&self, rest: &[usize], permit: &mut Permit<'a>) {
        let possibly_new = rest
            .iter()
            .filter(|&&position| self.keys.may_be_new(position));
        self.batch.start_waiting(possibly_new.copied());
        *permit = self.permits.acquire().await.ok();
        for &position in rest {
            self.batch.stop_waiting(position);
        }
    }

    /// Runs the handler of a claimed record, marks or releases its key, and sets its verdict.
    async fn run_and_settle(&self, position: usize, handler_deadline: Instant) {
        let batch = self.batch;
        let record = &batch.records[position];
        let run = span::in_message_span(record, async {
            let verdict = self.handler.run(batch, record, handler_deadline).await;
            (verdict, Span::current())
        });
        let ((verdict, span), reopen_gate) = self.gate.run(run).await;
        let (verdict, ()) = join(self.keys.settle(position, verdict), reopen_gate).await;
        span.in_scope(|| batch.set_verdict(position, verdict));
        span::record_outcome(&span, record);
    }
}
