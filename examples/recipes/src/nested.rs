//! A part of the work that may fail without failing the message.

use lambda_inbox::Message;
use lambda_inbox::sqlx::{self, Connection, PgConnection, Postgres, Transaction};
use serde::Deserialize;

/// Something was sold to a customer, perhaps one who collects points.
#[derive(Debug, Deserialize)]
pub struct Sale {
    item: i64,
    customer: i64,
}

/// Books the sale, with or without points.
///
/// # Errors
/// If the sale itself cannot be booked.
pub async fn book(sale: &Message<Sale>, connection: &mut PgConnection) -> Result<(), sqlx::Error> {
    sqlx::query("INSERT INTO sale (item) VALUES ($1)")
        .bind(sale.body.item)
        .execute(&mut *connection)
        .await?;
    let mut points = connection.begin().await?; // a savepoint within the message's transaction
    match add_point(&mut points, sale.body.customer).await {
        Ok(()) => points.commit().await,
        Err(_) => points.rollback().await, // the sale stays
    }
}

/// Code that you already have may want a `Transaction`.
async fn add_point(
    transaction: &mut Transaction<'_, Postgres>,
    customer: i64,
) -> Result<(), sqlx::Error> {
    sqlx::query("INSERT INTO point (customer) VALUES ($1)")
        .bind(customer)
        .execute(&mut **transaction)
        .await?;
    Ok(())
}
