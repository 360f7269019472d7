//! A user's second consumer, which test_other_crates.py adds to the generated project.

use lambda_inbox::sqlx::PgConnection;
use lambda_inbox::{HandlerError, Inbox, Message, lambda_runtime, once_json};
use serde::{Deserialize, Serialize};
use serde_json::Value;

#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(tag = "unit")]
enum Weight {
    Kilograms { value: f64 },
}

#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(untagged)]
enum Quote {
    Price { euros: f64 },
    Other(Value),
}

async fn quote(_: &Message<Value>, tx: &mut PgConnection) -> Result<(), HandlerError> {
    // The inbox has already connected, and must have left this choice to the application.
    let provider = rustls::crypto::aws_lc_rs::default_provider();
    provider.install_default().expect("no default provider");

    let weights = [0.1 + 0.2, 7.0, 1e-7, 3e21].map(|value| Weight::Kilograms { value });
    let price = Quote::Price { euros: 4.95 };
    let stored = once_json(tx, "weigh", &(),  async { Ok(weights.clone()) }).id(1).await?;
    assert_eq!(stored, weights);
    let stored = once_json(tx, "quote", &(),  async { Ok(price.clone()) }).id(1).await?;
    assert_eq!(stored, price);
    Ok(())
}

#[tokio::main]
async fn main() -> Result<(), lambda_runtime::Error> {
    lambda_inbox::run(Inbox::from_env("quotes")?.handler(quote)).await
}
