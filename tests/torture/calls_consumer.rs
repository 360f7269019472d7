//! The consumer of `calls`. It charges a card, then requests an invoice and a receipt concurrently,
//! and writes the three answers to the ledger.
//!
//! The calls have explicit IDs, so that they share their records with the previous release's.

use lambda_inbox::sqlx::{self, PgConnection};
use lambda_inbox::{BoxError, CallError, HandlerError, Inbox, Message, once, once_json};
use serde::Deserialize;
use serde_json::{Value, json};
use std::env::var;
use std::time::{Duration, UNIX_EPOCH};
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpStream;

const INSERT: &str = "INSERT INTO entry (service, writer, number, account, amount, key, answers) \
                      VALUES ($1, $2, $3, $4, $5, $6, $7)";

#[derive(Deserialize)]
struct Payment {
    number: i64,
    account: i64,
    amount: i64,
    trouble: Option<String>,
}

/// Sends a request to the provider, whose protocol is described in `src/calls/provider.rs`.
async fn ask(request: String) -> Result<String, CallError> {
    let port: u16 = var("PROVIDER_PORT")?.parse()?;
    let mut stream = TcpStream::connect(("127.0.0.1", port)).await?;
    stream.write_all(format!("{request}\n").as_bytes()).await?;
    let mut answer = String::new();
    stream.read_to_string(&mut answer).await?;
    match answer.as_str() {
        "" => Err("the provider did not answer".into()),
        "refused" | "none" => Err(CallError::not_done(answer)),
        _ => Ok(answer),
    }
}

async fn ask_json(request: String) -> Result<Value, CallError> {
    Ok(serde_json::from_str(&ask(request).await?)?)
}

async fn charge(tx: &PgConnection, number: i64, delay: Duration) -> Result<String, HandlerError> {
    let since = UNIX_EPOCH.elapsed()?.as_millis();
    let request = json!({ "number": number });
    let mut call = once(
        tx,
        "charge",
        &request,
        ask(format!("make charge {number} {since}")),
    )
    .id(number);
    if var("CHECK").is_ok() {
        call = call.check(ask(format!("find charge {number}")));
    }
    Ok(call.check_after(delay).await?)
}

async fn document(
    tx: &PgConnection,
    name: &str,
    number: i64,
    id: String,
    delay: Duration,
) -> Result<Value, HandlerError> {
    let since = UNIX_EPOCH.elapsed()?.as_millis();
    let request = json!({ "number": number });
    let mut call = once_json(
        tx,
        name,
        &request,
        ask_json(format!("make {name} {number} {since}")),
    )
    .id(id);
    if var("CHECK").is_ok() {
        call = call.check(ask_json(format!("find {name} {number}")));
    }
    Ok(call.check_after(delay).await?)
}

async fn make_usual_calls(
    tx: &PgConnection,
    number: i64,
    delay: Duration,
) -> Result<Value, HandlerError> {
    let charge = charge(tx, number, delay).await?;
    let (invoice, receipt) = tokio::join!(
        document(tx, "invoice", number, number.to_string(), delay),
        document(tx, "receipt", number, number.to_string(), delay)
    );
    Ok(json!({"charge": charge, "invoice": invoice?, "receipt": receipt?}))
}

/// Returns `None` for the usual calls. See `src/calls/paths.rs`.
async fn plan_of(number: i64) -> Result<Option<Vec<Vec<String>>>, HandlerError> {
    if var("PATHS").is_err() {
        return Ok(None);
    }
    let plan = ask(format!("plan {number}")).await;
    Ok(serde_json::from_str(
        &plan.map_err(|error| error.to_string())?,
    )?)
}

async fn follow_plan(
    tx: &PgConnection,
    steps: Vec<Vec<String>>,
    number: i64,
    delay: Duration,
) -> Value {
    let mut answers = json!({});
    for step in steps {
        for name in step {
            if let Ok(answer) = document(tx, &name, number, format!("{number}/{name}"), delay).await
            {
                answers[name] = answer;
                break;
            }
        }
    }
    answers
}

async fn pay(message: &Message<Payment>, conn: &mut PgConnection) -> Result<(), HandlerError> {
    let payment = &message.body;
    let number = payment.number;
    let delay = Duration::from_secs(var("CHECK_AFTER_SECONDS")?.parse()?);
    let answers = match plan_of(number).await? {
        Some(steps) => follow_plan(conn, steps, number, delay).await,
        None => make_usual_calls(conn, number, delay).await?,
    };
    let inserted = sqlx::query(INSERT)
        .bind(var("SERVICE")?)
        .bind(var("WRITER")?)
        .bind(number)
        .bind(payment.account)
        .bind(payment.amount)
        .bind(message.key().id())
        .bind(answers.to_string())
        .execute(conn)
        .await;
    // The torture counts the lines on standard error.
    if let Err(sqlx::Error::Database(error)) = &inserted
        && error.code().as_deref() == Some("40P01")
    {
        eprintln!("handler-deadlocks");
    }
    inserted?;
    if let (Some(trouble), 1..=3) = (&payment.trouble, message.receive_count().get()) {
        eprintln!("{trouble}");
        return Err("the handler failed after its call".into());
    }
    Ok(())
}

#[tokio::main(flavor = "current_thread")]
async fn main() -> Result<(), BoxError> {
    let inbox = Inbox::from_env(&var("SERVICE")?)?;
    lambda_inbox::run(inbox.handler(pay)).await
}
