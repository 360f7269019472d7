//! Claims at a given size of the table, as a consumer of large batches makes them.

use std::num::NonZeroUsize;
use std::sync::Arc;
use std::time::{Duration, SystemTime};

use anyhow::{Result, bail};
use lambda_inbox_store::{
    CarriedOver, ClaimOrConnection, Connection, Consumer, Entry, Fingerprint, Hints, Key, Layout,
    Limits, Profile, Schema, Settled, Status, Store, Table,
};
use tokio::time::Instant;

use crate::figures::median;
use crate::server::Server;

pub(super) const CONSUMER: &str = "bench";
const BATCH: usize = 1_000;
const ROUNDS: usize = 5;
/// An index page holds about 100 keys, so five random claims per page leave under 1% untouched.
const ROWS_PER_WARM_UP_CLAIM: u64 = 20;
const LONG: Duration = Duration::from_secs(60);
const LOG_POSITION: &str = "SELECT pg_wal_lsn_diff(pg_current_wal_insert_lsn(), '0/0')::float8";

/// Returns claims per second between checkpoints, and log bytes per claim right after one.
///
/// After a checkpoint, the first change to each page logs the whole page. A busy server spreads that
/// cost over minutes, but it would dominate a short window, so the rate is measured afterwards.
pub(super) async fn measure(
    server: &mut Server,
    layout: Layout,
    rows: u64,
    window: Duration,
) -> Result<(f64, f64)> {
    let table = Table {
        schema: Schema::default(),
        layout,
        profile: Profile::Direct,
    };
    let store = Store::new(server.cluster.options(), table, NonZeroUsize::MIN);
    let slot = store.slot().await;
    let mut connection = slot.fresh_connection(Instant::now() + LONG).await?;
    // The first batches plan the statement, and fetch and log the pages of the index.
    for _ in 0..3 + rows / ROWS_PER_WARM_UP_CLAIM / BATCH as u64 {
        connection = commit(connection, &batch()?).await?;
    }
    let mut rates = Vec::new();
    for _ in 0..ROUNDS {
        let (mut claimed, mut time) = (0, Duration::ZERO);
        while time < window {
            let entries = batch()?;
            let start = Instant::now();
            connection = commit(connection, &entries).await?;
            time += start.elapsed();
            claimed += BATCH;
        }
        rates.push(claimed as f64 / time.as_secs_f64());
    }

    let mut bytes = Vec::new();
    for _ in 0..ROUNDS {
        server.run("CHECKPOINT").await?;
        let before: f64 = server.value(LOG_POSITION).await?;
        connection = commit(connection, &batch()?).await?;
        bytes.push((server.value::<f64>(LOG_POSITION).await? - before) / BATCH as f64);
    }
    Ok((median(&rates), median(&bytes).round()))
}

fn batch() -> Result<Vec<Arc<Entry>>> {
    let consumer = Consumer::new(CONSUMER)?;
    let entry = |_| {
        let random = uuid::Builder::from_random_bytes(rand::random());
        let id = random.into_uuid().to_string();
        Ok(Arc::new(Entry {
            consumer: consumer.clone(),
            fingerprint: Fingerprint::of_bytes(id.as_bytes()),
            legacy: None,
            key: Key::new("sqs", id.as_str())?,
            sent_at: Some(SystemTime::now()),
            status: Status::Processed,
            transport_message_id: id.into(),
        }))
    };
    (0..BATCH).map(entry).collect()
}

async fn commit(connection: Connection, entries: &[Arc<Entry>]) -> Result<Connection> {
    let limits = Limits {
        claim_wait: Duration::from_millis(250),
        statement: LONG,
        idle: LONG,
        until: Instant::now() + LONG,
    };
    let hints = Hints {
        are_new: true,
        ..Hints::default()
    };
    let claimed = connection.claim(entries, hints, &limits).await;
    let ClaimOrConnection::Claim(claim) = claimed
        .map_err(|failure| failure.error)?
        .claim_or_connection
    else {
        bail!("fresh keys were not claimed");
    };
    let settled = claim.settle(Instant::now() + LONG, None).await;
    let Settled::Committed(CarriedOver::Connection(Some(connection))) = settled else {
        bail!("fresh keys were not committed");
    };
    Ok(connection)
}
