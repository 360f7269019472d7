//! The simulator's state and virtual clock, and the operations that put messages into the queue:
//! send, redrive and duplicate delivery.

use std::collections::HashMap;
use std::sync::Arc;
use std::time::{Duration, SystemTime};

use rand::{RngExt, SeedableRng};
use rand_chacha::ChaCha8Rng;
use uuid::Uuid;

use super::config::QueueConfig;
use super::message::{Outgoing, StoredMessage};
use super::report::{Redriven, Stats};
use super::store::{Receipt, Store};
use super::validation::SendError;
use lambda_inbox_connect::facts::DEDUPLICATION_WINDOW;

/// A queue, its dead-letter queue and Lambda's poller, in virtual time. See the [module
/// docs](super).
#[derive(Debug)]
pub struct Simulator {
    pub(super) config: QueueConfig,
    pub(super) rng: ChaCha8Rng,
    pub(super) now: SystemTime,
    pub(super) store: Store,
    /// Maps each deduplication id to the original message's send time and MessageId. The key
    /// includes the message group if deduplication is scoped to groups.
    deduplication: HashMap<(Option<String>, String), (SystemTime, String)>,
    /// The receives so far, keyed by receipt handle.
    pub(super) receipts: HashMap<String, Receipt>,
    /// The number of upcoming polls that will be throttled.
    pub(super) throttled_polls: u32,
    pub(super) stats: Stats,
}

impl Simulator {
    /// Creates an empty queue. `seed` determines the ids, receipt handles, shuffling and
    /// duplicates.
    pub fn new(config: QueueConfig, seed: u64) -> Self {
        Self {
            now: config.clock_start,
            config,
            rng: ChaCha8Rng::seed_from_u64(seed),
            store: Store::default(),
            deduplication: HashMap::new(),
            receipts: HashMap::new(),
            throttled_polls: 0,
            stats: Stats::default(),
        }
    }

    /// Sends a message and returns its MessageId.
    ///
    /// If a FIFO queue has seen the deduplication id in the last five minutes, it accepts the
    /// message without delivering it, and returns the original message's MessageId.
    ///
    /// # Errors
    /// Returns a [`SendError`] if SQS would reject the message.
    pub fn send(&mut self, message: impl Into<Outgoing>) -> Result<String, SendError> {
        let outgoing = message.into();
        outgoing.validate(&self.config)?;
        let deduplication_id = self
            .config
            .fifo
            .then(|| outgoing.effective_deduplication_id());
        let scope = outgoing
            .group
            .clone()
            .filter(|_| self.config.deduplication_by_group);
        let scoped_id = deduplication_id.clone().map(|id| (scope, id));
        if let Some(id) = &scoped_id
            && let Some((sent_at, message_id)) = self.deduplication.get(id)
            && self.now < *sent_at + DEDUPLICATION_WINDOW
        {
            self.stats.deduplicated += 1;
            return Ok(message_id.clone());
        }
        let delay = outgoing.delay.filter(|_| !self.config.fifo);
        let message_id = self.enqueue_new(Arc::new(outgoing), deduplication_id, delay);
        if let Some(id) = scoped_id {
            self.deduplication
                .insert(id, (self.now, message_id.clone()));
        }
        self.stats.sent += 1;
        Ok(message_id)
    }

    /// Returns the current virtual time.
    pub fn now(&self) -> SystemTime {
        self.now
    }

    /// Advances the virtual clock, and deletes messages whose retention period has expired.
    pub fn advance(&mut self, time: Duration) {
        self.now += time;
        self.stats.expired += self.store.expire(self.now, &self.config);
    }

    /// Changes the queue's `maxReceiveCount`, as `inboxctl release` does.
    pub fn set_max_receive_count(&mut self, count: u32) {
        self.config.max_receive_count = Some(count);
    }

    /// Returns all messages in the queue, in order, whether they are visible, delayed or in flight.
    pub fn in_queue(&self) -> impl ExactSizeIterator<Item = &StoredMessage> {
        self.store.queue()
    }

    /// Returns the messages in the dead-letter queue, in the order in which they were moved there.
    pub fn dead_letters(&self) -> &[StoredMessage] {
        self.store.dead_letters()
    }

    /// Moves all messages from the dead-letter queue back to the queue. As with
    /// StartMessageMoveTask, each becomes a new message.
    pub fn redrive(&mut self) -> Vec<Redriven> {
        let dead_letters = self.store.take_dead_letters();
        self.send_as_new(dead_letters)
    }

    /// Moves the dead-lettered messages into `target`, a second simulator that acts as the
    /// dead-letter queue. Use this to test a dead-letter queue that has a consumer, several source
    /// queues, or its own redrive policy. If the target's clock is behind, it is advanced to match.
    ///
    /// The messages keep their MessageId and receive count, but only new receives count towards the
    /// target's `max_receive_count`.
    ///
    /// # Panics
    /// If only one of the two is a FIFO queue.
    pub fn move_dead_letters_to(&mut self, target: &mut Self) {
        assert_eq!(
            self.config.fifo, target.config.fifo,
            "a queue and its dead-letter queue must both be FIFO, or both standard"
        );
        for message in self.store.take_dead_letters() {
            target.store.push(message, target.config.retention);
        }
        target.advance_to(self.now);
    }

    /// Like [`redrive`](Self::redrive), but takes the messages back from `other` after
    /// [`move_dead_letters_to`](Self::move_dead_letters_to). A message stays in `other` if it is
    /// invisible there, or came from a queue with a different name.
    pub fn redrive_from(&mut self, other: &mut Self) -> Vec<Redriven> {
        other.advance_to(self.now);
        self.advance_to(other.now);
        let dead_letters = other
            .store
            .take_dead_lettered_from(&self.config.queue_name, self.now);
        self.send_as_new(dead_letters)
    }

    /// Injects a duplicate of a message, which is visible immediately. This works whether the
    /// original was deleted or is still in the queue.
    ///
    /// Returns `false` and does nothing if the id is unknown, if the message has expired or moved
    /// to the dead-letter queue, or if it is still in a FIFO queue.
    pub fn deliver_again(&mut self, message_id: &str) -> bool {
        let was_added = self.store.add_duplicate(message_id, self.now, &self.config);
        self.stats.duplicates_injected += u64::from(was_added);
        was_added
    }

    /// Returns the simulator's counters.
    pub fn stats(&self) -> Stats {
        self.stats
    }

    /// Advances the clock to `time`, unless it is already later.
    pub(super) fn advance_to(&mut self, time: SystemTime) {
        self.advance(time.duration_since(self.now).unwrap_or_default());
    }

    fn send_as_new(&mut self, messages: Vec<StoredMessage>) -> Vec<Redriven> {
        self.stats.redriven += messages.len() as u64;
        messages
            .into_iter()
            .map(|message| Redriven {
                message_id: self.enqueue_new(message.outgoing, message.deduplication_id, None),
                dead_letter_id: message.id,
            })
            .collect()
    }

    /// Adds a new message to the queue and returns its MessageId. `delay` overrides the queue's
    /// delay.
    fn enqueue_new(
        &mut self,
        outgoing: Arc<Outgoing>,
        deduplication_id: Option<String>,
        delay: Option<Duration>,
    ) -> String {
        let id = self.random_id().to_string();
        let message = StoredMessage {
            id: id.clone(),
            outgoing,
            deduplication_id,
            sent_at: self.now,
            receive_count: 0,
            earlier_receives: 0,
            dead_letter_source: None,
            first_received_at: None,
            visible_at: self.now + delay.unwrap_or(self.config.delay),
        };
        self.store.push(message, self.config.retention);
        id
    }

    pub(super) fn random_id(&mut self) -> Uuid {
        uuid::Builder::from_random_bytes(self.rng.random()).into_uuid()
    }
}
