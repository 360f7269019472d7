//! Looks up keys by id in the keyed table (`inbox`), using its primary key.

use super::{Inspector, format_utc_sql, query_rows};
use crate::key::{Consumer, StoredFingerprint, stored_id};
use crate::schema::{Layout, Schema};
use crate::sql::execute;
use crate::sql::literal::Arguments;
use crate::sql::parts::HAS_STANDBYS_SQL;
use crate::sql::statements::flush_sql;
use serde::{Deserialize, Serialize};
use sqlx::{AssertSqlSafe, Connection, PgConnection};
use std::collections::HashMap;

/// The primary key of an old table begins with `(consumer, source)`, so finding an id takes one
/// index lookup for each such *prefix*. With this many prefixes or more, the table is scanned
/// instead, which may be faster.
const PREFIXES_MAX: usize = 10_000;

/// A committed key. Its message has been processed or ignored.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ProcessedKey {
    /// The consumer that committed the key.
    pub consumer: String,
    /// The scope in which the id is unique.
    pub source: String,
    /// The key's id. With the default key strategy, this is the SQS MessageId, the outbox id if the
    /// message came from an outbox, or the id of a stream or broker record.
    pub message_id: String,
    /// The SQS MessageId of the delivery that committed the key.
    pub transport_message_id: String,
    /// When the message was sent, according to its source. With the default key strategy, the time
    /// in an outbox id or a redrive stamp is normally used instead.
    pub sent_at: Option<String>,
    /// The start time of the transaction that committed the key.
    pub processed_at: String,
    /// `processed` or `ignored`.
    pub status: String,
    /// The layout of the table that contains the key: `keyed` or `time-ordered`.
    pub layout: String,
}

/// Returns the select list for the fields of a [`ProcessedKey`].
pub(super) fn key_columns(layout: Layout) -> String {
    format!(
        "consumer, source, message_id, coalesce(transport_message_id, message_id) AS transport_message_id, \
         {} AS sent_at, {} AS processed_at, status, '{}' AS layout",
        format_utc_sql("sent_at"),
        format_utc_sql("processed_at"),
        layout.name()
    )
}

/// Returns an id in its normalized form and, if that differs, as it was typed. Both are needed
/// because keys are normalized, whereas a MessageId that is not the key is stored unchanged.
pub(crate) fn id_variants(id: &str) -> Vec<String> {
    let mut ids = vec![stored_id(id).into_owned(), id.to_owned()];
    ids.dedup();
    ids
}

#[derive(Deserialize)]
struct KeyPrefix {
    consumer: String,
    source: String,
}

impl Inspector<'_> {
    /// Returns the keys with these ids in the keyed table, newest first.
    pub(super) async fn find_keys(&mut self, ids: &[String]) -> sqlx::Result<Vec<ProcessedKey>> {
        if ids.is_empty() {
            return Ok(Vec::new());
        }
        let inbox = self.schema.table("inbox");
        let mut arguments = Arguments::default()
            .texts(ids.iter().map(|id| Some(id.as_str())))
            .text(self.consumer);
        let prefixes = self.primary_key_prefixes(&inbox).await?;
        let keys_sql = if (1..PREFIXES_MAX).contains(&prefixes.len()) {
            arguments = arguments
                .texts(prefixes.iter().map(|prefix| Some(prefix.consumer.as_str())))
                .texts(prefixes.iter().map(|prefix| Some(prefix.source.as_str())));
            format!(
                "SELECT found.* FROM unnest(?3::text[], ?4::text[]) AS s (consumer, source), \
                   (SELECT DISTINCT unnest(?1::text[]) AS id) AS asked, LATERAL (SELECT * FROM {inbox} AS i \
                     WHERE i.consumer = s.consumer AND i.source = s.source AND i.message_id = asked.id LIMIT 1) AS found"
            )
        } else {
            format!("SELECT * FROM {inbox} WHERE message_id = ANY (?1::text[])")
        };
        // The subquery hides the consumer's name from the planner, and the rows are sorted in Rust.
        // A visible name or an ORDER BY could make the planner read all of the consumer's keys.
        let sql = format!(
            "SELECT {} FROM ({keys_sql}) AS t WHERE ?2 IS NULL OR t.consumer = (SELECT ?2)",
            key_columns(Layout::Keyed)
        );
        let mut keys: Vec<ProcessedKey> =
            query_rows(self.connection, self.timeout, sql, &arguments).await?;
        keys.sort_by(|a, b| b.processed_at.cmp(&a.processed_at));
        Ok(keys)
    }

    /// Returns the distinct pairs of consumer and source if the primary key begins with them, and
    /// otherwise an empty list.
    ///
    /// Old tables, created by schema version 2, have such a primary key, so a lookup by id must
    /// also supply the consumer and the source. The query skips through the index from one pair to
    /// the next.
    async fn primary_key_prefixes(&mut self, inbox: &str) -> sqlx::Result<Vec<KeyPrefix>> {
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
             LIMIT {PREFIXES_MAX}"
        );
        let arguments = Arguments::default().text(Some(inbox));
        query_rows(self.connection, self.timeout, sql, &arguments).await
    }
}

/// Looks up which of `message_ids` the consumer has committed, and returns their fingerprints. It
/// also makes sure that their rows are on disk.
///
/// This searches only the keyed table, and finds only keys that are an SQS MessageId or an outbox
/// id. It is meant for operators and tools. A consumer must claim its keys instead.
pub async fn find_processed(
    connection: &mut PgConnection,
    schema: &Schema,
    consumer: &Consumer,
    message_ids: &[&str],
) -> sqlx::Result<HashMap<String, StoredFingerprint>> {
    // The query looks up each complete key separately, and hides the consumer's name in a subquery.
    // Otherwise the planner may read all keys of a new consumer.
    let sql = format!(
        "SELECT id, fingerprint, {HAS_STANDBYS_SQL} FROM unnest($1) AS id, unnest(ARRAY['sqs', 'outbox']) AS known, LATERAL (\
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
        execute(&mut transaction, &flush_sql(schema)).await?;
    }
    transaction.commit().await?;
    Ok(found)
}
