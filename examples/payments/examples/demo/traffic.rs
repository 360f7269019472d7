//! Sends the scenario's messages to the simulated SQS queue, and polls it until it is empty.

use std::collections::{HashMap, HashSet};
use std::time::Duration;

use lambda_inbox_testkit::queue::{
    ConfigError, InvocationTime, PollReport, QueueConfig, SendError, Simulator, Stats,
};
use tokio::time::{Instant, sleep_until};

use crate::bank::{Bank, BankError};
use crate::progress::Progress;
use crate::provider::CHECK_AFTER;
use crate::scenario::{LATE_ACCOUNT, LATE_FAILURES, RECEIVES_MAX, Scenario};
use crate::victim::Victim;

const BATCH_SIZE: usize = 10;
const FUNCTION_TIMEOUT: Duration = Duration::from_secs(30);
/// Six times the function's timeout, as AWS recommends.
const VISIBILITY_TIMEOUT: Duration = Duration::from_secs(180);
/// The duration of an invocation on the queue's virtual clock. Because time passes, failed messages
/// are redelivered in the middle of the run.
const INVOCATION_TIME: Duration = Duration::from_secs(5);
/// How far the virtual clock advances when no message is visible.
const CLOCK_STEP: Duration = Duration::from_secs(10);

/// The simulated queue, and the state that the demo tracks for its messages.
pub(crate) struct Traffic {
    queue: Simulator,
    /// All valid payments by MessageId. The value is the number of failures for a payment from the
    /// late account, and `None` for any other payment.
    valid_payments: HashMap<String, Option<u32>>,
    /// The MessageIds of the payments that have yet to be delivered a second time.
    pending_duplicates: HashSet<String>,
    late_account_open: bool,
    charges_cards: bool,
    /// The number of deliveries of valid payments.
    pub(crate) deliveries: u64,
    progress: Progress,
    polls_max: u64,
}

#[derive(Debug, thiserror::Error)]
pub(crate) enum TrafficError {
    #[error("the queue cannot be set up")]
    Queue(#[from] ConfigError),
    #[error("a message cannot be sent")]
    Send(#[from] SendError),
    #[error("the progress cannot be read")]
    Progress(#[source] BankError),
    #[error("the late account cannot be opened")]
    LateAccount(#[from] BankError),
    #[error("the queue is not empty after {polls} polls")]
    Endless { polls: u64 },
}

impl Traffic {
    /// Creates the queue, and sends all of the scenario's messages to it.
    pub(crate) fn new(scenario: &Scenario) -> Result<Self, TrafficError> {
        let config = QueueConfig::builder()
            .queue_name("payments")
            .batch_size(BATCH_SIZE)
            .shuffle(true)
            .max_receive_count(RECEIVES_MAX)
            .visibility_timeout(VISIBILITY_TIMEOUT)
            .function_timeout(FUNCTION_TIMEOUT)
            .invocation_time(InvocationTime::Fixed(INVOCATION_TIME))
            .build()?;
        let mut queue = Simulator::new(config, scenario.seed);
        let mut ids = Vec::with_capacity(scenario.payments.len());
        for payment in &scenario.payments {
            ids.push(queue.send(payment.body())?);
        }
        for body in &scenario.poison {
            queue.send(body.as_str())?;
        }
        let pending_duplicates = scenario.twice.iter().map(|&n| ids[n].clone()).collect();
        let failures = scenario
            .payments
            .iter()
            .map(|payment| payment.is_late().then_some(0));
        Ok(Self {
            queue,
            valid_payments: ids.into_iter().zip(failures).collect(),
            pending_duplicates,
            late_account_open: false,
            charges_cards: scenario.card,
            deliveries: 0,
            progress: Progress::new(scenario.payments.len()),
            // In the worst case, every delivery of every message is a batch of its own.
            polls_max: u64::from(RECEIVES_MAX) * (scenario.payments.len() as u64 + 10),
        })
    }

    /// Polls until the queue is empty.
    pub(crate) async fn deliver_all<B: Bank>(
        &mut self,
        victim: &mut Victim<'_, B>,
        bank: &B,
    ) -> Result<(), TrafficError> {
        let mut last_invocation = Instant::now();
        while self.queue.in_queue().len() > 0 {
            let Some(report) = self.queue.poll_once(victim).await else {
                // The delay before a check is real time, which the virtual clock must not skip.
                if self.charges_cards && self.has_valid_payments() {
                    sleep_until(last_invocation + CHECK_AFTER).await;
                }
                self.queue.advance(CLOCK_STEP);
                continue;
            };
            last_invocation = Instant::now();
            victim.check().map_err(TrafficError::Progress)?;
            let stats = self.queue.stats();
            if stats.invocations > self.polls_max {
                return Err(TrafficError::Endless {
                    polls: stats.invocations,
                });
            }
            self.record_poll(&report);
            if self.late_account_is_due() {
                bank.open_accounts(&[LATE_ACCOUNT.to_owned()]).await?;
                self.late_account_open = true;
            }
            self.progress
                .tell(victim.bookings, self.deliveries, stats.crashes);
        }
        self.progress.finish();
        Ok(())
    }

    /// Returns the numbers of valid payments and of poison messages in the dead-letter queue.
    pub(crate) fn dead_letters(&self) -> (usize, usize) {
        let dead = self.queue.dead_letters();
        let good = dead
            .iter()
            .filter(|message| self.valid_payments.contains_key(message.id()));
        let good = good.count();
        (good, dead.len() - good)
    }

    pub(crate) fn stats(&self) -> Stats {
        self.queue.stats()
    }

    /// Counts a poll's deliveries and failures, and makes the queue redeliver the deleted messages
    /// that are to be duplicated.
    fn record_poll(&mut self, report: &PollReport) {
        let delivered = report.delivered.iter().map(|delivery| &delivery.message_id);
        self.deliveries += delivered
            .filter(|id| self.valid_payments.contains_key(*id))
            .count() as u64;
        for id in &report.returned {
            if let Some(Some(failures)) = self.valid_payments.get_mut(id) {
                *failures += 1;
            }
        }
        for id in &report.deleted {
            if self.pending_duplicates.remove(id) {
                self.queue.deliver_again(id);
            }
        }
    }

    fn has_valid_payments(&self) -> bool {
        let mut messages = self.queue.in_queue();
        messages.any(|message| self.valid_payments.contains_key(message.id()))
    }

    fn late_account_is_due(&self) -> bool {
        let failures = self.valid_payments.values().flatten();
        !self.late_account_open
            && failures
                .max()
                .is_some_and(|highest| *highest >= LATE_FAILURES)
    }
}
