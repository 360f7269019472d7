//! Checks a consumer's deployment, for example whether another function uses the same consumer
//! name. The rules and messages are in the SQL functions `check_consumer` and `refuse_duplicates`,
//! which the Rust, Node and Python libraries share.
//!
//! A shared name fails only duplicates, because two functions may share one on purpose, and both
//! receive batches while one replaces the other. Binding a name to its first function would block
//! that.

use super::failure_log::FailureLogError;
use crate::connection::Connection;
use crate::error::{Stage, StoreError};
use crate::key::{Consumer, Entry, epoch_milliseconds};
use crate::schema::Layout;
use crate::sql::literal::Arguments;
use crate::sql::template::Template;
use serde_json::{Value, json};
use sqlx::Row;
use std::time::Duration;
use tokio::time::Instant;

/// A Lambda function that has received a batch from a queue or stream.
#[derive(Debug)]
pub struct Reader<'a> {
    /// The consumer name of the inbox that received the batch.
    pub consumer: &'a Consumer,
    /// The Lambda function's name. A poller uses the names of its executable and its queue.
    pub function: String,
    /// The ARN of the batch's queue or stream, or the source's name if it has no ARN.
    pub queue: &'a str,
}

impl Connection {
    /// Records the reader in the database, and returns the JSON result of the SQL function
    /// `check_consumer`, with the connection if it is still usable. `own_names` are the consumer
    /// names of all inboxes in the function's process. This takes one round trip.
    ///
    /// Cancel safe: dropping the future closes the connection.
    pub async fn check_consumer(
        mut self,
        reader: &Reader<'_>,
        own_names: &[Consumer],
        until: Instant,
    ) -> (Option<Self>, Result<String, StoreError>) {
        self.session.is_only_checked = !self.is_reused();
        let own_names = own_names.iter().map(|name| Some(name.as_str()));
        let arguments = reader.arguments().texts(own_names);
        self.select_text("check_consumer(?1, ?2, ?3, ?4)", arguments, until)
            .await
    }

    /// Asks whether another function with the reader's consumer name may have committed the keys
    /// of `entries`. Returns, for each entry, the reason why it must not be acknowledged, if any.
    /// This takes one round trip.
    ///
    /// Cancel safe: dropping the future closes the connection.
    pub async fn refuse_duplicates(
        self,
        reader: &Reader<'_>,
        entries: &[&Entry],
        until: Instant,
    ) -> (Option<Self>, Result<Vec<Option<String>>, StoreError>) {
        let is_time_ordered = self.table().layout == Layout::TimeOrdered;
        let row = |entry: &&Entry| {
            let sent_at = entry.sent_at.filter(|_| is_time_ordered);
            let sent_at = sent_at.and_then(epoch_milliseconds);
            json!([
                entry.key.id(),
                entry.key.source(),
                entry.transport_id(),
                sent_at
            ])
        };
        let messages = entries.iter().map(row).collect::<Value>().to_string();
        let answers = "d".repeat(entries.len());
        let arguments = reader
            .arguments()
            .text(Some(&messages))
            .text(Some(&answers));
        let call = "refuse_duplicates(?1, ?2, ?3, ?4::jsonb, ?5)";
        let (connection, text) = self.select_text(call, arguments, until).await;
        let refusals = text.map(|text| {
            let (letters, reason) = text.split_once(' ').unwrap_or((&text, ""));
            let refusal = |letter| (letter != 'd').then(|| reason.to_owned());
            letters.chars().map(refusal).collect()
        });
        (connection, refusals)
    }

    /// Calls one of the inbox's SQL functions in its own transaction.
    async fn select_text(
        self,
        call: &str,
        arguments: Arguments,
        until: Instant,
    ) -> (Option<Self>, Result<String, StoreError>) {
        let sql = Template(format!("SELECT {}.{call}", self.table().schema.quoted()));
        let until = self.first_response_deadline(until, Duration::ZERO);
        let (connection, rows) = self
            .run_in_own_transaction(sql.render(&arguments), until)
            .await;
        let text = match rows {
            Ok(rows) => rows
                .first()
                .map_or(Err(sqlx::Error::RowNotFound), |row| row.try_get(0)),
            Err(FailureLogError::Refused(error)) => Err(error),
            Err(FailureLogError::NoAnswer) => {
                return (None, Err(StoreError::no_response(Stage::Claim)));
            }
        };
        (
            connection,
            text.map_err(|error| StoreError::new(Stage::Claim, error)),
        )
    }
}

impl Reader<'_> {
    fn arguments(&self) -> Arguments {
        Arguments::default()
            .text(Some(self.consumer.as_str()))
            .text(Some(&self.function))
            .text(Some(self.queue))
    }
}
