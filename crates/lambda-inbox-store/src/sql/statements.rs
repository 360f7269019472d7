//! The statements of the hot path, built once for the configured table.

use crate::schema::{Layout, Profile, Schema, Table, dollar_quote};
use crate::sql::parts::{HANDLER_LOCK_TIMEOUT, HAS_STANDBYS, this_row, time, unique};
use crate::sql::sets::{Insert, claim_many};
use crate::sql::template::{PreparedStatement, Template};

#[derive(Debug)]
pub(crate) struct Statements {
    pub(crate) table: Table,
    pub(crate) claim: PreparedStatement,
    pub(crate) claim_many: PreparedStatement,
    pub(crate) claim_new: PreparedStatement,
    pub(crate) fingerprints: Template,
    pub(crate) delivery: Template,
}

impl Statements {
    pub(crate) fn new(table: &Table) -> Self {
        Self {
            table: table.clone(),
            claim: claim(table),
            claim_many: claim_many(table, Insert::OnConflict),
            claim_new: claim_many(table, Insert::Plain),
            fingerprints: fingerprints(table),
            delivery: delivery(table),
        }
    }
}

/// The first writer wins. A duplicate waits for our commit, then gets no row.
///
/// The timeouts are set here, because a function call costs the server less than a SET. The claim's `lock_timeout` must
/// not apply to the handler, so it goes back to the session's own value, which it had after the RESET ALL before this
/// transaction. If there was no row to insert, the transaction is rolled back, and all of this with it.
///
/// An index wait has no NOWAIT. An advisory lock would answer at once, but two keys with one hash would make each other busy.
fn claim(table: &Table) -> PreparedStatement {
    let (inbox, unique) = (table.quoted(), unique(table.layout));
    let (timeouts, handler) = match table.profile {
        Profile::Direct => (
            " WHERE set_config('lock_timeout', ?8, true) IS NOT NULL \
               AND set_config('statement_timeout', ?9, true) IS NOT NULL \
               AND set_config('idle_in_transaction_session_timeout', ?10, true) IS NOT NULL",
            format!(
                ", CASE set_config('lock_timeout', NULL, true) \
                   WHEN '0' THEN set_config('lock_timeout', '{HANDLER_LOCK_TIMEOUT}', true) END, \
                 pg_advisory_unlock_all()"
            ),
        ),
        Profile::Pooled => ("", String::new()),
    };
    let sql = format!(
        "INSERT INTO {inbox} (consumer, source, message_id, sent_at, status, fingerprint, transport_message_id) \
         SELECT ?1, ?2, ?3, {}, ?5, ?6, ?7{timeouts} \
         ON CONFLICT ({unique}) DO NOTHING \
         RETURNING pg_current_xact_id_if_assigned()::text AS transaction_id{handler}",
        time("?4")
    );
    PreparedStatement {
        name: "lambda_inbox_claim",
        types: "text, text, text, int8, text, bytea, text, text, text, text",
        template: Template(sql),
        profile: table.profile,
        sets_timeouts: table.profile == Profile::Direct,
    }
}

/// Reads the fingerprints of committed rows. One row for each key, in their order, with NULL if there is none.
fn fingerprints(table: &Table) -> Template {
    let inbox = table.quoted();
    let this = this_row(table, "asked.source", "asked.message_id", "asked.sent_at");
    // Without the first and the last time as constants, the planner opens every partition.
    let this = match table.layout {
        Layout::Keyed => this,
        Layout::TimeOrdered => format!(
            "{this} AND i.sent_at BETWEEN {} AND {}",
            time("?5"),
            time("?6")
        ),
    };
    Template(format!(
        "SELECT (SELECT encode(i.fingerprint, 'hex') FROM {inbox} AS i WHERE {this}) AS fingerprint, \
           {HAS_STANDBYS} AS has_standbys \
         FROM unnest(?2::text[], ?3::text[], ?4::int8[]) WITH ORDINALITY AS asked (source, message_id, sent_at, position) \
         ORDER BY position"
    ))
}

/// Makes the transaction's COMMIT wait until all that has committed before is on disk, and on the synchronous standbys. Tables
/// before version 9 lack the function. Their trigger makes each claim wait for the disk, so there we write to the log only for standbys.
/// That leaves `synchronous_commit` as it is, because RDS Proxy would pin each session that sends `set_config`.
pub(crate) fn flush(schema: &Schema) -> String {
    let (function, quote) = (
        format!("{}.flush()", schema.quoted()),
        dollar_quote("flush"),
    );
    format!(
        "DO {quote} BEGIN IF to_regprocedure('{function}') IS NOT NULL THEN PERFORM {function}; \
         ELSIF {HAS_STANDBYS} AND NOT pg_is_in_recovery() THEN \
           PERFORM pg_logical_emit_message(true, 'inbox flush', ''); \
         END IF; END {quote}"
    )
}

/// Reads the SQS MessageId of the delivery that has committed a row. Always one row, with NULL if there is none.
fn delivery(table: &Table) -> Template {
    let (inbox, this) = (table.quoted(), this_row(table, "?2", "?3", "?4"));
    Template(format!(
        "SELECT (SELECT coalesce(i.transport_message_id, i.message_id) FROM {inbox} AS i WHERE {this}) AS delivery"
    ))
}
