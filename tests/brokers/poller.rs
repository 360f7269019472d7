//! Lambda's part: receive a batch, invoke until it succeeds, and only then acknowledge it.

use std::ops::Range;
use std::sync::Arc;
use std::time::Duration;

use lambda_inbox_testkit::consumer::{Consumer, Invocation};
use lambda_inbox_testkit::proxy::Proxy;
use lambda_inbox_testkit::runtime::LocalRuntime;
use lambda_inbox_testkit::source::{Item, Mapping, Source};
use lambda_inbox_tests::bank::{Bank, payment, payment_to, shop};
use lambda_inbox_tests::killed_at;
use serde_json::{Value, json};

use crate::broker::Broker;

const BATCH_SIZE: usize = 10;
const COMMIT: &str = "; COMMIT";
/// The handler names this account in its statements for every payment.
const EFFECT: &str = "till";

pub(crate) struct Poller {
    pub(crate) broker: Broker,
    mapping: Mapping,
    function: Victim,
    pub(crate) bank: Bank,
}

impl Poller {
    pub(crate) async fn start(source: Source) -> Self {
        Self::start_with(source, &[]).await
    }

    /// The same, but a record is parked at its third failure, without the wait of five minutes.
    pub(crate) async fn start_impatient(source: Source) -> Self {
        Self::start_with(source, &[("LAMBDA_INBOX_PARK_AFTER_S", "0")]).await
    }

    async fn start_with(source: Source, variables: &[(&str, &str)]) -> Self {
        let broker = Broker::start(source).unwrap();
        let bank = Bank::open().await;
        // One record after the other, so that one has committed when the next is held.
        let mut function = bank
            .local("payments")
            .env("LAMBDA_INBOX_CONNECTIONS", "1")
            .env("LAMBDA_INBOX_OVERTAKE", "on");
        for (name, value) in variables {
            function = function.env(name, value);
        }
        let function = Victim {
            function: function.start().await.unwrap(),
            proxy: Arc::clone(&bank.proxy),
            kill_before: None,
        };
        let mut mapping = Mapping::new(source);
        // ActiveMQ keeps its own limit. The others get one, so that a batch that never succeeds fails the test.
        mapping.retries = mapping.retries.or(Some(20));
        Self {
            broker,
            mapping,
            function,
            bank,
        }
    }

    pub(crate) fn send(&mut self, items: impl IntoIterator<Item = Item>) {
        self.broker.send(&Vec::from_iter(items)).unwrap();
    }

    /// Delivers the next batch, and does not acknowledge it. Returns `None` if the broker has nothing left.
    pub(crate) async fn deliver(&mut self) -> Option<Vec<Item>> {
        let batch = self.broker.receive(BATCH_SIZE).unwrap()?;
        let delivered = self.mapping.deliver(&batch, &mut self.function).await;
        assert_eq!(delivered.given_up, []);
        Some(batch)
    }

    /// Delivers and acknowledges all that is left, and returns it.
    pub(crate) async fn drain(&mut self) -> Vec<Item> {
        let mut all = Vec::new();
        while let Some(batch) = self.deliver().await {
            self.broker.acknowledge().unwrap();
            all.extend(batch);
        }
        all
    }

    /// What every broker must get through: kills of the function, lost acknowledgements, and poison of two kinds.
    pub(crate) async fn assert_survives_kills_lost_acknowledgements_and_poison(&mut self) {
        // The first does not decode. The second goes to an account that does not exist, so it fails each time.
        let poison = ["this is not JSON".to_owned(), payment_to(999, "nobody")];
        self.send(payments(0..20));
        self.send(
            [1000, 1001]
                .into_iter()
                .zip(&poison)
                .map(|(n, body)| Item::new(n, body.as_str()).key(shop(0))),
        );
        self.send(payments(20..80));

        let mut kills = vec![EFFECT, COMMIT, EFFECT, COMMIT];
        let (mut batches, mut unacknowledged) = (0, Vec::new());
        loop {
            self.function.kill_before = self.function.kill_before.or_else(|| kills.pop());
            let Some(batch) = self.deliver().await else {
                break;
            };
            batches += 1;
            // One with poison is lost once, and so is every third.
            let is_new_poison = |it: &Item| {
                poison
                    .iter()
                    .any(|body| it.body.as_deref() == Some(body.as_bytes()))
                    && !unacknowledged.contains(it)
            };
            if batches % 3 == 0 || batch.iter().any(is_new_poison) {
                self.broker.rewind().unwrap();
                unacknowledged.extend(batch);
            } else {
                self.broker.acknowledge().unwrap();
                unacknowledged.retain(|it| !batch.contains(it));
            }
        }

        assert_eq!(unacknowledged, [], "these did not come again as they were");
        assert_eq!(
            (kills.len(), self.function.kill_before),
            (0, None),
            "kills are left"
        );
        self.bank.assert_booked_now(0..80).await;
        if self.mapping.source == Source::ActiveMq {
            self.let_the_stored_record_fail_for_long().await;
        }
        assert_eq!(self.bank.parked().await, poison);
    }

    /// A record that ActiveMQ would give up is stored, and is parked only when it has failed for five minutes.
    async fn let_the_stored_record_fail_for_long(&mut self) {
        let stored = "lambda_inbox.inbox_parked WHERE status = 'stored'";
        assert!(self.bank.count(stored).await > 0);
        let age = "UPDATE lambda_inbox.inbox_parked SET first_failed_at = first_failed_at - interval '5 min', \
                   last_failed_at = last_failed_at - interval '5 min', running_until = NULL";
        self.bank.execute(age).await;
        let event = json!({"lambdaInbox": "parked"});
        self.function.invoke(event, self.mapping.timeout).await;
        assert_eq!(self.bank.count(stored).await, 0);
    }
}

/// Each has its shop as the key, and an id of its own.
pub(crate) fn payments(numbers: Range<usize>) -> impl Iterator<Item = Item> {
    numbers.map(|n| Item::new(n as u64, payment(n)).key(shop(n)))
}

/// The function, which is killed after it has committed a part of a batch.
struct Victim {
    function: LocalRuntime,
    proxy: Arc<Proxy>,
    /// The kill comes when the function sends this after its first commit. It stays due if a batch ends before that.
    kill_before: Option<&'static str>,
}

impl Consumer for Victim {
    async fn invoke(&mut self, event: Value, time_left: Duration) -> Invocation {
        let Some(pattern) = self.kill_before else {
            return self.function.invoke_within(&event, time_left).await;
        };
        let first = self.proxy.hold_before(COMMIT.as_bytes());
        // It outlives the process, so that what it holds is not sent.
        let mut second = None;
        let point = async {
            first.held().await;
            let second = second.insert(self.proxy.hold_before(pattern.as_bytes()));
            first.release();
            second.held().await;
        };
        let invocation = killed_at(&mut self.function, &event, point).await;
        if invocation == Invocation::Crashed {
            self.kill_before = None;
        }
        invocation
    }
}
