//! The names of all metrics that the functions emit. The metrics are recorded through the `metrics`
//! 0.24 facade, and written in CloudWatch's embedded metric format.
//!
//! If the prune misses a run, an active consumer reports [`PARKED_RECORDS`] and
//! [`OLDEST_WAITING_RECORD`] under the prune's name, and [`OUTBOX_OLDEST`] if it exceeds 600.

#[cfg(feature = "sqs")]
use lambda_inbox::outbox::Relayed;
use lambda_inbox_store::PruneReport;

/// Counter, `{row}`: rows deleted, including those in dropped partitions.
pub const ROWS: &str = "lambda_inbox.prune.rows";
/// Counter, `{partition}`: partitions dropped.
pub const PARTITIONS_DROPPED: &str = "lambda_inbox.prune.partitions_dropped";
/// Gauge, seconds: the age of the oldest remaining key, in either the keyed or the time-ordered
/// table. Only the consumers being pruned count. The value grows if the prune falls behind, and is
/// missing if the prune fails or does not run.
pub const OLDEST_KEY: &str = "lambda_inbox.prune.oldest_key";
/// Gauge, `{row}`: the server's estimate of the number of remaining keys.
pub const ROWS_LEFT: &str = "lambda_inbox.prune.rows_left";
/// Gauge, 1 or 0: whether the prune deleted everything that had expired. The value is also 0 if the
/// prune is configured with a wrong consumer name.
pub const FINISHED: &str = "lambda_inbox.prune.finished";
/// Gauge, seconds: the age of the oldest transaction that prevents VACUUM from removing dead rows.
/// Other roles' sessions count only if the prune's role can see them, for example as a member of
/// `pg_read_all_stats`.
pub const OLDEST_TRANSACTION: &str = "lambda_inbox.prune.oldest_transaction";
/// Gauge, `{record}`: the number of parked records, capped at 1,000 per consumer. Only the
/// consumers being pruned count.
pub const PARKED_RECORDS: &str = "lambda_inbox.prune.parked_records";
/// Gauge, seconds: the time since the oldest waiting stream or broker record first failed. A record
/// is waiting if its status is `failing` (redelivered by its source), `stored` (retried by the
/// inbox) or `due` (queued by an operator for a retry). Only the consumers being pruned count.
pub const OLDEST_WAITING_RECORD: &str = "lambda_inbox.prune.oldest_waiting_record";
/// Histogram, seconds: the duration of one run.
pub const DURATION: &str = "lambda_inbox.prune.duration";

/// Counter, `{message}`: outbox messages that the scheduled relay has sent. Messages that consumers
/// send themselves are not counted.
pub const OUTBOX_SENT: &str = "lambda_inbox.outbox.sent";
/// Gauge, `{message}`: outbox messages that were rejected too often, and are waiting for an
/// operator.
pub const OUTBOX_PARKED: &str = "lambda_inbox.outbox.parked";
/// Gauge, seconds: the age of the oldest outbox message that was neither sent nor skipped.
pub const OUTBOX_OLDEST: &str = "lambda_inbox.outbox.oldest";

#[cfg(feature = "sqs")]
pub(crate) fn record_outbox(relayed: &Relayed, parked: i64, oldest_seconds: f64) {
    metrics::counter!(OUTBOX_SENT).increment(relayed.sent);
    metrics::gauge!(OUTBOX_PARKED).set(parked as f64);
    metrics::gauge!(OUTBOX_OLDEST).set(oldest_seconds);
}

/// Records the metrics of a prune, unless it was a dry run.
pub(crate) fn record_prune(report: &PruneReport) {
    if report.dry_run {
        return;
    }
    let time_ordered = report.time_ordered.as_ref();
    let dropped = time_ordered.map_or(0, |table| table.dropped.len());
    let oldest_time_ordered = time_ordered.and_then(|table| table.oldest_seconds);
    let oldest = [report.oldest_seconds, oldest_time_ordered]
        .into_iter()
        .flatten();
    metrics::counter!(ROWS).increment(report.rows);
    metrics::counter!(PARTITIONS_DROPPED).increment(dropped as u64);
    metrics::gauge!(OLDEST_KEY).set(oldest.fold(0.0, f64::max));
    metrics::gauge!(ROWS_LEFT).set(report.rows_left as f64);
    metrics::gauge!(FINISHED).set(f64::from(report.finished && report.wrong_name.is_none()));
    metrics::gauge!(OLDEST_TRANSACTION).set(report.oldest_transaction_seconds.unwrap_or_default());
    metrics::histogram!(DURATION).record(report.seconds);
    // If these values are unknown, record nothing, because a 0 would clear an alarm.
    if let Some(records) = &report.records {
        metrics::gauge!(PARKED_RECORDS).set(records.parked as f64);
        metrics::gauge!(OLDEST_WAITING_RECORD).set(records.oldest_seconds);
    }
}
