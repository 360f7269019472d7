//! RDS Proxy pins a session by the text of its statements.

use lambda_inbox_store::outbox::{OutboxRow, publish};
use lambda_inbox_store::{Schema, migrate};
use lambda_inbox_testkit::postgres::TestDatabase;

#[tokio::test]
async fn behind_a_pooler_a_fifo_message_names_no_sequence() {
    let database = TestDatabase::create().await.unwrap();
    let mut connection = database.connect().await.unwrap();
    let schema = Schema::default();
    migrate(&mut connection, &schema).await.unwrap();
    sqlx::raw_sql("ALTER TABLE lambda_inbox.outbox ADD statement text DEFAULT current_query()")
        .execute(&mut connection)
        .await
        .unwrap();
    let row = OutboxRow {
        id: format!("{:032}", 1),
        destination: "arn:aws:sqs:eu-central-1:111122223333:invoices.fifo".to_owned(),
        group_id: Some("shop".to_owned()),
        is_ordered: true,
        body: "{}".to_owned(),
        attributes: "{}".to_owned(),
        delay_seconds: 0,
        trace: None,
    };
    publish(&mut connection, &schema, &row, false)
        .await
        .unwrap();
    let sql = "SELECT statement LIKE '%nextval%' FROM lambda_inbox.outbox WHERE position > 0";
    let pins: Vec<bool> = sqlx::query_scalar(sql)
        .fetch_all(&mut connection)
        .await
        .unwrap();
    assert_eq!(pins, [false]);
}
