//! Spans with OpenTelemetry's messaging names: one for the batch, one below it for each message.
//! The message's span gives a handler's own log lines the MessageId and the key.

use crate::metrics;
use crate::record::Record;
use crate::source::decode::queue_name;
use crate::source::raw::RawRecord;
use lambda_inbox_store::{Consumer, Key};
use tokio::time::Instant;
use tracing::field::Empty;
use tracing::{Instrument, Span};

pub(crate) fn batch(consumer: &Consumer, records: &[Record]) -> Span {
    let mut all = records.iter().map(|it| &*it.raw);
    let named = all.find(|it| it.event_source_arn.is_some() || !it.is_from_sqs());
    let span = process(consumer, named);
    span.record("messaging.batch.message_count", records.len());
    span
}

/// Runs one message in its span, and measures how long it takes.
pub(crate) async fn in_message_span<T>(record: &Record, run: impl Future<Output = T>) -> T {
    let entry = record.entry();
    let span = message(&entry.consumer, &entry.key, record);
    let started = Instant::now();
    let ended = run.instrument(span.clone()).await;
    metrics::duration(entry.consumer.as_str(), started.elapsed());
    record_outcome(&span, record);
    ended
}

/// Adds the record's outcome to its span, if it has one yet.
pub(crate) fn record_outcome(span: &Span, record: &Record) {
    if let Some(verdict) = record.verdict.get() {
        span.record("lambda_inbox.outcome", verdict.outcome.as_str());
        if !record.is_committed() {
            span.record("error.type", verdict.outcome.as_str());
        }
    }
}

fn message(consumer: &Consumer, key: &Key, record: &Record) -> Span {
    let span = process(consumer, Some(&record.raw));
    span.record(
        "messaging.message.id",
        record.raw.message_id.as_deref().unwrap_or_default(),
    );
    span.record("lambda_inbox.key", key.id());
    if let Some(producer) = TraceHeader::of(traceparent(record), record.raw.trace_header.as_deref())
    {
        span.record("link.trace_id", &producer.root);
        link(&span, &producer);
    }
    span
}

/// Through SNS it may be in the envelope.
fn traceparent(record: &Record) -> Option<&str> {
    match record.raw.message_attributes.get("traceparent") {
        Some(own) => own.string_value.as_deref(),
        None => Some(
            &record
                .content
                .sns
                .as_ref()?
                .attributes
                .get("traceparent")?
                .value,
        ),
    }
}

fn process(consumer: &Consumer, record: Option<&RawRecord>) -> Span {
    let (system, queue) = match record.and_then(RawRecord::stream) {
        Some(stream) => (stream.system.name(), stream.queue.as_str()),
        None => (
            "aws_sqs",
            queue_name(record.and_then(|it| it.event_source_arn.as_deref())),
        ),
    };
    tracing::info_span!(
        "process",
        otel.name = format!("process {queue}"),
        otel.kind = "consumer",
        faas.trigger = "pubsub",
        messaging.system = system,
        messaging.operation.name = "process",
        messaging.operation.type = "process",
        messaging.destination.name = queue,
        messaging.consumer.group.name = consumer.as_str(),
        messaging.batch.message_count = Empty,
        messaging.message.id = Empty,
        lambda_inbox.key = Empty,
        link.trace_id = Empty,
        lambda_inbox.outcome = Empty,
        error.type = Empty,
    )
}

/// `Root=1-5759e988-bd862e3fe1be46a994272793;Parent=53995c3f42cd8ad8;Sampled=1`
///
/// Source: X-Ray Developer Guide, "Tracing header".
struct TraceHeader {
    root: String,
    #[cfg_attr(
        not(feature = "otel"),
        expect(dead_code, reason = "needed for a link only")
    )]
    parent: Option<String>,
    #[cfg_attr(
        not(feature = "otel"),
        expect(dead_code, reason = "needed for a link only")
    )]
    sampled: bool,
}

impl TraceHeader {
    fn of(traceparent: Option<&str>, of_x_ray: Option<&str>) -> Option<Self> {
        traceparent
            .and_then(Self::of_traceparent)
            .or_else(|| Self::parse(of_x_ray?))
    }

    /// Source: W3C Trace Context, "traceparent Header". Only a later version than 00 may have more fields.
    fn of_traceparent(header: &str) -> Option<Self> {
        let mut fields = header.split('-');
        let is_hex = |it: &str| it.bytes().all(|b| matches!(b, b'0'..=b'9' | b'a'..=b'f'));
        let mut next = |length: usize| fields.next().filter(|it| it.len() == length && is_hex(it));
        let (version, trace, span, flags) = (next(2)?, next(32)?, next(16)?, next(2)?);
        let is_known = version != "ff" && (version != "00" || fields.next().is_none());
        let has_ids = [trace, span].iter().all(|id| id.bytes().any(|b| b != b'0'));
        let (time, random) = trace.split_at(8);
        (is_known && has_ids).then(|| Self {
            root: format!("1-{time}-{random}"),
            parent: Some(span.to_owned()),
            sampled: u8::from_str_radix(flags, 16).is_ok_and(|it| it & 1 == 1),
        })
    }

    fn parse(header: &str) -> Option<Self> {
        let field = |name: &str| {
            header
                .split(';')
                .find_map(|part| part.trim().strip_prefix(name)?.strip_prefix('='))
        };
        let root = field("Root")?;
        let hex = |text: &str| text.chars().all(|c| c.is_ascii_hexdigit() || c == '-');
        (root.len() == 35 && root.starts_with("1-") && hex(root)).then(|| Self {
            root: root.to_owned(),
            parent: field("Parent").map(str::to_owned),
            sampled: field("Sampled") == Some("1"),
        })
    }
}

#[cfg(not(feature = "otel"))]
fn link(_span: &Span, _producer: &TraceHeader) {}

/// A link, not a parent: one batch has many producers.
#[cfg(feature = "otel")]
fn link(span: &Span, producer: &TraceHeader) {
    use opentelemetry::trace::{SpanContext, SpanId, TraceFlags, TraceId, TraceState};
    use tracing_opentelemetry::OpenTelemetrySpanExt as _;

    let trace_id: String = producer
        .root
        .chars()
        .skip(2)
        .filter(|c| *c != '-')
        .collect();
    let parent = producer.parent.as_deref();
    let (Ok(trace_id), Some(Ok(span_id))) =
        (TraceId::from_hex(&trace_id), parent.map(SpanId::from_hex))
    else {
        return;
    };
    let flags = if producer.sampled {
        TraceFlags::SAMPLED
    } else {
        TraceFlags::NOT_SAMPLED
    };
    span.add_link(SpanContext::new(
        trace_id,
        span_id,
        flags,
        true,
        TraceState::NONE,
    ));
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    #[cfg(feature = "otel")]
    fn the_producer_is_the_same_as_in_the_packages() {
        let path = concat!(
            env!("CARGO_MANIFEST_DIR"),
            "/../../tests/conformance/traces/links.json"
        );
        let cases: Vec<serde_json::Value> =
            serde_json::from_slice(&std::fs::read(path).unwrap()).unwrap();
        for case in cases {
            let found = TraceHeader::of(case["traceparent"].as_str(), case["x_ray"].as_str());
            let link = found.and_then(|it| {
                let trace = it.root.strip_prefix("1-")?.replace('-', "");
                Some(format!(
                    "00-{trace}-{}-0{}",
                    it.parent?,
                    u8::from(it.sampled)
                ))
            });
            assert_eq!(link.as_deref(), case["link"].as_str(), "{case}");
        }
    }

    #[test]
    fn a_trace_header_that_is_not_one_links_nothing() {
        let good = "Root=1-5759e988-bd862e3fe1be46a994272793;Parent=53995c3f42cd8ad8;Sampled=1";
        assert!(TraceHeader::parse(good).is_some());
        for header in [
            "",
            "Root=",
            "Root=2-5759e988-bd862e3fe1be46a994272793",
            "Parent=x",
            "é",
        ] {
            assert!(TraceHeader::parse(header).is_none(), "{header}");
        }
    }
}
