//! What is sent: every message has a new id and adds 1 to the balance of one random account.

use std::ops::RangeInclusive;

use anyhow::Result;
use lambda_inbox::InboxEvent;
use lambda_inbox_testkit::event::{Record, event};
use rand::{RngExt, SeedableRng};
use rand_chacha::ChaCha8Rng;

/// So many that two messages rarely want the same account.
pub(super) const ACCOUNTS: i64 = 100_000;

/// Fixed, so that every run uses the same accounts.
const SEED: u64 = 1;

/// One invocation's worth of messages, in the forms that variants take: the loop wants ids and
/// accounts, a function wants the event, and a peer its text.
#[derive(Clone)]
pub(crate) struct Delivery {
    pub(super) messages: Vec<Message>,
    pub(super) event: InboxEvent,
    pub(super) json: String,
}

#[derive(Clone)]
pub(super) struct Message {
    pub(super) id: String,
    pub(super) account: i64,
}

pub(crate) struct Traffic {
    random: ChaCha8Rng,
    accounts: RangeInclusive<i64>,
}

impl Traffic {
    pub(super) fn new() -> Self {
        Self::part(0, 1)
    }

    /// Only for the accounts in one of several equal parts.
    pub(crate) fn part(number: usize, parts: usize) -> Self {
        let (number, size) = (number as i64, ACCOUNTS / parts as i64);
        Self {
            random: ChaCha8Rng::seed_from_u64(SEED),
            accounts: number * size + 1..=(number + 1) * size,
        }
    }

    pub(crate) fn delivery(&mut self, size: usize) -> Result<Delivery> {
        let (messages, records): (Vec<Message>, Vec<Record>) =
            std::iter::repeat_with(|| self.message()).take(size).unzip();
        let json = event(records).to_string();
        Ok(Delivery {
            messages,
            event: InboxEvent::from_json(json.as_str())?,
            json,
        })
    }

    fn message(&mut self) -> (Message, Record) {
        let account = self.random.random_range(self.accounts.clone());
        let record = Record::new(format!(r#"{{"account":{account}}}"#));
        let message = Message {
            id: record.id().to_owned(),
            account,
        };
        (message, record)
    }
}
