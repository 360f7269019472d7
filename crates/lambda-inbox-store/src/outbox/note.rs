//! What became of the messages that somebody tried to send.

use crate::schema::Schema;
use crate::sql::execute;
use crate::sql::literal::Arguments;
use crate::sql::template::Template;
use sqlx::PgConnection;

/// When to try a row again that could not be sent. Less than the time between two scheduled runs. A row that was refused
/// waits as many times as long.
const RETRY: &str = "interval '30 seconds'";

/// What became of a row.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Noted {
    /// The row.
    pub id: String,
    /// What happened to it.
    pub fate: Fate,
    /// How often it was refused.
    pub refusals: i32,
    /// Why it was not sent.
    pub error: Option<String>,
}

/// What happens to a row after somebody tried to send it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Fate {
    /// It was sent.
    Sent,
    /// It is tried again soon.
    Waits,
    /// A person must look at it.
    Parked,
}

/// Notes what became of rows, and ends the transaction of [`due`](super::due()). One round trip.
///
/// # Errors
/// Those of the statement. Close the connection then; the rows are sent again.
pub async fn note(
    connection: &mut PgConnection,
    schema: &Schema,
    noted: &[Noted],
) -> sqlx::Result<()> {
    let sql = match noted {
        [] => "COMMIT".to_owned(),
        _ => format!("{}; COMMIT", update(schema, noted)),
    };
    execute(connection, &sql).await
}

fn update(schema: &Schema, noted: &[Noted]) -> String {
    let status = |fate| match fate {
        Fate::Sent => "sent",
        Fate::Waits => "waiting",
        Fate::Parked => "parked",
    };
    let arguments = Arguments::default()
        .texts(noted.iter().map(|row| Some(row.id.as_str())))
        .texts(noted.iter().map(|row| Some(status(row.fate))))
        .numbers(noted.iter().map(|row| Some(i64::from(row.refusals))))
        .texts(noted.iter().map(|row| row.error.as_deref()));
    // The clock goes on during the transaction, and now() does not.
    let sql = format!(
        "UPDATE {}.outbox AS o SET status = r.status, refusals = r.refusals, error = r.error, \
           due_at = clock_timestamp() + {RETRY} * greatest(r.refusals, 1), \
           done_at = CASE r.status WHEN 'sent' THEN clock_timestamp() END \
         FROM unnest(?1::uuid[], ?2::text[], ?3::int4[], ?4::text[]) \
           AS r (id, status, refusals, error) WHERE o.id = r.id",
        schema.quoted()
    );
    Template(sql).with(&arguments)
}
