//! Which functions use a consumer's name. The rules and the warning are in `migrations/0008_readers.sql`, for all languages.

use crate::connection::Connection;
use crate::key::Consumer;
use crate::sql::literal::Arguments;
use crate::sql::template::Template;
use sqlx::Row;
use tokio::time::Instant;

impl Connection {
    /// Notes in one round trip that `function` reads `queue`, and keeps the connection if it is still usable. Returns a
    /// warning if functions share the name, and `None` if they do not or if the database has not said so by `until`.
    ///
    /// Cancel safe: a dropped call closes the connection.
    pub async fn note_reader(
        self,
        consumer: &Consumer,
        function: &str,
        queue: &str,
        until: Instant,
    ) -> Option<String> {
        let schema = self.table().schema.quoted();
        let arguments = Arguments::default()
            .text(Some(consumer.as_str()))
            .text(Some(function))
            .text(Some(queue));
        let sql = Template(format!("SELECT {schema}.note_reader(?1, ?2, ?3)")).with(&arguments);
        let (connection, rows) = self.write_after_batch(sql, until).await;
        connection?.keep();
        rows.ok()?.first()?.try_get(0).ok()?
    }
}
