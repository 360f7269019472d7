//! Parses EventBridge events.
//!
//! Source: EventBridge User Guide, "AWS service event metadata", "Archiving and replaying events"
//! and "Event structure: data, metadata, and system metadata".

use super::EnvelopeProblem;
use lambda_inbox_store::without_bom;
use serde::Deserialize;
use serde_json::Value;
use serde_json::value::RawValue;

/// The metadata of an EventBridge event, without its `detail`.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct EventBridgeEnvelope {
    /// The id that EventBridge assigned. It stays the same in delivery retries and replays, but not
    /// if the producer sends the event again.
    pub id: String,
    /// The event's source, such as `shop.orders`, or `eventbridge` for an event from
    /// `PutRawEvents`.
    pub source: String,
    /// The event's `detail-type`, which is empty for an event from `PutRawEvents`.
    pub detail_type: String,
    /// The event's timestamp, as formatted by EventBridge.
    pub time: Option<String>,
    /// The AWS account in which the event originated.
    pub account: Option<String>,
    /// The name of the replay, if the event was replayed.
    pub replay_name: Option<String>,
}

/// Splits an event into its metadata and its content. The event may be in the classic format (with
/// `detail-type` and `detail`), or in the `WITH_METADATA` format.
pub(super) fn parse(body: &str) -> Result<(EventBridgeEnvelope, String), EnvelopeProblem> {
    let body = without_bom(body);
    parse_classic(body, None).or_else(|problem| {
        let wrapped: WithMetadata<'_> = serde_json::from_str(body).map_err(|_| problem)?;
        wrapped.into_parts()
    })
}

/// The format that EventBridge delivers if the subscriber's transformer is `WITH_METADATA`.
#[derive(Deserialize)]
#[serde(rename_all = "PascalCase")]
struct WithMetadata<'a> {
    #[serde(borrow)]
    data: &'a RawValue,
    system_metadata: Value,
}

impl WithMetadata<'_> {
    /// Returns the metadata and the content. If `Data` is a classic event, that inner event
    /// provides both.
    fn into_parts(self) -> Result<(EventBridgeEnvelope, String), EnvelopeProblem> {
        let text = |name| self.system_metadata[name].as_str().map(str::to_owned);
        let id = text("aws:EventId").filter(|id| !id.is_empty());
        // `Data` is a classic event if it was sent with `PutEvents`, or if someone forwarded a
        // classic event with `PutRawEvents`. The inner event's id is used, so that the key stays
        // the same if the subscriber's transformer changes. Otherwise an event could be processed
        // twice.
        let is_from_put_events = text("aws:Source").is_some();
        let inner = parse_classic(self.data.get(), id.clone().filter(|_| is_from_put_events));
        if is_from_put_events || inner.is_ok() {
            return inner;
        }
        let envelope = EventBridgeEnvelope {
            id: id.ok_or(EnvelopeProblem::Field("aws:EventId"))?,
            source: "eventbridge".to_owned(),
            detail_type: String::new(),
            time: text("aws:IngestionTime"),
            account: None,
            replay_name: None,
        };
        Ok((envelope, self.data.get().to_owned()))
    }
}

/// Parses an event in the classic format, whose content is its `detail`. `outer_id` is used if the
/// event has no `id` of its own.
fn parse_classic(
    body: &str,
    outer_id: Option<String>,
) -> Result<(EventBridgeEnvelope, String), EnvelopeProblem> {
    #[derive(Deserialize)]
    #[serde(rename_all = "kebab-case")]
    struct Fields<'a> {
        id: Option<String>,
        source: Option<String>,
        detail_type: Option<String>,
        #[serde(borrow)]
        detail: Option<&'a RawValue>,
        time: Option<String>,
        account: Option<String>,
        replay_name: Option<String>,
    }
    let fields: Fields<'_> =
        serde_json::from_str(body).map_err(|_| EnvelopeProblem::NotAnObject)?;
    let required = |name, value: Option<String>| {
        value
            .filter(|value| !value.is_empty())
            .ok_or(EnvelopeProblem::Field(name))
    };
    let envelope = EventBridgeEnvelope {
        id: required("id", fields.id.or(outer_id))?,
        source: required("source", fields.source)?,
        detail_type: required("detail-type", fields.detail_type)?,
        time: fields.time,
        account: fields.account,
        replay_name: fields.replay_name,
    };
    let detail = fields.detail.ok_or(EnvelopeProblem::Field("detail"))?;
    Ok((envelope, detail.get().to_owned()))
}
