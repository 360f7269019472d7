//! Records the results of attempts to send outbox messages.

use crate::schema::Schema;
use crate::sql::execute;
use crate::sql::literal::Arguments;
use crate::sql::template::Template;
use sqlx::PgConnection;

/// The delay before a failed message is retried. The relay, which sends leftover messages on a
/// schedule, runs less often than this, so its next run picks the message up. For a rejected
/// message, the delay is multiplied by the number of rejections.
const RETRY_DELAY: &str = "interval '30 seconds'";

/// The result of an attempt to send one message.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct StatusUpdate {
    /// The message's id.
    pub id: String,
    /// The message's new status.
    pub fate: SendStatus,
    /// The total number of times that the destination has rejected the message.
    pub refusals: i32,
    /// The error, if the message was not sent.
    pub error: Option<String>,
}

/// The status of a message after an attempt to send it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum SendStatus {
    /// The message was sent.
    Sent,
    /// The message will be retried after a delay.
    Waits,
    /// The message is parked until an operator retries or skips it.
    Parked,
}

/// Records the results, and commits the transaction that [`due`](super::due()) opened, in one round
/// trip.
///
/// # Errors
/// The database error if the statement fails. The connection must then be closed, and the messages
/// may be sent again.
pub async fn note(
    connection: &mut PgConnection,
    schema: &Schema,
    results: &[StatusUpdate],
) -> sqlx::Result<()> {
    let sql = match results {
        [] => "COMMIT".to_owned(),
        _ => format!("{}; COMMIT", update_sql(schema, results)),
    };
    execute(connection, &sql).await
}

fn update_sql(schema: &Schema, results: &[StatusUpdate]) -> String {
    let status_name = |status| match status {
        SendStatus::Sent => "sent",
        SendStatus::Waits => "waiting",
        SendStatus::Parked => "parked",
    };
    let arguments = Arguments::default()
        .texts(results.iter().map(|row| Some(row.id.as_str())))
        .texts(results.iter().map(|row| Some(status_name(row.fate))))
        .numbers(results.iter().map(|row| Some(i64::from(row.refusals))))
        .texts(results.iter().map(|row| row.error.as_deref()));
    // This uses `clock_timestamp()`, because `now()` is the start of the transaction, before the
    // messages were sent.
    let sql = format!(
        "UPDATE {}.outbox AS o SET status = r.status, refusals = r.refusals, error = r.error, \
           due_at = clock_timestamp() + {RETRY_DELAY} * greatest(r.refusals, 1), \
           done_at = CASE r.status WHEN 'sent' THEN clock_timestamp() END \
         FROM unnest(?1::uuid[], ?2::text[], ?3::int4[], ?4::text[]) \
           AS r (id, status, refusals, error) WHERE o.id = r.id",
        schema.quoted()
    );
    Template(sql).render(&arguments)
}
