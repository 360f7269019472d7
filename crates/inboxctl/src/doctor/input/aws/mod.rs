//! Reads deployed functions, their sources and their alarms from an AWS account. All requests are
//! read-only.

mod alarms;
mod key_tables;
mod mappings;
mod queues;
mod streams;
mod topics;

use crate::call::{Error, aws_config, region};
use crate::doctor::model::deployment::Deployment;
use crate::doctor::model::key_table::KeyTable;
use crate::doctor::model::parts::{Alarm, Environment, Function, Mapping};
use crate::doctor::model::setting::Setting;
use aws_sdk_lambda::error::{ProvideErrorMetadata, SdkError};
use aws_sdk_lambda::operation::get_function_configuration::GetFunctionConfigurationOutput;
use lambda_inbox_connect::chain;
use lambda_inbox_connect::table::DYNAMODB_TABLE;
use std::collections::BTreeMap;
use std::time::Duration;

/// Reads the given functions and queue ARNs. Returns one deployment for each region, because an
/// alarm can only watch metrics in its own region.
pub(crate) async fn read(functions: &[String]) -> Result<Vec<Deployment>, Error> {
    let mut regions: BTreeMap<String, Vec<&str>> = BTreeMap::new();
    for function in functions {
        regions
            .entry(region(function).await?)
            .or_default()
            .push(function);
    }
    let mut deployments = Vec::new();
    for (region, functions) in regions {
        let mut reader = AccountReader::new(region);
        // Boxed, because the SDK's futures are large.
        Box::pin(reader.read(&functions)).await?;
        deployments.push(reader.deployment);
    }
    Ok(deployments)
}

/// Reads a single DynamoDB table. The returned deployment is empty except for its `not_checked` and
/// `failed_requests` lists.
pub(crate) async fn read_key_table(name: &str) -> Result<(KeyTable, Deployment), Error> {
    let mut reader = AccountReader::new(region(name).await?);
    let table = Box::pin(reader.read_key_table(name)).await?;
    Ok((table, reader.deployment))
}

/// Reads resources from one region of an account, and collects them in a deployment.
struct AccountReader {
    region: String,
    lambda: aws_sdk_lambda::Client,
    cloudwatch: aws_sdk_cloudwatch::Client,
    deployment: Deployment,
    /// Whether AWS has responded to any request, even with an error.
    has_responded: bool,
}

impl AccountReader {
    fn new(region: String) -> Self {
        let config = |service| aws_config(region.clone(), service);
        Self {
            lambda: aws_sdk_lambda::Client::new(&config("LAMBDA")),
            cloudwatch: aws_sdk_cloudwatch::Client::new(&config("CLOUDWATCH")),
            deployment: Deployment::default(),
            has_responded: false,
            region,
        }
    }

    async fn read(&mut self, functions: &[&str]) -> Result<(), Error> {
        for name in functions {
            if name.contains(":sqs:") {
                // The argument is a queue ARN. An application that polls the queue itself has no
                // mapping, so an empty one stands in for it.
                let queue = self.read_queue(name, false).await?;
                self.deployment.sqs_mappings.push(Mapping {
                    queue,
                    ..Mapping::default()
                });
                continue;
            }
            let mut function = self.read_function(name).await?;
            if let Setting::Is(table) = function.environment.get(DYNAMODB_TABLE.name) {
                function.key_table = Some(self.read_key_table(table).await?);
            }
            // `read_mappings` returns only SQS mappings. Any other mapping, or a failed request,
            // shows up as a new entry in `streams` or `not_checked`.
            let count_streams_and_unchecked =
                |deployment: &Deployment| (deployment.streams.len(), deployment.not_checked.len());
            let before = count_streams_and_unchecked(&self.deployment);
            let mappings = self.read_mappings(name, &function).await?;
            let has_no_source =
                mappings.is_empty() && count_streams_and_unchecked(&self.deployment) == before;
            if has_no_source && !function.is_prune_function() {
                let line = format!(
                    "{name}: it has no event source mapping; if the mapping invokes an alias, pass {name}:ALIAS"
                );
                self.deployment.not_checked.push(line);
            }
            self.deployment.sqs_mappings.extend(mappings);
            self.deployment.functions.push(function);
        }
        self.read_alarms().await?;
        self.read_alarm_topics().await;
        // This must come last, because it adds other functions to `deployment.functions`. The steps
        // above assume that this list has only the functions that the user passed.
        self.add_watched_functions().await;
        Ok(())
    }

    /// Reads a function's configuration. Fails if the function does not exist, and returns only its
    /// name if the configuration cannot be read.
    async fn read_function(&mut self, name: &str) -> Result<Function, Error> {
        let response = self
            .lambda
            .get_function_configuration()
            .function_name(name)
            .send()
            .await;
        if response.as_ref().is_err_and(is_not_found) {
            return Err(format!("there is no function {name} in {}", self.region).into());
        }
        let Some(configuration) =
            self.handle_response(response, "lambda:GetFunctionConfiguration", name)?
        else {
            return Ok(Function {
                name: name.to_owned(),
                ..Function::default()
            });
        };
        let plain_name = configuration
            .function_name
            .clone()
            .unwrap_or_else(|| name.to_owned());
        let reserved = self
            .lambda
            .get_function_concurrency()
            .function_name(&plain_name)
            .send()
            .await;
        let reserved = self.handle_response(reserved, "lambda:GetFunctionConcurrency", name)?;
        let reserved =
            reserved.map(|concurrency| to_setting(concurrency.reserved_concurrent_executions));
        let log_level = configuration
            .logging_config()
            .and_then(|logging| logging.application_log_level());
        let vpc = configuration.vpc_config();
        Ok(Function {
            name: plain_name,
            runtime: configuration.runtime().map(ToString::to_string),
            is_in_vpc: Some(vpc.is_some_and(|vpc| !vpc.subnet_ids().is_empty())),
            log_level: log_level.map(ToString::to_string),
            timeout: configuration
                .timeout
                .and_then(|seconds| seconds.try_into().ok())
                .map(Duration::from_secs),
            reserved_concurrency: reserved.unwrap_or_default(),
            environment: self.read_environment(name, configuration),
            ..Function::default()
        })
    }

    /// Returns whether the alarm watches one of the functions or queues that were read so far.
    /// This excludes the alarms of other teams in the same account.
    fn is_relevant_alarm(&self, alarm: &Alarm) -> bool {
        let queues = self
            .deployment
            .sqs_mappings
            .iter()
            .map(|mapping| &mapping.queue);
        let queues = queues
            .flat_map(|queue| [Some(queue), queue.dead_letter_queue()])
            .flatten();
        let functions = self
            .deployment
            .functions
            .iter()
            .map(|function| &function.name);
        let mut names = queues.map(|queue| &queue.name).chain(functions);
        names.any(|name| alarm.dimensions.values().any(|value| value == name))
    }

    /// Extracts a function's environment variables. If Lambda could not decrypt them for the
    /// caller, the result is an unknown environment and the variables are listed as not checked.
    fn read_environment(
        &mut self,
        name: &str,
        configuration: GetFunctionConfigurationOutput,
    ) -> Environment {
        if let Some(error) = configuration
            .environment()
            .and_then(|environment| environment.error())
        {
            self.deployment.not_checked.push(format!(
                "the variables of {name}, and so its retention, table and connections: Lambda hides them ({}); \
                 allow kms:Decrypt on the function's KMS key",
                error.error_code().unwrap_or("no error code")
            ));
            return Environment::default();
        }
        let variables = configuration
            .environment
            .and_then(|environment| environment.variables);
        let variables = variables.into_iter().flatten();
        Environment::new(variables.map(|(name, value)| (name, Some(value))))
    }

    /// Returns a request's result. If the request was denied or failed, it lists `subject` as not
    /// checked and returns `None`. `action` is the request's IAM action.
    ///
    /// Returns an error only if AWS has not responded to any request, for example because there are
    /// no credentials.
    fn handle_response<T, E>(
        &mut self,
        response: Result<T, SdkError<E>>,
        action: &str,
        subject: &str,
    ) -> Result<Option<T>, Error>
    where
        E: ProvideErrorMetadata + std::error::Error + Send + Sync + 'static,
    {
        self.has_responded |= response
            .as_ref()
            .err()
            .is_none_or(|error| error.raw_response().is_some());
        let error = match response {
            Ok(output) => return Ok(Some(output)),
            Err(error) => error,
        };
        if is_denied(&error) {
            let line = format!("settings of {subject}: access was denied; allow {action}");
            self.deployment.not_checked.push(line);
            return Ok(None);
        }
        let failure = format!(
            "{action} for {subject} in {}: {}",
            self.region,
            chain(&error)
        );
        if !self.has_responded {
            return Err(failure.into());
        }
        let reason = error.code().unwrap_or("no valid response");
        let line = format!("settings of {subject}: {action} failed ({reason}); try again");
        self.deployment.not_checked.push(line);
        self.deployment.failed_requests.push(failure);
        Ok(None)
    }
}

fn is_denied<E: ProvideErrorMetadata>(error: &SdkError<E>) -> bool {
    let code = error.code().unwrap_or_default();
    code.contains("AccessDenied") || code.contains("Unauthorized")
}

fn is_not_found<E: ProvideErrorMetadata>(error: &SdkError<E>) -> bool {
    error.code() == Some("ResourceNotFoundException")
}

/// Converts an optional number from the SDK. A negative number, such as -1 for no limit, becomes
/// `Setting::Unset`.
fn to_setting(value: Option<i32>) -> Setting<u64> {
    let value = value.and_then(|value| value.try_into().ok());
    value.map_or(Setting::Unset, Setting::Is)
}
