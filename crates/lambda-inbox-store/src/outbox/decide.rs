//! Retries, skips or resends outbox messages at an operator's request.

use super::{FORCE_INDEX_SCAN, RESET_TO_WAITING};
use crate::schema::Schema;
use crate::sql::literal::Arguments;
use crate::sql::template::Template;
use sqlx::{AssertSqlSafe, PgConnection};
use std::time::Duration;

/// An operator's instruction for messages in the outbox.
#[derive(Clone, Copy, Debug)]
pub enum Decision<'a> {
    /// Makes the unsent messages with these ids due now. `None` selects all that have failed.
    Retry(Option<&'a [String]>),
    /// Skips the unsent messages with these ids, so that they are never sent.
    Skip(&'a [String]),
    /// Resends the messages that were recently sent to this destination. The duration says how far
    /// back to go.
    Resend(&'a str, Duration),
}

/// Applies a decision, and returns the number of messages that it changed. An id is ignored if its
/// message has been sent in the meantime.
pub async fn decide(
    connection: &mut PgConnection,
    schema: &Schema,
    decision: Decision<'_>,
) -> sqlx::Result<u64> {
    const SET_SKIPPED: &str = "status = 'skipped', done_at = now()";
    // This condition omits `done_at`, so that the planner can only use the primary key.
    const UNSENT_BY_ID: &str = "o.status IN ('waiting', 'parked') AND o.id = ANY (?1::uuid[])";
    let outbox = schema.table("outbox");
    let id_arguments = |ids: &[String]| {
        let ids = ids.iter().map(|id| id.trim()).filter(|id| is_uuid(id));
        Arguments::default().texts(ids.map(Some))
    };
    let (assignments, condition, order, arguments) = match decision {
        Decision::Retry(None) => (
            RESET_TO_WAITING,
            "o.done_at IS NULL AND o.status IN ('waiting', 'parked') AND (o.error IS NOT NULL) = true",
            "o.status",
            Arguments::default(),
        ),
        Decision::Retry(Some(ids)) => (RESET_TO_WAITING, UNSENT_BY_ID, "o.id", id_arguments(ids)),
        Decision::Skip(ids) => (SET_SKIPPED, UNSENT_BY_ID, "o.id", id_arguments(ids)),
        Decision::Resend(destination, lookback) => (
            RESET_TO_WAITING,
            "o.status = 'sent' AND o.destination = ?1 AND o.done_at > now() - make_interval(secs => ?2)",
            "o.done_at",
            Arguments::default()
                .text(Some(destination))
                .text(Some(&lookback.as_secs_f64().to_string())),
        ),
    };
    // Wait for any sender that is sending the chosen rows. A sender locks only the first row of a
    // group, even while it sends the later rows, so this statement must also lock the rows that
    // precede the chosen ones. It locks them in the sender's order, and rechecks each row's
    // condition once it has the lock.
    let sql = format!(
        "{FORCE_INDEX_SCAN}; WITH chosen AS MATERIALIZED (\
           SELECT o.id, o.destination, o.group_id, o.position FROM {outbox} AS o WHERE {condition} ORDER BY {order}), \
         wanted AS MATERIALIZED (\
           SELECT id, position FROM chosen UNION SELECT before.* FROM (\
             SELECT destination, group_id, max(position) AS position FROM chosen GROUP BY 1, 2) AS last \
           CROSS JOIN LATERAL (\
             SELECT o.id, o.position FROM {outbox} AS o WHERE o.destination = last.destination AND o.group_id = last.group_id \
             AND o.position < last.position AND o.done_at IS NULL ORDER BY o.position) AS before \
           ORDER BY position, id), \
         turn AS MATERIALIZED (\
           SELECT locked.* FROM wanted CROSS JOIN LATERAL (\
             SELECT o.id, {condition} AS is_chosen FROM {outbox} AS o WHERE o.id = wanted.id FOR UPDATE) AS locked) \
         UPDATE {outbox} SET {assignments} WHERE id = ANY (ARRAY(SELECT id FROM turn WHERE is_chosen))"
    );
    let sql = AssertSqlSafe(Template(sql).render(&arguments));
    Ok(sqlx::raw_sql(sql)
        .execute(connection)
        .await?
        .rows_affected())
}

fn is_uuid(text: &str) -> bool {
    text.split('-').map(str::len).eq([8, 4, 4, 4, 12])
        && text
            .bytes()
            .all(|byte| byte == b'-' || byte.is_ascii_hexdigit())
}
