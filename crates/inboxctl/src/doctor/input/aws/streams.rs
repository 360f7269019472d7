//! Reads a function's Kinesis, DynamoDB, Kafka and Amazon MQ mappings.

use super::{AccountReader, to_setting};
use crate::doctor::model::parts::Mapping;
use crate::doctor::model::setting::Setting;
use crate::doctor::model::stream::{Destination, SourceKind, StreamInfo, StreamMapping};
use aws_sdk_lambda::types::{EventSourceMappingConfiguration, EventSourcePosition};
use lambda_inbox_connect::chain;
use lambda_inbox_functions::streams::Stream;
use std::time::Duration;

impl AccountReader {
    /// Extends the `common` mapping settings with those for a stream or broker. Returns `None` for
    /// SQS and DocumentDB.
    pub(super) async fn stream_mapping(
        &mut self,
        config: &EventSourceMappingConfiguration,
        common: Mapping,
    ) -> Option<StreamMapping> {
        let arn = config.event_source_arn().unwrap_or_default();
        let self_managed_kafka = config
            .self_managed_event_source()
            .map(|_| SourceKind::Kafka);
        let kind = SourceKind::from_arn(arn).or(self_managed_kafka)?;
        let on_failure = config
            .destination_config()
            .and_then(|destinations| destinations.on_failure());
        let destination = on_failure.and_then(|on_failure| on_failure.destination());
        let destination = destination
            .filter(|address| !address.is_empty())
            .map(Destination::from_address);
        let mode = config
            .self_managed_kafka_event_source_config()
            .and_then(|kafka| kafka.consumption_mode());
        let mut stream_info = StreamInfo::from_arn(arn);
        if common.function.has_inbox() {
            stream_info.retention = self.read_retention(arn).await;
        }
        if arn.contains(":kinesis:") {
            self.deployment.not_checked.push(format!(
                "whether a table of DynamoDB feeds {}, and so repeats changes: check the templates of the table and the mapping",
                common.queue.name
            ));
        }
        Some(StreamMapping {
            kind,
            starts_at_latest: config.starting_position() == Some(&EventSourcePosition::Latest),
            retries_max: to_setting(config.maximum_retry_attempts),
            age_seconds_max: to_setting(config.maximum_record_age_in_seconds),
            bisects: Some(config.bisect_batch_on_function_error.unwrap_or_default()),
            destination: destination.map_or(Setting::Unset, Setting::Is),
            has_tumbling_window: config
                .tumbling_window_in_seconds
                .is_some_and(|seconds| seconds > 0),
            is_provisioned: Some(common.pollers_max != Setting::Unset),
            is_queue_mode: Some(mode.is_some_and(|mode| mode.as_str() == "Queue")),
            topics: config.topics().to_vec(),
            stream_info,
            common,
        })
    }

    /// Returns the retention period of a Kinesis or DynamoDB stream. If the request fails, the
    /// retention is listed as not checked.
    async fn read_retention(&mut self, arn: &str) -> Option<Duration> {
        let error = match Stream::parse(arn)?.retention().await {
            Ok(retention) => return Some(retention),
            Err(error) => error,
        };
        let reason = std::error::Error::source(&error)
            .map(chain)
            .unwrap_or_default();
        let line = format!("retention of {arn}: {reason}; allow kinesis:DescribeStreamSummary");
        self.deployment.not_checked.push(line);
        None
    }
}
