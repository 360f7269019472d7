//! Reads and writes the Redis keys of one invocation's records, and interprets the replies. A key
//! is *claimed* while its handler runs, and *marked* as done after the handler succeeds.
//!
//! If a method returns `Err` with a verdict, the record must not run and gets that verdict.

use super::server::Server;
use super::step::{Reply, Step};
use crate::batch::Batch;
use crate::batch::turns::KeyStatus;
use crate::error::Outage;
use crate::metrics;
use crate::outcome::{Outcome, Verdict};
use futures_util::future::join_all;
use lambda_inbox_store::StoredFingerprint;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering::Relaxed};
use std::time::Duration;
use tokio::sync::OnceCell;
use tokio::task::coop::unconstrained;
use tokio::time::{Instant, timeout};
use uuid::Uuid;

/// Limits the initial lookup of all keys to a quarter of the remaining handler time, because a
/// cluster node may be unresponsive.
const LOOKUP_TIME_DIVISOR: u32 = 4;

/// A node counts as unresponsive after this time plus twice the latency of the latest reply.
const UNRESPONSIVE_AFTER_MIN: Duration = Duration::from_millis(250);

/// The keys of one batch in Redis.
pub(super) struct Keys<'a> {
    server: &'a Server,
    batch: &'a Batch,
    retention: Duration,
    /// A random id that identifies the claims of this invocation.
    token: Uuid,
    /// The result of each record's first lookup, by position.
    lookups: Vec<OnceCell<Result<(), Verdict>>>,
    has_any_failed: AtomicBool,
    last_latency_ms: AtomicU64,
}

impl<'a> Keys<'a> {
    pub(super) fn new(server: &'a Server, batch: &'a Batch, retention: Duration) -> Self {
        Self {
            server,
            batch,
            retention,
            token: Uuid::now_v7(),
            lookups: vec![OnceCell::new(); batch.records.len()],
            has_any_failed: AtomicBool::new(false),
            last_latency_ms: AtomicU64::new(0),
        }
    }

    /// Looks up all keys before any handler runs, so that duplicates are acknowledged even if a
    /// handler keeps crashing (see [`Batch::acknowledge_duplicates_first`]).
    pub(super) async fn look_up_all(&self) -> Vec<KeyStatus> {
        let positions: Vec<_> = (0..self.lookups.len()).collect();
        let time_left = self.batch.deadline.handler_until() - Instant::now();
        _ = timeout(
            time_left / LOOKUP_TIME_DIVISOR,
            self.look_up_each(&positions),
        )
        .await;
        let statuses = self.lookups.iter().map(|lookup| match lookup.get() {
            Some(Err(verdict)) if verdict.outcome == Outcome::Duplicate => KeyStatus::Duplicate,
            Some(Err(verdict)) if verdict.outcome == Outcome::Mismatch => KeyStatus::Mismatch,
            _ => KeyStatus::Absent,
        });
        statuses.collect()
    }

    /// Looks up the keys of the pending records among `positions` concurrently.
    pub(super) async fn look_up_each(&self, positions: &[usize]) {
        let mut pending = positions.to_vec();
        pending.retain(|&position| self.batch.records[position].is_pending());
        join_all(pending.into_iter().map(|position| self.look_up(position))).await;
    }

    /// Reads a record's key, or returns the result of the earlier lookup if there was one.
    pub(super) async fn look_up(&self, position: usize) -> Result<(), Verdict> {
        let lookup = self.lookups[position].get_or_init(|| self.read(position));
        let result = lookup.await.clone();
        result.inspect_err(|_| self.batch.stop_waiting(position))
    }

    pub(super) fn is_looked_up(&self, position: usize) -> bool {
        self.lookups[position].initialized()
    }

    /// Returns `false` only if a lookup has shown that the record will not run.
    pub(super) fn may_be_new(&self, position: usize) -> bool {
        self.lookups[position].get().is_none_or(Result::is_ok)
    }

    /// Returns whether any command of this invocation has failed even after its retries.
    pub(super) fn has_any_failed(&self) -> bool {
        self.has_any_failed.load(Relaxed)
    }

    /// Returns the reply deadline for a command that is sent now. A node that misses it counts as
    /// unresponsive. The deadline grows with the observed latency, so that a slow server is not
    /// mistaken for an unresponsive one.
    pub(super) fn unresponsive_at(&self) -> Instant {
        let last_latency = Duration::from_millis(self.last_latency_ms.load(Relaxed));
        Instant::now() + UNRESPONSIVE_AFTER_MIN + last_latency * 2
    }

    /// Reads a record's key, and returns `Ok` unless it is marked as done or the read fails. A key
    /// that another delivery has claimed also returns `Ok`, because that claim may be gone by the
    /// time this record runs.
    pub(super) async fn read(&self, position: usize) -> Result<(), Verdict> {
        let reply = self.send(position, Step::Read).await;
        match reply.map_err(Verdict::outage)? {
            Reply::Done(stored) => Err(self.verdict_for_done(position, stored)),
            Reply::Ok | Reply::Busy | Reply::AbsentOrUnrecognized => Ok(()),
        }
    }

    /// Claims a record's key, and returns the deadline for its handler. The claim expires slightly
    /// later.
    pub(super) async fn claim(&self, position: usize) -> Result<Instant, Verdict> {
        let deadline = &self.batch.deadline;
        let started = Instant::now();
        let handler_deadline = deadline.handler_until();
        let reply = self.send(position, Step::Claim(deadline.limits().idle));
        let reply = reply.await;
        metrics::record_claim_duration(&self.batch.settings.consumer, started.elapsed());
        match reply.map_err(Verdict::outage)? {
            Reply::Ok => Ok(handler_deadline),
            Reply::Done(stored) => Err(self.verdict_for_done(position, stored)),
            Reply::Busy => Err(Verdict::new(
                Outcome::Busy,
                "another delivery of the same message is in progress, or was killed and its claim \
                 has not expired yet",
            )),
            Reply::AbsentOrUnrecognized => Err(Verdict::failed(
                "the Redis key holds a value that no inbox wrote; keep other data out of \
                 `lambda-inbox|*`",
            )),
        }
    }

    /// Marks the key as done or releases the claim, and returns the record's final verdict. A
    /// record counts as processed only if Redis has confirmed its mark.
    pub(super) async fn settle(&self, position: usize, verdict: Verdict) -> Verdict {
        if verdict.needs_redelivery() {
            _ = self.send(position, Step::Release).await;
            return verdict;
        }
        let cause = match self.send(position, Step::Mark(self.retention)).await {
            Ok(Reply::Ok | Reply::Done(_)) => return verdict,
            Ok(Reply::Busy | Reply::AbsentOrUnrecognized) => {
                "Redis lost the claim, and another delivery holds the key".to_owned()
            }
            Err(Outage(reason)) => reason,
        };
        let reason = format!("{cause}; the handler succeeded, but it may run again");
        Verdict::new(Outcome::Unknown, reason)
    }

    /// Returns the verdict for a record whose key is already marked as done: a duplicate or a
    /// mismatch.
    fn verdict_for_done(&self, position: usize, stored: StoredFingerprint) -> Verdict {
        let entry = self.batch.records[position].entry();
        let other_body = (!entry.fingerprint.agrees_with(&stored)).then_some(stored);
        Verdict::for_existing_key(other_body, entry, self.batch.settings.mismatch_policy)
    }

    async fn send(&self, position: usize, step: Step) -> Result<Reply, Outage> {
        // Two copies of a message in one batch must not share a claim.
        let token = format!("{}.{position}", self.token);
        let command = step.command(self.batch.records[position].entry(), &token);
        // A mark is retried for longer, because its message runs twice if the mark is never
        // written.
        let retry_until_deadline = matches!(step, Step::Mark(_));
        let started = Instant::now();
        let until = self.batch.deadline.settle_until();
        // Opt out of Tokio's cooperative scheduling, which would defer some commands in a large
        // batch and so reorder them.
        let text = unconstrained(self.server.send(&command, retry_until_deadline, until)).await;
        self.has_any_failed.fetch_or(text.is_err(), Relaxed);
        let reply = Reply::parse(&text?);
        let latency_ms = started.elapsed().as_millis().try_into().unwrap_or_default();
        self.last_latency_ms.store(latency_ms, Relaxed);
        Ok(reply)
    }
}
