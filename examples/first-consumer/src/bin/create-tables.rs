//! Creates the tables in the database at `DATABASE_URL`, for local development.

use lambda_inbox::tables::{Schema, migrate};
use lambda_inbox::{Connector, sqlx};
use tokio::time::{Duration, Instant};

#[tokio::main]
async fn main() -> Result<(), lambda_runtime::Error> {
    let until = Instant::now() + Duration::from_secs(10);
    let mut connection = Connector::from_env()?.connect(until).await?;
    migrate(&mut connection, &Schema::default()).await?;
    sqlx::raw_sql(include_str!("../../schema.sql"))
        .execute(&mut connection)
        .await?;
    println!("the tables are there");
    Ok(())
}
