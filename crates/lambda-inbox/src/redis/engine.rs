//! How a batch runs on Redis. Each lane is a future of its own, and runs its records one after the other: claim, handler, mark.
//!
//! A lane needs one of `concurrency` places to run a handler, and keeps it until the mark is written. So a crash repeats at
//! most one message for each place. A record that cannot start at once is only looked up, and is claimed when it has a place.
//! So duplicates need no place, and no claim is left over if the time runs out.

use super::connection::by;
use super::floor::Floor;
use super::handler::Run;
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
    pub(super) retention: Duration,
    pub(super) handler: Box<dyn Run>,
}

struct Invocation<'a> {
    batch: &'a Batch,
    handler: &'a dyn Run,
    keys: Keys<'a>,
    places: &'a Semaphore,
    floor: Floor,
}

type Place<'a> = Option<SemaphorePermit<'a>>;

impl Engine for RedisEngine {
    fn name(&self) -> &'static str {
        "redis"
    }

    fn rolls_back(&self) -> bool {
        false
    }

    /// An outage is a verdict of each record that meets it, because the other nodes of a cluster may work.
    fn process<'a>(&'a self, batch: &'a Batch) -> BoxFuture<'a, Result<(), Outage>> {
        Box::pin(async move {
            if !batch.timekeeper.may_start() {
                return Ok(());
            }
            let places = batch.worker_count.min(batch.records.len());
            let invocation = Invocation {
                batch,
                handler: &*self.handler,
                keys: Keys::new(&self.server, batch, self.retention),
                places: &Semaphore::new(places),
                floor: Floor::default(),
            };
            if batch.needs_lookup_first() {
                batch.acknowledge_first(&invocation.keys.find_all().await);
            }
            let lanes = FuturesUnordered::new();
            for _ in 0..batch.make_lanes() {
                let place = invocation.places.try_acquire().ok();
                lanes.push(invocation.run_lane(batch.take_lane().into(), place));
            }
            lanes.collect::<()>().await;
            Ok(())
        })
    }
}

impl<'a> Invocation<'a> {
    async fn run_lane(&self, lane: Vec<usize>, mut place: Place<'a>) {
        let later = &lane[usize::from(place.is_some())..];
        let run = async {
            let mut failed_groups = HashSet::new();
            for (index, &position) in lane.iter().enumerate() {
                let record = &self.batch.records[position];
                let group = record.group.as_deref();
                let claim = match record.verdict.get().or(record.rejection.as_ref()) {
                    Some(verdict) => Err(verdict.clone()),
                    None if group.is_some_and(|it| failed_groups.contains(it)) => {
                        Err(Verdict::group_blocked())
                    }
                    None => self.claim_with_a_place(&lane[index..], &mut place).await,
                };
                match claim {
                    Ok(latest) => self.run_and_settle(position, latest).await,
                    Err(verdict) => self.batch.set_verdict(position, verdict),
                }
                failed_groups.extend(group.filter(|_| record.needs_redelivery()));
            }
            drop(place);
        };
        join(self.keys.look_up_each(later), run).await;
    }

    /// Claims the first record of the `rest` of a lane. Returns when its handler must stop at the latest, or why it does not run.
    async fn claim_with_a_place(
        &self,
        rest: &[usize],
        place: &mut Place<'a>,
    ) -> Result<Instant, Verdict> {
        let position = rest[0];
        if place.is_none() || self.keys.is_looked_up(position) {
            self.keys.look_up(position).await?;
        }
        if place.is_none() {
            self.wait_for_a_place(rest, place).await;
            // The server may be gone. All lanes that wait find that out at the same time, and not one after the other.
            if self.keys.has_any_failed() {
                *place = None;
                self.keys.read(position).await?;
                self.wait_for_a_place(rest, place).await;
            }
        }
        if !self.batch.timekeeper.may_start() {
            return Err(Verdict::no_time());
        }
        let mut claim = pin!(self.keys.claim(position));
        if let Ok(claimed) = by(self.keys.silent_from(), &mut claim).await {
            return claimed;
        }
        // Its node of a cluster may be silent, while others could run.
        *place = None;
        claim.await?;
        self.wait_for_a_place(rest, place).await;
        // The claim may have expired meanwhile, or a failover may have lost it.
        self.keys.claim(position).await
    }

    /// Meanwhile the lane's open records count as waiting, which can shorten the turns of others.
    async fn wait_for_a_place(&self, rest: &[usize], place: &mut Place<'a>) {
        let open = rest.iter().filter(|&&it| self.keys.may_be_new(it));
        self.batch.start_waiting(open.copied());
        *place = self.places.acquire().await.ok();
        for &position in rest {
            self.batch.stop_waiting(position);
        }
    }

    async fn run_and_settle(&self, position: usize, latest: Instant) {
        let (batch, record) = (self.batch, &self.batch.records[position]);
        let run = span::in_message_span(record, async {
            let verdict = self.handler.run(batch, record, latest).await;
            (verdict, Span::current())
        });
        let ((verdict, span), pause) = self.floor.run(run).await;
        let (verdict, ()) = join(self.keys.settle(position, verdict), pause).await;
        span.in_scope(|| batch.set_verdict(position, verdict));
        span::record_outcome(&span, record);
    }
}
