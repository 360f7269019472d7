//! The function and the test that `docs/adopting/rust.md` shows.

use lambda_inbox::key::JsonPointer;
use lambda_inbox::sqlx::{self, PgConnection};
use lambda_inbox::{BoxError, HandlerError, Inbox, InboxBuilder, InboxService, Message};

#[derive(serde::Deserialize)]
struct Payment {
    account: i64,
    amount: i64,
}

async fn charge(message: &Message<Payment>, tx: &mut PgConnection) -> Result<(), HandlerError> {
    let charged = sqlx::query("UPDATE account SET balance = balance - $1 WHERE id = $2")
        .bind(message.body.amount)
        .bind(message.body.account)
        .execute(&mut *tx)
        .await?;
    if charged.rows_affected() == 0 {
        return Err("there is no such account".into());
    }
    Ok(())
}

fn service(builder: InboxBuilder) -> Result<InboxService, BoxError> {
    let inbox = builder.key(JsonPointer::new("/id")).build()?;
    Ok(inbox.handler(charge))
}

#[allow(dead_code, reason = "only Lambda can run it")]
#[tokio::main]
async fn main() -> Result<(), BoxError> {
    lambda_inbox::run(service(Inbox::builder_from_env("payments")?)?).await
}

#[tokio::test]
async fn a_payment_that_is_sent_twice_is_charged_once() -> Result<(), BoxError> {
    use lambda_inbox::{InboxEvent, tables};
    use lambda_inbox_testkit::consumer::{Consumer, InProcess, Invocation};
    use lambda_inbox_testkit::event::{Record, event};

    let database = lambda_inbox_testkit::postgres::TestDatabase::create().await?;
    let mut connection = database.connect().await?;
    tables::migrate(&mut connection, &tables::Schema::default()).await?;
    let schema = sqlx::raw_sql("CREATE TABLE account AS SELECT 7 AS id, 100 AS balance");
    schema.execute(&mut connection).await?;
    let builder = Inbox::builder("payments", database.options());
    let mut function = InProcess::<_, InboxEvent>::new(service(builder)?);

    for _ in 0..2 {
        let payment = event([Record::new(r#"{"id": "p-1", "account": 7, "amount": 10}"#)]);
        let timeout = std::time::Duration::from_secs(30);
        let response = function.invoke(payment, timeout).await;
        assert_eq!(response, Invocation::success());
    }
    let balance = sqlx::query_scalar::<_, i32>("SELECT balance FROM account");
    assert_eq!(balance.fetch_one(&mut connection).await?, 90);
    Ok(())
}
