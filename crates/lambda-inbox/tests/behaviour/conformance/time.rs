//! Runs the cases of `tests/conformance/time`. Those of order and holding go through a whole consumer.

// The crate keeps the rule private, so we compile its file once more.
#[path = "../../../src/batch/turns.rs"]
#[allow(dead_code, reason = "a consumer calls the rest")]
mod turns;

use self::turns::{Budget, Contention, HandlerStats, Snapshot};
use super::{FOLDER, load};
use crate::support::handler_kinds::KINDS;
use crate::support::{MINUTE, World, invoke, invoke_until};
use lambda_inbox::{MismatchPolicy, Outcome, Report};
use lambda_inbox_testkit::event::{Record, event};
use serde::Deserialize;
use serde::de::DeserializeOwned;
use std::path::Path;
use std::sync::mpsc;
use std::time::Duration;

fn cases<T: DeserializeOwned>(file: &str) -> Vec<T> {
    load(&Path::new(FOLDER).join("time").join(file))
}

#[test]
fn each_file_has_its_test() {
    let files = std::fs::read_dir(Path::new(FOLDER).join("time")).unwrap();
    let mut names: Vec<_> = files.map(|it| it.unwrap().file_name()).collect();
    names.sort();
    assert_eq!(
        names,
        [
            "calls.json",
            "hold.json",
            "order.json",
            "patience.json",
            "turns.json"
        ]
    );
}

#[test]
fn calls_start_as_the_cases_say() {
    #[derive(Deserialize)]
    #[serde(deny_unknown_fields)]
    struct Case {
        name: String,
        given: Given,
        starts: bool,
    }
    #[derive(Deserialize)]
    #[serde(deny_unknown_fields)]
    struct Given {
        time: u64,
        elapsed: u64,
        handler_started: u64,
        longest_call: Option<u64>,
    }
    let time = Duration::from_millis;
    for Case {
        name,
        given,
        starts,
    } in cases("calls.json")
    {
        let may_start = turns::may_start_call(
            time(given.time),
            time((given.time - 1000).saturating_sub(given.elapsed)),
            time(given.handler_started),
            given.longest_call.map(time),
        );
        assert_eq!(may_start, starts, "{name}");
    }
}

#[test]
fn turns_are_as_the_cases_say() {
    #[derive(Deserialize)]
    #[serde(deny_unknown_fields)]
    struct Case {
        name: String,
        given: Given,
        turn: Option<u64>,
    }
    #[derive(Deserialize)]
    #[serde(deny_unknown_fields)]
    struct Given {
        time: u64,
        elapsed: u64,
        waiting: usize,
        workers: usize,
        longest_success: Option<u64>,
        has_any_started: bool,
        was_any_stopped: bool,
        receives: u32,
        is_patient: bool,
    }
    let (time, margin) = (Duration::from_millis, 1000);
    for Case { name, given, turn } in cases("turns.json") {
        let snapshot = Snapshot {
            budget: Budget {
                total: time(given.time),
                handler_time: time(given.time - margin),
                reserve: time(margin),
                no_start_period: Duration::ZERO,
            },
            time_left: time((given.time - margin).saturating_sub(given.elapsed)),
            stats: HandlerStats {
                longest_success: given.longest_success.map(time),
                has_any_started: given.has_any_started,
                was_any_stopped: given.was_any_stopped,
            },
            allows_long_turns: given.is_patient,
        };
        let contention = Contention {
            receive_count: given.receives,
            waiting: given.waiting,
            workers: given.workers,
        };
        let got = snapshot
            .may_start()
            .then(|| snapshot.turn_duration(contention));
        assert_eq!(got, turn.map(time), "{name}");
    }
}

#[test]
fn batches_are_patient_as_the_cases_say() {
    #[derive(Deserialize)]
    #[serde(deny_unknown_fields)]
    struct Case {
        name: String,
        given: Given,
        is_patient: bool,
        at_once: usize,
    }
    #[derive(Deserialize)]
    #[serde(deny_unknown_fields)]
    struct Given {
        engine: Engine,
        source: Source,
        concurrency: usize,
        receives: Vec<u32>,
    }
    #[derive(Deserialize, PartialEq)]
    #[serde(rename_all = "lowercase")]
    enum Engine {
        Postgres,
        Redis,
    }
    #[derive(Deserialize, PartialEq)]
    #[serde(rename_all = "lowercase")]
    enum Source {
        Sqs,
        Other,
    }
    for case in cases::<Case>("patience.json") {
        let rolls_back = case.given.engine == Engine::Postgres;
        let (is_sqs, receives) = (case.given.source == Source::Sqs, &case.given.receives);
        let got = (
            turns::allows_long_turns(rolls_back, is_sqs, receives),
            turns::worker_count(is_sqs, receives, case.given.concurrency),
        );
        let expected = (case.is_patient, case.at_once);
        assert_eq!(got, expected, "{}", case.name);
    }
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct Sent {
    id: Option<String>,
    receives: u32,
    group: Option<String>,
    found: Option<KeyStatus>,
}

#[derive(Clone, Copy, Deserialize, PartialEq)]
#[serde(rename_all = "lowercase")]
enum KeyStatus {
    Duplicate,
    Mismatch,
}

impl Sent {
    fn record(&self, id: &str, body: &str) -> Record {
        let record = Record::new(body)
            .message_id(id)
            .receive_count(self.receives);
        match &self.group {
            Some(group) => record
                .queue("orders.fifo")
                .group(group)
                .deduplication_id(id),
            None => record,
        }
    }
}

fn records(run: &str, messages: &[Sent]) -> Vec<Record> {
    let record = |(position, sent): (usize, &Sent)| {
        let id = sent.id.as_deref().unwrap_or_default();
        sent.record(&format!("{run}-{id}-{position}"), "1")
    };
    messages.iter().enumerate().map(record).collect()
}

#[tokio::test]
async fn messages_run_in_the_order_that_the_cases_say() {
    #[derive(Deserialize)]
    #[serde(deny_unknown_fields)]
    struct Case {
        name: String,
        messages: Vec<Sent>,
        order: Vec<usize>,
    }
    let world = World::new().await;
    let (sender, positions) = mpsc::channel();
    let inbox = world
        .inbox()
        .on_outcome(move |it| sender.send(it.position).unwrap());
    let service = KINDS[0].1(inbox);
    for (number, case) in cases::<Case>("order.json").iter().enumerate() {
        let batch = event(records(&number.to_string(), &case.messages));
        assert_eq!(invoke(&service, MINUTE, batch).await, Ok(vec![]));
        assert_eq!(
            Vec::from_iter(positions.try_iter()),
            case.order,
            "{}",
            case.name
        );
    }
}

#[tokio::test]
async fn each_kind_of_handler_holds_the_messages_that_the_cases_say() {
    #[derive(Deserialize)]
    #[serde(deny_unknown_fields)]
    struct Case {
        name: String,
        messages: Vec<Sent>,
        held: Vec<usize>,
    }
    let world = World::new().await;
    let mut services = Vec::from(KINDS.map(|(kind, serve)| (kind, serve(world.inbox()))));
    services.push((
        "per message, one flush",
        KINDS[0].1(world.inbox().one_flush(true)),
    ));
    services.push((
        "per message, skipping",
        KINDS[0].1(world.inbox().mismatch_policy(MismatchPolicy::Skip)),
    ));
    for (number, case) in cases::<Case>("hold.json").iter().enumerate() {
        let is_fifo = case.messages.iter().any(|it| it.group.is_some());
        let takes_it = |kind: &str| !is_fifo || kind.starts_with("per message");
        for (kind, service) in services.iter().filter(|it| takes_it(it.0)) {
            let batch = records(&format!("{kind}-{number}"), &case.messages);
            for (sent, record) in case.messages.iter().zip(&batch) {
                let Some(found) = sent.found else { continue };
                let body = if found == KeyStatus::Duplicate {
                    "1"
                } else {
                    "2"
                };
                let earlier = event([sent.record(record.id(), body)]);
                assert_eq!(invoke(service, MINUTE, earlier).await, Ok(vec![]));
            }
            world.reports();
            // Without a deadline, as in a program that polls.
            let back = invoke_until(service, 0, event(batch)).await.unwrap();
            let (name, reports) = (format!("{kind}: {}", case.name), world.reports());
            let held = reports
                .iter()
                .filter(|it| is_held(it))
                .map(|it| it.position);
            assert_eq!(Vec::from_iter(held), case.held, "{name}");
            if !is_fifo {
                let mismatches = reports.iter().filter(|it| it.outcome == Outcome::Mismatch);
                let reported = if kind.ends_with("skipping") {
                    0
                } else {
                    mismatches.count()
                };
                assert_eq!(back.len(), case.held.len() + reported, "{name}");
            }
            assert!(case.held.is_empty() || back.len() < reports.len(), "{name}");
        }
    }
    assert_eq!(world.effects().await, world.keys().await);
}

fn is_held(report: &Report) -> bool {
    let reason = report.reason.as_deref().unwrap_or_default();
    report.outcome == Outcome::NotStarted && reason.contains("acknowledged first")
}
