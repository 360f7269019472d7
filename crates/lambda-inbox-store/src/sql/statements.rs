//! The statements on the hot path, which are built once for the configured table.

use crate::schema::{Layout, Profile, Schema, Table};
use crate::sql::milliseconds;
use crate::sql::parts::{
    HANDLER_LOCK_TIMEOUT, HAS_STANDBYS_SQL, key_condition, primary_key_columns, timestamp_sql,
};
use crate::sql::sets::{Insert, claim_many};
use crate::sql::template::{PreparedStatement, Template};
use std::time::Duration;

#[derive(Debug)]
pub(crate) struct Statements {
    pub(crate) table: Table,
    /// Claims one key.
    pub(crate) claim: PreparedStatement,
    /// Claims several keys with ON CONFLICT.
    pub(crate) claim_many: PreparedStatement,
    /// Claims several keys with a plain INSERT, which fails if any of them exists.
    pub(crate) claim_many_plain: PreparedStatement,
    /// Reads the fingerprints of committed keys.
    pub(crate) select_fingerprints: Template,
    /// Reads the SQS MessageId of the delivery that committed a key.
    pub(crate) select_transport_id: Template,
}

impl Statements {
    pub(crate) fn new(table: &Table) -> Self {
        Self {
            table: table.clone(),
            claim: claim(table),
            claim_many: claim_many(table, Insert::OnConflict),
            claim_many_plain: claim_many(table, Insert::Plain),
            select_fingerprints: select_fingerprints(table),
            select_transport_id: select_transport_id(table),
        }
    }
}

/// Returns the statement that claims one key. The first delivery to insert the key wins. A
/// concurrent duplicate waits for that delivery's commit, and then gets no row.
///
/// On a direct connection, the statement also sets the timeouts, because a function call costs the
/// server less than a SET. The claim's `lock_timeout` must not apply to the handler, so RETURNING
/// resets it to the session's default, or to [`HANDLER_LOCK_TIMEOUT`] if there is none. If no row
/// is inserted, no handler runs, and the settings end with the transaction.
///
/// It looks for the message's calls here and not in the proof, because a handler may switch to a
/// role that cannot use the inbox's schema.
///
/// The claim needs a `lock_timeout` because a wait on a unique index has no NOWAIT option. An
/// advisory lock could fail immediately, but two keys with the same hash would then block each
/// other.
fn claim(table: &Table) -> PreparedStatement {
    let inbox = table.quoted();
    let conflict_target = primary_key_columns(table.layout);
    let (timeouts, reset_for_handler) = match table.profile {
        Profile::Direct => (
            format!(
                " WHERE set_config('lock_timeout', ?8, true) IS NOT NULL \
                   AND {}.limit_statement_time(?9::int4, true) \
                   AND set_config('idle_in_transaction_session_timeout', ?10, true) IS NOT NULL",
                table.schema.quoted()
            ),
            format!(
                ", CASE set_config('lock_timeout', NULL, true) \
                   WHEN '0' THEN set_config('lock_timeout', '{HANDLER_LOCK_TIMEOUT}', true) END, \
                 pg_advisory_unlock_all()"
            ),
        ),
        Profile::Pooled => (String::new(), String::new()),
    };
    let schema = table.schema.quoted();
    // Inlining this function only pays off if the plan is kept.
    let shortcut = match table.profile {
        Profile::Direct => format!("{schema}.may_have_calls(consumer) IS NOT FALSE AND "),
        Profile::Pooled => String::new(),
    };
    let sql = format!(
        "INSERT INTO {inbox} (consumer, source, message_id, sent_at, status, fingerprint, transport_message_id) \
         SELECT ?1, ?2, ?3, {}, ?5, ?6, ?7{timeouts} \
         ON CONFLICT ({conflict_target}) DO NOTHING \
         RETURNING pg_current_xact_id_if_assigned()::text AS transaction_id, \
           {shortcut}{schema}.has_earlier_calls(consumer, source, message_id) AS has_earlier_calls{reset_for_handler}",
        timestamp_sql("?4")
    );
    PreparedStatement {
        name: "lambda_inbox_claim",
        parameter_types: "text, text, text, int8, text, bytea, text, text, text, text",
        template: Template(sql),
        profile: table.profile,
        sets_timeouts: table.profile == Profile::Direct,
    }
}

/// Returns a query for the fingerprints of committed keys. The result has one row for each
/// requested key, in the same order, with NULL if the key does not exist.
fn select_fingerprints(table: &Table) -> Template {
    let inbox = table.quoted();
    let condition = key_condition(table, "asked.source", "asked.message_id", "asked.sent_at");
    // `?5` and `?6` are the earliest and latest send time of the requested keys. Without these
    // constant bounds, the planner would open every partition.
    let condition = match table.layout {
        Layout::Keyed => condition,
        Layout::TimeOrdered => format!(
            "{condition} AND i.sent_at BETWEEN {} AND {}",
            timestamp_sql("?5"),
            timestamp_sql("?6")
        ),
    };
    Template(format!(
        "SELECT (SELECT encode(i.fingerprint, 'hex') FROM {inbox} AS i WHERE {condition}) AS fingerprint, \
           {HAS_STANDBYS_SQL} AS has_standbys \
         FROM unnest(?2::text[], ?3::text[], ?4::int8[]) WITH ORDINALITY AS asked (source, message_id, sent_at, position) \
         ORDER BY position"
    ))
}

/// Returns a statement that limits `statement_timeout` to `limit`, for the transaction or else for
/// the session. It returns no rows.
pub(crate) fn cap_statement_timeout_sql(
    schema: &Schema,
    limit: Duration,
    is_local: bool,
) -> String {
    format!(
        "SELECT WHERE NOT {}.limit_statement_time({}, {is_local})",
        schema.quoted(),
        milliseconds(limit)
    )
}

/// Returns SQL that makes the transaction's COMMIT wait until all earlier commits are on disk and
/// on the synchronous standbys.
pub(crate) fn flush_sql(schema: &Schema) -> String {
    format!("SELECT {}.flush()", schema.quoted())
}

/// Returns a query for the SQS MessageId of the delivery that committed a key. The result is always
/// one row, with NULL if the key does not exist.
fn select_transport_id(table: &Table) -> Template {
    let inbox = table.quoted();
    let condition = key_condition(table, "?2", "?3", "?4");
    Template(format!(
        "SELECT (SELECT coalesce(i.transport_message_id, i.message_id) FROM {inbox} AS i WHERE {condition}) AS delivery"
    ))
}
