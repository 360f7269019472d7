//! A card provider without idempotency keys, which keeps its own books.
//!
//! Each connection carries one line in each direction. `make NAME NUMBER SINCE` gets the call's answer
//! or `refused`, and `find NAME NUMBER` gets the same answer or `none`. A lost answer is an empty one.
//! `plan NUMBER` gets the JSON of [`paths::plan`].

use super::paths;
use crate::faults::{Fault, Plant};
use crate::lock::lock;
use crate::world::{World, nap};
use anyhow::{Result, bail};
use serde_json::{Value, json};
use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, Mutex};
use std::time::{Duration, Instant, SystemTime, UNIX_EPOCH};
use tokio::io::{AsyncBufReadExt, AsyncWriteExt, BufReader};
use tokio::net::{TcpListener, TcpStream};
use tokio::task::JoinSet;
use tokio::time::sleep;

/// The calls of each payment. The answer to a charge is its ID as text, and the others are JSON.
pub(super) const CALLS: [&str; 3] = ["charge", "invoice", "receipt"];
const ANSWER_BYTES_MAX: usize = 50_000;
/// The consumers' delay before a check. It must exceed `REQUEST_AGE_MAX` plus `SEARCH_LAG`.
pub(super) const CHECK_AFTER: Duration = Duration::from_secs(4);
/// A client's timeout cannot stop a frozen process from sending late, so the provider refuses old
/// requests. Their age counts from `SINCE`, the time in milliseconds before `once` was called.
const REQUEST_AGE_MAX: Duration = Duration::from_secs(2);
const SEARCH_LAG: Duration = Duration::from_millis(1500);
/// Each request waits for up to this long before and after its action, so that kills interrupt calls.
const LATENCY_MAX: Duration = Duration::from_millis(15);
/// How long a call waits for a second delivery of its message.
const OVERLAP_WAIT: Duration = Duration::from_secs(1);

/// A payment's number and one of [`CALLS`].
pub(super) type Call = (i64, String);

#[derive(Clone)]
pub(super) struct Action {
    pub(super) answer: String,
    pub(super) made_at: SystemTime,
}

#[derive(Clone, Default)]
pub(super) struct Books {
    pub(super) actions: BTreeMap<Call, Vec<Action>>,
    pub(super) resolved_by_operator: BTreeSet<Call>,
    /// When an operator first accepted that a call was skipped.
    pub(super) accepted_at: BTreeMap<Call, SystemTime>,
    pub(super) successful_searches: u64,
    pub(super) empty_searches: u64,
}

/// Returns the value of an answer or a stored result, or null for invalid JSON. Values are compared
/// instead of text, because each language formats JSON differently.
pub(super) fn decode(name: &str, text: &str) -> Value {
    match name {
        "charge" => text.into(),
        _ => serde_json::from_str(text).unwrap_or_default(),
    }
}

pub(super) struct Provider {
    world: Arc<World>,
    books: Mutex<Books>,
}

impl Provider {
    pub(super) fn new(world: Arc<World>) -> Arc<Self> {
        let books = Mutex::default();
        Arc::new(Self { world, books })
    }

    pub(super) fn books(&self) -> Books {
        lock(&self.books).clone()
    }

    pub(super) async fn serve(self: Arc<Self>, listener: TcpListener) -> Result<()> {
        let mut requests = JoinSet::new();
        loop {
            let (stream, _) = listener.accept().await?;
            requests.spawn(self.clone().respond(stream));
            // A request fails if its client was killed.
            while requests.try_join_next().is_some() {}
        }
    }

    pub(super) fn find_for_operator(&self, call: &Call) -> Option<String> {
        lock(&self.books).resolved_by_operator.insert(call.clone());
        self.find(call)
    }

    pub(super) fn note_acceptance(&self, call: Call) {
        let mut books = lock(&self.books);
        books
            .accepted_at
            .entry(call)
            .or_insert_with(SystemTime::now);
    }

    /// Returns a call's answer, unless that is too new for the search.
    fn find(&self, call: &Call) -> Option<String> {
        let is_missed = self.world.plant == Some(Plant::Repeats) && call.1 == "receipt";
        let mut books = lock(&self.books);
        let action = books.actions.get(call).and_then(|all| all.first());
        let answer = action
            .filter(|action| !is_missed && action.made_at + SEARCH_LAG <= SystemTime::now())
            .map(|action| action.answer.clone());
        match answer {
            Some(_) => books.successful_searches += 1,
            None => books.empty_searches += 1,
        }
        answer
    }

    async fn respond(self: Arc<Self>, mut stream: TcpStream) -> Result<()> {
        let mut request = String::new();
        BufReader::new(&mut stream).read_line(&mut request).await?;
        let answer = match request.split_whitespace().collect::<Vec<_>>()[..] {
            ["make", paths::ALWAYS_REFUSED, ..] => "refused".into(),
            ["make", name, number, since] => {
                let since = UNIX_EPOCH + Duration::from_millis(since.parse()?);
                self.act_with_faults(&(number.parse()?, name.into()), since)
                    .await
            }
            ["plan", number] => paths::plan(&self.world.faults, number.parse()?).to_string(),
            ["find", ..] if self.world.faults.strikes(Fault::SearchFails, 10) => String::new(),
            ["find", name, number] => self
                .find(&(number.parse()?, name.into()))
                .unwrap_or("none".into()),
            _ => bail!("unknown request"),
        };
        Ok(stream.write_all(answer.as_bytes()).await?)
    }

    async fn act_with_faults(&self, call: &Call, since: SystemTime) -> String {
        let faults = &self.world.faults;
        if faults.strikes(Fault::CallRefused, 50) {
            return "refused".into();
        }
        if faults.strikes(Fault::CallLost, 120) {
            return String::new();
        }
        sleep(faults.up_to(LATENCY_MAX)).await;
        let Some(answer) = self.act(call, since) else {
            return "refused".into();
        };
        sleep(faults.up_to(LATENCY_MAX)).await;
        if faults.rolls(Fault::Overlap, 90) {
            faults.count(Fault::Overlap, self.overlap(call.0).await.into());
        }
        match faults.strikes(Fault::CallAnswerLost, 80) {
            true => String::new(),
            false => answer,
        }
    }

    fn act(&self, call: &Call, since: SystemTime) -> Option<String> {
        let answer = self.new_answer(call);
        // The clock is read under the lock, so that no search runs between the test and the action.
        let mut books = lock(&self.books);
        let made_at = SystemTime::now();
        if made_at > since + REQUEST_AGE_MAX {
            return None;
        }
        let actions = books.actions.entry(call.clone()).or_default();
        actions.push(Action {
            answer: answer.clone(),
            made_at,
        });
        Some(answer)
    }

    /// A quarter of the JSON answers can be long. The others are on either side of 512 bytes, above
    /// which a result is sent to Postgres differently.
    fn new_answer(&self, (number, name): &Call) -> String {
        let faults = &self.world.faults;
        let id = format!("{name}-{number}-{}", faults.below(1_000_000));
        if name == "charge" {
            return id;
        }
        let size = match faults.below(16) {
            0 => ANSWER_BYTES_MAX,
            1..=3 => faults.below(ANSWER_BYTES_MAX),
            _ => faults.below(1024),
        };
        let line = format!("{id}: 'thé' \"5 €\" \\ 😀\n");
        let mut answer = json!({"id": id, "details": [number, 0.5, true, null, {}], "text": ""});
        let room = size.saturating_sub(answer.to_string().len());
        let line_size = json!(line).to_string().len() - r#""""#.len();
        answer["text"] = line.repeat(room / line_size).into();
        answer.to_string()
    }

    /// Makes a message visible during its call, and returns whether a second function received it.
    async fn overlap(&self, number: i64) -> bool {
        let world = &self.world;
        world.queues().end_visibility_timeout(number);
        // Without its connection, the first handler no longer holds the key, so the second one runs.
        if world.faults.below(3) == 0 {
            world.proxy.cut();
        }
        let began = Instant::now();
        while began.elapsed() < OVERLAP_WAIT {
            nap().await;
            if world.queues().open_deliveries(number).len() > 1 {
                return true;
            }
        }
        false
    }
}
