//! Collects the keys, failed attempts, calls and outbox row of one message.

use super::by_id::{ProcessedKey, id_variants, key_columns};
use super::failures::is_log_used_sql;
use super::search::{Found, Search};
use super::sql::oldest_key_per_consumer_sql;
use super::{Inspector, format_utc_sql, query_one, query_rows};
use crate::key::stored_id;
use crate::schema::{Layout, Schema, time_ordered_table};
use crate::sql::execute;
use crate::sql::literal::Arguments;
use crate::sql::statements::flush_sql;
use crate::tables::time_ordered;
use lambda_inbox_connect::sqlstate;
use serde::de::IgnoredAny;
use serde::{Deserialize, Serialize};
use sqlx::PgConnection;
use std::collections::BTreeSet;
use std::time::Duration;

/// The maximum number of calls to read for each message ID.
const CALLS_MAX: u32 = 1_000;

/// A row of the failure log.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct FailedAttempt {
    /// When the attempt failed.
    pub failed_at: String,
    /// The consumer's name.
    pub consumer: String,
    /// The key's scope, or `None` if the message has no key.
    pub source: Option<String>,
    /// The key's id.
    pub message_id: Option<String>,
    /// The SQS MessageId.
    pub transport_message_id: Option<String>,
    /// `failed`, `poison`, `mismatch` or `unknown`.
    pub outcome: String,
    /// The SQLSTATE, if a statement failed.
    pub sqlstate: Option<String>,
    /// The error message.
    pub error: String,
    /// The number of times that SQS had delivered the message.
    pub receive_count: i32,
}

/// An outbox message and its status, without its body.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct OutboxMessageStatus {
    /// The message's id.
    pub id: String,
    /// The ARN of the queue or topic.
    pub destination: String,
    /// The message group id.
    pub group: Option<String>,
    /// `waiting`, `parked`, `sent` or `skipped`.
    pub status: String,
    /// When the handler's transaction began.
    pub published_at: String,
    /// When the next attempt is due, if the message is waiting.
    pub due_at: String,
    /// When the message was sent or skipped.
    pub done_at: Option<String>,
    /// The number of times that the destination has rejected the message.
    pub refusals: i32,
    /// The error of the last attempt, if that failed.
    pub error: Option<String>,
}

/// A call that a message has made with `once`, without its result.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct MessageCall {
    /// The consumer's name.
    pub consumer: String,
    /// The scope of the message's key.
    pub message_source: String,
    /// What the call does, such as `charge`.
    pub name: String,
    /// The call's ID.
    pub id: String,
    /// The UUID of the attempt.
    pub attempt: String,
    /// When the attempt was recorded.
    pub started_at: String,
    /// `done`, `running` or `unknown`.
    pub outcome: String,
}

/// The keys, failed attempts, calls and outbox message that match an id.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Explanation {
    /// The id that was searched for.
    pub id: String,
    /// The database's current time.
    pub now: String,
    /// The committed keys, newest first.
    pub keys: Vec<ProcessedKey>,
    /// The failed attempts, newest first.
    pub failures: Vec<FailedAttempt>,
    /// The calls, oldest first, or `None` if the role may not list calls.
    pub calls: Option<Vec<MessageCall>>,
    /// The outbox message with this id.
    pub outbox: Option<OutboxMessageStatus>,
    /// Whether the failure log has any rows. If not, it is probably disabled, so an empty
    /// `failures` proves nothing.
    pub is_failure_log_used: bool,
    /// If the key search timed out, how far back in time it got.
    pub keys_searched_back_to: Option<String>,
    /// If the failure log search timed out, how far back in time it got.
    pub failures_searched_back_to: Option<String>,
}

/// Finds a message by its SQS MessageId, its key or its outbox id.
///
/// Keys in the keyed table and outbox ids are looked up through an index. Anything else, including
/// the failure log, needs a table scan, which stops after `timeout` for each table.
pub async fn explain(
    connection: &mut PgConnection,
    schema: &Schema,
    id: &str,
    consumer: Option<&str>,
    timeout: Duration,
) -> sqlx::Result<Explanation> {
    let mut inspector = Inspector::new(connection, schema, timeout);
    inspector.consumer = consumer;
    let requested_ids = id_variants(id);
    let mut explanation = inspector.start_explanation(id).await?;
    explanation.keys = inspector.find_keys(&requested_ids).await?;
    // The failure log may list the message under its other id, so search for both the key and the
    // MessageId.
    let keys = explanation.keys.iter();
    let ids = keys.flat_map(|key| [key.message_id.clone(), key.transport_message_id.clone()]);
    let ids: Vec<String> = ids.chain(requested_ids.clone()).collect();
    let failures = inspector.search_failures(&ids).await?;
    explanation.failures = failures.rows;
    explanation.failures_searched_back_to = failures.searched_back_to;
    if explanation.keys.is_empty() {
        // The id may be a MessageId, which is not indexed. If an earlier attempt failed, the
        // failure log has the matching key, so look that up before scanning the table.
        let failures = explanation.failures.iter();
        let logged_ids: Vec<String> = failures.filter_map(|row| row.message_id.clone()).collect();
        explanation.keys = inspector.find_keys(&logged_ids).await?;
    }
    if explanation.keys.is_empty() {
        let found = inspector.search_keys(&requested_ids).await?;
        explanation.keys = found.rows;
        explanation.keys_searched_back_to = found.searched_back_to;
    }
    inspector.add_other_copies(&mut explanation, &ids).await?;
    explanation.calls = inspector.find_calls(&explanation).await?;
    inspector.flush_if_needed(&explanation.keys).await?;
    Ok(explanation)
}

/// Returns a table name and WHERE clause that select a key's row, together with their four
/// arguments.
pub(super) fn key_row_sql(schema: &Schema, key: &ProcessedKey) -> (String, Arguments) {
    let (table, time_condition) = match key.layout == Layout::Keyed.name() {
        true => (schema.table("inbox"), "true"),
        false => (time_ordered_table(schema), "sent_at = ?4::timestamptz"),
    };
    let arguments = Arguments::default()
        .text(Some(&key.consumer))
        .text(Some(&key.source))
        .text(Some(&key.message_id))
        .text(key.sent_at.as_deref());
    let key_condition = "consumer = (SELECT ?1) AND source = ?2 AND message_id = ?3";
    (
        format!("{table} WHERE {key_condition} AND {time_condition}"),
        arguments,
    )
}

/// Returns the select list for the fields of an [`OutboxMessageStatus`].
pub(super) fn outbox_columns() -> String {
    let published = format_utc_sql("published_at");
    let due = format_utc_sql("due_at");
    let done = format_utc_sql("done_at");
    format!(
        "id, destination, group_id AS group, status, {published} AS published_at, {due} AS due_at, {done} AS done_at, \
         refusals, error"
    )
}

impl Inspector<'_> {
    /// Adds the failures of the message's other copies, such as redriven ones. They have another
    /// MessageId, so only a key that was found since the search for `searched` leads to them.
    async fn add_other_copies(
        &mut self,
        found: &mut Explanation,
        searched: &[String],
    ) -> sqlx::Result<()> {
        let key_of = |row: &FailedAttempt| row.source.clone().zip(row.message_id.clone());
        let keys = found.keys.iter();
        let keys = keys.map(|key| (key.source.clone(), key.message_id.clone()));
        let keys = keys.chain(found.failures.iter().filter_map(key_of));
        let keys = BTreeSet::from_iter(keys.filter(|(_, id)| !searched.contains(id)));
        if keys.is_empty() {
            return Ok(());
        }
        let ids = Vec::from_iter(keys.iter().map(|(_, id)| id.clone()));
        let mut more = self.search_failures(&ids).await?;
        more.rows.retain(|row| {
            key_of(row).is_some_and(|key| keys.contains(&key)) && !found.failures.contains(row)
        });
        found.failures.extend(more.rows);
        found.failures.sort_by(|a, b| b.failed_at.cmp(&a.failed_at));
        let reached = found.failures_searched_back_to.take();
        found.failures_searched_back_to = reached.max(more.searched_back_to);
        Ok(())
    }

    /// Returns the calls of the requested id in any scope, and those of the keys that were found.
    async fn find_calls(&mut self, found: &Explanation) -> sqlx::Result<Option<Vec<MessageCall>>> {
        let keys = found.keys.iter();
        let keys = keys.map(|key| (Some(key.source.as_str()), Some(key.message_id.as_str())));
        let failures = found.failures.iter();
        let failures = failures.map(|row| (row.source.as_deref(), row.message_id.as_deref()));
        let keys: Vec<_> = keys
            .chain(failures)
            .chain([(None, Some(&*found.id))])
            .collect();
        let sql = format!(
            "SELECT DISTINCT consumer, message_source, name, id, attempt, outcome, {} AS started_at \
             FROM (SELECT DISTINCT * FROM unnest((?1)::text[], (?2)::text[]) AS k (source, key)) AS k, \
               {}.calls_of_message(key, {CALLS_MAX}) \
             WHERE (message_source = source AND consumer = ?3) IS NOT FALSE ORDER BY started_at",
            format_utc_sql("started_at"),
            self.schema.quoted()
        );
        let arguments = Arguments::default()
            .texts(keys.iter().map(|key| key.0))
            .texts(keys.iter().map(|key| key.1))
            .text(self.consumer);
        match query_rows(self.connection, self.timeout, sql, &arguments).await {
            Err(error) if sqlstate(&error).as_deref() == Some("42501") => Ok(None),
            calls => calls.map(Some),
        }
    }

    /// Flushes the WAL if any of the keys may not be on disk yet. Such a key was stored with
    /// `LAMBDA_INBOX_ONE_FLUSH`, which appends a flag byte to its fingerprint. An operator may
    /// delete a message from the DLQ after seeing its key, so the key must be durable first.
    async fn flush_if_needed(&mut self, keys: &[ProcessedKey]) -> sqlx::Result<()> {
        for key in keys {
            let (key_row, arguments) = key_row_sql(self.schema, key);
            let sql = format!("SELECT FROM {key_row} AND octet_length(fingerprint) % 32 = 2");
            let flagged: Vec<IgnoredAny> =
                query_rows(self.connection, self.timeout, sql, &arguments).await?;
            if !flagged.is_empty() {
                return execute(self.connection, &flush_sql(self.schema)).await;
            }
        }
        Ok(())
    }

    /// Returns an explanation with only the fields that are cheap to query: the time, the outbox
    /// message, and whether the failure log is used.
    async fn start_explanation(&mut self, id: &str) -> sqlx::Result<Explanation> {
        let outbox = self.schema.table("outbox");
        let uuid_condition = "?2 ~ '^[0-9a-f]{8}(-[0-9a-f]{4}){3}-[0-9a-f]{12}$'";
        let columns = outbox_columns();
        let sql = format!(
            "SELECT ?1 AS id, {} AS now, '[]'::json AS keys, '[]'::json AS failures, (\
               SELECT to_json(o) FROM (SELECT {columns} FROM {outbox} \
                 WHERE id = CASE WHEN {uuid_condition} THEN ?2 END::uuid) AS o) AS outbox, \
               {} AS is_failure_log_used",
            format_utc_sql("now()"),
            is_log_used_sql(self.schema),
        );
        let arguments = Arguments::default()
            .text(Some(id))
            .text(Some(&stored_id(id)));
        query_one(self.connection, self.timeout, sql, &arguments).await
    }

    /// Scans the keyed table for rows whose SQS MessageId or key is in `ids`. If there are none,
    /// scans the time-ordered table.
    async fn search_keys(&mut self, ids: &[String]) -> sqlx::Result<Found<ProcessedKey>> {
        let keyed = Search {
            table: &self.schema.table("inbox"),
            time_column: "processed_at",
            is_indexed_by_consumer: true,
            columns: &key_columns(Layout::Keyed),
            stops_at_first_match: true,
            ids,
            // The index begins with the consumer, so the search needs the consumers' names.
            consumers: Some(self.consumer_names().await?),
        };
        let found = keyed.run(self).await?;
        if !found.rows.is_empty() {
            return Ok(found);
        }
        let by_time = self.search_time_ordered(ids).await?;
        Ok(Found {
            searched_back_to: match by_time.rows.is_empty() {
                true => found.searched_back_to.max(by_time.searched_back_to),
                false => None,
            },
            rows: by_time.rows,
        })
    }

    /// Scans the time-ordered table, whose index begins with the send time, for these ids.
    pub(super) async fn search_time_ordered(
        &mut self,
        ids: &[String],
    ) -> sqlx::Result<Found<ProcessedKey>> {
        if !time_ordered::exists(self.connection, self.schema).await? {
            return Ok(Found::default());
        }
        let search = Search {
            table: &time_ordered_table(self.schema),
            time_column: "sent_at",
            is_indexed_by_consumer: false,
            columns: &key_columns(Layout::TimeOrdered),
            stops_at_first_match: true,
            ids,
            consumers: self.consumer.map(|name| vec![name.to_owned()]),
        };
        search.run(self).await
    }

    async fn search_failures(&mut self, ids: &[String]) -> sqlx::Result<Found<FailedAttempt>> {
        let columns = format!(
            "{} AS failed_at, consumer, source, message_id, transport_message_id, outcome, sqlstate, error, \
             receive_count",
            format_utc_sql("failed_at")
        );
        let search = Search {
            table: &self.schema.table("inbox_failure"),
            time_column: "failed_at",
            is_indexed_by_consumer: false,
            columns: &columns,
            stops_at_first_match: false,
            ids,
            consumers: self.consumer.map(|name| vec![name.to_owned()]),
        };
        search.run(self).await
    }

    /// Returns the consumers to search: the requested one, or else all consumers in the keyed
    /// table.
    async fn consumer_names(&mut self) -> sqlx::Result<Vec<String>> {
        if let Some(consumer) = self.consumer {
            return Ok(vec![consumer.to_owned()]);
        }
        #[derive(Deserialize)]
        struct ConsumerRow {
            consumer: String,
        }
        let consumer_rows: Vec<ConsumerRow> = self
            .fetch_all_rows(oldest_key_per_consumer_sql(self.schema))
            .await?;
        Ok(consumer_rows.into_iter().map(|row| row.consumer).collect())
    }
}
