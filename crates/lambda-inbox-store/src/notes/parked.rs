//! Records that fail, of sources that take none back. The rules are in `migrations/0017_blame.sql`, for all languages.
//!
//! Each call is one round trip and its own transaction. It returns the connection if that is still usable.

use super::failure_log::FailureLogError;
use crate::connection::Connection;
use crate::key::Consumer;
use crate::schema::Profile;
use crate::sql::literal::Arguments;
use crate::sql::template::Template;
use lambda_inbox_connect::sqlstate;
use sqlx::Row;
use sqlx::postgres::PgRow;
use std::time::Duration;
use tokio::time::Instant;
use uuid::Uuid;

/// A question to the table of parked records, or a change of it.
#[derive(Clone, Copy, Debug)]
pub enum Parking<'a> {
    /// Answers with a row for each of these that has failed before, and with one without an id if records are stored or due.
    FailedBefore(&'a [Uuid]),
    /// Answers with a row for each source and group, which says whether the group has stored or due records.
    GroupsWaiting(&'a [(&'a str, &'a str)]),
    /// Notes failures. Answers with a row for each.
    Note(&'a [FailedRecord<'a>]),
    /// Notes a start like a failure. Unless that parks the record, its count is then set to this number.
    Start(&'a FailedRecord<'a>, u32),
    /// Answers with a row for each source that has stored or due records. Its `record` is the source's name.
    Sources,
    /// Answers with the next stored or due records.
    Take {
        /// Their source, such as `kinesis:orders`. `None` stands for all.
        source: Option<&'a str>,
        /// Nobody else gets any of their groups for this long, or until all are noted or released.
        time: Duration,
        /// Whether an earlier delivery had finished the invocation's batch.
        is_repeat: bool,
        /// The consumer's settings.
        patience: Patience,
    },
    /// Ends what we have noted about records.
    Release {
        /// These have committed, so their rows are deleted.
        committed: &'a [Uuid],
        /// These were taken and did not run, so they are given back.
        not_run: &'a [Uuid],
        /// These are deleted unless they are parked, which another delivery may have done meanwhile.
        ended: &'a [Uuid],
    },
}

/// A record that has failed.
#[derive(Debug)]
pub struct FailedRecord<'a> {
    /// Its row's id; `None` if nothing tells it from another record.
    pub id: Option<Uuid>,
    /// The source of its default key.
    pub source: &'a str,
    /// Its id in that source.
    pub message_id: Option<&'a str>,
    /// The id of its key in the inbox.
    pub key: Option<&'a str>,
    /// Its group.
    pub group: Option<&'a str>,
    /// Why it has failed.
    pub reason: &'a str,
    /// All that is needed to run it again.
    pub record: Vec<u8>,
    /// What kind of failure it is.
    pub cause: Cause,
    /// The server's code, if a statement has failed.
    pub sqlstate: Option<&'a str>,
    /// What has committed of its batch.
    pub neighbours: Option<Neighbours>,
    /// Whether its source would soon discard it.
    pub is_expiring: bool,
    /// The consumer's settings.
    pub patience: Patience,
}

/// Why a record has not committed.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Cause {
    /// It has run and failed.
    Failed,
    /// It has run from the table, and was stopped before it had most of the function's time.
    CutShort,
    /// It can never succeed.
    Hopeless,
    /// Lack of time, a lock or an outage is the cause.
    NotRun,
    /// It must wait in the table, as when its group has stored or due records.
    Behind,
    /// It is about to run.
    Started,
}

/// When another record of a batch has committed.
#[derive(Clone, Copy, Debug)]
pub enum Neighbours {
    /// In this invocation.
    Processed,
    /// In an earlier one.
    Duplicate,
}

/// A consumer's settings for records that fail.
#[derive(Clone, Copy, Debug)]
pub struct Patience {
    /// How long a record may fail before it is parked.
    pub park_after: Duration,
    /// Whether a group may go on without a record.
    pub may_overtake: bool,
}

/// A row of an answer. What was not asked for is empty.
#[derive(Debug)]
pub struct ParkedRow {
    /// Its id.
    pub id: Option<Uuid>,
    /// How often the record has failed.
    pub failures: u32,
    /// Whether the source may forget the record.
    pub is_in_the_table: bool,
    /// Whether it runs again by itself, so that its group must wait.
    pub is_stored: bool,
    /// See [`FailedRecord::record`].
    pub record: Vec<u8>,
}

impl Connection {
    /// Asks or changes the table of parked records.
    ///
    /// Cancel safe: a dropped call closes the connection.
    ///
    /// # Errors
    /// [`ParkingError`]. The change may have been made if there was no answer.
    pub async fn parking(
        self,
        consumer: &Consumer,
        what: &Parking<'_>,
        until: Instant,
    ) -> (Option<Self>, Result<Vec<ParkedRow>, ParkingError>) {
        let table = self.table();
        let schema = table.schema.quoted();
        let mut sql = statement(&schema, consumer, what);
        // Without statistics the DELETE would read all rows. But a SET would pin the session of RDS Proxy.
        if matches!(what, Parking::Release { .. }) && table.profile == Profile::Direct {
            sql.insert_str(0, "SET LOCAL enable_seqscan = off; ");
        }
        let (mut connection, mut rows) = self.write_after_batch(sql, until).await;
        if rows.as_ref().is_err_and(FailureLogError::lacks_a_function)
            && let Some(sql) = for_old_tables(&schema, consumer, what)
            && let Some(usable) = connection.take()
        {
            (connection, rows) = usable.write_after_batch(sql, until).await;
        }
        connection.iter_mut().for_each(Self::record_response);
        let rows = rows.map_err(|error| match error {
            FailureLogError::NoAnswer => ParkingError::NoAnswer,
            FailureLogError::Refused(error) => match sqlstate(&error) {
                Some(code) if code.starts_with("42") || code == "3F000" => {
                    ParkingError::Setup(error)
                }
                _ => ParkingError::Failed(error),
            },
        });
        let read = |rows: Vec<PgRow>| rows.iter().map(row).collect::<Option<_>>();
        let rows = rows.and_then(|rows| read(rows).ok_or(ParkingError::NoAnswer));
        (connection, rows)
    }
}

/// Its one column has the fields of a [`ParkedRow`] as words.
fn statement(schema: &str, consumer: &Consumer, what: &Parking<'_>) -> String {
    let arguments = Arguments::default().text(Some(consumer.as_str()));
    let list = |ids: &[Uuid]| {
        let ids: Vec<String> = ids.iter().map(Uuid::to_string).collect();
        format!("{{{}}}", ids.join(","))
    };
    let (sql, arguments) = match what {
        Parking::FailedBefore(ids) => (
            format!(
                "SELECT concat(id, ' ', failures, CASE WHEN is_parked THEN ' parked' ELSE ' failing' END) \
                 FROM {schema}.failed_before(?1, ?2)"
            ),
            arguments.text(Some(&list(ids))),
        ),
        Parking::GroupsWaiting(groups) => (
            format!(
                "SELECT CASE WHEN {schema}.is_group_waiting(?1, source, name) THEN ' 0 stored' ELSE ' 0 failing' END \
                 FROM unnest(?2::bytea[], ?3::bytea[]) WITH ORDINALITY AS g (source, name) ORDER BY ordinality"
            ),
            arguments
                .byte_strings(groups.iter().map(|it| it.0.as_bytes()))
                .byte_strings(groups.iter().map(|it| it.1.as_bytes())),
        ),
        Parking::Sources => (
            format!(
                "SELECT ' 0 stored ' || encode(convert_to(name, 'UTF8'), 'hex') FROM {schema}.waiting_sources(?1) AS name"
            ),
            arguments,
        ),
        Parking::Take {
            source,
            time,
            is_repeat,
            patience,
        } => {
            let values = format!("?1, ?2, {is_repeat}, ?3, {}", patience.may_overtake);
            let due = match source {
                Some(_) => format!("take_from(?4, {values})"),
                None => format!("take_records({values})"),
            };
            (
                format!(
                    "SELECT concat(id, ' 0 stored ', encode(record, 'hex')) FROM {schema}.{due}"
                ),
                arguments
                    .number(Some(seconds(*time)))
                    .number(Some(seconds(patience.park_after)))
                    .bytes(source.unwrap_or_default().as_bytes()),
            )
        }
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
                .text(Some(&list(committed)))
                .text(Some(&list(not_run)))
                .text(Some(&list(ended))),
        ),
        Parking::Start(record, count) => {
            let (note, id) = (
                note(schema, arguments, record),
                record.id.unwrap_or_default(),
            );
            return format!(
                "{note} UPDATE {schema}.inbox_parked SET failures = {count} WHERE id = '{id}' AND status = 'failing'"
            );
        }
        Parking::Note(failed) => {
            return failed
                .iter()
                .map(|it| note(schema, arguments.clone(), it))
                .collect();
        }
    };
    Template(sql).with(&arguments)
}

/// Tables before version 22 cannot tell sources apart. They count as having one source, whose name is empty.
fn for_old_tables(schema: &str, consumer: &Consumer, what: &Parking<'_>) -> Option<String> {
    let mut what = *what;
    if let Parking::Take { source, .. } = &mut what {
        *source = None;
        return Some(statement(schema, consumer, &what));
    }
    matches!(what, Parking::Sources).then(|| "SELECT ' 0 stored'".to_owned())
}

fn note(schema: &str, consumer: Arguments, failed: &FailedRecord<'_>) -> String {
    let mut arguments = consumer.text(failed.id.map(|id| id.to_string()).as_deref());
    let (source, reason) = (Some(failed.source), Some(failed.reason));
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
    let neighbours = failed.neighbours.map(|it| match it {
        Neighbours::Processed => "processed",
        Neighbours::Duplicate => "duplicate",
    });
    let arguments = arguments
        .bytes(&failed.record)
        .text(Some(cause))
        .text(failed.sqlstate)
        .text(neighbours)
        .number(Some(seconds(failed.patience.park_after)));
    let (is_expiring, may_overtake) = (failed.is_expiring, failed.patience.may_overtake);
    let sql = format!(
        "SELECT ' 0 ' || {schema}.note_record(?1, ?2, ?3, ?4, ?5, ?6, ?7, ?8, ?9, ?10, ?11, {is_expiring}, ?12, {may_overtake});"
    );
    Template(sql).with(&arguments)
}

fn seconds(time: Duration) -> i64 {
    i64::try_from(time.as_secs()).unwrap_or(i64::MAX)
}

fn row(row: &PgRow) -> Option<ParkedRow> {
    let mut words = row.try_get::<&str, _>(0).ok()?.split(' ');
    let (id, failures, status) = (words.next()?, words.next()?, words.next()?);
    Some(ParkedRow {
        id: Uuid::try_parse(id).ok(),
        failures: failures.parse().ok()?,
        is_in_the_table: matches!(status, "stored" | "due" | "parked"),
        is_stored: matches!(status, "stored" | "due"),
        record: hex::decode(words.next().unwrap_or_default()).ok()?,
    })
}

/// The table of parked records could not be used.
#[derive(thiserror::Error)]
#[non_exhaustive]
pub enum ParkingError {
    /// It is missing, or the role lacks a right.
    #[error(
        "this source needs the table inbox_parked; run the migrations, and grant the role SELECT, INSERT, UPDATE and \
         DELETE on it"
    )]
    Setup(#[source] sqlx::Error),
    /// The server refused the statement, or the connection broke.
    #[error("the table inbox_parked could not be used")]
    Failed(#[source] sqlx::Error),
    /// There was no answer in time.
    #[error("the table inbox_parked could not be used: the server did not answer in time")]
    NoAnswer,
}

lambda_inbox_connect::debug_is_text!(ParkingError);
