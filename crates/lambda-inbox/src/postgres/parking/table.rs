//! The connections on which we use the table of parked records.

use crate::error::Outage;
use crate::postgres::database::Database;
use crate::postgres::worker::Worker;
use lambda_inbox_connect::chain;
use lambda_inbox_store::{Connection, ParkedRow, Parking};
use std::time::Duration;
use tokio::time::{Instant, timeout_at};

/// How long a kept connection may take to answer. It may have died while the environment was frozen.
const KEPT_WAIT: Duration = Duration::from_secs(2);

/// Asks on a kept connection, and once more on a new one if that fails. A connection that has failed is not kept, because
/// it may lead to a server that has become a standby.
pub(super) async fn ask(
    database: &Database,
    what: &Parking<'_>,
    until: Instant,
) -> Result<Vec<ParkedRow>, Outage> {
    let slot = timeout_at(until, database.store.slot()).await;
    let slot = slot.map_err(|_| {
        Outage("no connection was free in time; raise LAMBDA_INBOX_CONNECTIONS".to_owned())
    })?;
    let mut connection = slot.connection(until).await;
    loop {
        let open = connection.map_err(|error| Outage(chain(&error)))?;
        let is_kept = open.is_reused();
        let limit = match (is_kept, what) {
            (true, Parking::FailedBefore(_)) => until.min(Instant::now() + KEPT_WAIT),
            _ => until,
        };
        let (usable, rows) = open.parking(&database.settings.consumer, what, limit).await;
        match rows {
            Ok(rows) => {
                usable.into_iter().for_each(Connection::keep);
                return Ok(rows);
            }
            Err(error) if !is_kept => return Err(Outage(chain(&error))),
            Err(_) => drop(usable),
        }
        connection = slot.fresh_connection(until).await;
    }
}

/// Asks on a worker's connection, between two of its records.
pub(super) async fn ask_between(
    worker: &mut Worker<'_>,
    what: &Parking<'_>,
) -> Result<Vec<ParkedRow>, Outage> {
    let batch = worker.batch;
    worker.confirm().await;
    let until = batch.deadline.park_until();
    let connection = worker.connection_by(until).await;
    let connection = connection.map_err(|error| Outage(chain(&error)))?;
    let (connection, rows) = connection
        .parking(&batch.settings.consumer, what, until)
        .await;
    worker.put_back(connection.filter(|_| rows.is_ok()));
    rows.map_err(|error| Outage(chain(&error)))
}
