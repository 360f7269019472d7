//! What many kept keys cost: claims per second and the log that a claim writes, at growing sizes of both tables.

mod claims;

use std::time::Duration;

use anyhow::Result;
use lambda_inbox_store::{Layout, Schema, create_time_ordered};

use crate::figures::{Summary, table};
use crate::server::Server;
use claims::CONSUMER;

/// Only the checkpoints and vacuums that we ask for. Full pages are logged, as on any server.
pub(crate) const SETTINGS: [(&str, &str); 6] = [
    ("shared_buffers", "1GB"),
    ("maintenance_work_mem", "512MB"),
    ("max_wal_size", "32GB"),
    ("checkpoint_timeout", "1d"),
    ("autovacuum", "off"),
    ("wal_compression", "off"),
];

const LAYOUTS: [(&str, Layout); 2] = [
    ("keyed", Layout::Keyed),
    ("time_ordered", Layout::TimeOrdered),
];
const SIZES: [(&str, u64); 3] = [("0", 0), ("1m", 1_000_000), ("10m", 10_000_000)];

/// Measures at up to a million rows; with `large`, at ten million too.
pub(crate) async fn measure(large: bool, window: Duration, summary: &mut Summary) -> Result<()> {
    let sizes = if large { &SIZES[..] } else { &SIZES[..2] };
    let mut server = Server::durable(&SETTINGS, None).await?;
    server.create_inboxes().await?;
    create_time_ordered(&mut server.admin, &Schema::default()).await?;
    let mut table = table(["keys kept", "claims/s", "× empty", "log bytes\nper claim"]);
    for (name, layout) in LAYOUTS {
        let mut empty = None;
        for &(size, rows) in sizes {
            eprintln!("{name}, {rows} rows ...");
            fill(&mut server, layout, rows).await?;
            let (rate, log_bytes) = claims::measure(&mut server, layout, rows, window).await?;
            let ratio = rate / *empty.get_or_insert(rate);
            summary.add(format!("wal_bytes_per_claim_{size}_{name}"), log_bytes);
            if rows > 0 {
                summary.add(format!("claim_{size}_vs_empty_{name}"), ratio);
            }
            table.add_row([
                format!("{name}, {size}"),
                format!("{rate:.0}"),
                format!("{ratio:.2}"),
                format!("{log_bytes}"),
            ]);
        }
    }
    println!("claims in batches of 1,000\n{table}");
    Ok(())
}

/// Inserts the keys of two weeks, in the order in which they would have come. The indexes are built
/// afterwards, which is much faster and makes them as dense as a year of claims would.
pub(crate) async fn fill(server: &mut Server, layout: Layout, rows: u64) -> Result<()> {
    let (table, key) = if layout == Layout::TimeOrdered {
        ("inbox_by_time", "sent_at, consumer, source, message_id")
    } else {
        ("inbox", "message_id, source, consumer")
    };
    let script = format!(
        "TRUNCATE lambda_inbox.inbox, lambda_inbox.inbox_by_time;
         ALTER TABLE lambda_inbox.{table} DROP CONSTRAINT {table}_pkey;
         DROP INDEX IF EXISTS lambda_inbox.inbox_processed_at;
         INSERT INTO lambda_inbox.{table} (consumer, source, message_id, sent_at, processed_at, fingerprint)
           SELECT '{CONSUMER}', 'sqs', gen_random_uuid()::text, time, time, sha256(n::text::bytea) || '\\x01'
           FROM generate_series(1, {rows}) AS n,
             LATERAL (SELECT now() - interval '14 days' + interval '14 days' * n / {rows}) AS t (time);
         ALTER TABLE lambda_inbox.{table} ADD CONSTRAINT {table}_pkey PRIMARY KEY ({key});
         CREATE INDEX inbox_processed_at ON lambda_inbox.inbox (consumer, processed_at);
         VACUUM ANALYZE lambda_inbox.{table};
         CHECKPOINT"
    );
    // One by one, because VACUUM cannot share a transaction.
    for statement in script.split(';') {
        server.run(statement).await?;
    }
    Ok(())
}
