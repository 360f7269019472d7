//! The function that `init` generates, written by hand with lambda_runtime, sqlx and its own inbox table.

#[cfg(feature = "aws")]
mod secret;

use aws_lambda_events::sqs::{SqsBatchResponse, SqsEvent, SqsMessage};
use lambda_runtime::{Error, LambdaEvent, service_fn, tracing};
use serde::Deserialize;
use sqlx::{Connection, PgConnection};
use tokio::sync::{Mutex, OnceCell};

#[derive(Deserialize)]
struct Payment {
    id: String,
    account: String,
    amount: i64,
}

#[tokio::main]
async fn main() -> Result<(), Error> {
    tracing::init_default_subscriber();
    #[cfg(feature = "aws")]
    let secrets = secret::client().await;
    let connect = async || {
        #[cfg(feature = "aws")]
        let options = secret::connect_options(&secrets).await?;
        #[cfg(not(feature = "aws"))]
        let options = std::env::var("DATABASE_URL")?.parse()?;
        Ok::<_, Error>(Mutex::new(PgConnection::connect_with(&options).await?))
    };
    let connection = OnceCell::new();
    lambda_runtime::run(service_fn(|event| async {
        let mut connection = connection.get_or_try_init(connect).await?.lock().await;
        handle(&mut connection, event).await
    }))
    .await
}

async fn handle(
    connection: &mut PgConnection,
    event: LambdaEvent<SqsEvent>,
) -> Result<SqsBatchResponse, Error> {
    let mut response = SqsBatchResponse::default();
    for record in event.payload.records {
        if let Err(error) = process(connection, &record).await {
            tracing::warn!(%error, "the message will be retried");
            response.add_failure(record.message_id.ok_or("a record has no ID")?);
        }
    }
    Ok(response)
}

async fn process(connection: &mut PgConnection, record: &SqsMessage) -> Result<(), Error> {
    let payment: Payment = serde_json::from_str(record.body.as_deref().unwrap_or_default())?;
    if payment.amount <= 0 {
        return Err("the amount is not positive".into());
    }
    let mut transaction = connection.begin().await?;
    let claimed = sqlx::query(
        "INSERT INTO inbox (consumer, message_id) VALUES ('payments', $1) ON CONFLICT DO NOTHING",
    )
    .bind(&payment.id)
    .execute(&mut *transaction)
    .await?;
    if claimed.rows_affected() == 1 {
        sqlx::query("INSERT INTO payment (id, account, amount) VALUES ($1, $2, $3)")
            .bind(&payment.id)
            .bind(&payment.account)
            .bind(payment.amount)
            .execute(&mut *transaction)
            .await?;
    }
    Ok(transaction.commit().await?)
}
