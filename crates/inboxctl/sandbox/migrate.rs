//! Creates the inbox's tables. A deployment runs the migrate function instead.

use lambda_inbox::sqlx::{Connection, PgConnection};
use lambda_inbox::tables::{Schema, migrate};

#[tokio::main]
async fn main() -> Result<(), lambda_runtime::Error> {
    let url = std::env::var("DATABASE_URL").map_err(|_| "DATABASE_URL is not set")?;
    let mut connection = PgConnection::connect(&url).await?;
    migrate(&mut connection, &Schema::default()).await?;
    println!("The inbox's tables are ready.");
    Ok(())
}
