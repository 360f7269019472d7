//! All queues, and the history of each message for the model.

use super::service::{Key, Payment, SERVICES, Service};
use anyhow::{Context, Result};
use lambda_inbox_model::Event;
use lambda_inbox_testkit::queue::{Outgoing, QueueConfig, Received, Simulator};
use std::collections::{BTreeMap, HashMap, HashSet};
use std::time::{Duration, Instant, SystemTime};

/// The queues' clock runs so many times as fast as ours, or a run would mostly wait for visibility timeouts.
const SPEED: u32 = 6;
pub(crate) const VISIBILITY: Duration = Duration::from_secs(30);
pub(crate) const RETENTION: Duration = Duration::from_secs(14 * 24 * 3600);
/// For standard queues.
pub(crate) const RECEIVES_MAX: u32 = 4;
/// The highest limit that SQS allows. No message may reach it, because its group would overtake it.
/// FIFO queues still need a limit, or the consumers would not retry poison messages sooner.
pub(crate) const FIFO_RECEIVES_MAX: u32 = 1000;

pub(crate) struct Pair {
    pub(crate) live: Simulator,
    pub(crate) dead: Simulator,
    /// The MessageId and the payment's number of all deliveries so far.
    pub(crate) ids: Vec<(String, i64)>,
    /// Payments that were reported as done while we could not read the ledger. A duplicate of one would hide its loss.
    pub(crate) unproven: HashSet<i64>,
    /// How many batches the program that polls has received.
    pub(crate) polled: u64,
    /// Whether a redrive is reading the dead-letter queue.
    pub(crate) is_redriven: bool,
}

pub(crate) struct Queues {
    pub(crate) pairs: BTreeMap<&'static str, Pair>,
    pub(crate) receives_max: u32,
    pub(crate) history: Vec<(Key, Event)>,
    /// What the producer has sent, in order.
    pub(crate) sent: Vec<(Service, Payment)>,
    /// How long each message took from its delivery until it was reported as done.
    pub(crate) times: Vec<Duration>,
    /// Dead letters that were received, by receipt handle.
    pub(crate) letters: HashMap<String, Key>,
    /// Deliveries without an answer, by receipt handle.
    open: HashMap<String, (Key, Instant)>,
    ticked: Instant,
}

impl Queues {
    pub(crate) fn new(seed: u64, receives_max: u32) -> Result<Self> {
        let mut pairs = BTreeMap::new();
        for (index, service) in (1..).zip(SERVICES) {
            let config = QueueConfig::builder()
                .clock_start(SystemTime::now())
                .visibility_timeout(VISIBILITY)
                .retention(RETENTION);
            let dead = config.clone().queue_name(format!("dead-{}", service.name));
            let receives = match service.is_fifo() {
                true => FIFO_RECEIVES_MAX,
                false => receives_max,
            };
            let live = config.queue_name(service.name).max_receive_count(receives);
            let pair = Pair {
                live: Simulator::new(live.build()?, seed.wrapping_add(index)),
                dead: Simulator::new(
                    dead.max_receive_count(None).build()?,
                    seed.wrapping_sub(index),
                ),
                ids: Vec::new(),
                is_redriven: false,
                unproven: HashSet::new(),
                polled: 0,
            };
            pairs.insert(service.name, pair);
        }
        Ok(Self {
            pairs,
            receives_max,
            history: Vec::new(),
            sent: Vec::new(),
            times: Vec::new(),
            letters: HashMap::new(),
            open: HashMap::new(),
            ticked: Instant::now(),
        })
    }

    pub(crate) fn of(&mut self, service: Service) -> Result<&mut Pair> {
        self.pairs.get_mut(service.name).context("no such queue")
    }

    /// Brings the queues' clock up to date, and lets it jump.
    pub(crate) fn tick(&mut self, jump: Duration) {
        let time = std::mem::replace(&mut self.ticked, Instant::now()).elapsed() * SPEED + jump;
        for pair in self.pairs.values_mut() {
            pair.live.advance(time);
            pair.dead.advance(time);
        }
    }

    pub(crate) fn produce(
        &mut self,
        service: Service,
        account: i64,
        amount: i64,
        trouble: Option<String>,
    ) -> Result<()> {
        let number = self.sent.len() as i64;
        let payment = Payment {
            number,
            account,
            amount,
            trouble,
        };
        let mut message = Outgoing::new(serde_json::to_string(&payment)?);
        if service.is_fifo() {
            message = message
                .group(account.to_string())
                .deduplication_id(format!("payment-{number}"));
        }
        self.of(service)?.live.send(message)?;
        self.history.push(((service.name, number), Event::Sent));
        self.sent.push((service, payment));
        Ok(())
    }

    /// Receives a batch that no consumer has got yet.
    pub(crate) fn receive(&mut self, service: Service) -> Result<Vec<Received>> {
        self.tick(Duration::ZERO);
        let Pair { live, dead, .. } = self.of(service)?;
        let batch = live.receive(10)?;
        let letters: Vec<_> = live
            .dead_letters()
            .iter()
            .map(|it| service.key(it.body()))
            .collect();
        live.move_dead_letters_to(dead);
        for key in letters {
            self.history.push((key?, Event::DeadLettered));
        }
        Ok(batch)
    }

    /// Receives a batch for a consumer.
    pub(crate) fn deliver(&mut self, service: Service) -> Result<Vec<Received>> {
        let batch = self.receive(service)?;
        for message in &batch {
            let key = service.key(text(&message.record["body"]))?;
            self.history.push((key, Event::Delivered));
            self.open
                .insert(message.receipt_handle.clone(), (key, Instant::now()));
            self.of(service)?
                .ids
                .push((message.delivery.message_id.clone(), key.1));
        }
        Ok(batch)
    }

    /// Notes a consumer's answer. Returns the payment's number, unless the delivery was answered before.
    pub(crate) fn answer(&mut self, receipt: &str, answer: Event) -> Option<i64> {
        let (key, since) = self.open.remove(receipt)?;
        self.history.push((key, answer));
        self.times
            .extend((answer == Event::Done).then(|| since.elapsed()));
        Some(key.1)
    }

    /// Returns the queue and the receipt handle of each unanswered delivery of a payment.
    pub(crate) fn open_deliveries(&self, number: i64) -> Vec<(&'static str, String)> {
        let open = self.open.iter().filter(|(_, (key, _))| key.1 == number);
        open.map(|(receipt, (key, _))| (key.0, receipt.clone()))
            .collect()
    }

    /// Makes a payment visible again while a consumer is working on it.
    pub(crate) fn end_visibility_timeout(&mut self, number: i64) {
        for (name, receipt) in self.open_deliveries(number) {
            if let Some(pair) = self.pairs.get_mut(name) {
                // The receipt may have expired.
                _ = pair.live.change_visibility(&receipt, Duration::ZERO);
            }
        }
    }

    /// Messages in the queues, without dead letters.
    pub(crate) fn backlog(&self) -> usize {
        self.pairs.values().map(|it| it.live.in_queue().len()).sum()
    }

    /// The same with dead letters.
    pub(crate) fn left(&self) -> usize {
        self.backlog()
            + self
                .pairs
                .values()
                .map(|it| it.dead.in_queue().len())
                .sum::<usize>()
    }
}

pub(crate) fn text(value: &serde_json::Value) -> &str {
    value.as_str().unwrap_or_default()
}
