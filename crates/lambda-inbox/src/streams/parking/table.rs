//! Runs queries on the parking table, and reserves time for them at the end of an invocation.

use crate::deadline::Deadline;
use crate::error::Outage;
use crate::postgres::{Database, Worker};
use lambda_inbox_connect::chain;
use lambda_inbox_store::{ParkedRow, Parking};
use std::time::Duration;
use tokio::time::{Instant, timeout_at};

/// The maximum time that is reserved for writing to the table at the end of an invocation.
const RESERVED_TIME_MAX: Duration = Duration::from_secs(2);

/// The timeout for a batch's first query (`Parking::FailedBefore`) if it runs on a reused
/// connection, which may have been closed while the execution environment was frozen.
const REUSED_CONNECTION_TIMEOUT: Duration = Duration::from_secs(2);

/// Shortens the deadline, to reserve time for writing to the parking table. If a handler times out
/// at the last moment, its failure can then still be recorded, even if that needs a new connection.
pub(crate) fn reserve_time(deadline: Deadline) -> Deadline {
    let total = deadline.total().unwrap_or_default();
    let spare = total.saturating_sub(deadline.timing().reserve);
    deadline.shortened_by((spare / 10).min(RESERVED_TIME_MAX))
}

/// Returns the deadline for a query that may use the [reserved time](reserve_time).
pub(super) fn query_deadline(deadline: &Deadline) -> Instant {
    deadline.settle_until() + deadline.shortening()
}

/// Runs a query on any free connection. If a reused connection fails, the query is repeated on a
/// new one. A connection that has failed is closed, because its server may have become a standby.
pub(super) async fn query(
    database: &Database,
    request: &Parking<'_>,
    until: Instant,
) -> Result<Vec<ParkedRow>, Outage> {
    let slot = timeout_at(until, database.store.slot()).await;
    let slot = slot.map_err(|_| {
        Outage("no connection was free in time; raise LAMBDA_INBOX_CONNECTIONS".to_owned())
    })?;
    let consumer = &database.settings.consumer;
    let mut connected = slot.connection(until).await;
    loop {
        let connection = connected.map_err(|error| Outage(chain(&error)))?;
        let is_reused = connection.is_reused();
        let is_first_query = matches!(request, Parking::FailedBefore(_));
        let limit = if is_reused && is_first_query {
            until.min(Instant::now() + REUSED_CONNECTION_TIMEOUT)
        } else {
            until
        };
        let (connection, result) = connection.parking(consumer, request, limit).await;
        match result {
            Ok(rows) => {
                if let Some(connection) = connection {
                    connection.keep();
                }
                return Ok(rows);
            }
            Err(error) if !is_reused => return Err(Outage(chain(&error))),
            Err(_) => drop(connection),
        }
        connected = slot.fresh_connection(until).await;
    }
}

/// Runs a query on a worker's connection, between two of its records.
pub(super) async fn query_on_worker(
    worker: &mut Worker<'_>,
    request: &Parking<'_>,
) -> Result<Vec<ParkedRow>, Outage> {
    let batch = worker.batch;
    worker.confirm_unflushed().await;
    let until = query_deadline(&batch.deadline);
    let connected = worker.connection_until(until).await;
    let connection = connected.map_err(|error| Outage(chain(&error)))?;
    let consumer = &batch.settings.consumer;
    let (connection, result) = connection.parking(consumer, request, until).await;
    worker.return_connection(connection.filter(|_| result.is_ok()));
    result.map_err(|error| Outage(chain(&error)))
}
