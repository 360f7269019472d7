//! The messages to send and the failures to inject, all generated from the seed.

use std::collections::BTreeMap;
use std::fmt;

use clap::ValueEnum;
use lambda_inbox_testkit::source::Source;
use rand::seq::SliceRandom;
use rand::{RngExt, SeedableRng};
use rand_chacha::ChaCha8Rng;
use serde_json::json;

const ACCOUNTS: usize = 50;
/// In cents.
const AMOUNT_MAX: i64 = 10_000;
/// An account that is opened only after payments from it have failed, to force retries.
pub(crate) const LATE_ACCOUNT: &str = "late";
/// One in this many payments is from the late account.
const LATE_SHARE: usize = 50;
/// One in this many payments is delivered twice. With a broker, this applies to whole batches.
pub(crate) const TWICE_SHARE: usize = 10;
pub(crate) const KILLS: usize = 8;
/// The late account is opened once one of its payments has failed this many times.
pub(crate) const LATE_FAILURES: u32 = 2;
/// The queue's `maxReceiveCount`, chosen so that only poison messages, which always fail, reach the
/// dead-letter queue.
///
/// A valid message is received again after every failure. Each kill affects it at most once, and a
/// payment from the late account fails a few more times. A duplicate that the queue creates
/// inherits the receive count of the original.
pub(crate) const RECEIVES_MAX: u32 = KILLS as u32 + LATE_FAILURES + 2;

/// Where the accounts and the inbox are.
#[derive(Clone, Copy, Debug, PartialEq, ValueEnum)]
pub(crate) enum Store {
    /// A real server.
    Postgres,
    /// MiniStack from pip, behind a proxy that adds conflicts, throttling and lost answers.
    Dynamodb,
}

/// The content of one message.
#[derive(Clone, Debug)]
pub(crate) struct Payment {
    pub(crate) id: String,
    pub(crate) from: String,
    pub(crate) to: String,
    pub(crate) amount: i64,
}

#[derive(Debug)]
pub(crate) struct Scenario {
    pub(crate) seed: u64,
    /// The broker to use, or `None` for the simulated SQS queue.
    pub(crate) broker: Option<Source>,
    /// Whether the function also charges a card for each payment.
    pub(crate) card: bool,
    pub(crate) payments: Vec<Payment>,
    /// Bodies that can never be processed.
    pub(crate) poison: Vec<String>,
    /// The indexes of the payments that the queue delivers twice.
    pub(crate) twice: Vec<usize>,
    /// For each kill, the number of processed payments at which it is due, in ascending order.
    pub(crate) kills: Vec<usize>,
}

impl Scenario {
    pub(crate) fn new(messages: u32, seed: u64, broker: Option<Source>, card: bool) -> Self {
        let mut random = ChaCha8Rng::seed_from_u64(seed);
        let count = messages as usize;
        let payments = (0..count).map(|n| random_payment(n, &mut random)).collect();
        let mut twice: Vec<usize> = (0..count).collect();
        twice.shuffle(&mut random);
        twice.truncate(count.div_ceil(TWICE_SHARE));
        // Schedule no kill in the last tenth of the run, so that enough work remains to interrupt.
        let mut kills: Vec<usize> = (0..KILLS)
            .map(|_| random.random_range(0..=count * 9 / 10))
            .collect();
        kills.sort_unstable();
        Self {
            seed,
            broker,
            card,
            payments,
            poison: vec![
                "this is not JSON".to_owned(),
                json!({ "payment_id": "no-receiver", "from": account(0), "amount": 100 })
                    .to_string(),
                json!({ "payment_id": "nothing", "from": account(0), "to": account(1), "amount": 0 })
                    .to_string(),
            ],
            twice,
            kills,
        }
    }

    /// Returns the initial balance of each account, in cents. It covers all payments several times
    /// over, so that only payments from the late account fail.
    pub(crate) fn opening_balance(&self) -> i64 {
        let payments = i64::try_from(self.payments.len()).unwrap_or(i64::MAX);
        payments.saturating_mul(10 * AMOUNT_MAX)
    }

    /// Returns the accounts that are open from the start.
    pub(crate) fn accounts() -> Vec<String> {
        (0..ACCOUNTS).map(account).collect()
    }

    /// Returns the balances that are expected after every payment has been processed exactly once.
    pub(crate) fn balances(&self) -> BTreeMap<String, i64> {
        let opening = self.opening_balance();
        let mut balances: BTreeMap<String, i64> = Self::accounts()
            .into_iter()
            .chain([LATE_ACCOUNT.to_owned()])
            .map(|account| (account, opening))
            .collect();
        for payment in &self.payments {
            *balances.entry(payment.from.clone()).or_default() -= payment.amount;
            *balances.entry(payment.to.clone()).or_default() += payment.amount;
        }
        balances
    }
}

impl Payment {
    pub(crate) fn body(&self) -> String {
        let Self {
            id,
            from,
            to,
            amount,
        } = self;
        json!({ "payment_id": id, "from": from, "to": to, "amount": amount }).to_string()
    }

    pub(crate) fn is_late(&self) -> bool {
        self.from == LATE_ACCOUNT
    }
}

impl fmt::Display for Scenario {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let late = self
            .payments
            .iter()
            .filter(|payment| payment.is_late())
            .count();
        let twice = match self.broker {
            None => format!("{} of them delivered twice", self.twice.len()),
            Some(source) => format!("one batch in {TWICE_SHARE} delivered twice by {source}"),
        };
        let kind = if self.card {
            "card payments"
        } else {
            "payments"
        };
        write!(
            f,
            "{} {kind}, {twice} and {late} too early to succeed, \
             {} poison messages, {} kills (seed {})",
            self.payments.len(),
            self.poison.len(),
            self.kills.len(),
            self.seed,
        )
    }
}

fn random_payment(n: usize, random: &mut ChaCha8Rng) -> Payment {
    let from = random.random_range(0..ACCOUNTS);
    let to = (from + random.random_range(1..ACCOUNTS)) % ACCOUNTS;
    let late = n.is_multiple_of(LATE_SHARE);
    Payment {
        id: format!("payment-{n}"),
        from: if late {
            LATE_ACCOUNT.to_owned()
        } else {
            account(from)
        },
        to: account(to),
        amount: random.random_range(1..=AMOUNT_MAX),
    }
}

fn account(n: usize) -> String {
    format!("account-{n:02}")
}
