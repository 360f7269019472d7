//! Delivers the messages of a case until the queue is empty.

use crate::case::{Case, Sent};
use crate::finding::{Finding, Rule};
use crate::judge::{Ended, judge};
use crate::mapped;
use crate::program::{Program, Step};
use crate::published::judge_outbox;
use crate::service::{FUNCTION_TIMEOUT, Verdicts, body, of_numbers, service};
use crate::world::World;
use lambda_inbox::Inbox;
use lambda_inbox_testkit::consumer::{Consumer, InProcess, Invocation};
use lambda_inbox_testkit::event::{Record, event};
use lambda_inbox_testkit::queue::{Outgoing, QueueConfig, Simulator};
use std::collections::{HashMap, HashSet};
use std::sync::Arc;
use std::time::Duration;

/// Virtual time.
const VISIBILITY_TIMEOUT: Duration = Duration::from_secs(30);

/// Far more than any case needs.
const POLLS_MAX: usize = 500;

/// How many good messages follow a case.
const GOOD_MESSAGES: usize = 4;

/// `patience` multiplies all real times.
pub(crate) async fn run(case: &Case, patience: u32) -> Result<(), Finding> {
    let mut world = World::new().await;
    let result = match case.source {
        None => deliver(case, patience, &mut world).await,
        Some(source) => mapped::deliver(case, source, patience, &mut world).await,
    };
    world.database.drop_now().await.unwrap();
    result
}

async fn deliver(case: &Case, patience: u32, world: &mut World) -> Result<(), Finding> {
    let verdicts = Verdicts::default();
    let inbox = Inbox::builder("hostile", world.database.options());
    let longer = with_good_messages(case);
    let mut consumer = InProcess::new(service(&longer, patience, inbox, Arc::clone(&verdicts)));
    let (mut queue, ids) = queue(case, patience);
    let (mut deleted, mut first_effects) = (HashSet::new(), None);
    for _ in 0..POLLS_MAX {
        if queue.in_queue().len() == 0 {
            let ended = Ended {
                effects: world.effects().await,
                keys: world.keys().await.iter().map(|id| ids[id]).collect(),
                dead: queue.dead_letters().iter().map(|m| ids[m.id()]).collect(),
                deleted: deleted.clone(),
                overtaken: HashSet::new(),
                verdicts: of_numbers(&verdicts, &ids),
            };
            judge(case, &ended)?;
            // A copy of a deleted message may have no receives left.
            let forgets = case.forgets && !case.duplicates && first_effects.is_none();
            // The last one, so that the order of the effects stays.
            let last = ids
                .iter()
                .find(|(_, number)| ended.effects.last() == Some(number));
            judge_outbox(case, world, first_effects.get_or_insert(ended.effects)).await?;
            let Some((id, number)) = last.filter(|(id, _)| forgets && queue.deliver_again(id))
            else {
                return works_afterwards(&longer, patience, &mut consumer).await;
            };
            world.forget(*number, id).await;
            deleted.remove(number);
        }
        world.add_column().await;
        match queue.poll_once(&mut consumer).await {
            Some(report) => deleted.extend(report.deleted.iter().map(|id| ids[id])),
            None => queue.advance(VISIBILITY_TIMEOUT),
        }
        world.assert_quiet(patience).await?;
    }
    let text = format!("the queue is not empty after {POLLS_MAX} polls");
    Err(Finding::new(Rule::Endless, text))
}

/// The case with the messages that [`works_afterwards`] sends.
fn with_good_messages(case: &Case) -> Case {
    let program = Program {
        steps: vec![Step::Effect],
        receives: 0,
    };
    let mut case = case.clone();
    case.messages
        .extend(vec![Sent { group: 0, program }; GOOD_MESSAGES]);
    case
}

/// A function that has met bad messages must book a batch of good ones in one delivery.
async fn works_afterwards(
    case: &Case,
    patience: u32,
    consumer: &mut impl Consumer,
) -> Result<(), Finding> {
    let good = (0..case.messages.len()).rev().take(GOOD_MESSAGES);
    let records =
        good.map(|number| Record::new(body(case, number)).message_id(format!("good-{number}")));
    let invocation = consumer
        .invoke(event(records), FUNCTION_TIMEOUT * patience)
        .await;
    if invocation == Invocation::success() {
        return Ok(());
    }
    let text = match invocation {
        Invocation::Response(response) => String::from_utf8_lossy(&response).into_owned(),
        other @ (Invocation::FunctionError(_) | Invocation::TimedOut | Invocation::Crashed) => {
            format!("{other:?}")
        }
    };
    Err(Finding::new(
        Rule::Unwell,
        format!("a good batch after the case ended with {text}"),
    ))
}

/// The queue, and the number of each message by its MessageId.
fn queue(case: &Case, patience: u32) -> (Simulator, HashMap<String, usize>) {
    let config = QueueConfig::builder()
        .fifo(case.is_fifo())
        .max_receive_count(5)
        .batch_size(case.batch_size)
        .duplicate_rate(if case.duplicates { 0.2 } else { 0.0 })
        .function_timeout(FUNCTION_TIMEOUT * patience)
        .visibility_timeout(VISIBILITY_TIMEOUT)
        .build()
        .unwrap();
    let mut queue = Simulator::new(config, case.queue_seed);
    let mut ids = HashMap::new();
    for (number, sent) in case.messages.iter().enumerate() {
        let message = Outgoing::new(body(case, number)).group(format!("{}", sent.group));
        ids.insert(queue.send(message).unwrap(), number);
    }
    (queue, ids)
}
