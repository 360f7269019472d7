//! Lambda's poller, on a queue that delivers some messages again later, and some twice at once.

use super::function::{Function, key, number};
use super::state::Run;
use crate::faults::Plant;
use crate::lock::lock;
use crate::world::nap;
use anyhow::Result;
use serde_json::Value;
use std::sync::Arc;
use std::time::Duration;

/// How long a message that was not deleted stays hidden at most.
const PAUSE_MAX: Duration = Duration::from_millis(800);

pub(super) async fn run(run: Arc<Run>, queue: usize) -> Result<()> {
    let (run, queue) = (&*run, &run.queues[queue]);
    let other = match run.plant {
        Some(Plant::Overlap) => "other",
        _ => "torture",
    };
    let mut first = Function::start(run, "torture").await?;
    let mut second = Function::start(run, other).await?;
    let mut deleted = Vec::new();
    loop {
        let batch = lock(queue).receive(10)?;
        if batch.is_empty() {
            nap().await;
            continue;
        }
        let records: Vec<_> = batch.iter().map(|it| planted(run, &it.record)).collect();
        // The second function gets the end of a standard batch, or all of a FIFO batch.
        let is_fifo = records[0]["attributes"]["MessageGroupId"].is_string();
        let twins = match run.one_in(4) {
            true if is_fifo => &records[..],
            true => &records[run.dice.below(records.len())..],
            false => &[],
        };
        run.count("deliveries", records.len() + twins.len());
        run.count("twins", twins.len());
        let done = tokio::try_join!(first.invoke(run, &records), second.invoke(run, twins))?;
        for message in &batch {
            let number = number(&message.record)?;
            let is_done = done.0.contains(&number) || done.1.contains(&number);
            if is_done && run.plant == Some(Plant::Doubling) {
                run.redis.ask(&["DEL", &key(number)]).await?;
            }
            let is_delete_lost = is_done && run.one_in(20);
            run.count("copies", is_delete_lost.into());
            let (mut queue, receipt) = (lock(queue), &message.receipt_handle);
            // The receipt may have expired. The message then comes back by itself.
            if (is_done && !is_delete_lost) || run.plant == Some(Plant::Loss) {
                _ = queue.delete(receipt);
                deleted.push(message.delivery.message_id.clone());
            } else {
                _ = queue.change_visibility(receipt, run.dice.up_to(PAUSE_MAX));
            }
        }
        if !deleted.is_empty() && run.one_in(3) {
            let id = &deleted[run.dice.below(deleted.len())];
            let is_copied = lock(queue).deliver_again(id);
            run.count("copies", is_copied.into());
        }
    }
}

fn planted(run: &Run, record: &Value) -> Value {
    let (id, mut record) = (record["messageId"].clone(), record.clone());
    let group = record.pointer_mut("/attributes/MessageGroupId");
    if let Some(group) = group.filter(|_| run.plant == Some(Plant::Disorder)) {
        *group = id;
    }
    record
}
