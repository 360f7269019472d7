//! Queries that are checked when the program is compiled.

use lambda_inbox::Message;
use sqlx::PgConnection;

/// Something was sold to a customer.
#[derive(Debug, serde::Deserialize)]
pub struct Sale {
    customer: i64,
}

struct Customer {
    points: i64,
}

/// Gives the customer a point for the sale, if fewer than ten have committed.
///
/// # Errors
/// If the point cannot be booked.
pub async fn book(sale: &Message<Sale>, connection: &mut PgConnection) -> Result<(), sqlx::Error> {
    let id = sale.body.customer;
    let customer = sqlx::query_as!(
        Customer,
        r#"SELECT count(*) AS "points!" FROM point WHERE customer = $1"#,
        id
    );
    if customer.fetch_one(&mut *connection).await?.points < 10 {
        sqlx::query!("INSERT INTO point (customer) VALUES ($1)", id)
            .execute(connection)
            .await?;
    }
    Ok(())
}
