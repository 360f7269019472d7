//! A consumer that charges a card for each ticket. The message says how the card service responds.

use crate::shop::{MINUTE, Shop, insert, record};
use lambda_inbox::{
    CallError, Inbox, InboxEvent, InboxService, Message, Outcome, Report, handler_fn, once,
};
use lambda_inbox_testkit::consumer::{Consumer, InProcess};
use lambda_inbox_testkit::event::event;
use serde_json::Value;
use std::sync::{Arc, Mutex};
use std::time::Duration;

#[derive(Clone, Default)]
struct Cards(Arc<Mutex<Vec<&'static str>>>);

impl Cards {
    async fn request(&self, kind: &'static str, ticket: &Value) -> Result<String, CallError> {
        self.0.lock().unwrap().push(kind);
        match ticket[kind].as_str().unwrap() {
            "not done" => Err(CallError::not_done("there is no charge")),
            "lost" => Err(std::io::Error::other("the response was lost"))?,
            result => Ok(result.into()),
        }
    }
}

pub struct Ferry {
    pub shop: Shop,
    service: InboxService,
    cards: Cards,
    outcomes: Arc<Mutex<Vec<Outcome>>>,
}

impl Ferry {
    pub async fn open() -> Self {
        let shop = Shop::open().await;
        let cards = Cards::default();
        let client = cards.clone();
        let handler = handler_fn(async move |message: &Message<Value>, tx| {
            let ticket = &message.body;
            let name = ticket["name"].as_str().unwrap_or("charge");
            let mut charge = once(name, &ticket["id"], client.request("call", ticket))
                .check_after(Duration::from_secs(ticket["delay"].as_u64().unwrap_or(0)));
            if ticket["check"].is_string() {
                charge = charge.check(client.request("check", ticket));
            }
            insert(tx, &charge.await?).await?;
            if ticket["fails"] == true {
                return Err("the printer has no paper".into());
            }
            Ok(())
        });
        let outcomes = Arc::new(Mutex::new(Vec::new()));
        let reported = outcomes.clone();
        let inbox = Inbox::builder("ferry", shop.database.options())
            .on_outcome(move |report: &Report| reported.lock().unwrap().push(report.outcome));
        let service = inbox.build().unwrap().handler(handler);
        Self {
            shop,
            service,
            cards,
            outcomes,
        }
    }

    /// Delivers the ticket in a new message, and asserts its outcome and the requests to the card service.
    pub async fn sell(&self, ticket: Value, outcome: Outcome, requests: &[&str]) {
        let position = self.outcomes.lock().unwrap().len();
        let message = record(&format!("m-{position}"), &ticket);
        InProcess::<_, InboxEvent>::new(self.service.clone())
            .invoke(event([message]), MINUTE * 10)
            .await;
        assert_eq!(
            self.outcomes.lock().unwrap()[position..],
            [outcome],
            "{ticket}"
        );
        assert_eq!(
            std::mem::take(&mut *self.cards.0.lock().unwrap()),
            requests,
            "{ticket}"
        );
    }
}
