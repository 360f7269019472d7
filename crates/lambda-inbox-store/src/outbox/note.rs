//! Records the results of attempts to send outbox messages. The SQL function `note_sent` decides
//! when a message is retried, and when it is parked.

use super::DueMessage;
use crate::schema::Schema;
use crate::sql::execute;
use crate::sql::literal::Arguments;
use crate::sql::template::Template;
use sqlx::{AssertSqlSafe, PgConnection, Row};

/// The result of an attempt to send one message.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum SendResult {
    /// The message was sent.
    Sent,
    /// The destination rejected this particular message, so a retry will probably fail too.
    Refused(String),
    /// The failure was caused by the destination, the service or the network.
    Failed(String),
}

impl SendResult {
    /// Returns the error, if the message was not sent.
    pub fn error(&self) -> Option<&str> {
        match self {
            Self::Sent => None,
            Self::Refused(error) | Self::Failed(error) => Some(error),
        }
    }

    fn name(&self) -> &'static str {
        match self {
            Self::Sent => "sent",
            Self::Refused(_) => "refused",
            Self::Failed(_) => "failed",
        }
    }
}

/// Records the results, and commits the transaction that [`due`](super::due()) opened, in one round
/// trip. Returns the ids of the messages that are now parked.
///
/// # Errors
/// The database error if the statement fails. The connection must then be closed, and the messages
/// may be sent again.
pub async fn note(
    connection: &mut PgConnection,
    schema: &Schema,
    attempts: &[(&DueMessage, SendResult)],
) -> sqlx::Result<Vec<String>> {
    if attempts.is_empty() {
        return execute(connection, "COMMIT").await.map(|()| Vec::new());
    }
    let arguments = Arguments::default()
        .texts(attempts.iter().map(|(message, _)| Some(&*message.id)))
        .texts(attempts.iter().map(|(_, result)| Some(result.name())))
        .utf8_texts(attempts.iter().map(|(_, result)| result.error()));
    let sql = Template(format!(
        "SELECT string_to_table({}.note_sent(?1, ?2, ?3), ','); COMMIT",
        schema.quoted()
    ));
    let query = sqlx::raw_sql(AssertSqlSafe(sql.render(&arguments)));
    let parked = query.fetch_all(connection).await?;
    parked.iter().map(|row| row.try_get(0)).collect()
}
