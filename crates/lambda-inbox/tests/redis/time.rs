//! What happens if the time of an invocation runs out. A stop takes nothing back, so each run is an effect.

use crate::support::*;
use lambda_inbox::InboxService;
use lambda_inbox::Outcome::*;
use lambda_inbox::redis::RedisInboxBuilder;
use lambda_inbox_testkit::event::{Record, event};
use std::time::Duration;
use tokio::runtime::Builder;
use tokio::sync::oneshot;
use tokio::time::timeout;

const RECEIVES_MAX: u32 = 5;
const MARGIN: Duration = Duration::from_millis(300);

/// Which clock an invocation runs on.
#[derive(Clone, Copy)]
enum Time {
    Paced,
    /// For handlers that block the thread, whose claims only the server's own clock ends.
    Real,
}

fn short_function(world: &World, inbox: RedisInboxBuilder, concurrency: usize) -> InboxService {
    let inbox = inbox.concurrency(concurrency);
    world.serve(inbox.settle_margin(MARGIN).reserve(MARGIN))
}

/// Runs an invocation on a thread of its own. `None` if it has not answered when Lambda would have killed it.
async fn invoke_apart(
    function: InboxService,
    time: Duration,
    batch: Vec<Record>,
) -> Option<Answer> {
    let (send, answer) = oneshot::channel();
    std::thread::spawn(move || {
        let runtime = Builder::new_current_thread().enable_all().build().unwrap();
        _ = send.send(runtime.block_on(invoke(&function, Some(time), event(batch))));
    });
    Some(timeout(time + MARGIN, answer).await.ok()?.unwrap())
}

/// Delivers what comes back in one batch, as a quiet queue does. Each message but `bad` must run once, and be acknowledged.
async fn drain(clock: Time, concurrency: usize, milliseconds: u64, mut queue: Vec<Record>) {
    let world = world!();
    let good = |queue: &[Record]| -> Vec<String> {
        let ids = queue.iter().map(|it| it.id().to_owned());
        ids.filter(|id| id != "bad").collect()
    };
    let (mut sent, time) = (good(&queue), Duration::from_millis(milliseconds));
    for receives in 1..=RECEIVES_MAX {
        let batch = queue.iter().map(|it| it.clone().receive_count(receives));
        let function = short_function(&world, world.direct_inbox(), concurrency);
        let answer = match clock {
            Time::Paced => {
                let invocation = invoke(&function, Some(time), event(batch));
                let in_time = async { timeout(time, invocation).await.ok() };
                world.with_a_paced_clock(in_time).await
            }
            Time::Real => invoke_apart(function, time, batch.collect()).await,
        };
        if let Some(Ok(back)) = answer {
            queue.retain(|it| back.iter().any(|id| id == it.id()));
        }
        if good(&queue).is_empty() {
            break;
        }
    }
    assert_eq!(good(&queue), [""; 0], "dead letters, {concurrency} at once");
    let mut runs = world.runs();
    runs.retain(|id| id != "bad");
    runs.sort();
    sent.sort();
    assert_eq!(runs, sent, "{concurrency} at once");
}

fn mails(count: usize, body: &str) -> Vec<Record> {
    (0..count).map(|it| mail(&it.to_string(), body)).collect()
}

fn among_nine(position: usize, body: &str) -> Vec<Record> {
    let mut queue = mails(9, "hello");
    queue.insert(position, mail("bad", body));
    queue
}

#[tokio::test]
async fn a_batch_that_does_not_fit_repeats_no_effect() {
    drain(Time::Paced, 1, 2_300, mails(5, "600 ms")).await;
    drain(Time::Paced, 100, 2_300, mails(210, "800 ms")).await;
}

#[tokio::test]
async fn messages_that_each_need_most_of_the_time_run_once() {
    let group = ["1", "2", "3"].map(|id| in_group("g", id, "1200 ms"));
    drain(Time::Paced, 1, 2_000, mails(3, "1200 ms")).await;
    drain(Time::Paced, 100, 2_000, group.into()).await;
}

#[tokio::test]
async fn a_handler_that_hangs_leaves_no_good_dead_letter() {
    drain(Time::Paced, 1, 2_000, among_nine(0, "wait")).await;
    drain(Time::Paced, 1, 2_000, among_nine(4, "wait")).await;
    drain(Time::Paced, 100, 2_000, among_nine(4, "wait")).await;
}

#[tokio::test]
async fn a_handler_that_blocks_the_thread_leaves_no_good_dead_letter() {
    tokio::join!(
        drain(Time::Real, 1, 1_500, among_nine(0, "block")),
        drain(Time::Real, 1, 1_500, among_nine(4, "block")),
        drain(Time::Real, 100, 1_500, among_nine(4, "block")),
    );
}

#[tokio::test]
async fn only_a_finished_message_that_has_come_back_twice_holds_others() {
    let world = world!();
    let function = world.function();
    deliver(&function, one("done", "hello")).await.unwrap();
    world.reports();
    for (receives, body, outcomes) in [
        (1, "hello", [Duplicate, Processed, Processed, Processed]),
        (2, "hello", [Duplicate, Processed, Processed, Processed]),
        (4, "another", [Mismatch, Processed, Processed, Processed]),
        (3, "hello", [Duplicate, Processed, NotStarted, NotStarted]),
    ] {
        let open = [1, 2, 4].map(|it| mail(&format!("{receives}.{it}"), "hello").receive_count(it));
        let batch = [mail("done", body).receive_count(receives)];
        let batch = event(batch.into_iter().chain(open));
        deliver(&function, batch).await.unwrap();
        assert_eq!(world.outcomes(), outcomes, "receive {receives}");
    }
    assert_eq!(world.state("3.2").await, "");
}

#[tokio::test]
async fn a_duplicate_needs_no_place_and_a_message_that_waits_holds_no_claim() {
    let world = world!();
    let function = short_function(&world, world.direct_inbox(), 1);
    let check = async {
        deliver(&function, one("done", "hello")).await.unwrap();
        let batch = event([mail("1", "wait"), mail("2", "hello"), mail("done", "hello")]);
        let invocation = world.begin(&function, Duration::from_secs(2), batch).await;
        assert_eq!(world.state("2").await, "");
        assert_eq!(invocation.await.unwrap(), failed(&["1", "2"]));
    };
    world.with_a_paced_clock(check).await;
    assert_eq!(world.ask(&["DBSIZE"]).await, "1");
}

#[tokio::test]
async fn a_slow_server_is_not_taken_for_a_silent_one() {
    let world = world!();
    let function = short_function(&world, world.inbox(), 1);
    deliver(&function, one("connects", "hello")).await.unwrap();
    world.proxy.set_delay(Duration::from_millis(150));
    // If each message gave its place to the next, all would be claimed before the second one runs.
    let invocation = world.begin(&function, MINUTE, many("m", 5)).await;
    until(async || world.runs().len() > 2).await;
    assert_eq!(world.state("m4").await, "");
    invocation.abort();
}
