//! What a person decides about messages.

use super::{AGAIN, BY_INDEX};
use crate::schema::Schema;
use crate::sql::literal::Arguments;
use crate::sql::template::Template;
use sqlx::{AssertSqlSafe, PgConnection};
use std::time::Duration;

/// What a person decides about messages.
#[derive(Clone, Copy, Debug)]
pub enum Decision<'a> {
    /// Try these now, by id. `None` for all that could not be sent so far.
    Retry(Option<&'a [String]>),
    /// Never send these, by id.
    Skip(&'a [String]),
    /// Send again what this destination has got within the last time.
    Resend(&'a str, Duration),
}

/// Carries out a decision, and returns how many messages it was about. Ids of messages that were sent meanwhile change nothing.
pub async fn decide(
    connection: &mut PgConnection,
    schema: &Schema,
    decision: Decision<'_>,
) -> sqlx::Result<u64> {
    const SKIPPED: &str = "status = 'skipped', done_at = now()";
    // Says nothing of `done_at`, so that only the primary key can find the rows.
    const NAMED: &str = "o.status IN ('waiting', 'parked') AND o.id = ANY (?1::uuid[])";
    let outbox = schema.table("outbox");
    let named = |ids: &[String]| {
        let ids = ids.iter().map(|id| id.trim()).filter(|id| is_uuid(id));
        Arguments::default().texts(ids.map(Some))
    };
    let (change, which, order, arguments) = match decision {
        Decision::Retry(None) => (
            AGAIN,
            "o.done_at IS NULL AND o.status IN ('waiting', 'parked') AND (o.error IS NOT NULL) = true",
            "o.status",
            Arguments::default(),
        ),
        Decision::Retry(Some(ids)) => (AGAIN, NAMED, "o.id", named(ids)),
        Decision::Skip(ids) => (SKIPPED, NAMED, "o.id", named(ids)),
        Decision::Resend(destination, since) => (
            AGAIN,
            "o.status = 'sent' AND o.destination = ?1 AND o.done_at > now() - make_interval(secs => ?2)",
            "o.done_at",
            Arguments::default()
                .text(Some(destination))
                .text(Some(&since.as_secs_f64().to_string())),
        ),
    };
    // A sender has locked the first row of a group alone, and may have those behind it in its hands. So we wait for what is
    // before our rows too, in the sender's order. After the wait, we look at each row again.
    let sql = format!(
        "{BY_INDEX}; WITH chosen AS MATERIALIZED (\
           SELECT o.id, o.destination, o.group_id, o.position FROM {outbox} AS o WHERE {which} ORDER BY {order}), \
         wanted AS MATERIALIZED (\
           SELECT id, position FROM chosen UNION SELECT before.* FROM (\
             SELECT destination, group_id, max(position) AS position FROM chosen GROUP BY 1, 2) AS last \
           CROSS JOIN LATERAL (\
             SELECT o.id, o.position FROM {outbox} AS o WHERE o.destination = last.destination AND o.group_id = last.group_id \
             AND o.position < last.position AND o.done_at IS NULL ORDER BY o.position) AS before \
           ORDER BY position, id), \
         turn AS MATERIALIZED (\
           SELECT locked.* FROM wanted CROSS JOIN LATERAL (\
             SELECT o.id, {which} AS is_chosen FROM {outbox} AS o WHERE o.id = wanted.id FOR UPDATE) AS locked) \
         UPDATE {outbox} SET {change} WHERE id = ANY (ARRAY(SELECT id FROM turn WHERE is_chosen))"
    );
    let sql = AssertSqlSafe(Template(sql).with(&arguments));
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
