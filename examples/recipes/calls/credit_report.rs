//! Buys one credit report for each loan application.

pub mod provider;

use lambda_inbox::key::JsonPointer;
use lambda_inbox::{BoxError, Inbox, Message, handler_fn, once_json, sqlx};
use serde::Deserialize;
use serde_json::{Value, json};

#[derive(Deserialize)]
struct Loan {
    id: String,
    company: String,
}

#[derive(Deserialize)]
struct Report {
    score: i32,
}

#[tokio::main]
async fn main() -> Result<(), BoxError> {
    let provider = provider::Provider::from_env()?;
    let handler = handler_fn(async move |message: &Message<Loan>, tx| {
        let loan = &message.body;
        let request = json!({ "reference": loan.id, "company": loan.company });
        let call = provider.post("/reports", &request, &[]);
        let answer: Value = once_json(tx, "report", &request, call).await?;
        let report: Report = serde_json::from_value(answer)?;
        sqlx::query("INSERT INTO credit_report VALUES ($1, $2)")
            .bind(&loan.id)
            .bind(report.score)
            .execute(tx)
            .await?;
        Ok(())
    });
    let inbox = Inbox::builder_from_env("loans")?.key(JsonPointer::new("/id"));
    lambda_inbox::run(inbox.build()?.handler(handler)).await
}
