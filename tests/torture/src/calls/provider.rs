//! A card provider without idempotency keys, which keeps its own books.
//!
//! Each connection carries one line in each direction. `charge NUMBER SINCE` gets the new charge's
//! ID or `refused`, and `find NUMBER` gets a charge's ID or `none`. A lost answer is an empty one.

use crate::faults::Fault;
use crate::lock::lock;
use crate::world::{World, nap};
use anyhow::{Result, bail};
use std::collections::BTreeMap;
use std::sync::{Arc, Mutex};
use std::time::{Duration, Instant, SystemTime, UNIX_EPOCH};
use tokio::io::{AsyncBufReadExt, AsyncWriteExt, BufReader};
use tokio::net::{TcpListener, TcpStream};
use tokio::task::JoinSet;
use tokio::time::sleep;

/// The consumers' delay before a check. It must exceed `REQUEST_AGE_MAX` plus `SEARCH_LAG`.
pub(super) const CHECK_AFTER: Duration = Duration::from_secs(4);
/// A client's timeout cannot stop a frozen process from sending late, so the provider refuses old
/// requests. Their age counts from `SINCE`, the time in milliseconds before `once` was called.
const REQUEST_AGE_MAX: Duration = Duration::from_secs(2);
const SEARCH_LAG: Duration = Duration::from_millis(1500);
/// Each request waits for up to this long before and after its charge, so that kills interrupt calls.
const LATENCY_MAX: Duration = Duration::from_millis(15);
/// How long a call waits for a second delivery of its message.
const OVERLAP_WAIT: Duration = Duration::from_secs(1);

#[derive(Clone)]
pub(super) struct Charge {
    pub(super) id: String,
    made_at: SystemTime,
}

#[derive(Clone, Default)]
pub(super) struct Books {
    /// The charges of each payment, by its number.
    pub(super) charges: BTreeMap<i64, Vec<Charge>>,
    pub(super) searches_with_charge: u64,
    pub(super) searches_without_charge: u64,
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

    /// Returns the ID of a payment's charge, unless that is too new for the search.
    pub(super) fn find(&self, number: i64) -> Option<String> {
        let mut books = lock(&self.books);
        let charge = books.charges.get(&number).and_then(|all| all.first());
        let id = charge
            .filter(|charge| charge.made_at + SEARCH_LAG <= SystemTime::now())
            .map(|charge| charge.id.clone());
        match id {
            Some(_) => books.searches_with_charge += 1,
            None => books.searches_without_charge += 1,
        }
        id
    }

    async fn respond(self: Arc<Self>, mut stream: TcpStream) -> Result<()> {
        let mut request = String::new();
        BufReader::new(&mut stream).read_line(&mut request).await?;
        let answer = match request.split_whitespace().collect::<Vec<_>>()[..] {
            ["charge", number, since] => {
                let since = UNIX_EPOCH + Duration::from_millis(since.parse()?);
                self.charge_with_faults(number.parse()?, since).await
            }
            ["find", _] if self.world.faults.strikes(Fault::SearchFails, 10) => String::new(),
            ["find", number] => self.find(number.parse()?).unwrap_or("none".into()),
            _ => bail!("unknown request"),
        };
        Ok(stream.write_all(answer.as_bytes()).await?)
    }

    async fn charge_with_faults(&self, number: i64, since: SystemTime) -> String {
        let faults = &self.world.faults;
        if faults.strikes(Fault::CallRefused, 25) {
            return "refused".into();
        }
        if faults.strikes(Fault::CallLost, 60) {
            return String::new();
        }
        sleep(faults.up_to(LATENCY_MAX)).await;
        let Some(id) = self.charge(number, since) else {
            return "refused".into();
        };
        sleep(faults.up_to(LATENCY_MAX)).await;
        if faults.rolls(Fault::Overlap, 30) {
            faults.count(Fault::Overlap, self.overlap(number).await.into());
        }
        match faults.strikes(Fault::CallAnswerLost, 40) {
            true => String::new(),
            false => id,
        }
    }

    fn charge(&self, number: i64, since: SystemTime) -> Option<String> {
        // The clock is read under the lock, so that no search runs between the test and the charge.
        let mut books = lock(&self.books);
        let made_at = SystemTime::now();
        if made_at > since + REQUEST_AGE_MAX {
            return None;
        }
        let charges = books.charges.entry(number).or_default();
        let id = format!("ch-{number}-{}", charges.len() + 1);
        charges.push(Charge {
            id: id.clone(),
            made_at,
        });
        Some(id)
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
