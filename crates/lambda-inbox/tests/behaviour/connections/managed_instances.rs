//! On Lambda Managed Instances, one process runs several invocations at once.

use crate::support::{MINUTE, World, invoke, many, meeting, one, store_id};
use futures_util::future::join_all;
use lambda_inbox::lambda_runtime::{Context, LambdaEvent};
use lambda_inbox::outbox::{self, Outgoing};
use lambda_inbox::{Inbox, InboxEvent, Message, handler_fn, sqlx};
use std::sync::Arc;
use std::time::Duration;
use tokio::process::Command;
use tokio::sync::Barrier;
use tower::ServiceExt;

/// A test cannot change its own environment, so it runs again in a process that has the variable.
#[tokio::test]
async fn each_invocation_gets_a_connection_of_its_own() {
    const VARIABLE: &str = "AWS_LAMBDA_MAX_CONCURRENCY";
    if std::env::var_os(VARIABLE).is_none() {
        let name = "connections::managed_instances::each_invocation_gets_a_connection_of_its_own";
        let mut again = Command::new(std::env::current_exe().unwrap());
        let output = again.args(["--exact", name]).env(VARIABLE, "4").output();
        let output = String::from_utf8(output.await.unwrap().stdout).unwrap();
        return assert!(output.contains(" 1 passed"), "{output}");
    }
    let world = World::new().await;
    let proxy = world.proxy().await;
    let all = Arc::new(Barrier::new(4));
    let handler = handler_fn(async move |message: &Message<String>, tx| {
        all.wait().await;
        store_id(message, tx).await
    });
    let inbox = Inbox::builder("payments", proxy.options(&world.database.options()));
    let service = inbox.build().unwrap().text_handler(handler);
    let invocations = (0..4).map(|n| {
        let ids = ["a", "b", "c", "d"].map(|id| format!("{id}-{n}"));
        invoke(&service, MINUTE, many(ids.iter().map(String::as_str)))
    });
    assert_eq!(join_all(invocations).await, vec![Ok(vec![]); 4]);
    assert_eq!((world.effects().await, proxy.connections()), (16, 4));
}

#[tokio::test]
async fn a_message_that_got_no_connection_names_the_setting() {
    let world = World::new().await;
    let (here, there) = meeting(Ok(()));
    let service = world.inbox().build().unwrap().text_handler(there);
    let second = async {
        here.arrived().await;
        let answer = invoke(&service, Duration::from_secs(2), one("waits")).await;
        let reports = world.reports();
        here.go_on();
        (answer, reports)
    };
    let (first, (second, reports)) = tokio::join!(invoke(&service, MINUTE, one("holds")), second);
    assert_eq!((first, second), (Ok(vec![]), Ok(vec!["waits".to_owned()])));
    let reason = reports[0].reason.as_deref().unwrap();
    assert!(
        reason.contains("raise LAMBDA_INBOX_CONNECTIONS"),
        "{reason}"
    );
}

#[tokio::test]
async fn a_published_message_has_the_trace_of_its_own_invocation() {
    let world = World::new().await;
    let both = Arc::new(Barrier::new(2));
    let handler = handler_fn(async move |message: &Message<String>, tx| {
        both.wait().await;
        let queue = "arn:aws:sqs:eu-central-1:111122223333:invoices";
        outbox::publish(tx, Outgoing::text(queue, &message.body)).await?;
        Ok(())
    });
    let inbox = world.inbox().connections(2).build().unwrap();
    let service = inbox.text_handler(handler);
    let invocations = ["a", "b"].map(|name| {
        let mut context = Context::default();
        context.xray_trace_id = Some(format!("Root={name}"));
        let event = InboxEvent::from_json(one(name).to_string()).unwrap();
        service.clone().oneshot(LambdaEvent::new(event, context))
    });
    join_all(invocations).await;
    let rows =
        sqlx::query_scalar("SELECT body || ' ' || trace FROM lambda_inbox.outbox ORDER BY 1");
    let rows: Vec<String> = rows.fetch_all(&mut *world.shared().await).await.unwrap();
    assert_eq!(rows, ["a Root=a", "b Root=b"]);
}
