//! Parses the prune function's input, which overrides the settings from the environment.

use crate::error::{FunctionError, parse_duration_field};
use crate::settings::{ALL_CONSUMERS, FunctionSettings};
use lambda_inbox_store::{Consumer, Retention};
use serde::{Deserialize, Serialize};
use serde_json::Value;
use std::collections::BTreeMap;

/// The input of the `prune` command. Every field is optional.
#[derive(Debug, Default, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields)]
#[cfg_attr(feature = "clap", derive(clap::Args), group(skip))]
pub struct Overrides {
    /// How long keys are kept, such as 28d. With --function, the default is that function's setting.
    #[cfg_attr(feature = "clap", arg(long, value_name = "TIME"))]
    pub retention: Option<String>,
    /// The consumer to prune, or '*' for all; can be repeated. The default is LAMBDA_INBOX_PRUNE_CONSUMERS.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    #[cfg_attr(
        feature = "clap",
        arg(long = "consumer", value_name = "NAME", value_delimiter = ',')
    )]
    consumers: Vec<String>,
    #[cfg_attr(feature = "clap", arg(skip))]
    retentions: BTreeMap<String, String>,
    #[cfg_attr(feature = "clap", arg(skip))]
    failure_retention: Option<String>,
    #[cfg_attr(feature = "clap", arg(skip))]
    batch_rows: Option<u32>,
    /// Check that the key retention covers this Kinesis or DynamoDB stream; can be repeated.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    #[cfg_attr(feature = "clap", arg(long = "stream", value_name = "[CONSUMER=]ARN"))]
    streams: Vec<String>,
    /// How long the source can redeliver a message, such as 18d for a queue and its DLQ. The key retention must not be shorter.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[cfg_attr(feature = "clap", arg(long, value_name = "[CONSUMER=]TIME"))]
    source_retention: Option<String>,
    /// Prune even if messages may still be redelivered. They would be processed twice.
    #[cfg_attr(
        feature = "clap",
        arg(long, num_args = 0, default_missing_value = "true")
    )]
    pub force: Option<bool>,
    /// Count the rows, and delete nothing.
    #[cfg_attr(feature = "clap", arg(long))]
    pub dry_run: bool,
}

impl Overrides {
    /// Parses the event. An EventBridge event, or any JSON that is not an object, overrides
    /// nothing. Other objects are parsed strictly, so that a typo such as `dry-run` for `dry_run`
    /// fails instead of deleting keys.
    pub(crate) fn from_event(event: Value) -> Result<Self, FunctionError> {
        match event.as_object() {
            Some(fields) if !is_event_bridge_event(fields) => {
                serde_json::from_value(event).map_err(FunctionError::Input)
            }
            _ => Ok(Self::default()),
        }
    }

    /// Returns `settings` with these overrides applied.
    pub(crate) fn apply(
        &self,
        mut settings: FunctionSettings,
    ) -> Result<FunctionSettings, FunctionError> {
        let configured = &settings.retention;
        let key_retention = match &self.retention {
            Some(text) => parse_duration_field("retention", text)?,
            None => configured.of_others(),
        };
        let failure_retention = match &self.failure_retention {
            Some(text) => parse_duration_field("failure_retention", text)?,
            None => configured.of_failures(),
        };
        let mut retention = Retention::new(key_retention)
            .failures(failure_retention)
            .outbox(configured.of_outbox());
        for (consumer, key_retention) in configured.consumers() {
            retention = retention.consumer(consumer.clone(), key_retention);
        }
        for (name, text) in &self.retentions {
            let consumer = Consumer::new(name.as_str()).map_err(FunctionError::Consumer)?;
            retention = retention.consumer(consumer, parse_duration_field("retentions", text)?);
        }
        if let Some(consumers) = self.consumers_to_prune(configured.pruned_consumers())? {
            retention = retention.only(consumers);
        }
        settings.retention = retention;
        settings.has_consumer_list |= !self.consumers.is_empty();
        settings.add_sources(&self.streams, self.source_retention.as_slice())?;
        settings.batch_rows = self.batch_rows.unwrap_or(settings.batch_rows);
        settings.force = self.force.unwrap_or(settings.force);
        Ok(settings)
    }

    /// Returns the consumers to prune, or `None` for all of them. The input may narrow the
    /// environment's list but not extend it, because the prune function does not know how long
    /// other consumers' sources retain messages.
    fn consumers_to_prune(
        &self,
        allowed: Option<&[Consumer]>,
    ) -> Result<Option<Vec<Consumer>>, FunctionError> {
        if self.consumers.is_empty() || self.consumers == [ALL_CONSUMERS] {
            return Ok(allowed.map(<[Consumer]>::to_vec));
        }
        let requested = self.consumers.iter().map(|name| {
            let consumer = Consumer::new(name.as_str()).map_err(FunctionError::Consumer)?;
            match allowed.is_none_or(|allowed| allowed.contains(&consumer)) {
                true => Ok(consumer),
                false => Err(FunctionError::OtherConsumer(name.clone())),
            }
        });
        requested.collect::<Result<_, _>>().map(Some)
    }
}

/// Returns whether the object has the envelope fields of an EventBridge event.
///
/// Source: Amazon EventBridge User Guide, "AWS service event metadata".
fn is_event_bridge_event(fields: &serde_json::Map<String, Value>) -> bool {
    fields.contains_key("detail-type") && fields.contains_key("source")
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::json;

    #[test]
    fn whatever_is_not_meant_for_us_overrides_nothing() {
        let scheduled = json!({
            "version": "0", "id": "a", "detail-type": "Scheduled Event", "source": "aws.events",
            "account": "111122223333", "time": "2026-11-30T00:00:00Z", "region": "eu-central-1",
            "resources": [], "detail": {},
        });
        for event in [
            scheduled,
            json!({}),
            json!(null),
            json!("x"),
            json!([1]),
            json!(7),
        ] {
            let overrides = Overrides::from_event(event.clone()).unwrap();
            assert!(
                !overrides.dry_run && overrides.retention.is_none(),
                "{event}"
            );
        }
    }

    #[test]
    fn a_field_that_is_not_known_is_refused_with_the_known_ones() {
        for event in [
            json!({"dry-run": true}),
            json!({"Retention": "1d"}),
            json!({"dry_run": "yes"}),
        ] {
            let error = Overrides::from_event(event).unwrap_err();
            let text = lambda_inbox_connect::chain(&error);
            assert!(
                text.contains("dry_run") || text.contains("boolean"),
                "{text}"
            );
        }
    }

    #[test]
    fn what_is_said_takes_the_place_of_the_environments() {
        let overrides = Overrides::from_event(json!({
            "retention": "21d", "retentions": {"edi": "40d"}, "batch_rows": 10, "force": true,
            "failure_retention": "5d", "dry_run": true,
        }));
        let overrides = overrides.unwrap();
        assert!(overrides.dry_run);
        let variables = |name: &str| match name {
            "LAMBDA_INBOX_RETENTION_PER_CONSUMER" => Some("edi=35d,other=36d".to_owned()),
            _ => None,
        };
        let settings = overrides
            .apply(FunctionSettings::read(variables).unwrap())
            .unwrap();
        let of = |name: &str| {
            let consumer = Consumer::new(name).unwrap();
            settings.retention.of(&consumer).as_secs() / 86_400
        };
        assert_eq!((of("edi"), of("other"), of("payments")), (40, 36, 21));
        assert_eq!(settings.retention.of_failures().as_secs(), 5 * 86_400);
        assert_eq!((settings.batch_rows, settings.force), (10, true));
    }
}
