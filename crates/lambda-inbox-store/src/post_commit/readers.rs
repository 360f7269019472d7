//! Checks a consumer's deployment, for example whether another function uses the same consumer
//! name. The rules and warnings are in the SQL function `check_consumer`, which the Rust, Node and
//! Python libraries share.
//!
//! A shared name is only a warning, because two functions may share one on purpose, and both
//! receive batches while one replaces the other. Binding a name to its first function would block
//! that.

use crate::connection::Connection;
use crate::key::Consumer;
use crate::sql::literal::Arguments;
use crate::sql::template::Template;
use sqlx::Row;
use tokio::time::Instant;

/// A Lambda function that has received a batch from a queue or stream.
#[derive(Debug)]
pub struct Reader<'a> {
    /// The consumer name of the inbox that received the batch.
    pub consumer: &'a Consumer,
    /// The Lambda function's name. A poller uses the names of its executable and its queue.
    pub function: &'a str,
    /// The ARN of the batch's queue or stream, or the source's name if it has no ARN.
    pub queue: &'a str,
    /// The consumer names of all inboxes in the function's process.
    pub own_names: &'a [Consumer],
}

impl Connection {
    /// Records the reader in the database, and returns the JSON result of the SQL function
    /// `check_consumer`, or `None` if the query fails or does not finish by `until`. The connection
    /// is returned to the store if it is still usable.
    ///
    /// This takes one round trip.
    ///
    /// Cancel safe: dropping the future closes the connection.
    pub async fn check_consumer(self, reader: &Reader<'_>, until: Instant) -> Option<String> {
        let schema = self.table().schema.quoted();
        let arguments = Arguments::default()
            .text(Some(reader.consumer.as_str()))
            .text(Some(reader.function))
            .text(Some(reader.queue))
            .texts(reader.own_names.iter().map(|name| Some(name.as_str())));
        let sql = Template(format!("SELECT {schema}.check_consumer(?1, ?2, ?3, ?4)"));
        let (connection, rows) = self
            .run_in_own_transaction(sql.render(&arguments), until)
            .await;
        connection?.keep();
        rows.ok()?.first()?.try_get(0).ok()?
    }
}
