//! Adds usage to each customer's balance, and charges that balance to a card exactly once.

mod provider;

use lambda_inbox::key::JsonPointer;
use lambda_inbox::outbox::{self, Outgoing};
use lambda_inbox::sqlx::{self, PgConnection};
use lambda_inbox::{BoxError, Handler, HandlerError, Inbox, Message, once_json};
use provider::{ChargeRequest, Provider, Status};
use serde::Deserialize;
use serde_json::json;

#[derive(Deserialize)]
struct Command {
    tenant: String,
    /// Unique within the tenant, and the same if the producer sends the command again.
    id: String,
    customer: String,
    #[serde(flatten)]
    action: Action,
}

#[derive(Deserialize)]
#[serde(tag = "type", rename_all = "snake_case")]
enum Action {
    /// Adds an amount in cents to the balance.
    Usage { amount: u32 },
    /// Charges the whole balance. `card` is the provider's token, and never a card number.
    Charge { card: String },
}

impl Command {
    fn group(&self) -> String {
        format!("{}/{}", self.tenant, self.customer)
    }
}

struct Billing {
    provider: Provider,
    results_queue: String,
}

impl Handler<Command> for Billing {
    type Error = HandlerError;

    async fn handle(
        &self,
        message: &Message<Command>,
        tx: &mut PgConnection,
    ) -> Result<(), HandlerError> {
        let command = &message.body;
        // SQS only orders messages within a group, so a command in another group could change the
        // balance between two attempts of a charge.
        if message.group_id() != Some(&command.group()) {
            return Err(HandlerError::permanent(
                "the message group must be TENANT/CUSTOMER",
            ));
        }
        match &command.action {
            Action::Usage { amount } => Ok(add_to_balance(command, i64::from(*amount), tx).await?),
            Action::Charge { card } => self.charge_balance(message, card, tx).await,
        }
    }
}

impl Billing {
    async fn charge_balance(
        &self,
        message: &Message<Command>,
        card: &str,
        tx: &mut PgConnection,
    ) -> Result<(), HandlerError> {
        let command = &message.body;
        let Some(amount) = insert_charge(command, tx).await? else {
            return Ok(());
        };

        let request = ChargeRequest {
            reference: message.idempotency_key(),
            card,
            amount,
        };
        let charge = once_json(tx, "charge", &request, self.provider.charge(&request))
            .check(self.provider.find_charge(&request.reference))
            .await?;

        // Don't return an error for a declined card, because that would block the customer's group.
        let paid = charge.status == Status::Accepted;
        if paid {
            add_to_balance(command, -amount, tx).await?;
        }
        sqlx::query("UPDATE charge SET provider_id = $3, paid = $4 WHERE tenant = $1 AND id = $2")
            .bind(&command.tenant)
            .bind(&command.id)
            .bind(&charge.id)
            .bind(paid)
            .execute(&mut *tx)
            .await?;

        let result = json!({
            "tenant": command.tenant,
            "id": command.id,
            "customer": command.customer,
            "amount": amount,
            "provider_id": charge.id,
            "paid": paid,
        });
        let result = Outgoing::json(&self.results_queue, &result).group(command.group());
        outbox::publish(tx, result).await?;
        Ok(())
    }
}

/// Inserts a charge for the whole balance, and returns its amount. Returns `None` if the customer
/// owes nothing, or if the charge already exists, which happens when a command is resent after its
/// key was pruned.
async fn insert_charge(command: &Command, tx: &mut PgConnection) -> sqlx::Result<Option<i64>> {
    sqlx::query_scalar(
        "INSERT INTO charge (tenant, id, customer, amount)
         SELECT tenant, $2, customer, balance FROM account
         WHERE tenant = $1 AND customer = $3 AND balance > 0 FOR UPDATE
         ON CONFLICT (tenant, id) DO NOTHING RETURNING amount",
    )
    .bind(&command.tenant)
    .bind(&command.id)
    .bind(&command.customer)
    .fetch_optional(tx)
    .await
}

async fn add_to_balance(command: &Command, amount: i64, tx: &mut PgConnection) -> sqlx::Result<()> {
    sqlx::query(
        "INSERT INTO account (tenant, customer, balance) VALUES ($1, $2, $3)
         ON CONFLICT (tenant, customer) DO UPDATE SET balance = account.balance + $3",
    )
    .bind(&command.tenant)
    .bind(&command.customer)
    .bind(amount)
    .execute(tx)
    .await?;
    Ok(())
}

#[tokio::main]
async fn main() -> Result<(), BoxError> {
    let billing = Billing {
        provider: Provider::new(setting("PROVIDER_URL")?, setting("PROVIDER_SECRET_ARN")?).await?,
        results_queue: setting("RESULTS_QUEUE")?,
    };
    // Never change the consumer name ("billing"), the key, or the name passed to `once_json`
    // ("charge"). Together they identify a charge, so a retry would charge the card again.
    let inbox = Inbox::builder_from_env("billing")?
        .key(JsonPointer::new("/id").scope_at("/tenant"))
        .build()?;
    lambda_inbox::run(inbox.handler(billing)).await
}

fn setting(name: &str) -> Result<String, String> {
    std::env::var(name).map_err(|_| format!("set the environment variable {name}"))
}
