//! One function with a source of its own. It gets one wave after the other.

use super::repeats::INVOKED;
use super::waves::{Wave, is_bad};
use crate::faults::Plant;
use crate::findings::{Findings, Rule};
use crate::world::World;
use crate::world::lambda::Function;
use crate::world::language::{Language, Setup};
use crate::world::queues::text;
use crate::world::service::{Handler, Payment, Service};
use anyhow::Result;
use lambda_inbox_testkit::consumer::{Consumer, Invocation};
use lambda_inbox_testkit::event::event;
use lambda_inbox_testkit::queue::{Outgoing, QueueConfig, Simulator};
use lambda_inbox_testkit::source::{Item, Mapping, Source};
use serde_json::{Value, json};
use std::fs::File;
use std::io::Write;
use std::time::{Duration, SystemTime};
use tokio::time::{Instant, sleep_until};

/// The most receives that a healthy message needs, according to `docs/guide/retries.md`.
pub(crate) const RECEIVES: u32 = 21;
/// Other sources retry for longer. So many deliveries are enough to park a record, also after a bisection.
const DELIVERIES: u32 = 2 * RECEIVES;
/// A function may need one invocation to notice that it is broken, and one to end its process.
const PROBES: u32 = 3;

/// The default of `LAMBDA_INBOX_PARK_AFTER_S`.
const PARK_AFTER_S: i32 = 300;
/// For the records that fail, each delivery counts as this long. So they have as many tries as a message of SQS.
const DELIVERY_S: i32 = 15;

const AGE: &str = "
    UPDATE lambda_inbox.inbox_parked SET first_failed_at = first_failed_at - interval '1 second' *
        CASE WHEN body_of(record) LIKE '%always-%' AND failures >= $2 THEN $3 ELSE $4 END,
        last_failed_at = last_failed_at - interval '1 second' * $4, running_until = running_until - interval '1 second' * $4
    WHERE consumer = $1 AND status IN ('failing', 'stored')";

pub(super) struct Trial<'a> {
    pub(super) world: &'a World,
    pub(super) service: Service,
    /// `None` is SQS.
    pub(super) source: Option<Source>,
    pub(super) function: Function,
    /// Only on Redis.
    pub(super) journal: Option<File>,
    /// How often a bad message runs without a good one, before we skip its other tries.
    pub(super) alone: u32,
    /// A payment's number is its place here.
    pub(super) sent: Vec<Payment>,
    /// Each wave so far, and how many invocations it took.
    pub(super) waves: Vec<(Wave, u32)>,
    pub(super) findings: Findings,
}

impl Trial<'_> {
    pub(super) async fn run(&mut self, waves: &[Wave]) -> Result<()> {
        let name = self.service.name;
        for &wave in waves {
            if !self.can_have(wave) {
                continue;
            }
            let tries = self.source.map_or(RECEIVES, |_| DELIVERIES);
            for (payment, is_given_up) in self.deliver(wave, tries).await? {
                let what = format!("{} of the wave {wave:?}", payment.number);
                let (rule, verb) = match (is_bad(&payment), is_given_up) {
                    (false, true) => (Rule::GoodLetter, "gave up or parked the good message"),
                    (true, false) => (Rule::Lost, "acknowledged the bad message"),
                    _ => continue,
                };
                self.findings.add(rule, format!("{name} {verb} {what}"));
            }
            if self.waves.last() == Some(&(wave, 1)) {
                let text = format!("{name} needed only one invocation for the wave {wave:?}");
                self.findings.add(Rule::NeverStruck, text);
            }
            let probes = self.deliver(Wave::Probe, PROBES).await?;
            if probes.iter().any(|it| it.1) {
                let text = format!("{name} does not work after the wave {wave:?}");
                self.findings.add(Rule::Broken, text);
                break;
            }
        }
        Ok(())
    }

    fn can_have(&self, wave: Wave) -> bool {
        let language = self.world.language;
        // The packages do not park a record that ends the process.
        let may_block = self.source.is_none() || language == Language::Rust;
        let runs_two = match self.service.setup {
            _ if matches!(self.service.handler, Handler::Many) && language == Language::Rust => {
                true
            }
            Setup::InboxPoolOfTwo => true,
            Setup::OwnPoolOfTwo => language == Language::Rust,
            Setup::InboxPoolOfOne | Setup::OwnPoolOfOne | Setup::OwnClient => false,
        };
        match wave {
            // It gives a batch up after six deliveries, which leaves none to spare for a busy machine.
            Wave::Blocks | Wave::BlocksOthers if self.source == Some(Source::ActiveMq) => false,
            // For the same reason, the short form leaves these out.
            Wave::Slow | Wave::VerySlow if self.source == Some(Source::ActiveMq) => self.alone > 1,
            Wave::Blocks => may_block && !runs_two,
            Wave::BlocksOthers => may_block && runs_two,
            Wave::Slow | Wave::VerySlow | Wave::Hangs | Wave::Probe => true,
        }
    }

    /// Returns the wave's payments, each with whether it became a dead letter, was given up or was parked.
    async fn deliver(&mut self, wave: Wave, tries: u32) -> Result<Vec<(Payment, bool)>> {
        let (first, timeout) = (self.sent.len() as i64, self.function.timeout);
        let payments = wave.payments(self.world, timeout, first, self.service.is_fifo());
        self.sent.extend_from_slice(&payments);
        self.waves.push((wave, 0));
        let given_up = match self.source {
            None => self.through_queue(&payments, tries).await?,
            Some(source) => self.through_mapping(source, &payments, tries).await?,
        };
        let with_its_end = |it: Payment| {
            let is_given_up = given_up.contains(&it.number);
            (it, is_given_up)
        };
        Ok(payments.into_iter().map(with_its_end).collect())
    }

    async fn through_queue(&mut self, payments: &[Payment], tries: u32) -> Result<Vec<i64>> {
        let config = QueueConfig::builder()
            .clock_start(SystemTime::now())
            .queue_name(self.service.name)
            .max_receive_count(Some(tries));
        let seed = self.world.faults.below(usize::MAX) as u64;
        let mut queue = Simulator::new(config.build()?, seed);
        for payment in payments {
            let mut message = Outgoing::new(serde_json::to_string(payment)?);
            if self.service.is_fifo() {
                message = message
                    .group(payment.account.to_string())
                    .deduplication_id(format!("payment-{}", payment.number));
            }
            queue.send(message)?;
        }
        let mut alone = 0;
        while queue.in_queue().len() > 0 {
            let batch = queue.receive(10)?;
            let is_bad = |body| serde_json::from_str(body).is_ok_and(|it| is_bad(&it));
            let is_alone = batch.iter().all(|it| is_bad(text(&it.record["body"])));
            alone += u32::from(is_alone);
            let mut failures = None;
            if !batch.is_empty() && (!is_alone || alone <= self.alone) {
                let event = event(batch.iter().map(|it| it.record.clone()));
                failures = failures_of(&self.invoke(event, Duration::ZERO).await);
            }
            let failures =
                failures.filter(|it| it.is_empty() || self.world.plant != Some(Plant::GoodLetters));
            for message in &batch {
                let id = &message.delivery.message_id;
                if failures.as_ref().is_some_and(|it| !it.contains(id)) {
                    queue.delete(&message.receipt_handle)?;
                } else {
                    queue.change_visibility(&message.receipt_handle, Duration::ZERO)?;
                }
            }
        }
        let letters = queue.dead_letters().iter();
        letters
            .map(|it| Ok(self.service.key(it.body())?.1))
            .collect()
    }

    async fn through_mapping(
        &mut self,
        source: Source,
        payments: &[Payment],
        tries: u32,
    ) -> Result<Vec<i64>> {
        let mut mapping = Mapping::new(source);
        mapping.bisects = matches!(source, Source::Kinesis | Source::DynamoDb);
        mapping.retries = Some(mapping.retries.unwrap_or(u32::MAX).min(tries - 1));
        let mut items = Vec::new();
        for payment in payments {
            let mut item = Item::new(payment.number as u64, &*serde_json::to_string(payment)?);
            // Otherwise DynamoDB's first id would have only zeros, which the inbox refuses.
            item.partition = 1;
            items.push(item.key(payment.account.to_string()));
        }
        let given_up = mapping.deliver(&items, self).await.given_up;
        self.run_stored(tries).await?;
        let sql = "SELECT (body_of(record)::jsonb ->> 'number')::bigint FROM was_parked WHERE consumer = $1";
        let parked = sqlx::query_scalar(sql).bind(self.service.name);
        let mut numbers: Vec<i64> = parked.fetch_all(&self.world.database).await?;
        for number in given_up.iter().map(|it| it.offset as i64) {
            if is_bad(&self.sent[number as usize]) && !numbers.contains(&number) {
                let text = format!("{} did not park {number}", self.service.name);
                self.findings.add(Rule::NotParked, text);
            }
            numbers.push(number);
        }
        Ok(numbers)
    }

    /// Invokes the function without a batch, until each stored record has committed or is parked.
    async fn run_stored(&mut self, tries: u32) -> Result<()> {
        let sql = "SELECT EXISTS (SELECT FROM lambda_inbox.inbox_parked WHERE consumer = $1 AND status = 'stored')";
        for _ in 0..tries {
            let query = sqlx::query_scalar::<_, bool>(sql).bind(self.service.name);
            if !query.fetch_one(&self.world.database).await? {
                return Ok(());
            }
            let invocation = self
                .invoke_and_wait(&json!({"lambdaInbox": "parked"}))
                .await?;
            // A stored record that fails does not fail the invocation.
            if failures_of(&invocation).is_some() {
                self.age_failures().await?;
            }
        }
        let text = format!("records of {} stay stored", self.service.name);
        self.findings.add(Rule::Stuck, text);
        Ok(())
    }

    async fn invoke_and_wait(&mut self, event: &Value) -> Result<Invocation> {
        if let Some((_, invocations)) = self.waves.last_mut() {
            *invocations += 1;
        }
        if let Some(journal) = &mut self.journal {
            journal.write_all(INVOKED.as_bytes())?;
        }
        self.function.warm_up().await?;
        let deadline = Instant::now() + self.function.timeout;
        let invocation = self.function.invoke(self.world, event).await;
        if failures_of(&invocation).is_none_or(|it| !it.is_empty()) {
            // A real source waits longer than a claim lasts. Otherwise a message would use up its tries while it is busy.
            sleep_until(deadline + Duration::from_millis(100)).await;
            self.age_failures().await?;
        }
        Ok(invocation)
    }

    /// Lets the time of a delivery pass for the records that fail.
    async fn age_failures(&self) -> sqlx::Result<()> {
        let seconds = match self.world.plant {
            Some(Plant::GoodLetters) => PARK_AFTER_S,
            _ => DELIVERY_S,
        };
        let query = sqlx::query(AGE)
            .bind(self.service.name)
            .bind(i64::from(self.alone))
            .bind(PARK_AFTER_S)
            .bind(seconds);
        query.execute(&self.world.database).await.map(drop)
    }
}

impl Consumer for Trial<'_> {
    async fn invoke(&mut self, event: Value, _: Duration) -> Invocation {
        let has_hung = self
            .waves
            .iter()
            .rev()
            .skip(1)
            .any(|it| it.0 == Wave::Hangs);
        if has_hung && self.world.plant == Some(Plant::Broken) {
            return Invocation::FunctionError("planted".into());
        }
        self.invoke_and_wait(&event).await.unwrap_or_else(|error| {
            self.findings.add(Rule::Stuck, format!("{error:#}"));
            Invocation::Crashed
        })
    }
}

/// The ids that the response names. `None` if the whole batch has failed.
fn failures_of(invocation: &Invocation) -> Option<Vec<String>> {
    let Invocation::Response(bytes) = invocation else {
        return None;
    };
    let response: Value = serde_json::from_slice(bytes).ok()?;
    let failures = response["batchItemFailures"]
        .as_array()
        .into_iter()
        .flatten();
    Some(
        failures
            .map(|it| text(&it["itemIdentifier"]).into())
            .collect(),
    )
}
