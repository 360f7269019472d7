//! Delivers the messages of a case until the queue is empty.

use super::case::Case;
use super::handler::{Event, Journal, Performer};
use super::judge::{Delivered, judge, judge_batch, judge_keys};
use crate::finding::{Finding, Rule};
use lambda_inbox::InboxService;
use lambda_inbox::key::JsonPointer;
use lambda_inbox::redis::RedisInbox;
use lambda_inbox_testkit::consumer::{Consumer, InProcess, Invocation};
use lambda_inbox_testkit::event::event;
use lambda_inbox_testkit::queue::{Outgoing, QueueConfig, Received, Simulator};
use lambda_inbox_testkit::redis::Redis;
use serde_json::{Value, json};
use std::collections::HashMap;
use std::time::Duration;
use tokio::time::sleep;

/// Real time, so that a handler that hangs costs little of it.
const FUNCTION_TIMEOUT: Duration = Duration::from_millis(900);
const SETTLE_MARGIN: Duration = Duration::from_millis(150);
const RESERVE: Duration = Duration::from_millis(250);

/// Far more than any case needs.
const POLLS_MAX: usize = 500;

/// The values of all keys, by the keys' ids.
const VALUES: &str = "
    local all = {}
    for _, key in ipairs(redis.call('KEYS', '*')) do all[key:match('[^|]*$')] = redis.call('GET', key) end
    return cjson.encode(all)";

/// `patience` multiplies the function's times.
pub(super) async fn run(
    redis: &Redis,
    case: &Case,
    seed: u64,
    patience: u32,
) -> Result<(), Finding> {
    redis.ask(&["FLUSHALL"]).await.unwrap();
    let journal = Journal::default();
    let function = || InProcess::new(service(redis, case, patience, &journal));
    let (mut first, mut second, time) = (function(), function(), FUNCTION_TIMEOUT * patience);
    let (mut queue, numbers) = queue(case, seed);
    let mut dead = 0;
    for _ in 0..POLLS_MAX {
        let batch = queue.receive(case.batch_size).unwrap();
        for letter in &queue.dead_letters()[dead..] {
            journal.note(numbers[letter.id()], Event::DeadLetter);
            dead += 1;
        }
        if batch.is_empty() {
            if queue.in_queue().len() == 0 {
                return judge(case, &journal.read());
            }
            queue.advance(Duration::from_secs(30));
            continue;
        }
        let before = journal.read().len();
        let twin = async {
            sleep(Duration::from_millis(case.twin?)).await;
            Some(invoke(&mut second, &batch, time).await)
        };
        let (done, twin) = tokio::join!(invoke(&mut first, &batch, time), twin);
        let done = [done?, twin.transpose()?.unwrap_or_default()].concat();
        let mut records = Vec::new();
        for it in &batch {
            let id = &it.delivery.message_id;
            records.push(Delivered {
                number: numbers[id],
                receives: it.delivery.receive_count,
                is_done: done.contains(id),
            });
            if done.contains(id) {
                journal.note(numbers[id], Event::Done);
                queue.delete(&it.receipt_handle).unwrap();
            }
        }
        let values = redis.ask(&["EVAL", VALUES, "0"]).await.unwrap().unwrap();
        let events = journal.read();
        judge(case, &events)?;
        judge_keys(&serde_json::from_str(&values).unwrap(), &events)?;
        judge_batch(case, &records, events.split_at(before))?;
    }
    let text = format!("the queue is not empty after {POLLS_MAX} polls");
    Err(Finding::new(Rule::Endless, text))
}

/// Returns the MessageIds that the function reports as done.
async fn invoke(
    function: &mut impl Consumer,
    batch: &[Received],
    time: Duration,
) -> Result<Vec<String>, Finding> {
    let event = event(batch.iter().map(|it| it.record.clone()));
    let invocation = function.invoke(event, time).await;
    let Invocation::Response(bytes) = &invocation else {
        let text = format!("the whole batch has failed: {invocation:?}");
        return Err(Finding::new(Rule::Harmed, text));
    };
    let response: Value = serde_json::from_slice(bytes).unwrap();
    let failures = response["batchItemFailures"].as_array().unwrap();
    let ids = batch.iter().map(|it| it.delivery.message_id.clone());
    let is_done = |id: &String| !failures.iter().any(|it| it["itemIdentifier"] == *id);
    Ok(ids.filter(is_done).collect())
}

/// The queue, and the number of each message by its MessageId.
fn queue(case: &Case, seed: u64) -> (Simulator, HashMap<String, usize>) {
    let config = QueueConfig::builder()
        .fifo(case.fifo)
        .duplicate_rate(if case.duplicates { 0.2 } else { 0.0 });
    let mut queue = Simulator::new(config.build().unwrap(), seed);
    // Other messages come between the copies.
    let copies =
        |number: usize| (0..=case.messages[number].copies).map(move |it| (number + it, number));
    let mut order: Vec<_> = (0..case.messages.len()).flat_map(copies).collect();
    order.sort_unstable();
    let send = |(place, number): (usize, usize)| {
        let mut message = Outgoing::new(json!({ "number": number }).to_string());
        if case.fifo {
            let group = case.messages[number].group.to_string();
            message = message
                .group(group)
                .deduplication_id(format!("{place}-{number}"));
        }
        (queue.send(message).unwrap(), number)
    };
    let numbers = order.into_iter().map(send).collect();
    (queue, numbers)
}

fn service(redis: &Redis, case: &Case, patience: u32, journal: &Journal) -> InboxService {
    let for_hook = journal.clone();
    let inbox = RedisInbox::builder("hostile", redis.url())
        .key(JsonPointer::new("/number"))
        .concurrency(case.concurrency)
        .settle_margin(SETTLE_MARGIN * patience)
        .reserve(RESERVE * patience)
        .on_outcome(move |report| {
            if report.outcome.is_committed() {
                let number = report.key.as_ref().unwrap().id().parse().unwrap();
                for_hook.note(number, Event::Done);
            }
        });
    let performer = Performer(case.clone(), journal.clone());
    inbox.build().unwrap().handler(performer)
}
