//! Finds rows by a MessageId, which has no index. An index would add a write for every message, to
//! speed up a search that operators run a few times a week.
//!
//! Instead, the search reads a table through its timestamp index, one *slice* (a time range) at a
//! time, until it times out. It starts with the newest rows, because most searches are for recent
//! messages.

use super::sql::{from_epoch_micros_sql, to_epoch_micros_sql};
use super::{Inspector, format_utc_sql, query_one, query_rows};
use crate::sql::literal::Arguments;
use crate::tables::partitions::is_timeout_or_deadlock;
use serde::Deserialize;
use serde::de::DeserializeOwned;
use sqlx::PgConnection;
use std::time::Duration;
use tokio::time::Instant;

/// One hour in microseconds, which is the width of the first slice.
const HOUR_MICROS: i64 = 3_600_000_000;

/// How long reading one slice should take. Keeping this short limits the work that is lost on a
/// timeout. The next slice is narrower after a slower read, and wider after a much faster one.
const SLICE_DURATION_TARGET: Duration = Duration::from_millis(400);

/// The maximum number of rows that one slice returns.
const ROWS_MAX: u32 = 100;

/// A search of one table for rows whose key id or MessageId is in `ids`.
pub(super) struct Search<'a> {
    pub(super) table: &'a str,
    /// The name of the indexed time column.
    pub(super) time_column: &'a str,
    /// Whether the index on `time_column` begins with the consumer.
    pub(super) is_indexed_by_consumer: bool,
    pub(super) columns: &'a str,
    /// Whether to stop after the first slice that contains a match.
    pub(super) stops_at_first_match: bool,
    pub(super) ids: &'a [String],
    /// If set, the search covers only these consumers.
    pub(super) consumers: Option<Vec<String>>,
}

/// The rows that a search has found, newest first.
pub(super) struct Found<T> {
    pub(super) rows: Vec<T>,
    /// If the search timed out before reaching the oldest row, how far back in time it got.
    pub(super) searched_back_to: Option<String>,
}

impl<T> Default for Found<T> {
    fn default() -> Self {
        Self {
            rows: Vec::new(),
            searched_back_to: None,
        }
    }
}

/// The current time and the time of the oldest row, in microseconds since the epoch.
#[derive(Deserialize)]
struct Bounds {
    now: i64,
    oldest: Option<i64>,
}

impl Search<'_> {
    pub(super) async fn run<T: DeserializeOwned>(
        &self,
        inspector: &mut Inspector<'_>,
    ) -> sqlx::Result<Found<T>> {
        let connection = &mut *inspector.connection;
        let until = Instant::now() + inspector.timeout;
        let mut found = Found::default();
        let Bounds { now, oldest } = match self.read_bounds(connection, until).await {
            Ok(bounds) => bounds,
            Err(error) if is_timeout_or_deadlock(&error) => {
                found.searched_back_to = Some(format_time(connection, None).await?);
                return Ok(found);
            }
            Err(error) => return Err(error),
        };
        let Some(oldest) = oldest else {
            return Ok(found);
        };
        let mut width = HOUR_MICROS;
        // The bounds are in microseconds since the epoch. The newest slice has no upper bound.
        let mut lower = now - width;
        let mut upper = None;
        loop {
            let started_at = Instant::now();
            let Some(rows) = self.read_slice(connection, lower, upper, until).await? else {
                found.searched_back_to = Some(format_time(connection, upper).await?);
                return Ok(found);
            };
            found.rows.extend(rows);
            let can_stop_early = self.stops_at_first_match && !found.rows.is_empty();
            if lower <= oldest || can_stop_early {
                return Ok(found);
            }
            let elapsed = started_at.elapsed();
            if elapsed > SLICE_DURATION_TARGET {
                width = (width / 2).max(1);
            } else if elapsed < SLICE_DURATION_TARGET / 4 {
                width = width.saturating_mul(4);
            }
            upper = Some(lower);
            lower = lower.saturating_sub(width).max(oldest);
        }
    }

    async fn read_bounds(
        &self,
        connection: &mut PgConnection,
        until: Instant,
    ) -> sqlx::Result<Bounds> {
        let Self {
            table, time_column, ..
        } = self;
        let sql = match self.is_indexed_by_consumer {
            true => format!(
                "SELECT min(one.{time_column}) FROM unnest(?1::text[]) AS c (name) CROSS JOIN LATERAL (\
                   SELECT t.{time_column} FROM {table} AS t WHERE t.consumer = c.name ORDER BY t.{time_column} LIMIT 1) AS one"
            ),
            false => format!("SELECT min({time_column}) FROM {table}"),
        };
        let sql = format!(
            "SELECT {} AS now, {} AS oldest",
            to_epoch_micros_sql("now()"),
            to_epoch_micros_sql(&format!("({sql})"))
        );
        let arguments = with_optional_texts(Arguments::default(), self.consumers.as_deref());
        query_one(connection, time_left(until), sql, &arguments).await
    }

    /// Returns the matching rows from `lower` up to `upper`, or `None` if the query timed out.
    async fn read_slice<T: DeserializeOwned>(
        &self,
        connection: &mut PgConnection,
        lower: i64,
        upper: Option<i64>,
        until: Instant,
    ) -> sqlx::Result<Option<Vec<T>>> {
        let table = self.table;
        let time_column = self.time_column;
        let columns = self.columns;
        let sql = format!(
            "SELECT {columns} FROM {table} AS t WHERE t.{time_column} >= {} AND (?4 IS NULL OR t.{time_column} < {}) \
             AND (t.message_id = ANY (?1::text[]) OR t.transport_message_id = ANY (?1::text[])) \
             AND (?2 IS NULL OR t.consumer = ANY (?2::text[])) ORDER BY t.{time_column} DESC LIMIT {ROWS_MAX}",
            from_epoch_micros_sql("?3::int8"),
            from_epoch_micros_sql("?4::int8")
        );
        let arguments = with_optional_texts(Arguments::default(), Some(self.ids));
        let arguments = with_optional_texts(arguments, self.consumers.as_deref())
            .number(Some(lower))
            .number(upper);
        match query_rows(connection, time_left(until), sql, &arguments).await {
            Ok(rows) => Ok(Some(rows)),
            Err(error) if is_timeout_or_deadlock(&error) => Ok(None),
            Err(error) => Err(error),
        }
    }
}

fn time_left(until: Instant) -> Duration {
    until.saturating_duration_since(Instant::now())
}

/// Appends `values` as an array argument, or NULL for `None`.
fn with_optional_texts(arguments: Arguments, values: Option<&[String]>) -> Arguments {
    match values {
        Some(values) => arguments.texts(values.iter().map(|value| Some(value.as_str()))),
        None => arguments.text(None),
    }
}

/// Formats a time given in microseconds since the epoch, or the database's current time for `None`.
async fn format_time(connection: &mut PgConnection, time: Option<i64>) -> sqlx::Result<String> {
    #[derive(Deserialize)]
    struct Formatted {
        time: String,
    }
    let arguments = Arguments::default().number(time);
    let sql = format!(
        "SELECT {} AS time",
        format_utc_sql(&format!(
            "coalesce({}, now())",
            from_epoch_micros_sql("?1::int8")
        ))
    );
    let Formatted { time } = query_one(connection, Duration::from_secs(5), sql, &arguments).await?;
    Ok(time)
}
