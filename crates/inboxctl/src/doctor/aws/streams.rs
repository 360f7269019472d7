//! A function's mappings of Kinesis, DynamoDB, Kafka and Amazon MQ.

use super::{Account, is_enabled, number};
use crate::doctor::file::Written;
use crate::doctor::parts::Function;
use crate::doctor::setting::Setting;
use crate::doctor::stream::{Destination, Kind, StreamMapping, source_name};
use aws_sdk_lambda::types::{EventSourceMappingConfiguration, EventSourcePosition};
use lambda_inbox_connect::chain;
use lambda_inbox_functions::streams::Stream;
use std::time::Duration;

impl Account {
    /// `None` for SQS and DocumentDB.
    pub(super) async fn stream_mapping(
        &mut self,
        found: EventSourceMappingConfiguration,
        function: &Function,
    ) -> Option<StreamMapping> {
        let arn = found.event_source_arn().unwrap_or_default();
        let own_kafka = found.self_managed_event_source().map(|_| Kind::Kafka);
        let kind = Kind::of(arn).or(own_kafka)?;
        let name = found.topics().first().or(found.queues().first());
        let name = name.map(String::as_str).or(source_name(arn));
        let name = name.unwrap_or("a source").to_owned();
        let on_failure = found.destination_config().and_then(|it| it.on_failure());
        let destination = on_failure.and_then(|it| it.destination());
        let destination = destination.filter(|it| !it.is_empty()).map(Destination::of);
        let pollers = found.provisioned_poller_config();
        let pollers = pollers.and_then(|it| it.minimum_pollers.or(it.maximum_pollers));
        Some(StreamMapping {
            common: StreamMapping::common(
                self.place(&found),
                Written::default(),
                function.clone(),
                name,
                Some(is_enabled(&found)),
            ),
            kind,
            starts_at_latest: found.starting_position() == Some(&EventSourcePosition::Latest),
            retries_max: number(found.maximum_retry_attempts),
            age_seconds_max: number(found.maximum_record_age_in_seconds),
            bisects: Some(found.bisect_batch_on_function_error.unwrap_or_default()),
            destination: destination.map_or(Setting::Unset, Setting::Is),
            has_tumbling_window: found.tumbling_window_in_seconds.is_some_and(|it| it > 0),
            is_provisioned: Some(pollers.is_some()),
            topics: found.topics().to_vec(),
            retention: match function.has_inbox() {
                true => self.retention(arn).await,
                false => None,
            },
        })
    }

    async fn retention(&mut self, arn: &str) -> Option<Duration> {
        let error = match Stream::parse(arn)?.retention().await {
            Ok(retention) => return Some(retention),
            Err(error) => error,
        };
        let reason = std::error::Error::source(&error)
            .map(chain)
            .unwrap_or_default();
        let line = format!("retention of {arn}: {reason}; allow kinesis:DescribeStreamSummary");
        self.found.not_checked.push(line);
        None
    }
}
