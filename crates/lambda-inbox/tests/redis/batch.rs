//! Keys, order, deadlines and the response are those of the inbox on Postgres.

use crate::support::*;
use lambda_inbox::Outcome::*;
use lambda_inbox::envelope::Envelope;
use lambda_inbox::redis::Handler;
use lambda_inbox::{HandlerError, Message};
use lambda_inbox_testkit::event::event;
use lambda_inbox_testkit::redis::Redis;
use lambda_inbox_testkit::source::{Item, Source};
use serde_json::json;
use std::io::Write;
use std::net::TcpStream;
use std::sync::atomic::{AtomicUsize, Ordering::Relaxed};
use std::time::Duration;

#[tokio::test]
async fn only_what_has_succeeded_is_remembered_and_only_the_rest_is_reported() {
    let world = world!();
    let bodies = ["hello", "fail", "poison", "panic", "bye"];
    let batch = || event(bodies.map(|it| mail(it, it)));
    for success in [Processed, Duplicate] {
        let answer = deliver(&world.function(), batch()).await;
        assert_eq!(answer, failed(&["fail", "poison", "panic"]));
        assert_eq!(world.outcomes(), [success, Failed, Poison, Failed, success]);
        assert_eq!(world.ask(&["DBSIZE"]).await, "2");
    }
    assert_eq!(world.runs()[5..], ["fail", "poison", "panic"]);
}

#[tokio::test]
async fn a_batch_claims_in_one_round_trip_and_marks_in_one() {
    let world = world!();
    let function = world.function();
    deliver(&function, one("connects", "hello")).await.unwrap();
    // Marks are sent one by one. Without a delay, an answer could pass between two, and count as a round trip.
    world.proxy.set_delay(Duration::from_millis(40));
    let some_fail = event([mail("a0", "hello"), mail("x", "fail"), mail("y", "hello")]);
    let group = event(["g1", "g2", "g3"].map(|id| in_group("g", id, "hello")));
    for (name, batch, round_trips) in [
        ("new", many("a", 10), 2),
        ("duplicates", many("a", 10), 1),
        ("a duplicate, a failure and a success", some_fail, 2),
        ("a group marks each before the next", group.clone(), 6),
        ("a group of duplicates", group, 1),
        ("empty", many("a", 0), 0),
    ] {
        world.proxy.reset_round_trips();
        deliver(&function, batch).await.unwrap();
        assert_eq!(world.proxy.round_trips(), round_trips, "{name}");
    }
}

#[tokio::test]
async fn a_worker_starts_no_message_before_its_last_one_is_marked() {
    let world = world!();
    let function = world.serve(world.inbox().concurrency(3));
    let marks = world.proxy.hold_before(b"done:");
    let invocation = world.begin(&function, MINUTE, many("m", 10)).await;
    marks.held().await;
    tokio::time::sleep(Duration::from_millis(100)).await;
    assert_eq!(world.runs().len(), 3);
    marks.release();
    assert_eq!(invocation.await.unwrap(), failed(&[]));
    assert_eq!(world.runs().len(), 10);
}

#[tokio::test]
async fn a_batch_of_a_thousand_runs_each_message_once() {
    let world = world!();
    assert_eq!(
        deliver(&world.function(), many("m", 1_000)).await,
        failed(&[])
    );
    assert_eq!(world.runs().len(), 1_000);
    assert_eq!(world.ask(&["DBSIZE"]).await, "1000");
}

#[tokio::test]
async fn a_group_stops_behind_a_failure_and_holds_no_claim_afterwards() {
    let world = world!();
    let batch = event([
        in_group("a", "a1", "hello"),
        in_group("a", "a2", "fail"),
        in_group("b", "b1", "hello"),
        in_group("a", "a3", "hello"),
        in_group("b", "b2", "hello"),
    ]);
    assert_eq!(
        deliver(&world.function(), batch).await,
        failed(&["a2", "a3"])
    );
    assert_eq!(
        world.outcomes(),
        [Processed, Failed, Processed, NotStarted, Processed]
    );
    assert_eq!(world.runs(), ["a1", "b1", "a2", "b2"]);
    assert_eq!(world.ask(&["DBSIZE"]).await, "3");
}

#[tokio::test]
async fn a_group_waits_behind_a_message_that_another_delivery_runs() {
    let world = world!();
    let (first, second) = (in_group("g", "1", "wait"), in_group("g", "2", "hello"));
    let other = world
        .begin(&world.function(), MINUTE, event([first.clone()]))
        .await;
    assert_eq!(
        deliver(&world.function(), event([first, second])).await,
        failed(&["1", "2"])
    );
    assert_eq!(world.outcomes(), [Busy, NotStarted]);
    assert_eq!(world.state("2").await, "");
    other.abort();
}

#[tokio::test]
async fn a_plain_function_gets_a_typed_body_without_its_envelope() {
    #[derive(serde::Deserialize)]
    struct Mail {
        to: String,
    }
    async fn send(mail: &Message<Mail>) -> Result<(), HandlerError> {
        Ok(mail.body.to.find('@').map(drop).ok_or("no address")?)
    }
    let world = world!();
    let inbox = world.inbox().unwrap([Envelope::Sns]).build().unwrap();
    let sns = |text: &str| {
        let topic = "arn:aws:sns:eu-west-1:111122223333:mail";
        json!({"Type": "Notification", "MessageId": "n", "TopicArn": topic, "Message": text})
            .to_string()
    };
    let batch = event([
        mail("1", &sns(r#"{"to":"a@example.com"}"#)),
        mail("2", &sns("{}")),
    ]);
    assert_eq!(deliver(&inbox.handler(send), batch).await, failed(&["2"]));
    assert_eq!(world.outcomes(), [Processed, Poison]);
    assert_eq!(world.state("2").await, "");
}

#[tokio::test]
async fn a_message_that_hangs_is_stopped_and_the_others_are_done() {
    for concurrency in [1, 100] {
        let world = world!();
        let function = world.serve(world.direct_inbox().concurrency(concurrency));
        // Until a handler has succeeded, nobody knows how long messages take, and none is stopped for another.
        let batch = event([mail("0", "hello"), mail("1", "wait"), mail("2", "hello")]);
        let invocation = invoke(&function, Some(Duration::from_secs(6)), batch);
        let answer = world.with_a_paced_clock(invocation).await;
        assert_eq!(answer, failed(&["1"]));
        assert_eq!(world.outcomes(), [Processed, Failed, Processed]);
    }
}

#[tokio::test]
async fn a_slow_message_delays_neither_the_mark_nor_the_release_of_its_neighbours() {
    let world = world!();
    let batch = event([mail("1", "wait"), mail("2", "hello"), mail("3", "fail")]);
    let invocation = world.begin(&world.function(), MINUTE * 10, batch).await;
    until(async || world.state("2").await == "done" && world.state("3").await.is_empty()).await;
    assert_eq!(world.state("1").await, "claim");
    world.open_gate();
    assert_eq!(invocation.await.unwrap(), failed(&["3"]));
}

#[tokio::test]
async fn handlers_that_block_the_thread_are_marked_while_their_batch_goes_on() {
    struct Blocking(Redis, AtomicUsize);
    impl Handler<String> for Blocking {
        type Error = HandlerError;

        async fn handle(&self, _: &Message<String>) -> Result<(), HandlerError> {
            std::thread::sleep(Duration::from_millis(300));
            let mut server = TcpStream::connect(("127.0.0.1", self.0.port()))?;
            write!(server, "GET {}\r\nQUIT\r\n", key("m0"))?;
            let is_marked = std::io::read_to_string(server)?.contains("done:");
            match self.1.fetch_add(1, Relaxed) < 9 || is_marked {
                true => Ok(()),
                false => Err("the last one runs, and the first is not marked".into()),
            }
        }
    }
    let world = world!();
    let inbox = world.inbox().build().unwrap();
    let function = inbox.text_handler(Blocking(world.redis, AtomicUsize::new(0)));
    assert_eq!(deliver(&function, many("m", 10)).await, failed(&[]));
}

#[tokio::test]
async fn other_sources_are_refused_with_the_reason() {
    let world = world!();
    for source in Source::ALL {
        let event = source.event(&[Item::new(1, "{}")]);
        let error = deliver(&world.function(), event).await.unwrap_err();
        assert!(error.contains("reads SQS only"), "{error}");
    }
    assert!(world.runs().is_empty());
}
