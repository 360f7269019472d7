//! Finds keys of the keyed table by their id, through its primary key.

use super::{Look, rows, utc};
use crate::key::{Consumer, StoredFingerprint, stored_id};
use crate::schema::{Layout, Schema};
use crate::sql::execute;
use crate::sql::literal::Arguments;
use crate::sql::parts::HAS_STANDBYS;
use crate::sql::statements::flush;
use serde::{Deserialize, Serialize};
use sqlx::{AssertSqlSafe, Connection, PgConnection};
use std::collections::HashMap;

/// With more sources than this, one pass over the table may be faster than a look-up for each.
const SOURCES_MAX: usize = 10_000;

/// A key that was committed: its message has had its effect.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct BookedKey {
    /// Whose key it is.
    pub consumer: String,
    /// The space that the id is unique in.
    pub source: String,
    /// The id: the SQS MessageId, or whatever the consumer takes for the key.
    pub message_id: String,
    /// The SQS MessageId of the delivery that committed.
    pub transport_message_id: String,
    /// When SQS received the message.
    pub sent_at: Option<String>,
    /// When the transaction of key and effect began.
    pub processed_at: String,
    /// `processed` or `ignored`.
    pub status: String,
    /// `keyed` or `time-ordered`: which table has it.
    pub layout: String,
}

pub(super) fn key_columns(layout: Layout) -> String {
    format!(
        "consumer, source, message_id, coalesce(transport_message_id, message_id) AS transport_message_id, \
         {} AS sent_at, {} AS processed_at, status, '{}' AS layout",
        utc("sent_at"),
        utc("processed_at"),
        layout.name()
    )
}

/// An id as the inbox stores a key, and as it was typed: a MessageId that is not the key is stored as it came.
pub(super) fn spellings(id: &str) -> Vec<String> {
    let mut ids = vec![stored_id(id).into_owned(), id.to_owned()];
    ids.dedup();
    ids
}

#[derive(Deserialize)]
struct Source {
    consumer: String,
    source: String,
}

impl Look<'_> {
    /// The keys with these ids, the newest first.
    pub(super) async fn keys(&mut self, ids: &[String]) -> sqlx::Result<Vec<BookedKey>> {
        if ids.is_empty() {
            return Ok(Vec::new());
        }
        let inbox = self.schema.table("inbox");
        let mut arguments = Arguments::default()
            .texts(ids.iter().map(|id| Some(id.as_str())))
            .text(self.consumer);
        let sources = self.sources_before_the_id(&inbox).await?;
        let keys = if (1..SOURCES_MAX).contains(&sources.len()) {
            arguments = arguments
                .texts(sources.iter().map(|it| Some(it.consumer.as_str())))
                .texts(sources.iter().map(|it| Some(it.source.as_str())));
            format!(
                "SELECT found.* FROM unnest(?3::text[], ?4::text[]) AS s (consumer, source), \
                   (SELECT DISTINCT unnest(?1::text[]) AS id) AS asked, LATERAL (SELECT * FROM {inbox} AS i \
                     WHERE i.consumer = s.consumer AND i.source = s.source AND i.message_id = asked.id LIMIT 1) AS found"
            )
        } else {
            format!("SELECT * FROM {inbox} WHERE message_id = ANY (?1::text[])")
        };
        // The sub-select hides the name, and we sort here: either could make the planner read all keys of the consumer.
        let sql = format!(
            "SELECT {} FROM ({keys}) AS t WHERE ?2 IS NULL OR t.consumer = (SELECT ?2)",
            key_columns(Layout::Keyed)
        );
        let mut keys: Vec<BookedKey> = rows(self.connection, self.limit, sql, &arguments).await?;
        keys.sort_by(|a, b| b.processed_at.cmp(&a.processed_at));
        Ok(keys)
    }

    /// The primary key of a table that format version 2 made begins with consumer and source, so a look-up needs both. This
    /// jumps from one pair to the next in that index. Empty if the primary key begins with the id.
    async fn sources_before_the_id(&mut self, inbox: &str) -> sqlx::Result<Vec<Source>> {
        let sql = format!(
            "WITH RECURSIVE present AS (\
               (SELECT consumer, source FROM {inbox} ORDER BY consumer, source LIMIT 1) \
               UNION ALL \
               SELECT further.* FROM present CROSS JOIN LATERAL (\
                 (SELECT i.consumer, i.source FROM {inbox} AS i \
                   WHERE i.consumer = present.consumer AND i.source > present.source ORDER BY i.source LIMIT 1) \
                 UNION ALL \
                 (SELECT i.consumer, i.source FROM {inbox} AS i \
                   WHERE i.consumer > present.consumer ORDER BY i.consumer, i.source LIMIT 1) \
                 LIMIT 1) AS further) \
             SELECT * FROM present WHERE EXISTS (\
               SELECT FROM pg_index JOIN pg_attribute ON attrelid = indrelid AND attnum = indkey[0] \
               WHERE indrelid = ?1::regclass AND indisprimary AND attname = 'consumer') \
             LIMIT {SOURCES_MAX}"
        );
        let table = Arguments::default().text(Some(inbox));
        rows(self.connection, self.limit, sql, &table).await
    }
}

/// Looks for messages whose key is their SQS MessageId, or the id that an outbox has given them, and returns the fingerprints of
/// those that were booked. These are on disk then. Looks in the table `inbox` only, not in a time-ordered one.
/// This is for people and tools, never for a consumer itself, which claims.
pub async fn booked(
    connection: &mut PgConnection,
    schema: &Schema,
    consumer: &Consumer,
    message_ids: &[&str],
) -> sqlx::Result<HashMap<String, StoredFingerprint>> {
    // One look-up for each whole key, and the name in a sub-select: otherwise the planner may read all keys of a new consumer.
    let sql = format!(
        "SELECT id, fingerprint, {HAS_STANDBYS} FROM unnest($1) AS id, unnest(ARRAY['sqs', 'outbox']) AS known, LATERAL (\
           SELECT fingerprint FROM {}.inbox \
           WHERE message_id = id AND source = known AND consumer = (SELECT $2) LIMIT 1) AS found",
        schema.quoted()
    );
    let mut transaction = connection.begin().await?;
    let rows: Vec<(String, Vec<u8>, bool)> = sqlx::query_as(AssertSqlSafe(sql))
        .bind(message_ids)
        .bind(consumer.as_str())
        .fetch_all(&mut *transaction)
        .await?;
    let has_standbys = rows.iter().any(|(.., has_standbys)| *has_standbys);
    let rows = rows.into_iter();
    let found: HashMap<_, _> = rows
        .map(|(id, fingerprint, _)| (id, StoredFingerprint(fingerprint)))
        .collect();
    if has_standbys || found.values().any(StoredFingerprint::has_one_flush_flag) {
        execute(&mut transaction, &flush(schema)).await?;
    }
    transaction.commit().await?;
    Ok(found)
}
