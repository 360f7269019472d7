//! The samples of the guide "Calling other services".

mod ses;

use self::ses::Ses;
use crate::create_database;
use lambda_inbox::sqlx::{self, PgConnection};
use lambda_inbox::{Inbox, InboxEvent, InboxService};
use lambda_inbox_testkit::consumer::{Consumer, InProcess, Invocation};
use lambda_inbox_testkit::event::{Record, event};
use lambda_inbox_testkit::postgres::TestDatabase;
use recipes::charge_card::{Cards, pay};
use recipes::welcome::{SENDER, welcome};
use serde_json::{Value, json};
use std::time::Duration;
use wiremock::matchers::{body_partial_json, method, query_param};
use wiremock::{Mock, MockServer, ResponseTemplate};

const LET_THE_DELAY_PASS: &str =
    "UPDATE lambda_inbox.inbox_call SET started_at = started_at - interval '2 minutes'";

struct Function {
    consumer: InProcess<InboxService, InboxEvent>,
    connection: PgConnection,
    _database: TestDatabase,
}

impl Function {
    async fn start(service: impl FnOnce(Inbox) -> InboxService) -> Self {
        let database = create_database().await;
        let inbox = Inbox::builder("shop", database.options()).build().unwrap();
        Self {
            consumer: InProcess::new(service(inbox)),
            connection: database.connect().await.unwrap(),
            _database: database,
        }
    }

    async fn succeeds(&mut self, message_id: &str, body: &Value) -> bool {
        let event = event([Record::new(body.to_string()).message_id(message_id)]);
        self.consumer.invoke(event, Duration::from_secs(60)).await == Invocation::success()
    }

    /// Runs a statement, and returns the first column of its rows.
    async fn sql(&mut self, sql: &'static str) -> Vec<String> {
        let rows = sqlx::query_scalar(sql).fetch_all(&mut self.connection);
        rows.await.unwrap()
    }
}

fn ok(body: Value) -> ResponseTemplate {
    ResponseTemplate::new(200).set_body_json(body)
}

/// An order's first request gets its ID as the status. The service has only charged order 504.
#[tokio::test]
async fn each_card_is_charged_once_whatever_happens_to_the_first_request() {
    let service = MockServer::start().await;
    for id in [429, 500, 504] {
        let charge = || Mock::given(body_partial_json(json!({ "id": id })));
        let first = charge().respond_with(ResponseTemplate::new(id));
        first.up_to_n_times(1).mount(&service).await;
        let second = charge().respond_with(ok(json!({ "id": format!("new-{id}") })));
        second.expect(u64::from(id != 504)).mount(&service).await;
    }
    for (id, found) in [("500", json!([])), ("504", json!([{ "id": "found-504" }]))] {
        let search = Mock::given(method("GET")).and(query_param("order", id));
        search.respond_with(ok(found)).mount(&service).await;
    }
    let cards = Cards {
        http: reqwest::Client::builder().no_proxy().build().unwrap(),
        url: service.uri(),
    };
    let mut function = Function::start(|inbox| inbox.handler(pay(cards))).await;

    for id in [429, 500, 504] {
        let message_id = id.to_string();
        let order = json!({ "id": id, "amount": 10 });
        assert!(!function.succeeds(&message_id, &order).await);
        assert_eq!(function.succeeds(&message_id, &order).await, id == 429);
        function.sql(LET_THE_DELAY_PASS).await;
        assert!(function.succeeds(&message_id, &order).await);
    }
    let charges = function.sql("SELECT id FROM charge ORDER BY order_id");
    assert_eq!(charges.await, ["new-429", "new-500", "found-504"]);
}

/// Both cases are in one test, because the emulator is slow to start.
#[tokio::test]
async fn each_user_gets_one_email_from_ses_even_if_a_response_is_lost() {
    let ses = Ses::start().await;
    let mut function = Function::start(|inbox| inbox.handler(welcome(ses.config()))).await;
    // The emulator, like a new SES account, only sends to verified addresses and to this simulator.
    let user = |id: i64| json!({ "id": id, "email": "success@simulator.amazonses.com" });

    assert!(!function.succeeds("m-1", &user(1)).await);
    ses.verify(SENDER).await;
    for message_id in ["m-1", "m-1", "redriven"] {
        assert!(function.succeeds(message_id, &user(1)).await);
    }
    let results = function.sql("SELECT result FROM lambda_inbox.inbox_call");
    assert_eq!(ses.sent_emails().await, results.await);

    ses.lose_next_response();
    for _ in 0..2 {
        let has_succeeded = function.succeeds("m-2", &user(2)).await;
        assert_eq!((ses.sent_emails().await.len(), has_succeeded), (2, false));
        function.sql(LET_THE_DELAY_PASS).await;
    }
}
