//! What runs for each message.

use crate::handler_kinds::KINDS;
use crate::tables::{Tables, id};
use lambda_inbox::lambda_runtime::{Context, LambdaEvent};
use lambda_inbox::tables::{Layout, Schema};
use lambda_inbox::{Consumer, Inbox, InboxEvent, InboxService};
use lambda_inbox_store::find_processed;
use lambda_inbox_testkit::event::{Record, event};
use serde_json::Value;
use sqlx::AssertSqlSafe;
use std::time::{Duration, SystemTime};
use tower::ServiceExt;

/// After five runs of a prepared statement, the server may change to one plan for all values.
pub(crate) const RUNS: usize = 8;

pub(crate) async fn of_handlers(tables: &mut Tables) {
    // Not today: just after midnight, its partition is so small that the server rightly reads all of it.
    let sent_at = SystemTime::now() - Duration::from_secs(2 * 86_400);
    for layout in [Layout::Keyed, Layout::TimeOrdered] {
        let options = tables.database.options();
        let what = format!("handlers, {layout:?}");
        tables
            .measure(&what, &[], async |_| {
                for (kind, serve) in KINDS {
                    let inbox = Inbox::builder("payments", options.clone());
                    let service = serve(inbox.layout(layout).connections(1));
                    let record = |n| {
                        Record::new("{}")
                            .message_id(format!("{kind}-{n}"))
                            .sent_at(sent_at)
                            .to_value()
                    };
                    let records: Vec<Value> = (0..=RUNS).map(record).collect();
                    // A duplicate and a new message; at last, two duplicates.
                    for batch in records.windows(2).chain([&records[..2]]) {
                        deliver(&service, batch).await;
                    }
                }
            })
            .await;
    }
}

pub(crate) async fn deliver(service: &InboxService, records: &[Value]) {
    let deadline = SystemTime::UNIX_EPOCH.elapsed().unwrap() + Duration::from_secs(60);
    let mut context = Context::default();
    context.deadline = deadline.as_millis().try_into().unwrap();
    let event = InboxEvent::from_json(event(records.iter().cloned()).to_string()).unwrap();
    let response = service.clone().oneshot(LambdaEvent::new(event, context));
    let response = serde_json::to_value(response.await.unwrap()).unwrap();
    assert_eq!(response["batchItemFailures"], serde_json::json!([]));
}

pub(crate) async fn in_sql(tables: &mut Tables) {
    tables
        .measure("claim() and has_committed()", &[], async |connection| {
            for n in 0..RUNS {
                let claim = format!("SELECT lambda_inbox.claim('payments', 'sql-{n}')");
                let ask = format!("SELECT lambda_inbox.has_committed('payments', 'sql-{n}')");
                for sql in [
                    ask.as_str(),
                    "BEGIN",
                    &claim,
                    "COMMIT",
                    &ask,
                    "BEGIN",
                    &claim,
                    "ROLLBACK",
                ] {
                    sqlx::raw_sql(AssertSqlSafe(sql))
                        .execute(&mut *connection)
                        .await
                        .unwrap();
                }
            }
        })
        .await;
    tables
        .measure("booked", &[], async |connection| {
            let (schema, consumer) = (Schema::default(), Consumer::new("payments").unwrap());
            let ids: Vec<String> = (0..10).map(id).collect();
            let ids: Vec<&str> = ids.iter().map(String::as_str).collect();
            for _ in 0..RUNS {
                let found = find_processed(connection, &schema, &consumer, &ids).await;
                assert_eq!(found.unwrap().len(), 9);
            }
        })
        .await;
}
