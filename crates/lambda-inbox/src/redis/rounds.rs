//! How a batch runs on Redis: in rounds. A round is one pipeline, which marks the messages that have ended and claims the next.
//!
//! The first round claims all keys, so a batch whose messages all run at once takes two. A worker starts its next message
//! only after its last one is marked. So a crash repeats at most one message for each worker, and a FIFO group keeps its order.

use super::handler::Run;
use super::server::{Request, Server};
use super::step::{Answer, Step};
use crate::batch::{Batch, Engine, span};
use crate::error::{EventError, InboxError, Outage};
use crate::metrics;
use crate::outcome::{Outcome, Verdict};
use crate::record::Delivery;
use crate::settings::Settings;
use futures_util::StreamExt;
use futures_util::future::BoxFuture;
use futures_util::stream::FuturesUnordered;
use std::collections::{HashMap, HashSet, VecDeque};
use std::sync::Arc;
use std::time::Duration;
use tokio::time::{Instant, sleep_until};
use tracing::Span;
use uuid::Uuid;

/// How long a message that has ended waits for others to share its round, if no message waits for its worker.
const LINGER: Duration = Duration::from_millis(250);

/// The same near the deadline. Handlers that are stopped together must still share a round.
const LINGER_MIN: Duration = Duration::from_millis(50);

/// How long handlers pause for a round at most. If they block the thread one after the other, it would otherwise never end.
const HEAD_START: Duration = Duration::from_millis(100);

pub(super) struct Rounds {
    pub(super) server: Arc<Server>,
    pub(super) retention: Duration,
    pub(super) handler: Box<dyn Run>,
}

/// Runs records one after the other.
#[derive(Default)]
struct Worker<'a> {
    lane: VecDeque<usize>,
    failed_groups: HashSet<&'a str>,
    /// The record that has run, and whose verdict waits for the next round.
    ended: Option<(usize, Verdict, Span)>,
    /// The record that the next round claims.
    next: Option<usize>,
}

/// A round's answers, by the position of their record.
struct Answers {
    settled: HashMap<usize, Result<Answer, String>>,
    claimed: HashMap<usize, Result<Answer, String>>,
    /// When to stop a handler that starts on one of these claims. They last a little longer.
    latest: Instant,
    outage: Option<Outage>,
}

/// One invocation.
struct State<'a> {
    batch: &'a Batch,
    /// The records that we may hold a claim on, and that have not started.
    held: HashSet<usize>,
    /// The verdicts of records whose keys are done. They count when the record's turn comes.
    done: HashMap<usize, Verdict>,
    /// Set if a round could not reach the server. No more records are claimed then.
    outage: Option<Outage>,
}

impl Engine for Rounds {
    fn check(&self, delivery: &Delivery, settings: &Settings) -> Result<(), InboxError> {
        match delivery {
            Delivery::Sqs(_) => Ok(()),
            Delivery::Whole(_) => Err(settings.refuse(EventError::Redis)),
        }
    }

    fn rolls_back(&self) -> bool {
        false
    }

    fn run<'a>(&'a self, batch: &'a Batch) -> BoxFuture<'a, Result<(), Outage>> {
        Box::pin(self.run_rounds(batch))
    }
}

impl Rounds {
    async fn run_rounds(&self, batch: &Batch) -> Result<(), Outage> {
        let count = batch.make_lanes().min(batch.settings.connections.get());
        let token = Uuid::now_v7();
        let mut state = State {
            batch,
            held: HashSet::new(),
            done: HashMap::new(),
            outage: None,
        };
        let mut idle: Vec<_> = (0..count).map(|_| Worker::default()).collect();
        for worker in &mut idle {
            state.choose_next(worker);
        }
        let (mut rounds, mut running) = (FuturesUnordered::new(), FuturesUnordered::new());
        if idle.iter().any(|worker| worker.next.is_some()) {
            let all = (0..batch.records.len()).filter(|&it| batch.records[it].entry.is_some());
            rounds.push(self.round(batch, token, idle, all.collect()));
        }
        // The workers that wait for a round, when that begins at the latest, and until when it goes before the handlers.
        let (mut idle, mut due, mut head_start) =
            (Vec::<Worker<'_>>::new(), Instant::now(), Instant::now());
        while !(idle.is_empty() && rounds.is_empty() && running.is_empty()) {
            let may_begin = !idle.is_empty() && rounds.is_empty();
            let is_overdue = may_begin && due <= Instant::now();
            let is_awaited =
                is_overdue || running.is_empty() || idle.iter().any(|it| it.next.is_some());
            let paused_until = (!rounds.is_empty()).then_some(head_start);
            tokio::select! {
                biased;
                Some((workers, mut answers)) = rounds.next() => {
                    state.learn(&answers);
                    for mut worker in workers {
                        state.settle(&mut worker, &mut answers);
                        match state.start(&mut worker, &mut answers) {
                            Some(position) => running.push(self.handle(batch, worker, position, answers.latest)),
                            None if worker.next.is_some() => idle.push(worker),
                            None => {}
                        }
                    }
                }
                Some(mut worker) = async { wait(paused_until).await; running.next().await }, if !is_overdue => {
                    state.choose_next(&mut worker);
                    if idle.is_empty() {
                        let left = batch.deadline.handler_until().saturating_duration_since(Instant::now());
                        due = Instant::now() + left.clamp(LINGER_MIN, LINGER);
                    }
                    idle.push(worker);
                }
                () = wait((!is_awaited).then_some(due)), if may_begin => {
                    let next = idle.iter().filter_map(|worker| worker.next).collect();
                    rounds.push(self.round(batch, token, std::mem::take(&mut idle), next));
                    head_start = Instant::now() + HEAD_START;
                }
            }
        }
        if !state.held.is_empty() && state.outage.is_none() {
            let steps = state.held.iter().map(|&it| (it, Step::Release));
            self.send(batch, token, steps).await;
        }
        state.outage.map_or(Ok(()), Err)
    }

    async fn round<'a>(
        &self,
        batch: &Batch,
        token: Uuid,
        workers: Vec<Worker<'a>>,
        claims: Vec<usize>,
    ) -> (Vec<Worker<'a>>, Answers) {
        let ended = workers.iter().filter_map(|worker| worker.ended.as_ref());
        let settles: Vec<_> = ended
            .map(|(position, verdict, _)| match verdict.goes_back() {
                true => (*position, Step::Release),
                false => (*position, Step::Mark(self.retention)),
            })
            .collect();
        let (began, latest) = (Instant::now(), batch.deadline.handler_until());
        let claim = Step::Claim(batch.deadline.limits().idle);
        // Marks come first, because the next record may be a copy of the last.
        let steps = settles.iter().copied();
        let steps = steps.chain(claims.iter().map(|&position| (position, claim)));
        let (results, outage) = self.send(batch, token, steps).await;
        let mut results = results.into_iter();
        if !claims.is_empty() {
            metrics::claim_duration(&batch.settings.consumer, began.elapsed());
        }
        let answers = Answers {
            settled: settles.iter().map(|it| it.0).zip(&mut results).collect(),
            claimed: claims.into_iter().zip(results).collect(),
            latest,
            outage,
        };
        (workers, answers)
    }

    async fn send(
        &self,
        batch: &Batch,
        token: Uuid,
        steps: impl Iterator<Item = (usize, Step)>,
    ) -> (Vec<Result<Answer, String>>, Option<Outage>) {
        let request = |(position, step): (usize, Step)| Request {
            // Two copies of a message in one batch must not share a claim.
            command: step.command(
                batch.records[position].entry(),
                &format!("{token}.{position}"),
            ),
            // If a mark is given up, its message runs twice.
            insists: matches!(step, Step::Mark(_)),
        };
        let requests: Vec<_> = steps.map(request).collect();
        let until = batch.deadline.settle_until();
        self.server.send(&requests, until).await
    }

    async fn handle<'a>(
        &self,
        batch: &'a Batch,
        mut worker: Worker<'a>,
        position: usize,
        latest: Instant,
    ) -> Worker<'a> {
        let record = &batch.records[position];
        let run = async {
            let verdict = self.handler.run(batch, record, latest).await;
            (verdict, Span::current())
        };
        let (verdict, span) = span::around(record, run).await;
        if verdict.goes_back() {
            worker.failed_groups.extend(record.group.as_deref());
        }
        worker.ended = Some((position, verdict, span));
        worker
    }
}

async fn wait(until: Option<Instant>) {
    if let Some(until) = until {
        sleep_until(until).await;
    }
}

impl<'a> State<'a> {
    /// Finds the worker's next record that needs a claim, and gives those before it their verdicts.
    fn choose_next(&mut self, worker: &mut Worker<'a>) {
        let batch = self.batch;
        worker.next = None;
        while self.outage.is_none() && worker.next.is_none() {
            if worker.lane.is_empty() {
                worker.lane = batch.take_lane();
            }
            let Some(position) = worker.lane.pop_front() else {
                return;
            };
            let refusal = batch.records[position].refusal.clone();
            match refusal.or_else(|| self.obstacle(worker, position)) {
                Some(verdict) => self.decide(worker, position, verdict),
                None => worker.next = Some(position),
            }
        }
    }

    /// Why a record with a key does not run, if it does not.
    fn obstacle(&mut self, worker: &Worker<'a>, position: usize) -> Option<Verdict> {
        let group = self.batch.records[position].group.as_deref();
        if group.is_some_and(|group| worker.failed_groups.contains(group)) {
            return Some(Verdict::behind_a_failure());
        }
        let no_time = || (!self.batch.turns.may_start()).then(Verdict::no_time);
        self.done.remove(&position).or_else(no_time)
    }

    fn learn(&mut self, answers: &Answers) {
        self.outage = self.outage.take().or_else(|| answers.outage.clone());
        for (&position, answer) in &answers.claimed {
            self.held.remove(&position);
            match answer {
                // A claim whose answer was lost may have been made.
                Ok(Answer::Ok) | Err(_) => drop(self.held.insert(position)),
                Ok(Answer::Busy | Answer::Foreign) => {}
                Ok(Answer::Done(stored)) => {
                    let entry = self.batch.records[position].entry();
                    let other = (!entry.fingerprint.agrees_with(stored)).then(|| stored.clone());
                    let verdict = Verdict::existing(other, entry, self.batch.settings.mismatch);
                    self.done.insert(position, verdict);
                }
            }
        }
    }

    /// Gives the record that has run its verdict. It is done only if Redis has confirmed its mark.
    fn settle(&mut self, worker: &mut Worker<'a>, answers: &mut Answers) {
        let Some((position, verdict, span)) = worker.ended.take() else {
            return;
        };
        let unknown = |why: &str| {
            let reason = format!("its handler has succeeded, but it may run again: {why}");
            Verdict::new(Outcome::Unknown, reason)
        };
        let verdict = match answers.settled.remove(&position) {
            _ if verdict.goes_back() => verdict,
            Some(Ok(Answer::Ok | Answer::Done(_))) => verdict,
            Some(Err(reason)) => unknown(&reason),
            Some(Ok(Answer::Busy | Answer::Foreign)) | None => {
                unknown("Redis has lost its claim, and another delivery holds the key")
            }
        };
        span.in_scope(|| self.decide(worker, position, verdict));
        span::note_outcome(&span, &self.batch.records[position]);
    }

    /// The worker's next record, if this round has claimed it. An older claim may have expired, or a failover may have lost it.
    fn start(&mut self, worker: &mut Worker<'a>, answers: &mut Answers) -> Option<usize> {
        loop {
            let position = worker.next?;
            let verdict = match (
                self.obstacle(worker, position),
                answers.claimed.remove(&position),
            ) {
                (Some(verdict), _) => verdict,
                (None, None) => return None,
                (None, Some(Ok(Answer::Ok))) => {
                    self.held.remove(&position);
                    return worker.next.take();
                }
                (None, Some(Ok(Answer::Busy | Answer::Done(_)))) => Verdict::new(
                    Outcome::Busy,
                    "another delivery of the same message is at work on it, or was killed and its time is not up yet",
                ),
                (None, Some(Ok(Answer::Foreign))) => Verdict::failed(
                    "its key in Redis holds a value that no inbox has written; keep other data out of `lambda-inbox|*`",
                ),
                (None, Some(Err(reason))) => Verdict::outage(Outage(reason)),
            };
            self.decide(worker, position, verdict);
            self.choose_next(worker);
        }
    }

    fn decide(&self, worker: &mut Worker<'a>, position: usize, verdict: Verdict) {
        if verdict.goes_back() {
            let group = self.batch.records[position].group.as_deref();
            worker.failed_groups.extend(group);
        }
        self.batch.decide(position, verdict);
    }
}
