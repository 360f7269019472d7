//! What people ask, and the prune.

use crate::tables::{Tables, id};
use lambda_inbox_store::inspect::{
    Count, examine, explain, failures, forget, last_failures, status,
};
use lambda_inbox_store::{Consumer, Pruner, Retention, Schema};
use std::time::Duration;
use tokio::time::Instant;

/// Long enough that no search stops early.
const LIMIT: Duration = Duration::from_secs(600);

/// Where a count stops.
const COUNTED: i64 = 10_000;

/// A search stops when its time is up. Until then it must not read the same rows again and again.
pub(crate) async fn about_one_message(tables: &mut Tables) {
    let (schema, rows) = (&Schema::default(), tables.rows);
    let hour = rows / 2 / 96;
    let log = ("inbox_failure", 2 * rows);
    // Each lookup reads a few index pages.
    let per_message = [("inbox", 5 * 100), ("inbox_failure", 5 * 100)];
    tables
        .measure("last failures", &per_message, async |connection| {
            let ids = Vec::from_iter((1..=100).map(|number| format!("payments-{number}")));
            let found = last_failures(connection, schema, &ids, LIMIT).await;
            assert_eq!(found.unwrap().len(), 100);
        })
        .await;
    tables
        .measure("explain a key", &[log], async |connection| {
            for (consumer, keys) in [(None, 2), (Some("payments"), 1)] {
                let found = explain(connection, schema, &id(7), consumer, LIMIT).await;
                assert_eq!(found.unwrap().keys.len(), keys);
            }
        })
        .await;
    tables
        .measure(
            "explain a recent delivery",
            // The log is searched for the MessageId, and again for the key.
            &[("inbox_failure", 4 * rows), ("inbox", hour)],
            async |connection| {
                let found = explain(connection, schema, "delivery-7", None, LIMIT).await;
                assert_eq!(found.unwrap().keys.len(), 1);
            },
        )
        .await;
    // For a wide slice of time the server may scan the whole table, and the slices depend on its speed.
    let all = [log, ("inbox", 8 * rows), ("inbox_by_time", 2 * rows)];
    tables
        .measure("explain an unknown id", &all, async |connection| {
            let id = "7c1de2aa-40bf-4e6d-9a3c-5f0b8d2e71c4";
            let found = explain(connection, schema, id, None, LIMIT).await;
            assert!(found.unwrap().keys.is_empty());
        })
        .await;
    tables
        .measure(
            "forget",
            &[("inbox_by_time", 4 * hour)],
            async |connection| {
                for consumer in ["payments", "timed-payments"] {
                    let done =
                        forget(connection, schema, consumer, &id(7), None, false, LIMIT).await;
                    assert_eq!(done.unwrap().deleted, 1);
                }
            },
        )
        .await;
}

pub(crate) async fn about_all(tables: &mut Tables) {
    let schema = &Schema::default();
    let hour = COUNTED.min(tables.rows / 2 / 96);
    let counts = [
        ("inbox", 2 * COUNTED + hour),
        ("inbox_by_time", COUNTED),
        ("inbox_failure", hour),
        ("outbox", COUNTED),
    ];
    tables
        .measure("status", &counts, async |connection| {
            let outbox = status(connection, schema, LIMIT).await.unwrap().outbox;
            assert_eq!(
                (outbox.waiting, outbox.parked),
                (Count::AtLeast(COUNTED), Count::AtLeast(1))
            );
        })
        .await;
    tables
        .measure(
            "failures",
            &[("inbox_failure", 3 * COUNTED)],
            async |connection| {
                for (consumer, count) in [
                    (None, 5),
                    (Some("mails"), 5),
                    (Some("payments"), 5),
                    (Some("flawless"), 0),
                ] {
                    let found = failures(connection, schema, consumer, None, 5, LIMIT).await;
                    assert_eq!(found.unwrap().messages.len(), count);
                }
            },
        )
        .await;
    // The check of the sequence takes four samples of 1,000 rows.
    tables
        .measure(
            "examine",
            &[("outbox", COUNTED + 4_000)],
            async |connection| {
                let facts = examine(connection, schema, &[], &Retention::default(), LIMIT).await;
                assert!(facts.unwrap().unsent_seconds >= Some(4.0 * 86_400.0));
            },
        )
        .await;
}

/// It reads what it deletes, and not what stays. A fourth of each consumer's rows is a day.
pub(crate) async fn prune(tables: &mut Tables) {
    let days = |days: u64| Duration::from_secs(days * 86_400);
    let payments = Consumer::new("payments").unwrap();
    let short = Retention::default()
        .consumer(payments, days(3) - lambda_inbox_store::GRACE)
        .failures(days(7))
        .outbox(days(7));
    let day = tables.rows / 8;
    for (what, retention, is_dry, due) in [
        (
            "prune with nothing to do",
            Retention::default().failures(days(14)).outbox(days(14)),
            false,
            0,
        ),
        ("dry prune", short.clone(), true, day),
        ("prune", short, false, day),
    ] {
        let pruner = Pruner::builder(Schema::default(), retention)
            .dry_run(is_dry)
            .build()
            .unwrap();
        // Each key that is due takes one look-up in inbox_parked.
        let more =
            ["inbox", "inbox_failure", "inbox_parked", "outbox"].map(|table| (table, 3 * due));
        tables
            .measure(what, &more, async |connection| {
                let report = pruner
                    .run(connection, Instant::now() + LIMIT)
                    .await
                    .unwrap();
                assert!(
                    report.finished && report.rows >= 2 * due.unsigned_abs(),
                    "{report:?}"
                );
            })
            .await;
    }
}
