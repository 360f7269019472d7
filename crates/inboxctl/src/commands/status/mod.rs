//! `inboxctl status`: shows a stack's queues, and the recent activity of the consumers and the outbox.

mod mappings;

use self::mappings::MappingStatus;
use crate::call::{Common, Error};
use crate::commands::parked::{self, WithParked};
use crate::output::stdout_error;
use crate::print::{self, format_count, format_time, table};
use crate::stack::Stack;
use crate::unknown_calls;
use lambda_inbox_functions::inspect::{Count, Status, StatusRequest};
use lambda_inbox_functions::parked::ParkedCount;
use serde::Serialize;
use std::io::{IsTerminal, stdout};
use std::process::ExitCode;
use std::time::Duration;

/// How often `--watch` refreshes the output.
const REFRESH_INTERVAL: Duration = Duration::from_secs(2);

/// The query stops once it has counted more failures than this.
const FAILURES_COUNTED_MAX: i64 = 10_000;

/// The ANSI sequence that moves the cursor to the top left and clears the terminal.
const CLEAR_SCREEN: &str = "\x1b[H\x1b[2J";

pub(crate) const HELP: &str =
    "With a stack, the command first shows whether each consumer is paused, and SQS's estimates for its queues, which can be a minute old. Messages in flight are running or waiting for a retry.

In the database, it reads up to about 10,000 rows for each figure, so 10000+ means that there may be more.

Example:
  inboxctl status --stack payments --watch";

/// The JSON output. Each part is left out if it was not read.
#[derive(Serialize)]
struct Report {
    #[serde(skip_serializing_if = "Option::is_none")]
    mappings: Option<Vec<MappingStatus>>,
    #[serde(flatten)]
    database: Option<DatabaseStatus>,
}

/// `unknown_calls` is `null` if the calls were not counted.
#[derive(Serialize)]
struct DatabaseStatus {
    #[serde(flatten)]
    status: WithParked<Status, Vec<ParkedCount>>,
    unknown_calls: Option<Count>,
}

pub(crate) async fn run(
    common: &Common,
    stack: Option<&Stack>,
    watch: bool,
) -> Result<ExitCode, Error> {
    loop {
        let mappings = match stack {
            Some(stack) => Some(mappings::read(stack).await?),
            None => None,
        };
        let database = match stack.is_some() && common.function.is_none() {
            true => Ok(None),
            false => read_database(common).await.map(Some),
        };
        if common.json {
            let database = database?;
            print::json(&Report { mappings, database })?;
        } else {
            if watch && stdout().is_terminal() {
                print!("{CLEAR_SCREEN}");
            }
            // The queues are shown even while the database is down.
            if let Some(mappings) = &mappings {
                println!("{}", mappings::format(mappings));
            }
            if let Some(database) = database? {
                print_database(common, database);
            }
        }
        if !watch || stdout_error().is_some() {
            return Ok(ExitCode::SUCCESS);
        }
        tokio::time::sleep(REFRESH_INTERVAL).await;
    }
}

async fn read_database(common: &Common) -> Result<DatabaseStatus, Error> {
    let answer = common.call(&StatusRequest {}).await?;
    let parked = parked::try_look_up(common, None, None).await;
    let parked = parked.map(|parked| parked.counts);
    Ok(DatabaseStatus {
        status: WithParked { answer, parked },
        unknown_calls: unknown_calls::try_count(common).await,
    })
}

fn print_database(common: &Common, database: DatabaseStatus) {
    let WithParked { answer, parked } = database.status;
    print!("{}", format_status(&answer));
    if let Some(counts) = parked.filter(|counts| !counts.is_empty()) {
        print!(
            "\nRecords that have failed: see `{}`\n{}",
            common.with_function("inboxctl parked list"),
            parked::format_counts(&counts)
        );
    }
    let unknown_calls = database.unknown_calls;
    if let Some(count) = unknown_calls.filter(|count| *count != Count::Exactly(0)) {
        let count = format_count(count);
        let calls = common.with_function("inboxctl calls");
        println!("\nCalls with an unknown outcome: {count}; see `{calls}`");
    }
}

fn format_status(status: &Status) -> String {
    let mut text = format!(
        "{}, schema version {}\n\n",
        format_time(&status.now),
        status.schema_version
    );
    if status.consumers.is_empty() {
        text += "No consumer has processed anything yet.\n";
    } else {
        let header = [
            "CONSUMER",
            "LAST MINUTE",
            "LAST HOUR",
            "KEYS",
            "LAST MESSAGE",
        ];
        let mut rows = vec![header.map(str::to_owned)];
        rows.extend(status.consumers.iter().map(|consumer| {
            [
                consumer.consumer.clone(),
                format_count(consumer.last_minute),
                format_count(consumer.last_hour),
                format_count(consumer.keys),
                format_time(&consumer.newest_at),
            ]
        }));
        text += &table(&rows);
    }
    if !status.failures.is_empty() {
        text += "\nFailed attempts in the last hour\n";
        // All rows share one limit, so if it was reached, each count is a lower bound.
        let total: i64 = status.failures.iter().map(|failure| failure.count).sum();
        for failure in &status.failures {
            let count = match total > FAILURES_COUNTED_MAX {
                true => Count::AtLeast(failure.count.min(FAILURES_COUNTED_MAX)),
                false => Count::Exactly(failure.count),
            };
            text += &format!(
                "{:>7}  {}  {}\n",
                format_count(count),
                failure.consumer,
                failure.outcome
            );
        }
    }
    let outbox = &status.outbox;
    if let Some(oldest) = &outbox.oldest_at {
        text += &format!(
            "\nOutbox: {} to send, {} parked, the oldest from {}\n",
            format_count(outbox.waiting),
            format_count(outbox.parked),
            format_time(oldest)
        );
    }
    text
}
