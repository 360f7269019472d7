//! A published message carries the active span, by the same rule as in Node and Python.

use crate::support::{MINUTE, World, many};
use lambda_inbox::outbox::{Outgoing, publish};
use lambda_inbox::sqlx::{self, PgConnection};
use lambda_inbox::{HandlerError, Message, OutboxIds};
use opentelemetry::Context;
use opentelemetry::trace::{
    FutureExt, SpanContext, TraceContextExt, TraceFlags, TraceState, TracerProvider,
};
use opentelemetry_sdk::trace::SdkTracerProvider;
use tracing_subscriber::prelude::*;

const LABELS: &str = "arn:aws:sqs:eu-central-1:111122223333:labels";
const SAMPLED: &str = "00-000000000000000000000000000000ab-00000000000000cd-01";
const NOT_SAMPLED: &str = "00-000000000000000000000000000000ab-00000000000000cd-00";

fn context(flags: u8) -> Context {
    let flags = TraceFlags::new(flags);
    let span = SpanContext::new(0xab.into(), 0xcd.into(), flags, false, TraceState::NONE);
    Context::new().with_remote_span_context(span)
}

#[tokio::test]
async fn the_active_span_is_added_if_the_message_has_room_and_no_traceparent() {
    let label = || Outgoing::text(LABELS, "label");
    let with_attributes =
        |count| (0..count).fold(label(), |label, n| label.attribute(format!("a{n}"), n));
    let with_bytes = |count| Outgoing::text(LABELS, "x".repeat(count)).maximum_message_size(1024);
    let world = World::new().await;
    let mut connection = world.admin().await;
    for (message, context, expected) in [
        (label(), Context::new(), None),
        (label(), context(0), Some(NOT_SAMPLED)),
        (label(), context(3), Some(SAMPLED)),
        (
            label().attribute("traceparent", "own"),
            context(1),
            Some("own"),
        ),
        (with_attributes(8), context(1), Some(SAMPLED)),
        (with_attributes(9), context(1), None),
        (with_bytes(847), context(1), Some(SAMPLED)),
        (with_bytes(848), context(1), None),
        // The largest body that fits without the attribute.
        (with_bytes(918), context(1), None),
    ] {
        let published = publish(&mut connection, message.clone()).with_context(context);
        let id = published.await.unwrap().to_string();
        let sql =
            "SELECT attributes ->> 'traceparent' FROM lambda_inbox.outbox WHERE id::text = $1";
        let query = sqlx::query_scalar(sql).bind(id);
        let stored: Option<String> = query.fetch_one(&mut connection).await.unwrap();
        assert_eq!(stored.as_deref(), expected, "{message:?}");
    }
}

#[tokio::test(flavor = "current_thread")]
async fn tracing_does_not_change_a_messages_id() {
    async fn print(_: &Message<String>, tx: &mut PgConnection) -> Result<(), HandlerError> {
        publish(tx, Outgoing::text(LABELS, "label")).await?;
        Ok(())
    }
    let provider = SdkTracerProvider::builder().build();
    for ids in [OutboxIds::Dated, OutboxIds::Lasting] {
        let world = World::new().await;
        let inbox = world.inbox().outbox_ids(ids).build().unwrap();
        let service = inbox.text_handler(print);
        let event = many(["7"]);
        for is_traced in [true, false, true] {
            let layer = tracing_opentelemetry::layer().with_tracer(provider.tracer("test"));
            // The recipe's test covers the default, which is to activate the context.
            let layer = is_traced.then(|| layer.with_context_activation(false));
            let subscriber = tracing_subscriber::registry().with(layer);
            let _guard = lambda_inbox_testkit::log::capture(subscriber);
            assert_eq!(
                world.deliver(&service, MINUTE, event.clone()).await,
                Ok(vec![])
            );
            let forget = sqlx::query("DELETE FROM lambda_inbox.inbox");
            forget.execute(&mut world.admin().await).await.unwrap();
        }
        let traced = "SELECT count(*) FROM lambda_inbox.outbox WHERE attributes ? 'traceparent'";
        assert_eq!(world.count(traced).await, 1);
        assert_eq!(
            world
                .count("SELECT count(*) FROM lambda_inbox.outbox")
                .await,
            1
        );
    }
}
