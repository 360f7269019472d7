//! The handlers of the folder `snippets`, and those that `build.rs` has cut out of the API documentation.

use lambda_inbox::sqlx::{self, PgConnection};
use lambda_inbox::tables::{Schema, migrate};
use lambda_inbox::{Inbox, InboxEvent, InboxService};
use lambda_inbox_testkit::consumer::{Consumer, InProcess, Invocation};
use lambda_inbox_testkit::event::{Record, event};
use lambda_inbox_testkit::postgres::TestDatabase;
use serde_json::{Value, json};
use std::time::Duration;

/// A module for each snippet, so that it sees no imports but its own.
macro_rules! snippet {
    ($folder:expr, $name:ident, |$inbox:ident| $service:expr) => {
        #[allow(dead_code, unused_imports, reason = "some snippets have a `main`")]
        mod $name {
            use lambda_inbox::lambda_runtime;
            include!(concat!($folder, "/", stringify!($name), ".rs"));
            pub(super) fn service($inbox: super::Inbox) -> super::InboxService {
                $service
            }
        }
    };
}

snippet!(env!("OUT_DIR"), first, |inbox| inbox.handler(charge(0)));
snippet!(env!("OUT_DIR"), outbox, |inbox| inbox.handler(ship));
snippet!("../../snippets", ship, |inbox| inbox.handler(ship));
snippet!(env!("OUT_DIR"), bulk, |inbox| inbox.bulk_handler(decrement));
snippet!("../../snippets", sales, |inbox| inbox.bulk_handler(save));
snippet!(env!("OUT_DIR"), statement, |inbox| {
    inbox.statement(INSERT_PAYMENTS).unwrap()
});

mod testing {
    include!("../../snippets/testing.rs");
}

const STATEMENT: &str = include_str!("../../snippets/statement.sql");
const TABLES: &str = concat!(
    include_str!("../../snippets/accounts.sql"),
    include_str!("../../snippets/recipes.sql"),
    "INSERT INTO account VALUES (1, 100);
     CREATE TABLE orders AS SELECT 1::bigint AS id, 'placed' AS state;
     CREATE TABLE stock AS SELECT 1::bigint AS item, 100::bigint AS quantity"
);

/// Account, order and item 1 exist, and no others.
struct Shop {
    connection: PgConnection,
    database: TestDatabase,
}

impl Shop {
    async fn open() -> Self {
        let database = TestDatabase::create().await.unwrap();
        let mut connection = database.connect().await.unwrap();
        migrate(&mut connection, &Schema::default()).await.unwrap();
        let tables = sqlx::raw_sql(TABLES).execute(&mut connection);
        tables.await.unwrap();
        Self {
            connection,
            database,
        }
    }

    /// Delivers all in one batch, twice, and asserts that only `bad` is reported.
    async fn deliver(
        &self,
        service: impl FnOnce(Inbox) -> InboxService,
        good: &[Value],
        bad: Value,
    ) {
        let inbox = Inbox::builder("shop", self.database.options()).build();
        let mut consumer = InProcess::<_, InboxEvent>::new(service(inbox.unwrap()));
        let good = good.iter().map(|body| Record::new(body.to_string()));
        let batch = event(good.chain([Record::new(bad.to_string()).message_id("bad")]));
        for _ in 0..2 {
            let answer = consumer.invoke(batch.clone(), Duration::from_secs(60));
            assert_eq!(answer.await, Invocation::failures(["bad"]));
        }
    }

    async fn numbers(&mut self, sql: &'static str) -> Vec<i64> {
        let rows = sqlx::query_scalar(sql).fetch_all(&mut self.connection);
        rows.await.unwrap()
    }
}

fn payment(account: i64) -> Value {
    json!({ "account": account, "amount": 10 })
}

fn order(id: i64) -> Value {
    json!({ "id": id, "amount": 10 })
}

fn sale(item: i64, quantity: i64) -> Value {
    json!({ "item": item, "quantity": quantity })
}

#[tokio::test]
async fn the_first_example_fails_a_payment_without_its_account() {
    let mut shop = Shop::open().await;
    shop.deliver(first::service, &[payment(1)], payment(2))
        .await;
    assert_eq!(shop.numbers("SELECT balance FROM account").await, [90]);
}

#[tokio::test]
async fn the_statement_fails_a_payment_without_its_account_or_its_amount() {
    let of_the_file = |inbox: Inbox| inbox.statement(STATEMENT).unwrap();
    for service in [statement::service, of_the_file] {
        let mut shop = Shop::open().await;
        for bad in [payment(2), json!({ "account": 1 }), json!({ "amount": 1 })] {
            shop.deliver(service, &[payment(1), payment(1)], bad).await;
        }
        assert_eq!(shop.numbers("SELECT balance FROM account").await, [160]);
    }
}

#[tokio::test]
async fn no_invoice_is_published_for_an_order_that_does_not_exist() {
    for service in [outbox::service, ship::service] {
        let mut shop = Shop::open().await;
        shop.deliver(service, &[order(1)], order(2)).await;
        let invoiced = "SELECT (body::jsonb ->> 'order')::bigint FROM lambda_inbox.outbox";
        assert_eq!(shop.numbers(invoiced).await, [1]);
    }
}

#[tokio::test]
async fn the_bulk_handlers_fail_the_bad_sale_and_book_the_others() {
    let mut shop = Shop::open().await;
    let good = [sale(1, 3), sale(1, 4)];
    shop.deliver(bulk::service, &good, sale(2, 5)).await;
    assert_eq!(shop.numbers("SELECT quantity FROM stock").await, [93]);
    shop.deliver(sales::service, &good, sale(1, 0)).await;
    assert_eq!(shop.numbers("SELECT item FROM sale").await, [1, 1]);
}
