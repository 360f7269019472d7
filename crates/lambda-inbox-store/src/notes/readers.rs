//! What a consumer asks about its deployment. The rules and warnings are in the SQL function `check_consumer`, for all languages.

use super::failure_log::FailureLogError;
use crate::connection::Connection;
use crate::key::Consumer;
use crate::sql::literal::Arguments;
use crate::sql::template::Template;
use sqlx::Row;
use tokio::time::Instant;

/// A function that has had a batch.
#[derive(Debug)]
pub struct Reader<'a> {
    /// The name of its inbox.
    pub consumer: &'a Consumer,
    /// The function's own name.
    pub function: &'a str,
    /// The ARN of the batch's queue or stream.
    pub queue: &'a str,
    /// The names of all inboxes in its process.
    pub own_names: &'a [Consumer],
}

impl Connection {
    /// Notes the reader, and keeps the connection if it is still usable. Returns the JSON of the SQL function `check_consumer`, or
    /// `None` if the database has not answered by `until`. It takes one round trip, and two on tables before version 21.
    ///
    /// Cancel safe: a dropped call closes the connection.
    pub async fn check_consumer(self, reader: &Reader<'_>, until: Instant) -> Option<String> {
        let schema = self.table().schema.quoted();
        let arguments = Arguments::default()
            .text(Some(reader.consumer.as_str()))
            .text(Some(reader.function))
            .text(Some(reader.queue))
            .texts(reader.own_names.iter().map(|it| Some(it.as_str())));
        let sql = Template(format!("SELECT {schema}.check_consumer(?1, ?2, ?3, ?4)"));
        let (mut connection, mut rows) = self.write_after_batch(sql.with(&arguments), until).await;
        if rows.as_ref().is_err_and(FailureLogError::lacks_a_function) {
            let sql = Template(format!(
                "SELECT json_build_object('warnings', json_build_object('shared_names', {schema}.note_reader(?1, ?2, ?3)))::text"
            ));
            (connection, rows) = connection?
                .write_after_batch(sql.with(&arguments), until)
                .await;
        }
        connection?.keep();
        rows.ok()?.first()?.try_get(0).ok()?
    }
}
