//! Buys one credit report for each loan application.

pub mod provider;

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
        let answer: Value = once_json("report", &loan.id, call).await?;
        let report: Report = serde_json::from_value(answer)?;
        sqlx::query("INSERT INTO credit_report VALUES ($1, $2) ON CONFLICT DO NOTHING")
            .bind(&loan.id)
            .bind(report.score)
            .execute(tx)
            .await?;
        Ok(())
    });
    lambda_inbox::run(Inbox::from_env("loans")?.handler(handler)).await
}
