//! Counts recent commits and failures for a bar chart, with one time interval per bar. The number
//! of rows read for each bar is limited.

use super::Inspector;
use super::sql::oldest_key_per_consumer_sql;
use super::status::Count;
use crate::schema::{Schema, time_ordered_table};
use crate::tables::time_ordered;
use serde::{Deserialize, Serialize};
use sqlx::PgConnection;
use std::collections::BTreeMap;
use std::time::Duration;

/// Counting stops at this many rows per bar.
const ROWS_PER_BAR_MAX: i64 = 2_000;

/// The consecutive time intervals of a chart.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Bars {
    /// The start of the first bar, in seconds since the epoch.
    pub first: u32,
    /// The length of each bar.
    pub seconds: u16,
    /// The number of bars.
    pub count: u8,
}

impl Bars {
    /// Returns the start of the bar with this index, in seconds since the epoch.
    pub fn start(self, bar: u8) -> i64 {
        i64::from(self.first) + i64::from(bar) * i64::from(self.seconds)
    }

    /// Returns a FROM item that yields each bar's index as `bar`.
    fn indexes_sql(self) -> String {
        format!("generate_series(0, {} - 1) AS bar", self.count)
    }

    /// Returns the WHERE condition, ORDER BY and LIMIT that select one bar's rows by their
    /// `time_column`. The limit is one more than [`ROWS_PER_BAR_MAX`], so that the caller
    /// can tell if the count is incomplete.
    fn rows_in_bar_sql(self, time_column: &str) -> String {
        let Self { first, seconds, .. } = self;
        let start_of = |bar: &str| format!("to_timestamp({first}::int8 + {bar} * {seconds})");
        let start = start_of("bar");
        let end = start_of("(bar + 1)");
        let row_limit = ROWS_PER_BAR_MAX + 1;
        format!(
            "{time_column} >= {start} AND {time_column} < {end} ORDER BY {time_column} LIMIT {row_limit}"
        )
    }
}

/// Maps each consumer name to its counts, one per bar.
pub type Series = BTreeMap<String, Vec<Count>>;

/// The consumers' recent commits and failures.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct Activity {
    /// The messages that committed in the keyed table.
    pub booked: Series,
    /// The messages that committed in the time-ordered table. They are counted by send time,
    /// because only that column is indexed.
    pub booked_by_time: Series,
    /// The failed attempts in the failure log.
    pub failed: Series,
}

#[derive(Deserialize)]
struct BarCount {
    consumer: String,
    bar: usize,
    count: i64,
}

/// Counts the keys and failures in each bar, up to a limit. `timeout` applies to each counting
/// query.
pub async fn activity(
    connection: &mut PgConnection,
    schema: &Schema,
    bars: Bars,
    timeout: Duration,
) -> sqlx::Result<Activity> {
    let has_time_ordered = time_ordered::exists(connection, schema).await?;
    let mut inspector = Inspector::new(connection, schema, timeout);
    let keyed_sql = format!(
        "SELECT consumer, bar, (SELECT count(*) FROM (\
           SELECT FROM {} AS i WHERE i.consumer = present.consumer AND {}) AS rows) AS count \
         FROM ({}) AS present, {}",
        schema.table("inbox"),
        bars.rows_in_bar_sql("i.processed_at"),
        oldest_key_per_consumer_sql(schema),
        bars.indexes_sql(),
    );
    let by_time = match has_time_ordered {
        true => {
            inspector
                .fetch_all_rows(count_by_time_sql(
                    &time_ordered_table(schema),
                    "sent_at",
                    bars,
                ))
                .await?
        }
        false => Vec::new(),
    };
    let failed_sql = count_by_time_sql(&schema.table("inbox_failure"), "failed_at", bars);
    Ok(Activity {
        booked: group_by_consumer(inspector.fetch_all_rows(keyed_sql).await?, bars, false),
        booked_by_time: group_by_consumer(by_time, bars, true),
        failed: group_by_consumer(inspector.fetch_all_rows(failed_sql).await?, bars, true),
    })
}

/// Returns the counting query for a table that is indexed by time rather than by consumer. All
/// consumers share each bar's row limit.
fn count_by_time_sql(table: &str, time_column: &str, bars: Bars) -> String {
    format!(
        "SELECT consumer, bar, count FROM {}, LATERAL (\
           SELECT consumer, count(*) FROM (SELECT consumer FROM {table} WHERE {}) AS rows GROUP BY 1) AS counted",
        bars.indexes_sql(),
        bars.rows_in_bar_sql(time_column),
    )
}

/// Groups the counts by consumer. If a bar reached the row limit, its count is only a lower bound.
/// `is_limit_shared` means that the limit applied to all consumers together.
fn group_by_consumer(rows: Vec<BarCount>, bars: Bars, is_limit_shared: bool) -> Series {
    let mut totals = vec![0; bars.count.into()];
    let mut counts: BTreeMap<String, Vec<i64>> = BTreeMap::new();
    for row in rows {
        let entry = counts.entry(row.consumer);
        entry.or_insert_with(|| vec![0; totals.len()])[row.bar] = row.count;
        totals[row.bar] += row.count;
    }
    let to_count = |(count, total): (i64, &i64)| match count > ROWS_PER_BAR_MAX
        || is_limit_shared && *total > ROWS_PER_BAR_MAX
    {
        true => Count::AtLeast(count.min(ROWS_PER_BAR_MAX)),
        false => Count::Exactly(count),
    };
    let counts = counts.into_iter();
    counts
        .map(|(consumer, per_bar)| {
            (
                consumer,
                per_bar.into_iter().zip(&totals).map(to_count).collect(),
            )
        })
        .collect()
}
