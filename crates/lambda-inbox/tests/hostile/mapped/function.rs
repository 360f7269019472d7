//! The function of a case behind its mapping, and what a person does with it.

use crate::case::Case;
use crate::finding::{Finding, Rule};
use crate::judge::{Ended, judge};
use crate::program::Step;
use crate::service::{FUNCTION_TIMEOUT, Verdicts, body, of_numbers, service};
use crate::world::World;
use lambda_inbox::{Inbox, InboxEvent, InboxService};
use lambda_inbox_testkit::consumer::{Consumer, InProcess, Invocation};
use lambda_inbox_testkit::source::{Item, Mapping, Source};
use serde_json::{Value, json};
use std::collections::{HashMap, HashSet};
use std::ops::Range;
use std::time::Duration;

/// Far more than any batch needs. It stands in for the template's limit, and for a mapping that has none.
const RETRIES: u32 = 40;

/// The function, and what a case does and checks around each invocation.
pub(super) struct Function<'a> {
    case: &'a Case,
    patience: u32,
    source: Source,
    items: Vec<Item>,
    pub(super) world: &'a mut World,
    /// After so many more invocations, the handler is mended.
    pub(super) mended_after: Option<u32>,
    consumer: InProcess<InboxService, InboxEvent>,
    verdicts: Verdicts,
    /// The number of each message by its id.
    ids: HashMap<String, usize>,
    /// Messages that have been parked at some time.
    overtaken: HashSet<usize>,
    left_behind: Result<(), Finding>,
}

impl<'a> Function<'a> {
    pub(super) fn new(case: &'a Case, source: Source, patience: u32, world: &'a mut World) -> Self {
        let item = |number: usize| {
            Item::new(number as u64, body(case, number))
                .key(case.messages[number].group.to_string())
        };
        let items: Vec<Item> = (0..case.messages.len()).map(item).collect();
        let verdicts = Verdicts::default();
        Self {
            consumer: consumer(case, patience, world, &verdicts),
            ids: items.iter().map(|it| id(source, it)).zip(0..).collect(),
            case,
            patience,
            source,
            items,
            world,
            mended_after: None,
            verdicts,
            overtaken: HashSet::new(),
            left_behind: Ok(()),
        }
    }

    /// Delivers these messages in batches of the case's size.
    pub(super) async fn deliver(&mut self, numbers: Range<usize>) -> Result<(), Finding> {
        for start in numbers.clone().step_by(self.case.batch_size) {
            // A lost checkpoint: the batch begins with records of the previous one.
            let again = if self.case.duplicates {
                start.min(1 + start % 3)
            } else {
                0
            };
            let end = numbers.end.min(start + self.case.batch_size);
            self.deliver_batch(start - again..end).await?;
        }
        Ok(())
    }

    /// A person takes a message's effect back, and has it run again.
    pub(super) async fn forget(&mut self, number: usize) -> Result<(), Finding> {
        let key = id(self.source, &self.items[number]);
        self.world.forget(number, &key).await;
        self.deliver_batch(number..number + 1).await
    }

    async fn deliver_batch(&mut self, numbers: Range<usize>) -> Result<(), Finding> {
        let batch = self.items[numbers].to_vec();
        let mut mapping = Mapping::new(self.source);
        mapping.bisects = self.case.bisects();
        mapping.retries = mapping.retries.or(Some(RETRIES));
        let given_up = mapping.deliver(&batch, self).await.given_up;
        self.left_behind.clone()?;
        if given_up.is_empty() {
            return Ok(());
        }
        let numbers: Vec<u64> = given_up.iter().map(|it| it.offset).collect();
        let text = format!("the mapping gave up {numbers:?}");
        Err(self.ended().await.finding(Rule::Endless, &text))
    }

    /// Makes all parked records due, and invokes the function until each has had its turn.
    pub(super) async fn run_parked(&mut self) -> Result<(), Finding> {
        self.world.make_due().await;
        self.run_all("due").await
    }

    /// Invokes the function until no record has this status.
    pub(super) async fn run_all(&mut self, status: &str) -> Result<(), Finding> {
        self.wake_until(status, HashSet::is_empty).await
    }

    /// A record may stay stored only if its own handler fails, or that of a stored record before it in its group.
    pub(super) async fn run_stored(&mut self) -> Result<(), Finding> {
        let case = self.case;
        let holds = |first: usize, it: usize| {
            let is_its_group =
                case.keeps_order() && case.messages[first].group == case.messages[it].group;
            // A record that is delivered again is stored behind later ones.
            let is_before = first < it || case.duplicates;
            case.may_be_dead(first) && (first == it || is_its_group && is_before)
        };
        self.wake_until("stored", |all| {
            all.iter()
                .all(|it| all.iter().any(|first| holds(*first, *it)))
        })
        .await
    }

    async fn wake_until(
        &mut self,
        status: &str,
        may_stay: impl Fn(&HashSet<usize>) -> bool,
    ) -> Result<(), Finding> {
        for _ in 0..RETRIES {
            if may_stay(&self.rows(&[status]).await) {
                return self.left_behind.clone();
            }
            self.invoke(json!({"lambdaInbox": "parked"}), FUNCTION_TIMEOUT)
                .await;
        }
        self.left_behind.clone()?;
        let text = format!("{:?} stay {status}", self.rows(&[status]).await);
        Err(self.ended().await.finding(Rule::Endless, &text))
    }

    /// The messages that have one of these statuses in the table of parked records.
    async fn rows(&mut self, statuses: &[&str]) -> HashSet<usize> {
        let ids = self.world.parked(statuses).await;
        ids.iter().map(|id| self.ids[id]).collect()
    }

    /// Deploys a handler that only stores the effect.
    pub(super) async fn mend(&mut self) {
        let mut mended = self.case.clone();
        for sent in &mut mended.messages {
            sent.program.steps = vec![Step::Effect];
        }
        self.deploy(&mended);
        self.world.mend_trigger().await;
        self.mended_after = None;
    }

    /// Deploys a handler with the programs of this case.
    pub(super) fn deploy(&mut self, case: &Case) {
        self.consumer = consumer(case, self.patience, self.world, &self.verdicts);
    }

    pub(super) async fn judge(&mut self) -> Result<Ended, Finding> {
        let ended = self.ended().await;
        judge(self.case, &ended).map(|()| ended)
    }

    /// After the handler is mended and the parked records are retried, the table must be empty too.
    pub(super) async fn judge_the_end(&mut self) -> Result<Ended, Finding> {
        let ended = self.judge().await?;
        let left = self.rows(&["failing", "stored", "parked", "due"]).await;
        if left.is_empty() {
            return Ok(ended);
        }
        let text = format!("{left:?} stay in the table after the handler is mended");
        Err(ended.finding(Rule::DeadLetter, &text))
    }

    pub(super) async fn ended(&mut self) -> Ended {
        let keys = self.world.keys().await;
        let keys: HashSet<usize> = keys.iter().map(|id| self.ids[id]).collect();
        let dead = self.rows(&["parked"]).await;
        // A record that has committed and comes again may be stored behind its group.
        let stored = &self.rows(&["stored"]).await - &keys;
        self.overtaken.extend(&dead);
        Ended {
            effects: self.world.effects().await,
            keys,
            deleted: (0..self.ids.len())
                .filter(|it| !dead.contains(it) && !stored.contains(it))
                .collect(),
            dead,
            overtaken: self.overtaken.clone(),
            verdicts: of_numbers(&self.verdicts, &self.ids),
        }
    }
}

impl Consumer for Function<'_> {
    async fn invoke(&mut self, event: Value, _: Duration) -> Invocation {
        // What was left behind may hold a lock that the migration would wait for.
        if self.left_behind.is_err() {
            return Invocation::success();
        }
        match &mut self.mended_after {
            Some(0) => self.mend().await,
            Some(left) => *left -= 1,
            None => {}
        }
        self.world.add_column().await;
        let invocation = self
            .consumer
            .invoke(event, FUNCTION_TIMEOUT * self.patience)
            .await;
        self.left_behind = self.world.assert_quiet(self.patience).await;
        if self.left_behind.is_ok() {
            self.world.let_time_pass().await;
        }
        invocation
    }
}

/// It parks a record after three failures, without waiting for five minutes.
fn consumer(
    case: &Case,
    patience: u32,
    world: &World,
    verdicts: &Verdicts,
) -> InProcess<InboxService, InboxEvent> {
    let inbox = Inbox::builder("hostile", world.database.options())
        .park_after(Duration::ZERO)
        .overtake(true);
    InProcess::new(service(case, patience, inbox, verdicts.clone()))
}

/// The id of the default key, as the guide gives it.
fn id(source: Source, item: &Item) -> String {
    let event = source.event(std::slice::from_ref(item));
    if let Some(id) = event["Records"][0]["eventID"].as_str() {
        return id.to_owned();
    }
    match event["records"]["orders-0"][0]["timestamp"].as_u64() {
        Some(time) => format!("0:{}:{time}", item.offset),
        None => item.id.clone().unwrap(),
    }
}
