//! A consumer's requests to the table `inbox_parked`, which tracks the failed records of streams
//! and brokers. The rules are in `migrations/06_parking.sql`, which the Rust, Node and Python
//! libraries share.
//!
//! A record is `failing` while its source still delivers it. Once the source no longer needs to
//! deliver it, its status is `stored` (retried automatically), `parked` (waiting for an operator)
//! or `due` (queued for a retry by an operator).
//!
//! Each request runs in its own transaction, and takes one round trip.

use crate::connection::Connection;
use crate::key::Consumer;
use crate::post_commit::failure_log::FailureLogError;
use crate::schema::{OutdatedSchema, Profile, SCHEMA_OUTDATED, Schema};
use crate::sql::literal::Arguments;
use crate::sql::template::Template;
use lambda_inbox_connect::sqlstate;
use sqlx::Row;
use sqlx::postgres::PgRow;
use std::time::Duration;
use tokio::time::Instant;
use uuid::Uuid;

/// A request that reads or changes the table `inbox_parked`.
#[derive(Clone, Copy, Debug)]
pub enum Parking<'a> {
    /// Returns a row for each of these ids that has failed before, and an additional row without an
    /// id if the consumer has stored or due records.
    FailedBefore(&'a [Uuid]),
    /// Checks whether these groups have stored or due records. Each group is given as a source and
    /// a name, and gets one row with the answer in [`ParkedRow::is_stored`].
    GroupsWaiting(&'a [(&'a str, &'a str)]),
    /// Records these failures, and returns a row with the new status of each.
    Note(&'a [FailedRecord<'a>]),
    /// Writes a record's row before processing starts, so that a leftover row reveals a crash. The
    /// `u32` is the number of unfinished attempts, which is stored in the `failures` column if the
    /// row's status is still `failing`.
    Start(&'a FailedRecord<'a>, u32),
    /// Returns a row for each source that has stored or due records, with the source's name in
    /// [`ParkedRow::record`].
    Sources,
    /// Reserves the next stored or due records for this invocation, and returns them.
    Take {
        /// The source of the records, such as `kinesis:orders`.
        source: &'a str,
        /// How long the records' groups are reserved. The reservation ends earlier once every
        /// record has failed or been released.
        time: Duration,
        /// Whether Lambda redelivered a batch that was already complete. If so, the earlier
        /// invocation may have crashed while retrying a stored record, before it could respond. To
        /// avoid repeating the crash, this request returns no records for such a batch while a
        /// reservation is outstanding.
        is_repeat: bool,
        /// The consumer's parking settings.
        patience: ParkingPolicy,
    },
    /// Deletes or releases the rows of records that this invocation has finished with.
    Release {
        /// The records that have committed, whose rows are deleted.
        committed: &'a [Uuid],
        /// The records that were reserved but did not run, whose reservations are released.
        not_run: &'a [Uuid],
        /// The rows that [`Parking::Start`] wrote and that are no longer needed. Each is deleted
        /// only if its status is still `failing`, because another delivery may have parked it in
        /// the meantime.
        ended: &'a [Uuid],
    },
}

/// A failure to record in `inbox_parked`.
#[derive(Debug)]
pub struct FailedRecord<'a> {
    /// The id of the record's row, or `None` if nothing distinguishes the record from others.
    pub id: Option<Uuid>,
    /// The record's source, such as `kinesis:orders`, as it appears in the record's default key.
    pub source: &'a str,
    /// The record's id within that source.
    pub message_id: Option<&'a str>,
    /// The id part of the record's inbox key.
    pub key: Option<&'a str>,
    /// The record's ordering group.
    pub group: Option<&'a str>,
    /// The reason for the failure.
    pub reason: &'a str,
    /// The serialized record, with everything that is needed to process it again.
    pub record: Vec<u8>,
    /// The kind of failure.
    pub cause: Cause,
    /// The SQLSTATE, if a statement failed.
    pub sqlstate: Option<&'a str>,
    /// Whether and when another record of the same batch has committed.
    pub neighbours: Option<Neighbours>,
    /// Whether the source will soon discard the record.
    pub is_expiring: bool,
    /// The consumer's parking settings.
    pub patience: ParkingPolicy,
}

/// The reason why a record has not committed.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Cause {
    /// The record ran and failed.
    Failed,
    /// The record was retried from the table and timed out, but it got less than 80% of a handler's
    /// time limit, so it might have finished with more time.
    CutShort,
    /// The record can never succeed, because it is a poison message, or its key is already stored
    /// with a different body (a mismatch).
    Hopeless,
    /// The record may not be at fault. Either it could not run, for example during an outage, or it
    /// failed as part of a set, or it timed out after other handlers had used part of the time.
    NotRun,
    /// The record must wait in the table, for example because its group has stored or due records.
    Behind,
    /// The record is about to run.
    Started,
}

/// Evidence that another record in the failing record's batch has committed. Such a commit shows
/// that the consumer itself works, so the failing record is probably at fault.
#[derive(Clone, Copy, Debug)]
pub enum Neighbours {
    /// Another record committed in this invocation.
    Processed,
    /// Another record committed in an earlier invocation, and is now a duplicate.
    Duplicate,
}

/// A consumer's settings for parking records.
#[derive(Clone, Copy, Debug)]
pub struct ParkingPolicy {
    /// How long a record must keep failing before it can be parked, unless it can never succeed.
    pub park_after: Duration,
    /// Whether a failing record may be parked, which lets the later records of its group overtake
    /// it. If not, a record that has a group is stored instead, and the group waits behind it.
    pub may_overtake: bool,
}

/// A row in the response to a [`Parking`] request. Fields that the request does not return are
/// empty or zero.
#[derive(Debug)]
pub struct ParkedRow {
    /// The row's id.
    pub id: Option<Uuid>,
    /// The number of times that the record has failed.
    pub failures: u32,
    /// Whether the record is stored, due or parked. If so, the source no longer needs to deliver
    /// it.
    pub is_in_the_table: bool,
    /// Whether the record is stored or due. If so, it is retried automatically, and the rest of its
    /// group must wait. This is always false for `Parking::FailedBefore`, which cannot tell these
    /// statuses from `parked`.
    pub is_stored: bool,
    /// The serialized record (see [`FailedRecord::record`]), or a source's name for
    /// `Parking::Sources`.
    pub record: Vec<u8>,
}

impl Connection {
    /// Sends a request to the table `inbox_parked`, and returns the connection if it is still
    /// usable.
    ///
    /// Cancel safe: dropping the future closes the connection.
    ///
    /// # Errors
    /// [`ParkingError`]. If the server did not respond, the change may still have been made.
    pub async fn parking(
        self,
        consumer: &Consumer,
        request: &Parking<'_>,
        until: Instant,
    ) -> (Option<Self>, Result<Vec<ParkedRow>, ParkingError>) {
        let table = self.table();
        let mut sql = request_sql(&table.schema, consumer, request);
        // Disable sequential scans, because without statistics the DELETE would scan the whole
        // table. The setting is omitted behind a pooler, because a SET makes RDS Proxy pin the
        // session.
        if matches!(request, Parking::Release { .. }) && table.profile == Profile::Direct {
            sql.insert_str(0, "SET LOCAL enable_seqscan = off; ");
        }
        let (mut connection, rows) = self.run_in_own_transaction(sql, until).await;
        connection.iter_mut().for_each(Self::record_response);
        let rows = rows.map_err(|error| match error {
            FailureLogError::NoAnswer => ParkingError::NoAnswer,
            FailureLogError::Refused(error) => match sqlstate(&error) {
                Some(code) if code == SCHEMA_OUTDATED => ParkingError::Outdated(OutdatedSchema),
                Some(code) if code.starts_with("42") || code == "3F000" => {
                    ParkingError::Setup(error)
                }
                _ => ParkingError::Failed(error),
            },
        });
        let parse_rows = |rows: Vec<PgRow>| rows.iter().map(parse_row).collect::<Option<_>>();
        let rows = rows.and_then(|rows| parse_rows(rows).ok_or(ParkingError::NoAnswer));
        (connection, rows)
    }
}

/// Returns the SQL for a request. Its result has a single column, in the format that [`parse_row`]
/// reads.
///
/// An invocation begins with `FailedBefore` or `Sources`, so these two check the schema's version
/// before anything is written.
fn request_sql(schema: &Schema, consumer: &Consumer, request: &Parking<'_>) -> String {
    let version_check = schema.require_supported_sql();
    let schema = &schema.quoted();
    let arguments = Arguments::default().text(Some(consumer.as_str()));
    let uuid_array = |ids: &[Uuid]| {
        let ids: Vec<String> = ids.iter().map(Uuid::to_string).collect();
        format!("{{{}}}", ids.join(","))
    };
    let (sql, arguments) = match request {
        Parking::FailedBefore(ids) => (
            format!(
                "SELECT concat(id, ' ', failures, CASE WHEN is_parked THEN ' parked' ELSE ' failing' END) \
                 FROM {schema}.failed_before(?1, ?2) WHERE {version_check}"
            ),
            arguments.text(Some(&uuid_array(ids))),
        ),
        Parking::GroupsWaiting(groups) => (
            format!(
                "SELECT CASE WHEN {schema}.is_group_waiting(?1, source, name) THEN ' 0 stored' ELSE ' 0 failing' END \
                 FROM unnest(?2::bytea[], ?3::bytea[]) WITH ORDINALITY AS g (source, name) ORDER BY ordinality"
            ),
            arguments
                .byte_strings(groups.iter().map(|(source, _)| source.as_bytes()))
                .byte_strings(groups.iter().map(|(_, group)| group.as_bytes())),
        ),
        Parking::Sources => (
            format!(
                "SELECT ' 0 stored ' || encode(convert_to(name, 'UTF8'), 'hex') \
                 FROM {schema}.waiting_sources(?1) AS name WHERE {version_check}"
            ),
            arguments,
        ),
        Parking::Take {
            source,
            time,
            is_repeat,
            patience,
        } => (
            format!(
                "SELECT concat(id, ' 0 stored ', encode(record, 'hex')) \
                 FROM {schema}.take_from(?4, ?1, ?2, {is_repeat}, ?3, {})",
                patience.may_overtake
            ),
            arguments
                .number(Some(seconds(*time)))
                .number(Some(seconds(patience.park_after)))
                .bytes(source.as_bytes()),
        ),
        Parking::Release {
            committed,
            not_run,
            ended,
        } => (
            format!(
                "SELECT ' 0 failing' FROM {schema}.release_records(?2, ?3); \
                 DELETE FROM {schema}.inbox_parked WHERE id = ANY (?4) AND status = 'failing'"
            ),
            arguments
                .text(Some(&uuid_array(committed)))
                .text(Some(&uuid_array(not_run)))
                .text(Some(&uuid_array(ended))),
        ),
        Parking::Start(record, unfinished_attempts) => {
            let record_failure = record_failure_sql(schema, arguments, record);
            let id = record.id.unwrap_or_default();
            return format!(
                "{record_failure} UPDATE {schema}.inbox_parked SET failures = {unfinished_attempts} WHERE id = '{id}' AND status = 'failing'"
            );
        }
        Parking::Note(failed) => {
            return failed
                .iter()
                .map(|record| record_failure_sql(schema, arguments.clone(), record))
                .collect();
        }
    };
    Template(sql).render(&arguments)
}

/// Returns the statement that records one failure. `consumer_argument` must contain only the
/// consumer name, which is the statement's first argument.
fn record_failure_sql(
    schema: &str,
    consumer_argument: Arguments,
    failed: &FailedRecord<'_>,
) -> String {
    let mut arguments = consumer_argument.text(failed.id.map(|id| id.to_string()).as_deref());
    let source = Some(failed.source);
    let reason = Some(failed.reason);
    for text in [source, failed.message_id, failed.key, failed.group, reason] {
        arguments = match text {
            Some(text) => arguments.bytes(text.as_bytes()),
            None => arguments.text(None),
        };
    }
    let cause = match failed.cause {
        Cause::Failed => "failed",
        Cause::CutShort => "cut_short",
        Cause::Hopeless => "hopeless",
        Cause::NotRun => "not_run",
        Cause::Behind => "behind",
        Cause::Started => "started",
    };
    let neighbours = failed.neighbours.map(|neighbours| match neighbours {
        Neighbours::Processed => "processed",
        Neighbours::Duplicate => "duplicate",
    });
    let arguments = arguments
        .bytes(&failed.record)
        .text(Some(cause))
        .text(failed.sqlstate)
        .text(neighbours)
        .number(Some(seconds(failed.patience.park_after)));
    let is_expiring = failed.is_expiring;
    let may_overtake = failed.patience.may_overtake;
    let sql = format!(
        "SELECT ' 0 ' || {schema}.note_record(?1, ?2, ?3, ?4, ?5, ?6, ?7, ?8, ?9, ?10, ?11, {is_expiring}, ?12, {may_overtake});"
    );
    Template(sql).render(&arguments)
}

fn seconds(time: Duration) -> i64 {
    i64::try_from(time.as_secs()).unwrap_or(i64::MAX)
}

/// Parses a result row, which is a string of space-separated fields: the id (possibly empty), the
/// failure count, the status, and optionally the record in hexadecimal.
fn parse_row(row: &PgRow) -> Option<ParkedRow> {
    let mut fields = row.try_get::<&str, _>(0).ok()?.split(' ');
    let id = fields.next()?;
    let failures = fields.next()?;
    let status = fields.next()?;
    Some(ParkedRow {
        id: Uuid::try_parse(id).ok(),
        failures: failures.parse().ok()?,
        is_in_the_table: matches!(status, "stored" | "due" | "parked"),
        is_stored: matches!(status, "stored" | "due"),
        record: hex::decode(fields.next().unwrap_or_default()).ok()?,
    })
}

/// The reason why a request to the table `inbox_parked` failed.
#[derive(thiserror::Error)]
#[non_exhaustive]
pub enum ParkingError {
    /// The schema must be migrated.
    #[error(transparent)]
    Outdated(OutdatedSchema),
    /// The table or one of its functions is missing, or the role lacks a privilege.
    #[error(
        "this source needs the table inbox_parked; run the migrations, and grant the role SELECT, INSERT, UPDATE and \
         DELETE on it"
    )]
    Setup(#[source] sqlx::Error),
    /// The server rejected the statement, or the connection broke.
    #[error("the table inbox_parked could not be used")]
    Failed(#[source] sqlx::Error),
    /// The server did not respond in time, or its response could not be parsed.
    #[error("the table inbox_parked could not be used: the server did not answer in time")]
    NoAnswer,
}

lambda_inbox_connect::debug_is_text!(ParkingError);
