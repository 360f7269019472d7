//! The statements that claim a whole set, with or without the user's statement behind them.

use super::parts::{HANDLER_LOCK_TIMEOUT, HAS_STANDBYS, this_row, time, unique};
use super::template::{PreparedStatement, Template, numbered};
use crate::schema::{Profile, Table};

/// How the keys of a set are written.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Insert {
    /// Fails if one key is there. Nothing has to be matched afterwards. `tests/benches/README.md` says what it costs.
    Plain,
    /// Leaves out the keys that are there, and tells which.
    OnConflict,
}

/// The claim of a set has its own `lock_timeout`. Each CTE reads the one before it: the first reads the handler's
/// timeout, the second sets the claim's, then comes the INSERT, and after it the handler's is put back. Behind a pooler
/// the transaction's one timeout holds for both.
///
/// The first also releases the session's locks that the message before has left. A statement of its own would take longer.
fn bounded() -> String {
    format!(
        "lambda_inbox_handler AS MATERIALIZED (\
           SELECT coalesce(nullif(current_setting('lock_timeout'), '0'), '{HANDLER_LOCK_TIMEOUT}') \
             AS lock_timeout, pg_advisory_unlock_all()), \
         lambda_inbox_bounded AS MATERIALIZED (\
           SELECT lock_timeout, set_config('lock_timeout', ?2, true) FROM lambda_inbox_handler), "
    )
}

/// The transaction that wrote a row. If it has no id, the row went to another server: that must not look like a duplicate.
const TRANSACTION_ID: &str = "coalesce(pg_current_xact_id_if_assigned()::text, 'none')";

/// The columns that a composed statement needs for each message, besides those of the claim.
const DELIVERY: &str = ", unnest(?10::text[]) AS body, unnest(?11::int4[]) AS receive_count, \
     unnest(?12::text[]) AS group_id";

/// The CTEs that claim many rows, up to `lambda_inbox_unbounded`. Their names begin with
/// `lambda_inbox_`, because a CTE hides a table of the same name from the user's statement. The arrays are sorted by key and
/// scanned once, so that two overlapping batches wait for each other and never deadlock. The arrays of statuses
/// and transport ids may be null as a whole if each row has the usual value.
///
/// `generate_series` numbers the rows. It also makes the planner expect many: the planner does not know the arrays'
/// lengths, and must not join ten thousand rows by nested loops. Functions in the select list run side by side; in
/// FROM, each would first store all its rows.
fn claiming(table: &Table, insert: Insert, more: &str) -> String {
    let (inbox, sent_at) = (table.quoted(), time("sent_at"));
    let on_conflict = format!("ON CONFLICT ({}) DO NOTHING", unique(table.layout));
    let (ctes, after) = match table.profile {
        Profile::Direct => (
            bounded(),
            "WHERE (SELECT count(*) FROM lambda_inbox_bounded) = 1",
        ),
        Profile::Pooled => (String::new(), ""),
    };
    let (check, end) = match insert {
        Insert::OnConflict => (
            String::new(),
            format!("{on_conflict} RETURNING source, message_id"),
        ),
        // If the table has lost its primary key, a plain INSERT takes every duplicate. The check then cannot be planned.
        Insert::Plain => (
            format!(
                "lambda_inbox_check AS (INSERT INTO {inbox} (consumer) SELECT '' WHERE false {on_conflict}), "
            ),
            "RETURNING 1".to_owned(),
        ),
    };
    format!(
        "WITH {ctes}{check}lambda_inbox_message AS (\
           SELECT unnest(?4::text[]) AS source, unnest(?5::text[]) AS message_id, \
             unnest(?6::int8[]) AS sent_at, unnest(?7::text[]) AS status, \
             unnest(?8::bytea[]) AS fingerprint, unnest(?9::text[]) AS transport{more}, \
             generate_series(1, ?3::int8) AS position), \
         lambda_inbox_won AS (\
           INSERT INTO {inbox} (consumer, source, message_id, sent_at, status, fingerprint, \
             transport_message_id) \
           SELECT ?1, source, message_id, {sent_at}, coalesce(status, 'processed'), fingerprint, \
             transport \
           FROM lambda_inbox_message {after} {end}), {}",
        unbounded(table.profile)
    )
}

/// The CTE that puts the handler's timeout back once all rows are claimed. It has one row. Whatever must run after that
/// reads it.
fn unbounded(profile: Profile) -> &'static str {
    match profile {
        Profile::Direct => {
            "lambda_inbox_unbounded AS MATERIALIZED (\
             SELECT set_config('lock_timeout', bounded.lock_timeout, true), done.count \
             FROM lambda_inbox_bounded AS bounded, (SELECT count(*) FROM lambda_inbox_won) AS done)"
        }
        Profile::Pooled => {
            "lambda_inbox_unbounded AS MATERIALIZED (SELECT count(*) FROM lambda_inbox_won)"
        }
    }
}

/// The result of [`claiming`]. If all rows were won, which is the usual case, it is one row with the transaction's id.
/// If not, it lists the rows that were won, and those that were there before, with their fingerprints. A row that
/// another delivery committed while the claim waited for it is in neither list.
fn claimed(table: &Table) -> String {
    let inbox = table.quoted();
    let this = this_row(
        table,
        "message.source",
        "message.message_id",
        "message.sent_at",
    );
    format!(
        "SELECT NULL::text AS source, NULL::text AS message_id, \
           {TRANSACTION_ID} AS transaction_id, NULL::text AS fingerprint \
         WHERE (SELECT count FROM lambda_inbox_unbounded) = ?3 \
         UNION ALL \
         SELECT source, message_id, {TRANSACTION_ID}, NULL::text FROM lambda_inbox_won \
         WHERE (SELECT count FROM lambda_inbox_unbounded) < ?3 \
         UNION ALL \
         SELECT message.source, message.message_id, NULL, encode(existing.fingerprint, 'hex') \
         FROM lambda_inbox_message AS message CROSS JOIN LATERAL (\
           SELECT i.fingerprint FROM {inbox} AS i WHERE {this} LIMIT 1) AS existing \
         WHERE (SELECT count FROM lambda_inbox_unbounded) < ?3"
    )
}

/// The result of a plain INSERT. It fails if a trigger of the user's has dropped a row.
fn all_claimed() -> String {
    format!(
        "SELECT NULL::text AS source, {TRANSACTION_ID} AS transaction_id \
         FROM lambda_inbox_unbounded WHERE 1 / (count = ?3)::int = 1"
    )
}

/// The claim of a set.
pub(super) fn claim_many(table: &Table, insert: Insert) -> PreparedStatement {
    let claim = claiming(table, insert, "");
    let (name, sql) = match insert {
        Insert::Plain => (
            "lambda_inbox_claim_new",
            format!("{claim} {}", all_claimed()),
        ),
        Insert::OnConflict => (
            "lambda_inbox_claim_many",
            format!(
                "{claim}, lambda_inbox_answer AS MATERIALIZED ({}) \
                 SELECT answer.source, answer.message_id, transaction_id, fingerprint, {HAS_STANDBYS} AS has_standbys \
                 FROM lambda_inbox_unbounded LEFT JOIN lambda_inbox_answer AS answer ON true",
                claimed(table)
            ),
        ),
    };
    PreparedStatement {
        name,
        types: "text, text, int8, text[], text[], int8[], text[], bytea[], text[]",
        template: Template(sql),
        profile: table.profile,
        sets_timeouts: false,
    }
}

/// A composed statement fails with this SQLSTATE, and so undoes itself, if there is no message for the user's
/// statement: that may change something even if it reads no message. `width_bucket` is the one function that fails with
/// it.
pub(crate) const NOTHING_FRESH: &str = "2201G";

/// The user's statement behind the claim, over the messages that were won. The claim's `lock_timeout` does not apply to
/// it. Postgres runs a CTE that modifies data to its end, even if nothing reads it.
pub(crate) fn composed(table: &Table, insert: Insert, statement: &str) -> String {
    let (won, answer) = match insert {
        // No message of such a set is ignored.
        Insert::Plain => ("lambda_inbox_message", all_claimed()),
        Insert::OnConflict => (WON, claimed_unless_nothing_is_fresh(table)),
    };
    // Only in our own parts: the user's statement keeps its question marks.
    let (claim, answer) = (
        numbered(&claiming(table, insert, DELIVERY)),
        numbered(&answer),
    );
    format!(
        "{claim}, fresh AS (\
           SELECT position, coalesce(transport, message_id) AS message_id, source, \
             message_id AS key, body::jsonb AS body, {} AS sent_at, receive_count, group_id \
           FROM lambda_inbox_unbounded, {won} \
           WHERE coalesce(status, 'processed') = 'processed'), \
         lambda_inbox_effect AS ({statement}\n) {answer}",
        time("sent_at")
    )
}

const WON: &str = "lambda_inbox_won JOIN lambda_inbox_message USING (source, message_id)";

fn claimed_unless_nothing_is_fresh(table: &Table) -> String {
    format!(
        ", lambda_inbox_answer AS MATERIALIZED ({}), \
         lambda_inbox_some AS MATERIALIZED (\
           SELECT WHERE width_bucket(0::float8, 0, 1, (\
             (SELECT count > 0 FROM lambda_inbox_unbounded) AND (?7 IS NULL OR EXISTS (\
               SELECT FROM {WON} WHERE status = 'processed')))::int) > 0) \
         SELECT answer.source, answer.message_id, transaction_id, fingerprint, {HAS_STANDBYS} AS has_standbys \
         FROM lambda_inbox_some LEFT JOIN lambda_inbox_answer AS answer ON true",
        claimed(table)
    )
}
