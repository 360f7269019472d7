//! An engineer without a route to the database explains and empties a DLQ, through an operate
//! function without a route to SQS.

use lambda_inbox::key::JsonPointer;
use lambda_inbox::{HandlerError, Inbox, InboxEvent, Message};
use lambda_inbox_testkit::consumer::{Consumer, InProcess, Invocation};
use lambda_inbox_tests::bank::Bank;
use lambda_inbox_tests::{Emulator, Function, Queue, QueueSettings, run_inboxctl};
use serde_json::{Value, json};
use sqlx::PgConnection;
use std::time::Duration;

#[derive(serde::Deserialize)]
#[serde(tag = "type")]
enum Event {
    Invoiced { tenant: String, cents: i64 },
}

async fn handle(message: &Message<Event>, tx: &mut PgConnection) -> Result<(), HandlerError> {
    let Event::Invoiced { tenant, cents } = &message.body;
    let insert = sqlx::query("INSERT INTO invoice VALUES ($1, $2)");
    insert.bind(tenant).bind(cents).execute(tx).await?;
    Ok(())
}

/// Does what Lambda's poller does, until the queue is empty.
async fn drain(queue: &Queue, consumer: &mut impl Consumer) {
    while queue.depth().await > 0
        && let Some(record) = queue.receive().await
    {
        let event = json!({ "Records": [record] });
        if consumer.invoke(event, Duration::from_secs(60)).await == Invocation::failures([""; 0]) {
            queue.delete(&record).await;
        }
    }
}

#[tokio::test]
async fn the_first_command_shows_both_causes_and_who_is_affected() {
    let emulator = Emulator::from_env();
    let mut bank = Bank::open().await;
    let table = "CREATE TABLE invoice (tenant text, cents bigint CONSTRAINT small_invoices CHECK (cents < 1000))";
    sqlx::query(table)
        .execute(&mut bank.connection)
        .await
        .unwrap();
    let settings = QueueSettings {
        visibility: Duration::from_secs(2),
        max_receive_count: 2,
        fifo: false,
    };
    let queue = Queue::create(&emulator, "invoices", settings).await;
    let invoices: [(&str, Value); 7] = [
        ("acme", 5000.into()),
        ("acme", 6000.into()),
        ("globex", 7000.into()),
        ("globex", "12 secret euros".into()),
        ("initech", "345 secret euros".into()),
        ("initech", 10.into()),
        ("umbrella", 20.into()),
    ];
    for (id, (tenant, cents)) in invoices.iter().enumerate() {
        let body = json!({ "type": "Invoiced", "id": format!("invoice-{id}"), "tenant": tenant, "cents": cents });
        queue.send(&body.to_string()).await;
    }
    let inbox = Inbox::builder("invoices", bank.database.options())
        .key(JsonPointer::new("/id").scope_at("/tenant"))
        .failure_log(true);
    let mut consumer = InProcess::<_, InboxEvent>::new(inbox.build().unwrap().handler(handle));
    drain(&queue, &mut consumer).await;

    let closed_port = tokio::net::TcpSocket::new_v4().unwrap();
    closed_port.bind(([127, 0, 0, 1], 0).into()).unwrap();
    let operate = Function::builder(&emulator, "lambda-inbox-operate")
        .env("DATABASE_URL", bank.database.url())
        .env(
            "AWS_ENDPOINT_URL_SQS",
            format!("http://{}", closed_port.local_addr().unwrap()),
        )
        .timeout(Duration::from_secs(60))
        .deploy()
        .await;
    let redrive = async |flag: &str| {
        let (from, to, function) = (queue.dead_letters_url(), queue.url(), operate.name());
        let line = format!(
            "redrive --from {from} --to {to} --consumer invoices --key message-id --function {function} {flag}"
        );
        let output = run_inboxctl(&Vec::from_iter(line.split(' ')), &[]).await;
        assert!(output.status.success(), "{output:?}");
        String::from_utf8(output.stdout).unwrap()
    };

    let text = redrive("--dry-run").await;
    println!("{text}");
    let lines = Vec::from_iter(text.lines().map(str::trim));
    for (line, count, reason, scopes) in [
        (
            0,
            "3 failed: ",
            "small_invoices",
            "scopes: acme (2), globex (1)",
        ),
        (
            4,
            "2 poison: ",
            "field `cents`: expected i64",
            "scopes: globex (1), initech (1)",
        ),
    ] {
        assert!(lines[line].starts_with(count) && lines[line].contains(reason));
        assert_eq!(lines[line + 1], scopes);
        assert!(lines[line + 3].starts_with("example: invoice-"));
    }
    assert!(!text.contains("secret"));

    let fix = sqlx::query("ALTER TABLE invoice DROP CONSTRAINT small_invoices");
    fix.execute(&mut bank.connection).await.unwrap();
    assert!(redrive("--yes").await.contains("5 redriven"));
    drain(&queue, &mut consumer).await;
    assert_eq!(bank.count("invoice").await, 5);
    let text = redrive("--dry-run").await;
    assert!(
        text.contains("2 poison: ") && !text.contains("small_invoices"),
        "{text}"
    );
}
