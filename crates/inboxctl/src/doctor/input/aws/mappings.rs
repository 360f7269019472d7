//! Reads a function's event source mappings, and any other mappings that read the same SQS queue,
//! DynamoDB stream or Amazon MQ broker.

use super::{AccountReader, to_setting};
use crate::call::Error;
use crate::doctor::model::fix_target::FixTarget;
use crate::doctor::model::parts::{
    Function, Mapping, Queue, are_in_different_accounts, function_name, pollers_max,
};
use crate::doctor::model::setting::Setting;
use crate::doctor::model::stream::{broker_queue_id, source_name, unsupported_source_line};
use aws_sdk_lambda::operation::list_event_source_mappings::builders::ListEventSourceMappingsFluentBuilder;
use aws_sdk_lambda::types::{
    EventSourceMappingConfiguration, FunctionResponseType, SourceAccessType,
};
use lambda_inbox::address::name_of;
use std::time::Duration;

impl AccountReader {
    /// Returns the function's SQS mappings, and adds its other mappings to the deployment.
    pub(super) async fn read_mappings(
        &mut self,
        name: &str,
        function: &Function,
    ) -> Result<Vec<Mapping>, Error> {
        let mut mappings = Vec::new();
        let request = self.lambda.list_event_source_mappings().function_name(name);
        for config in self.list_all_mappings(request, name).await? {
            let source = config.event_source_arn().unwrap_or_default();
            let mut mapping = self.convert_mapping(&config, function.clone());
            if let Some(state @ ("Creating" | "Enabling" | "Updating" | "Deleting")) =
                config.state()
            {
                let line = format!(
                    "whether {name} reads {}: its mapping is {state}; try again later",
                    name_of(source)
                );
                self.deployment.not_checked.push(line);
            }
            if source.contains(":sqs:") {
                // If the mapping is disabled, also read the age of the queue's oldest message. Skip
                // this for a cross-account queue, because its metrics are in the other account.
                let is_cross_account =
                    are_in_different_accounts(Some(source), config.function_arn());
                let is_disabled = mapping.is_enabled == Some(false);
                mapping.queue = self
                    .read_queue(source, is_disabled && !is_cross_account)
                    .await?;
                mapping.queue.is_cross_account = is_cross_account;
                mappings.push(mapping);
            } else if let Some(stream) = self.stream_mapping(&config, mapping).await {
                self.deployment.streams.push(stream);
            } else {
                self.deployment
                    .not_checked
                    .push(unsupported_source_line(&format!("of {source}")));
            }
            if [":sqs:", ":dynamodb:", ":mq:"]
                .iter()
                .any(|service| source.contains(service))
            {
                self.read_sibling_mappings(source).await?;
            }
        }
        Ok(mappings)
    }

    /// Adds all mappings that read this source, regardless of their function.
    async fn read_sibling_mappings(&mut self, source: &str) -> Result<(), Error> {
        let request = self
            .lambda
            .list_event_source_mappings()
            .event_source_arn(source);
        let subject = format!("the other readers of {source}");
        let failure_count = self.deployment.failed_requests.len();
        let configs = self.list_all_mappings(request, &subject).await?;
        // This list is optional, so a failure to read it must not affect the exit code.
        self.deployment.failed_requests.truncate(failure_count);
        for config in configs {
            let function = Function {
                name: function_name(config.function_arn().unwrap_or_default()).to_owned(),
                ..Function::default()
            };
            let sibling = self.convert_mapping(&config, function);
            self.deployment.sibling_mappings.push(sibling);
        }
        Ok(())
    }

    /// Fetches all pages of mappings. If a request fails, it returns the mappings read so far.
    async fn list_all_mappings(
        &mut self,
        request: ListEventSourceMappingsFluentBuilder,
        subject: &str,
    ) -> Result<Vec<EventSourceMappingConfiguration>, Error> {
        let mut configs = Vec::new();
        let mut marker = None;
        loop {
            let response = request.clone().set_marker(marker).send().await;
            let Some(page) =
                self.handle_response(response, "lambda:ListEventSourceMappings", subject)?
            else {
                return Ok(configs);
            };
            configs.extend(page.event_source_mappings.unwrap_or_default());
            marker = page.next_marker.filter(|marker| !marker.is_empty());
            if marker.is_none() {
                return Ok(configs);
            }
        }
    }

    fn convert_mapping(
        &mut self,
        config: &EventSourceMappingConfiguration,
        function: Function,
    ) -> Mapping {
        let cli_arguments = format!(
            "--region {} --uuid {}",
            self.region,
            config.uuid().unwrap_or_default()
        );
        let filters = config.filter_criteria().map(|criteria| criteria.filters());
        // `ListEventSourceMappings` omits filters that are encrypted.
        let has_unknown_filters =
            filters.is_none() && config.kms_key_arn().is_some_and(|arn| !arn.is_empty());
        if has_unknown_filters {
            let line = format!(
                "encrypted filters: read them with aws lambda get-event-source-mapping {cli_arguments}"
            );
            self.deployment.not_checked.push(line);
        }
        let patterns = filters
            .into_iter()
            .flatten()
            .filter_map(|filter| filter.pattern.clone());
        let types = config.function_response_types();
        let window = config
            .maximum_batching_window_in_seconds
            .unwrap_or_default();
        Mapping {
            fix_target: FixTarget::Account(format!(
                "aws lambda update-event-source-mapping {cli_arguments}"
            )),
            function,
            queue: source_of(config),
            is_enabled: Some(is_enabled(config)),
            reports_batch_item_failures: Some(
                types.contains(&FunctionResponseType::ReportBatchItemFailures),
            ),
            batch_size: config.batch_size.and_then(|size| size.try_into().ok()),
            batching_window: window.try_into().ok().map(Duration::from_secs),
            concurrency_max: to_setting(
                config
                    .scaling_config()
                    .and_then(|scaling| scaling.maximum_concurrency),
            ),
            pollers_max: config
                .provisioned_poller_config()
                .map_or(Setting::Unset, |pollers| {
                    pollers_max(
                        to_setting(pollers.minimum_pollers),
                        to_setting(pollers.maximum_pollers),
                    )
                }),
            filters: (!has_unknown_filters).then(|| patterns.collect()),
            problem: reported_problem(config).map(str::to_owned),
            ..Mapping::default()
        }
    }
}

/// Returns the name and ID of the mapping's source.
fn source_of(config: &EventSourceMappingConfiguration) -> Queue {
    let arn = config.event_source_arn();
    let queue = config.queues().first();
    let name = config.topics().first().or(queue).map(String::as_str);
    let name = name.or(arn.and_then(source_name));
    let mut access = config.source_access_configurations().iter();
    let host = access.find(|access| access.r#type == Some(SourceAccessType::VirtualHost));
    let id = arn.map(|arn| match queue {
        Some(queue) => broker_queue_id(arn, host.and_then(|host| host.uri()), queue),
        None => arn.to_owned(),
    });
    Queue::named(name.map(str::to_owned), id)
}

fn is_enabled(config: &EventSourceMappingConfiguration) -> bool {
    !matches!(config.state(), Some("Disabled" | "Disabling"))
}

/// Returns Lambda's description of a problem with the mapping, if there is one.
///
/// A mapping can remain enabled while it reads nothing, and its status then starts with "PROBLEM".
/// A disabled mapping also has a problem unless a user disabled it, in which case the reason is
/// `USER_INITIATED` or "User action".
///
/// Source: AWS Lambda Developer Guide, "with-kafka-troubleshoot" and "services-mq-errors".
fn reported_problem(config: &EventSourceMappingConfiguration) -> Option<&str> {
    let reason = config
        .state_transition_reason()
        .filter(|reason| !reason.is_empty());
    let disabled_by_lambda =
        reason.filter(|reason| !is_enabled(config) && !reason.to_lowercase().starts_with("user"));
    let mut statuses = config.last_processing_result().into_iter().chain(reason);
    statuses
        .find(|status| status.starts_with("PROBLEM"))
        .or(disabled_by_lambda)
}
