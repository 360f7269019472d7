//! Tracing spans that follow OpenTelemetry's messaging conventions: one for the batch, and a child
//! for each message. The child adds the MessageId and the key to a handler's own log lines.
//!
//! The consumer name is in `messaging.consumer.group.name`. If a message does not finish,
//! `error.type` is its outcome. The error's text only goes to the log, because it may quote a body.

use crate::metrics;
use crate::record::Record;
use crate::source::decode::queue_name;
use crate::source::raw::RawRecord;
use lambda_inbox_store::{Consumer, Key};
use tokio::time::Instant;
use tracing::field::Empty;
use tracing::{Instrument, Span};

/// Creates the batch span, which is named after the source queue or stream. The name comes from the
/// first record that specifies its source.
pub(crate) fn batch_span(consumer: &Consumer, records: &[Record]) -> Span {
    let first_with_source = records
        .iter()
        .map(|record| &*record.raw)
        .find(|raw| raw.event_source_arn.is_some() || !raw.is_from_sqs());
    let span = process_span(consumer, first_with_source);
    span.record("messaging.batch.message_count", records.len());
    span
}

/// Runs `work` in a new span for `record`, and records its duration and the record's outcome.
pub(crate) async fn in_message_span<T>(record: &Record, work: impl Future<Output = T>) -> T {
    let entry = record.entry();
    let span = message_span(&entry.consumer, &entry.key, record);
    let started = Instant::now();
    let output = work.instrument(span.clone()).await;
    metrics::record_process_duration(entry.consumer.as_str(), started.elapsed());
    record_outcome(&span, record);
    output
}

/// Adds the record's outcome to its span, if the record already has a verdict.
pub(crate) fn record_outcome(span: &Span, record: &Record) {
    if let Some(verdict) = record.verdict.get() {
        span.record("lambda_inbox.outcome", verdict.outcome.as_str());
        if !record.is_committed() {
            span.record("error.type", verdict.outcome.as_str());
        }
    }
}

/// Creates the message span, and links it to the producer's trace if the message has a trace
/// header.
fn message_span(consumer: &Consumer, key: &Key, record: &Record) -> Span {
    let span = process_span(consumer, Some(&record.raw));
    span.record(
        "messaging.message.id",
        record.raw.message_id.as_deref().unwrap_or_default(),
    );
    span.record("lambda_inbox.key", key.id());
    span.record("lambda_inbox.scope", key.source());
    let x_ray_header = record.raw.trace_header.as_deref();
    if let Some(producer) = TraceHeader::parse(traceparent(record), x_ray_header) {
        span.record("link.trace_id", &producer.root);
        link_to_producer(&span, &producer);
    }
    span
}

/// Returns the message's `traceparent` attribute, falling back to the one in its SNS envelope.
fn traceparent(record: &Record) -> Option<&str> {
    if let Some(attribute) = record.raw.message_attributes.get("traceparent") {
        return attribute.string_value.as_deref();
    }
    let envelope = record.content.sns.as_ref()?;
    Some(&envelope.attributes.get("traceparent")?.value)
}

/// Creates a `process` span. It declares all batch and message fields up front, because `tracing`
/// ignores values that are recorded for undeclared fields.
fn process_span(consumer: &Consumer, record: Option<&RawRecord>) -> Span {
    let (system, queue) = match record.and_then(RawRecord::stream) {
        Some(stream) => (stream.system.name(), stream.queue.as_str()),
        None => (
            "aws_sqs",
            queue_name(record.and_then(|raw| raw.event_source_arn.as_deref())),
        ),
    };
    tracing::info_span!(
        // Users' log filters name this target, so it must stay the same if the module moves.
        target: "lambda_inbox::batch::span",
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
        lambda_inbox.scope = Empty,
        link.trace_id = Empty,
        lambda_inbox.outcome = Empty,
        error.type = Empty,
    )
}

/// The producer's trace context, with the fields of an X-Ray header such as
/// `Root=1-5759e988-bd862e3fe1be46a994272793;Parent=53995c3f42cd8ad8;Sampled=1`.
///
/// Source: X-Ray Developer Guide, "Tracing header".
struct TraceHeader {
    /// The trace id, in X-Ray's format.
    root: String,
    /// The id of the producer's span.
    #[cfg_attr(
        not(feature = "otel"),
        expect(dead_code, reason = "only OpenTelemetry span links use it")
    )]
    parent: Option<String>,
    #[cfg_attr(
        not(feature = "otel"),
        expect(dead_code, reason = "only OpenTelemetry span links use it")
    )]
    sampled: bool,
}

impl TraceHeader {
    /// Parses the W3C `traceparent` header or, if that is missing or invalid, the X-Ray header.
    fn parse(traceparent: Option<&str>, x_ray_header: Option<&str>) -> Option<Self> {
        traceparent
            .and_then(Self::parse_traceparent)
            .or_else(|| Self::parse_x_ray(x_ray_header?))
    }

    /// Parses `version-trace_id-span_id-flags`. Only a version after 00 may have more fields.
    ///
    /// Source: W3C Trace Context, "traceparent Header".
    fn parse_traceparent(header: &str) -> Option<Self> {
        let mut fields = header.split('-');
        let is_hex_digit = |byte: u8| matches!(byte, b'0'..=b'9' | b'a'..=b'f');
        let mut next_hex = |length: usize| {
            let field = fields.next()?;
            (field.len() == length && field.bytes().all(is_hex_digit)).then_some(field)
        };
        let version = next_hex(2)?;
        let trace_id = next_hex(32)?;
        let span_id = next_hex(16)?;
        let flags = next_hex(2)?;
        let is_version_valid = version != "ff" && (version != "00" || fields.next().is_none());
        let is_nonzero = |id: &str| id.bytes().any(|byte| byte != b'0');
        let is_valid = is_version_valid && is_nonzero(trace_id) && is_nonzero(span_id);
        let (time, random) = trace_id.split_at(8);
        is_valid.then(|| Self {
            root: format!("1-{time}-{random}"),
            parent: Some(span_id.to_owned()),
            sampled: u8::from_str_radix(flags, 16).is_ok_and(|bits| bits & 1 == 1),
        })
    }

    fn parse_x_ray(header: &str) -> Option<Self> {
        let field = |name: &str| {
            header
                .split(';')
                .find_map(|part| part.trim().strip_prefix(name)?.strip_prefix('='))
        };
        let root = field("Root")?;
        let is_allowed = |character: char| character.is_ascii_hexdigit() || character == '-';
        let is_valid = root.len() == 35 && root.starts_with("1-") && root.chars().all(is_allowed);
        is_valid.then(|| Self {
            root: root.to_owned(),
            parent: field("Parent").map(str::to_owned),
            sampled: field("Sampled") == Some("1"),
        })
    }
}

#[cfg(not(feature = "otel"))]
fn link_to_producer(_span: &Span, _producer: &TraceHeader) {}

/// Adds the producer's span as a link rather than a parent, because one batch has many producers.
#[cfg(feature = "otel")]
fn link_to_producer(span: &Span, producer: &TraceHeader) {
    use opentelemetry::trace::{SpanContext, SpanId, TraceFlags, TraceId, TraceState};
    use tracing_opentelemetry::OpenTelemetrySpanExt as _;

    // OpenTelemetry's trace id is X-Ray's without the leading `1-` and without hyphens.
    let trace_id: String = producer
        .root
        .chars()
        .skip(2)
        .filter(|&character| character != '-')
        .collect();
    let Ok(trace_id) = TraceId::from_hex(&trace_id) else {
        return;
    };
    let Some(Ok(span_id)) = producer.parent.as_deref().map(SpanId::from_hex) else {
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
            let found = TraceHeader::parse(case["traceparent"].as_str(), case["x_ray"].as_str());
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
        assert!(TraceHeader::parse_x_ray(good).is_some());
        for header in [
            "",
            "Root=",
            "Root=2-5759e988-bd862e3fe1be46a994272793",
            "Parent=x",
            "é",
        ] {
            assert!(TraceHeader::parse_x_ray(header).is_none(), "{header}");
        }
    }
}
