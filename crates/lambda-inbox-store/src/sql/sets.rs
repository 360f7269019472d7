//! The statements that claim a *set*, which is several messages in one transaction. The claim runs
//! either alone or *composed* with a user's statement. A key is *won* if the claim inserts it.

use super::parts::{
    HANDLER_LOCK_TIMEOUT, HAS_STANDBYS_SQL, key_condition, primary_key_columns, timestamp_sql,
};
use super::template::{PreparedStatement, Template, with_dollar_placeholders};
use crate::schema::{Profile, Table};

/// How a set's keys are inserted.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Insert {
    /// A plain INSERT, which fails if any key exists. It is faster than `OnConflict`, because
    /// success means that every key was won, so no keys have to be returned and matched with their
    /// messages. `tests/benches/README.md` describes the drawback.
    Plain,
    /// An INSERT with ON CONFLICT DO NOTHING, which skips existing keys and reports them.
    OnConflict,
}

/// Returns the two CTEs that give the claim its own `lock_timeout` on a direct connection. Behind a
/// pooler, the claim and the handler share the transaction's timeout instead.
///
/// The first CTE saves the handler's timeout, and the second sets the claim's. The INSERT runs
/// next, followed by [`restore_timeout_cte`]. Each step reads the previous step's result, which
/// forces Postgres to run them in this order.
///
/// The first CTE also releases any session-level advisory locks that the previous message left,
/// because doing that here is faster than a separate statement.
fn set_timeout_ctes() -> String {
    format!(
        "lambda_inbox_handler AS MATERIALIZED (\
           SELECT coalesce(nullif(current_setting('lock_timeout'), '0'), '{HANDLER_LOCK_TIMEOUT}') \
             AS lock_timeout, pg_advisory_unlock_all()), \
         lambda_inbox_bounded AS MATERIALIZED (\
           SELECT lock_timeout, set_config('lock_timeout', ?2, true) FROM lambda_inbox_handler), "
    )
}

/// An SQL expression for the id of the transaction that inserted a row. There is no id if the inbox
/// table is a foreign or distributed table, because the row is then written on a remote server. In
/// that case the expression returns the string `none`, which cannot be parsed as an id, so the
/// claim fails. Null would be mistaken for a duplicate.
const TRANSACTION_ID_SQL: &str = "coalesce(pg_current_xact_id_if_assigned()::text, 'none')";

/// The columns that a composed statement needs for each message, in addition to the claim's.
const DELIVERY_COLUMNS: &str = ", unnest(?10::text[]) AS body, unnest(?11::int4[]) AS receive_count, \
     unnest(?12::text[]) AS group_id";

/// An SQL expression for the size of a set (`?3`) that makes Postgres plan each execution.
///
/// An ON CONFLICT claim looks up existing keys. If Postgres cached its plan while a table or a
/// future partition was empty, that plan would later scan all rows for every key. Setting
/// `plan_cache_mode` is not an option, because it would also affect the user's triggers and foreign
/// keys.
///
/// The ELSE branch never runs. Only a generic plan includes its cost, so a custom plan always looks
/// cheaper. The second branch limits the estimate to the planner's default of 1,000 rows, and the
/// inner CASE removes the cost if generic plans are forced. Both avoid JIT compilation.
const SIZE_WITH_CUSTOM_PLAN_SQL: &str = "CASE WHEN ?3::int8 < 1000 THEN ?3::int8 \
     WHEN ?3::int8 >= 1000 THEN (SELECT ?3::int8) \
     ELSE (SELECT count(*) FROM generate_series(1, \
       CASE current_setting('plan_cache_mode') WHEN 'auto' THEN 2000000000 END)) END";

/// Returns the CTEs that claim a set, ending with [`restore_timeout_cte`]. Their names have the
/// prefix `lambda_inbox_`, because a CTE hides a table of the same name from the user's statement.
///
/// The messages are passed as one array per column. The arrays are sorted by key (first by send
/// time in the time-ordered layout) and scanned once, so that two overlapping batches wait for each
/// other instead of deadlocking. The status array and the transport id array may each be null if
/// every row has the default value.
///
/// `generate_series` numbers the rows, and also makes the planner expect many rows. The planner
/// does not know the arrays' lengths, and could otherwise join ten thousand rows with nested loops.
///
/// The set-returning functions are in the select list, where they run in lockstep. In FROM, each
/// would first materialize all its rows.
fn claim_ctes(table: &Table, insert: Insert, extra_columns: &str) -> String {
    let inbox = table.quoted();
    let sent_at = timestamp_sql("sent_at");
    let on_conflict = format!(
        "ON CONFLICT ({}) DO NOTHING",
        primary_key_columns(table.layout)
    );
    let (ctes, after_timeout_is_set) = match table.profile {
        Profile::Direct => (
            set_timeout_ctes(),
            "WHERE (SELECT count(*) FROM lambda_inbox_bounded) = 1",
        ),
        Profile::Pooled => (String::new(), ""),
    };
    let (primary_key_check, returning) = match insert {
        Insert::OnConflict => (
            String::new(),
            format!("{on_conflict} RETURNING source, message_id"),
        ),
        // On a table that has lost its primary key, a plain INSERT would accept every duplicate. To
        // fail instead, add a dummy INSERT with ON CONFLICT. It inserts nothing, but Postgres
        // cannot plan it without the primary key.
        Insert::Plain => (
            format!(
                "lambda_inbox_check AS (INSERT INTO {inbox} (consumer) SELECT '' WHERE false {on_conflict}), "
            ),
            "RETURNING 1".to_owned(),
        ),
    };
    let size = match insert {
        Insert::Plain => "?3::int8",
        Insert::OnConflict => SIZE_WITH_CUSTOM_PLAN_SQL,
    };
    format!(
        "WITH {ctes}{primary_key_check}lambda_inbox_message AS (\
           SELECT unnest(?4::text[]) AS source, unnest(?5::text[]) AS message_id, \
             unnest(?6::int8[]) AS sent_at, unnest(?7::text[]) AS status, \
             unnest(?8::bytea[]) AS fingerprint, unnest(?9::text[]) AS transport{extra_columns}, \
             generate_series(1, {size}) AS position), \
         lambda_inbox_won AS (\
           INSERT INTO {inbox} (consumer, source, message_id, sent_at, status, fingerprint, \
             transport_message_id) \
           SELECT ?1, source, message_id, {sent_at}, coalesce(status, 'processed'), fingerprint, \
             transport \
           FROM lambda_inbox_message {after_timeout_is_set} {returning}), {}",
        restore_timeout_cte(table.profile)
    )
}

/// Returns the last CTE of the claim. On a direct connection, it restores the handler's
/// `lock_timeout` after all keys are inserted. It yields one row with the number of keys won, and
/// anything that must run after the claim reads that row.
fn restore_timeout_cte(profile: Profile) -> &'static str {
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

/// Returns the SELECT that reports the result of an ON CONFLICT claim (see [`claim_ctes`]).
///
/// If all keys were won, which is the usual case, the result is one row with the transaction's id.
/// Otherwise it lists the keys that were won, and the existing keys with their fingerprints. A key
/// that another delivery committed while the claim waited for it is in neither list.
fn claim_result_sql(table: &Table) -> String {
    let inbox = table.quoted();
    let condition = key_condition(
        table,
        "message.source",
        "message.message_id",
        "message.sent_at",
    );
    format!(
        "SELECT NULL::text AS source, NULL::text AS message_id, \
           {TRANSACTION_ID_SQL} AS transaction_id, NULL::text AS fingerprint \
         WHERE (SELECT count FROM lambda_inbox_unbounded) = ?3 \
         UNION ALL \
         SELECT source, message_id, {TRANSACTION_ID_SQL}, NULL::text FROM lambda_inbox_won \
         WHERE (SELECT count FROM lambda_inbox_unbounded) < ?3 \
         UNION ALL \
         SELECT message.source, message.message_id, NULL, encode(existing.fingerprint, 'hex') \
         FROM lambda_inbox_message AS message CROSS JOIN LATERAL (\
           SELECT i.fingerprint FROM {inbox} AS i WHERE {condition} LIMIT 1) AS existing \
         WHERE (SELECT count FROM lambda_inbox_unbounded) < ?3"
    )
}

/// Returns the SELECT that reports the result of a plain INSERT. The query fails if a user's
/// trigger has suppressed a row.
fn plain_insert_result_sql() -> String {
    format!(
        "SELECT NULL::text AS source, {TRANSACTION_ID_SQL} AS transaction_id \
         FROM lambda_inbox_unbounded WHERE 1 / (count = ?3)::int = 1"
    )
}

/// Returns the statement that claims a set.
pub(super) fn claim_many(table: &Table, insert: Insert) -> PreparedStatement {
    let claim = claim_ctes(table, insert, "");
    let (name, sql) = match insert {
        Insert::Plain => (
            "lambda_inbox_claim_new",
            format!("{claim} {}", plain_insert_result_sql()),
        ),
        Insert::OnConflict => (
            "lambda_inbox_claim_many",
            format!(
                "{claim}, lambda_inbox_answer AS MATERIALIZED ({}) \
                 SELECT answer.source, answer.message_id, transaction_id, fingerprint, {HAS_STANDBYS_SQL} AS has_standbys \
                 FROM lambda_inbox_unbounded LEFT JOIN lambda_inbox_answer AS answer ON true",
                claim_result_sql(table)
            ),
        ),
    };
    PreparedStatement {
        name,
        parameter_types: "text, text, int8, text[], text[], int8[], text[], bytea[], text[]",
        template: Template(sql),
        profile: table.profile,
        sets_timeouts: false,
    }
}

/// A composed statement deliberately fails with this SQLSTATE if no message needs processing, so
/// that it rolls back. The rollback is needed because the user's statement may change data even if
/// its input, the CTE `fresh`, is empty. The error comes from an invalid call to `width_bucket`,
/// which is the only function that raises this code.
pub(crate) const NOTHING_FRESH: &str = "2201G";

/// Returns one statement that claims a set and runs the user's `statement` on the messages that
/// were won. The claim's `lock_timeout` applies to the user's statement only behind a pooler.
///
/// The user's statement becomes a data-modifying CTE, which Postgres runs to completion even if
/// nothing reads it.
pub(crate) fn composed_sql(table: &Table, insert: Insert, statement: &str) -> String {
    let (won, result) = match insert {
        // A plain INSERT wins every key or fails. It needs no `NOTHING_FRESH` check, because it is
        // only used for sets in which no message has the status `ignored`.
        Insert::Plain => ("lambda_inbox_message", plain_insert_result_sql()),
        Insert::OnConflict => (WON_MESSAGES_SQL, claim_result_or_fail_sql(table)),
    };
    // Convert placeholders from `?1` to `$1` only in the inbox's own SQL, so that the user's
    // statement keeps its question marks.
    let claim = with_dollar_placeholders(&claim_ctes(table, insert, DELIVERY_COLUMNS));
    let result = with_dollar_placeholders(&result);
    format!(
        "{claim}, fresh AS (\
           SELECT position, coalesce(transport, message_id) AS message_id, source, \
             message_id AS key, body::jsonb AS body, {} AS sent_at, receive_count, group_id \
           FROM lambda_inbox_unbounded, {won} \
           WHERE coalesce(status, 'processed') = 'processed'), \
         lambda_inbox_effect AS ({statement}\n) {result}",
        timestamp_sql("sent_at")
    )
}

/// The messages whose keys were won, as a FROM item.
const WON_MESSAGES_SQL: &str =
    "lambda_inbox_won JOIN lambda_inbox_message USING (source, message_id)";

/// Returns the end of a composed statement with ON CONFLICT. It selects [`claim_result_sql`], or
/// fails with [`NOTHING_FRESH`] if every message is a duplicate or is ignored.
fn claim_result_or_fail_sql(table: &Table) -> String {
    format!(
        ", lambda_inbox_answer AS MATERIALIZED ({}), \
         lambda_inbox_some AS MATERIALIZED (\
           SELECT WHERE width_bucket(0::float8, 0, 1, (\
             (SELECT count > 0 FROM lambda_inbox_unbounded) AND (?7 IS NULL OR EXISTS (\
               SELECT FROM {WON_MESSAGES_SQL} WHERE status = 'processed')))::int) > 0) \
         SELECT answer.source, answer.message_id, transaction_id, fingerprint, {HAS_STANDBYS_SQL} AS has_standbys \
         FROM lambda_inbox_some LEFT JOIN lambda_inbox_answer AS answer ON true",
        claim_result_sql(table)
    )
}
