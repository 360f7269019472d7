//! A handler for tables with row-level security, whose policies read the tenant from a setting.

use lambda_inbox::sqlx::{self, PgConnection};
use lambda_inbox::{HandlerError, Message};

/// A bonus for every account of a tenant.
#[derive(serde::Deserialize)]
pub struct Bonus {
    tenant: String,
    amount: i64,
}

/// Pays the bonus. The policy hides the other tenants' accounts.
pub async fn pay_bonus(bonus: &Message<Bonus>, tx: &mut PgConnection) -> Result<(), HandlerError> {
    sqlx::query("SELECT set_config('app.tenant', $1, true)")
        .bind(&bonus.body.tenant)
        .execute(&mut *tx)
        .await?;
    sqlx::query("UPDATE account SET balance = balance + $1")
        .bind(bonus.body.amount)
        .execute(tx)
        .await?;
    Ok(())
}
