//! Checks that a database role has all the privileges that its Lambda function needs.

use super::{Inspector, query_rows};
use crate::sql::literal::Arguments;
use crate::tables::Duty;
use serde::{Deserialize, Serialize};

/// The privileges that a role lacks.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct MissingPrivileges {
    /// The role's name.
    pub role: String,
    /// The role's purpose: `consumer`, or `operate` for the role that runs the prune and the
    /// operator commands.
    pub duty: String,
    /// Whether the role exists on the server.
    pub exists: bool,
    /// The missing privileges in the syntax of GRANT, such as `INSERT ON lambda_inbox.inbox`.
    pub grants: Vec<String>,
}

/// The privileges of a consumer's role, written as in the scripts in `roles/`. Those on
/// `inbox_by_time` are needed only if that table exists.
const CONSUMER_PRIVILEGES: &[(&str, &str)] = &[
    ("SELECT", "inbox"),
    ("INSERT", "inbox"),
    ("EXECUTE", "is_first_row_of_a_claim()"),
    ("EXECUTE", "flush()"),
    (
        "EXECUTE",
        "claim(text,text,text,timestamp with time zone,text,interval)",
    ),
    ("EXECUTE", "has_committed(text,text,text)"),
    ("EXECUTE", "stored_id(text)"),
    (
        "EXECUTE",
        "claim_message(text,text,text,bytea,timestamp with time zone,text,interval,interval,text,boolean)",
    ),
    ("EXECUTE", "prove(text,boolean)"),
    ("EXECUTE", "look_up(text,text,text,bytea)"),
    (
        "EXECUTE",
        "log_failed_attempt(text,bytea,bytea,bytea,text,text,bytea,integer,bytea)",
    ),
    ("EXECUTE", "readable(bytea)"),
    ("EXECUTE", "watch_locks(boolean)"),
    ("EXECUTE", "limit_statement_time(integer,boolean)"),
    ("EXECUTE", "next_outbox_position()"),
    ("EXECUTE", "lock_unsent(uuid[],xid8[],interval)"),
    ("EXECUTE", "note_sent(uuid[],text[],bytea[])"),
    ("EXECUTE", "check_consumer(text,text,text,text[])"),
    ("EXECUTE", "note_reader(text,text,text)"),
    ("EXECUTE", "former_name(text,text,text,text[])"),
    ("EXECUTE", "other_readers(text,text,text)"),
    ("EXECUTE", "refuse_duplicates(text,text,text,jsonb,text)"),
    ("EXECUTE", "may_have_calls(text)"),
    ("EXECUTE", "has_earlier_calls(text,text,text)"),
    ("EXECUTE", "find_earlier_calls(text,text,text)"),
    (
        "EXECUTE",
        "prove_without_calls(text,boolean,text,text,text)",
    ),
    ("INSERT", "inbox_failure"),
    ("SELECT", "outbox"),
    ("INSERT", "outbox"),
    (
        "UPDATE (status, due_at, refusals, error, done_at)",
        "outbox",
    ),
    ("USAGE", "outbox_position"),
    ("SELECT", "inbox_parked"),
    ("INSERT", "inbox_parked"),
    ("UPDATE", "inbox_parked"),
    ("DELETE", "inbox_parked"),
    ("SELECT", "inbox_by_time"),
    ("INSERT", "inbox_by_time"),
];

/// The privileges of the prune's role, in the same format.
const PRUNE_PRIVILEGES: &[(&str, &str)] = &[
    ("SELECT", "migration"),
    ("SELECT", "inbox"),
    ("UPDATE (processed_at)", "inbox"),
    ("DELETE", "inbox"),
    ("SELECT", "inbox_failure"),
    ("UPDATE (failed_at)", "inbox_failure"),
    ("DELETE", "inbox_failure"),
    ("SELECT", "outbox"),
    (
        "UPDATE (status, due_at, refusals, error, done_at)",
        "outbox",
    ),
    ("DELETE", "outbox"),
    ("SELECT", "inbox_parked"),
    ("UPDATE (status)", "inbox_parked"),
    (
        "UPDATE (reason, running_until, last_commit, strikes, runs_alone, stops_retry)",
        "inbox_parked",
    ),
    ("DELETE", "inbox_parked"),
    ("EXECUTE", "prune(text[],interval,interval,integer,text)"),
    ("EXECUTE", "prune_log(text,interval,text[],integer,text)"),
    ("EXECUTE", "refuse_other_commits()"),
    ("EXECUTE", "lock_unsent(uuid[],xid8[],interval)"),
    ("EXECUTE", "note_sent(uuid[],text[],bytea[])"),
    ("EXECUTE", "readable(bytea)"),
    ("EXECUTE", "flush()"),
    ("EXECUTE", "open_transactions()"),
    ("EXECUTE", "session_waits()"),
    ("SELECT", "inbox_by_time"),
    ("UPDATE (processed_at)", "inbox_by_time"),
    ("DELETE", "inbox_by_time"),
    ("SELECT", "inbox_reader"),
    ("SELECT", "outbox_position"),
    ("SELECT", "inbox_parked_position_seq"),
];

/// Returns the privileges that `role` lacks for `duty`, or `None` if the role exists and has them
/// all.
pub(super) async fn missing_privileges(
    inspector: &mut Inspector<'_>,
    role: &str,
    duty: Duty,
) -> sqlx::Result<Option<MissingPrivileges>> {
    let (duty_name, required) = match duty {
        Duty::Consumer | Duty::PooledConsumer(_) => ("consumer", CONSUMER_PRIVILEGES),
        Duty::Prune => ("operate", PRUNE_PRIVILEGES),
    };
    let arguments = Arguments::default()
        .text(Some(role))
        .text(Some(inspector.schema.name()))
        .texts(required.iter().map(|(privilege, _)| Some(*privilege)))
        .texts(required.iter().map(|(_, object)| Some(*object)));
    // A privilege on a table also covers its columns. A missing object or column is not reported
    // here, because the migration check reports it.
    let sql = "WITH wanted AS (\
           SELECT split_part(w.right_, ' ', 1) AS word, w.right_, quote_ident(?2) || '.' || w.object AS object, place \
           FROM unnest(?3::text[], ?4::text[]) WITH ORDINALITY AS w (right_, object, place)), \
         missing AS (\
           SELECT 0 AS place, 'CONNECT ON DATABASE ' || quote_ident(current_database()) AS grant_ \
           WHERE NOT has_database_privilege(?1::name, current_database(), 'CONNECT') \
           UNION ALL SELECT 0, 'USAGE ON SCHEMA ' || quote_ident(?2) \
           WHERE NOT has_schema_privilege(?1::name, to_regnamespace(quote_ident(?2)), 'USAGE') \
           UNION ALL SELECT place, right_ || CASE word WHEN 'EXECUTE' THEN ' ON FUNCTION ' \
               WHEN 'USAGE' THEN ' ON SEQUENCE ' ELSE ' ON ' END || object \
           FROM wanted WHERE NOT CASE word \
             WHEN 'EXECUTE' THEN has_function_privilege(?1::name, to_regprocedure(object), 'EXECUTE') \
             WHEN 'USAGE' THEN has_sequence_privilege(?1::name, to_regclass(object), 'USAGE') \
             WHEN 'UPDATE' THEN coalesce((\
               SELECT bool_or(attnum IS NULL) OR bool_and(has_column_privilege(?1::name, attrelid, attnum, 'UPDATE')) \
               FROM unnest(string_to_array(substring(right_ FROM '[(](.*)[)]'), ',')) AS name \
               LEFT JOIN pg_attribute ON attrelid = to_regclass(object) AND attname = btrim(name)), \
               has_table_privilege(?1::name, to_regclass(object), word)) \
             ELSE has_table_privilege(?1::name, to_regclass(object), word) END) \
         SELECT ?1 AS role, ?5 AS duty, true AS exists, \
           (SELECT coalesce(json_agg(grant_ ORDER BY place), '[]') FROM missing) AS grants \
         FROM pg_roles WHERE rolname = ?1";
    let arguments = arguments.text(Some(duty_name));
    let found = query_rows(
        inspector.connection,
        inspector.timeout,
        sql.to_owned(),
        &arguments,
    )
    .await?;
    let found = found
        .into_iter()
        .next()
        .unwrap_or_else(|| MissingPrivileges {
            role: role.to_owned(),
            duty: duty_name.to_owned(),
            exists: false,
            grants: Vec::new(),
        });
    Ok(Some(found).filter(|found| !found.exists || !found.grants.is_empty()))
}
