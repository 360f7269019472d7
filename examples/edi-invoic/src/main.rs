//! Processes each EDIFACT interchange of invoices exactly once, no matter how often a partner sends it.
//!
//! A resent interchange has a new MessageId and may have different line endings, so the key is the
//! interchange's own identity: its sender, receiver and control reference. A message with the same
//! key but different content is reported as a mismatch.
//!
//! Apply `schema.sql` first. Test interchanges are processed only if `INVOIC_ACCEPT_TEST` is `1`.
//! If `ACCOUNTING_URL` is set, each invoice is also created in that accounting API.

mod accounting;
mod invoice;
mod segment;

use accounting::Accounting;
use lambda_inbox::key::Edi;
use lambda_inbox::sqlx::{self, PgConnection};
use lambda_inbox::{HandlerError, Inbox, Message, handler_fn};
use lambda_inbox_edi::{Party, Usage, first_header};

/// Without the accounting API, the table does not need the column `api_answer`.
const INSERT: &str = "
    INSERT INTO accounting_entry (sender, receiver, control_reference, document_number, amount, currency)
    VALUES ($1, $2, $3, $4, $5::numeric, $6)";
const INSERT_WITH_ANSWER: &str = "
    INSERT INTO accounting_entry (api_answer, sender, receiver, control_reference, document_number, amount, currency)
    VALUES ($1::jsonb, $2, $3, $4, $5, $6::numeric, $7)";

/// Saves all invoices of an interchange in one transaction. If the interchange is rejected, its key
/// is not stored, so the partner can send a corrected version.
async fn save_invoices(
    accounting: Option<&Accounting>,
    message: &Message<String>,
    conn: &mut PgConnection,
) -> Result<(), HandlerError> {
    let header = first_header(message.body.as_bytes()).map_err(HandlerError::permanent)?;
    let accept_test = std::env::var("INVOIC_ACCEPT_TEST").is_ok_and(|value| value == "1");
    if header.usage() != Usage::Production && !accept_test {
        let reason = "this is a test interchange (UNB 0035); INVOIC_ACCEPT_TEST=1 books it";
        return Err(HandlerError::permanent(reason));
    }
    for invoice in invoice::read_all(&message.body).map_err(HandlerError::permanent)? {
        let insert = match accounting {
            Some(accounting) => {
                let answer = accounting
                    .create_once(conn, header.sender(), header.receiver(), &invoice)
                    .await?;
                sqlx::query(INSERT_WITH_ANSWER).bind(answer.to_string())
            }
            None => sqlx::query(INSERT),
        };
        insert
            .bind(format_party(header.sender()))
            .bind(format_party(header.receiver()))
            .bind(header.control())
            .bind(invoice.number)
            .bind(invoice.amount)
            .bind(invoice.currency)
            .execute(&mut *conn)
            .await?;
    }
    Ok(())
}

/// Formats a party as it appears in UNB, for example `ACMESUPPLY:ZZ:DEPT7`.
fn format_party(party: &Party) -> String {
    let [internal, sub] = [party.internal(), party.internal_sub()].map(Option::unwrap_or_default);
    let parts = [party.id(), party.qualifier(), internal, sub];
    parts.join(":").trim_end_matches(':').to_owned()
}

#[tokio::main]
async fn main() -> Result<(), lambda_runtime::Error> {
    let inbox = Inbox::builder_from_env("invoic-hub")?.key(Edi::new());
    let accounting = Accounting::from_env()?;
    let handler = handler_fn(async move |message: &Message<String>, conn| {
        save_invoices(accounting.as_ref(), message, conn).await
    });
    lambda_inbox::run(inbox.build()?.text_handler(handler)).await
}
