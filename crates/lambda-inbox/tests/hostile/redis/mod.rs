//! Random handlers without a connection, on Redis. A message that is done never runs again, two deliveries never run at
//! once, no handler harms another message, and no claim outlives the response.

mod judge;

use self::judge::{judge, judge_keys};
use crate::finding::Finding;
use crate::menu::Budget;
use crate::plain::case::{self, Case};
use crate::plain::deliver::{FUNCTION_TIMEOUT, RESERVE, SETTLE_MARGIN, deliver};
use crate::plain::handler::{Journal, Performer};
use crate::plain::judge::{Delivered, judge_batch};
use crate::plain::{Store, hunt};
use lambda_inbox::key::JsonPointer;
use lambda_inbox::redis::{Handler, RedisInbox};
use lambda_inbox::{HandlerError, InboxService, Message};
use lambda_inbox_testkit::postgres::is_left_out;
use lambda_inbox_testkit::redis::Redis;
use serde_json::Value;

/// The values of all keys, by the keys' ids.
const VALUES: &str = "
    local all = {}
    for _, key in ipairs(redis.call('KEYS', '*')) do all[key:match('[^|]*$')] = redis.call('GET', key) end
    return cjson.encode(all)";

#[test]
fn whatever_a_handler_does_no_message_runs_after_it_is_done_and_no_other_is_harmed() {
    if is_left_out("redis-server") {
        return;
    }
    hunt(async || Redis::start().await.unwrap());
}

impl Store for Redis {
    const NAME: &str = "redis";
    const AT_ONCE: usize = 8;
    const BUDGET: Budget = Budget {
        fixed_seeds: 16,
        search_seconds: 6,
    };

    fn generate(seed: u64) -> Case {
        case::generate(seed)
    }

    async fn play(&self, case: &Case, seed: u64, patience: u32) -> Result<(), Finding> {
        self.ask(&["FLUSHALL"]).await.unwrap();
        let journal = Journal::default();
        let services = [(); 2].map(|()| service(self, case, patience, &journal));
        let after_batch = async |records: &[Delivered], before| {
            let values = self.ask(&["EVAL", VALUES, "0"]).await.unwrap().unwrap();
            let events = journal.read();
            judge(case, &events)?;
            judge_keys(&serde_json::from_str(&values).unwrap(), &events)?;
            judge_batch(case, records, events.split_at(before))
        };
        let time = FUNCTION_TIMEOUT * patience;
        deliver(case, seed, &journal, services, time, after_batch).await
    }
}

impl Handler<Value> for Performer {
    type Error = HandlerError;

    async fn handle(&self, message: &Message<Value>) -> Result<(), HandlerError> {
        self.run(message).await.map(drop)
    }
}

fn service(redis: &Redis, case: &Case, patience: u32, journal: &Journal) -> InboxService {
    let inbox = RedisInbox::builder("hostile", redis.url())
        .key(JsonPointer::new("/number"))
        .concurrency(case.concurrency)
        .settle_margin(SETTLE_MARGIN * patience)
        .reserve(RESERVE * patience)
        .on_outcome(journal.clone().into_hook());
    let performer = Performer(case.clone(), journal.clone());
    inbox.build().unwrap().handler(performer)
}
