//! Reads the configuration of the consumer function and its queue from AWS, and checks that a probe
//! (a test message) can reach only that function.

use super::report::{CheckResult, Problem};
use crate::aws::{list_mappings, request_error};
use crate::call::{Error, aws_config, region};
use crate::doctor::parts::{Environment, account_id, are_in_different_accounts, function_name};
use aws_sdk_lambda::Client;
use aws_sdk_lambda::error::ProvideErrorMetadata;
use aws_sdk_lambda::types::{
    EnvironmentResponse, EventSourceMappingConfiguration as Mapping, FunctionResponseType,
    LastUpdateStatus,
};
use lambda_inbox::address::name_of;
use lambda_inbox::sqs::{Attributes, Queue};
use lambda_inbox_connect::setting::Setting;
use lambda_inbox_connect::{read_url, table};
use std::collections::HashMap;

const NOT_FOUND_HINT: &str =
    "Pass the name of the Lambda function, not the consumer name, and check the region.";

/// A function's environment variables.
pub(super) type Variables = HashMap<String, String>;

/// The function to verify, with its SQS event source mapping.
pub(super) struct Target {
    pub(super) region: String,
    /// The function's name without an alias or version, as it appears in its metrics.
    pub(super) name: String,
    /// The ARN that the mapping invokes, including any alias or version.
    pub(super) arn: String,
    pub(super) queue_arn: String,
    pub(super) mapping: Mapping,
    /// Whether the function has `LAMBDA_INBOX_PROBES=on`. An error means that its variables could
    /// not be read.
    pub(super) probes_enabled: Result<bool, Problem>,
    /// Whether the function has `LAMBDA_INBOX_REPORT_BATCH_ITEM_FAILURES=on`, if its variables
    /// could be read.
    declares_partial_responses: Option<bool>,
    pub(super) is_on_dynamodb: bool,
    pub(super) is_on_redis: bool,
    /// The function's database, as returned by [`configured_database`].
    database: Option<[String; 4]>,
    /// The version, code hash and modification time, which are compared to detect a new deployment.
    revision: [Option<String>; 3],
    is_being_deployed: bool,
    lambda: Client,
}

impl Target {
    /// Looks up a function and its SQS mapping. `queue` selects the mapping if there are several.
    pub(super) async fn find(function: &str, queue: Option<&str>) -> Result<Self, Error> {
        let region = region(function).await?;
        let lambda = Client::new(&aws_config(region.clone(), "LAMBDA"));
        let configuration = async |name: &str| {
            let request = lambda.get_function_configuration().function_name(name);
            request.send().await.map_err(|error| {
                let is_missing = error.code() == Some("ResourceNotFoundException");
                let error = request_error("lambda:GetFunctionConfiguration")(error);
                match is_missing {
                    true => format!("{error}. {NOT_FOUND_HINT}").into(),
                    false => error,
                }
            })
        };
        // Look up the function first, because listing its mappings would not report a wrong name.
        configuration(function).await?;
        let mappings =
            list_mappings(lambda.list_event_source_mappings().function_name(function)).await?;
        let mapping = choose_mapping(mappings, function, queue)?;
        let arn = mapping.function_arn().unwrap_or(function).to_owned();
        let deployed = configuration(&arn).await?;
        let (variables, variables_error) =
            match extract_variables(function_name(&arn), deployed.environment) {
                Ok(variables) => (variables, None),
                Err(problem) => (Variables::new(), Some(problem)),
            };
        let database = configured_database(&variables);
        let environment = Environment::new(
            variables
                .into_iter()
                .map(|(name, value)| (name, Some(value))),
        );
        let probes = environment
            .get(table::PROBES.name)
            .value()
            .copied()
            .unwrap_or_default();
        let is_on = ["on", "yes", "1"]
            .iter()
            .any(|word| word.eq_ignore_ascii_case(probes));
        Ok(Self {
            name: function_name(&arn).to_owned(),
            queue_arn: queue_of(&mapping).to_owned(),
            declares_partial_responses: environment
                .declares_partial_responses()
                .filter(|_| variables_error.is_none()),
            probes_enabled: variables_error.map_or(Ok(is_on), Err),
            is_on_dynamodb: environment.has_dynamodb_table(),
            is_on_redis: environment.has_redis_url(),
            revision: [
                deployed.version,
                deployed.code_sha256,
                deployed.last_modified,
            ],
            is_being_deployed: deployed.last_update_status == Some(LastUpdateStatus::InProgress),
            database,
            region,
            arn,
            mapping,
            lambda,
        })
    }

    /// Returns whether the function is known to have `LAMBDA_INBOX_PROBES=on`.
    pub(super) fn has_probes_enabled(&self) -> bool {
        matches!(self.probes_enabled, Ok(true))
    }

    pub(super) fn is_fifo(&self) -> bool {
        self.queue_name().ends_with(".fifo")
    }

    pub(super) fn queue_name(&self) -> &str {
        name_of(&self.queue_arn)
    }

    /// Returns whether the function runs on LocalStack or MiniStack. Both use an account id that
    /// does not exist on AWS.
    pub(super) fn is_emulated(&self) -> bool {
        account_id(&self.arn) == Some("000000000000")
    }

    pub(super) fn cloudwatch(&self) -> aws_sdk_cloudwatch::Client {
        aws_sdk_cloudwatch::Client::new(&aws_config(self.region.clone(), "CLOUDWATCH"))
    }

    /// Checks that the mapping has `ReportBatchItemFailures` enabled, and that the function's
    /// environment declares it.
    pub(super) fn check_report_batch_item_failures(&self) -> CheckResult {
        let variable = table::REPORT_BATCH_ITEM_FAILURES;
        let types = self.mapping.function_response_types();
        let is_enabled = types.contains(&FunctionResponseType::ReportBatchItemFailures);
        let enable = self.update_command("--function-response-types ReportBatchItemFailures");
        let declare = format!("set {variable}=on in the environment of {}", self.name);
        match (is_enabled, self.declares_partial_responses) {
            (true, Some(false)) => Err(Problem::failed(
                format!(
                    "ReportBatchItemFailures is enabled, but {variable} is not on, so the function processes no message."
                ),
                format!("Once all of its SQS mappings have that setting, {declare}."),
            )),
            (true, _) => Ok(format!(
                "ReportBatchItemFailures is enabled for {}.",
                self.queue_name()
            )),
            (false, Some(false)) => Err(Problem::failed(
                format!(
                    "ReportBatchItemFailures and {variable} are off, so the function processes no message."
                ),
                format!("{enable}   # and then {declare}"),
            )),
            (false, _) => Err(Problem::failed(
                format!(
                    "ReportBatchItemFailures is off, so with {variable}=on, Lambda deletes failed messages."
                ),
                enable,
            )),
        }
    }

    /// Checks that a probe can reach only the function version that `verify` has examined. Any
    /// other version or function might not recognize the probe, and would then pass it to its
    /// handler.
    pub(super) async fn require_single_reader(&self) -> Result<(), Problem> {
        let not_sent = |reason: &str| {
            Err(Problem::not_checked(format!(
                "No probe was sent because {reason}"
            )))
        };
        // Read the configuration again, because it may have changed while `verify` was waiting for
        // the user's confirmation.
        let current = Box::pin(Self::find(&self.arn, Some(&self.queue_arn))).await?;
        let has_changed =
            current.revision != self.revision || current.mapping.state() != self.mapping.state();
        if has_changed
            || current.is_being_deployed
            || !matches!(self.mapping.state(), Some("Enabled" | "Disabled"))
        {
            return not_sent(
                "the function or its mapping is being changed. Try again in a minute.",
            );
        }
        let is_alias =
            |qualifier: &&str| !qualifier.starts_with('$') && qualifier.parse::<u64>().is_err();
        if let Some(alias) = self.arn.split(':').nth(7).filter(is_alias) {
            let request = self
                .lambda
                .get_alias()
                .function_name(&self.name)
                .name(alias);
            let routing = request
                .send()
                .await
                .map_err(request_error("lambda:GetAlias"))?
                .routing_config;
            let weights = routing.and_then(|routing| routing.additional_version_weights);
            if weights.is_some_and(|weights| !weights.is_empty()) {
                return not_sent(
                    "the alias is weighted between two versions. Try again when it points to one version.",
                );
            }
        }
        // Disabled mappings count too, because they could be enabled while the probe is in the
        // queue.
        if self.mappings_of(&self.queue_arn).await?.len() > 1 {
            return not_sent(
                "the queue has several mappings, and another function could receive it.",
            );
        }
        Ok(())
    }

    pub(super) async fn mappings_of(&self, queue_arn: &str) -> Result<Vec<Mapping>, Error> {
        let request = self.lambda.list_event_source_mappings();
        list_mappings(request.event_source_arn(queue_arn)).await
    }

    pub(super) async fn attributes_of(&self, queue_arn: &str) -> Result<Attributes, Error> {
        let queue = Queue::find(queue_arn, &self.region).await;
        let queue = queue.map_err(request_error("sqs:GetQueueUrl"))?;
        let attributes = queue.attributes().await;
        attributes.map_err(request_error("sqs:GetQueueAttributes"))
    }

    /// Finds the functions in this region that may use the database that `variables` configure.
    /// Also returns how many functions were skipped because the user cannot read their variables.
    pub(super) async fn functions_sharing_database(
        &self,
        variables: &Variables,
    ) -> Result<(Vec<(String, Variables)>, usize), Error> {
        let request = self.lambda.list_functions().into_paginator().items();
        let functions: Vec<_> = request
            .send()
            .try_collect()
            .await
            .map_err(request_error("lambda:ListFunctions"))?;
        let database = configured_database(variables);
        let environments = functions
            .iter()
            .filter_map(|function| function.environment());
        let unreadable_count = environments.filter_map(EnvironmentResponse::error).count();
        let found = functions
            .into_iter()
            .filter_map(|function| {
                Some((function.function_name?, function.environment?.variables?))
            })
            .filter(|(_, variables)| {
                may_be_same_database(database.as_ref(), configured_database(variables).as_ref())
            });
        Ok((found.collect(), unreadable_count))
    }

    /// Returns whether another function is configured with the same database and schema as this
    /// one.
    pub(super) async fn shares_database_with(&self, function: &str) -> Result<bool, Problem> {
        let variables = self.variables_of(function).await?;
        Ok(self.database.is_some() && self.database == configured_database(&variables))
    }

    /// Returns the variables of another function.
    pub(super) async fn variables_of(&self, function: &str) -> Result<Variables, Problem> {
        let request = self
            .lambda
            .get_function_configuration()
            .function_name(function);
        let response = request
            .send()
            .await
            .map_err(request_error("lambda:GetFunctionConfiguration"))?;
        extract_variables(function, response.environment)
    }

    /// Fails unless a probe that is sent to the queue would reach this function now.
    pub(super) fn require_probe_delivery(&self) -> Result<(), Problem> {
        if self.mapping.state() != Some("Enabled") {
            let fix = format!(
                "Unless it was disabled on purpose, run:\n{}",
                self.update_command("--enabled")
            );
            return Err(Problem::failed(
                "The mapping is disabled, so nothing reads the queue.",
                fix,
            ));
        }
        if self.declares_partial_responses == Some(false) {
            return Err(Problem::not_checked(
                "The function would exit on a probe from the queue. Fix the mapping check first.",
            ));
        }
        // `ListEventSourceMappings` omits encrypted filters, so a mapping with a KMS key may have
        // filters too.
        let has_filters = self
            .mapping
            .filter_criteria()
            .is_some_and(|criteria| !criteria.filters().is_empty());
        if has_filters
            || self
                .mapping
                .kms_key_arn()
                .is_some_and(|key| !key.is_empty())
        {
            return Err(Problem::not_checked(
                "The mapping has filters, which would delete a probe.",
            ));
        }
        if are_in_different_accounts(Some(&self.queue_arn), Some(&self.arn)) {
            return Err(Problem::not_checked(
                "The queue is in another account, whose functions could receive a probe.",
            ));
        }
        Ok(())
    }

    /// Returns the AWS CLI command that updates the mapping with these options.
    fn update_command(&self, options: &str) -> String {
        let region = &self.region;
        let uuid = self.mapping.uuid().unwrap_or_default();
        format!("aws lambda update-event-source-mapping --region {region} --uuid {uuid} {options}")
    }
}

/// Selects the function's SQS mapping, using `queue` if the function reads several queues.
fn choose_mapping(
    mut mappings: Vec<Mapping>,
    function: &str,
    queue: Option<&str>,
) -> Result<Mapping, Error> {
    mappings.retain(|mapping| queue_of(mapping).contains(":sqs:"));
    let names =
        Vec::from_iter(mappings.iter().map(|mapping| name_of(queue_of(mapping)))).join(", ");
    mappings
        .retain(|mapping| queue.is_none_or(|queue| name_of(queue) == name_of(queue_of(mapping))));
    match mappings.pop() {
        Some(chosen) if mappings.iter().all(|mapping| queue_of(mapping) == queue_of(&chosen)) => Ok(chosen),
        None if names.is_empty() => Err(format!(
            "{function} has no event source mapping for SQS. If the mapping invokes an alias, pass NAME:ALIAS. For other sources, run `inboxctl doctor`"
        )
        .into()),
        _ => Err(format!("choose one of the queues of {function} with --queue: {names}").into()),
    }
}

fn queue_of(mapping: &Mapping) -> &str {
    mapping.event_source_arn().unwrap_or_default()
}

/// Extracts a function's variables from Lambda's response. If the caller lacks permission to use
/// their KMS key, the request succeeds, but the response has an error in place of the variables.
fn extract_variables(
    function: &str,
    environment: Option<EnvironmentResponse>,
) -> Result<Variables, Problem> {
    let Some(environment) = environment else {
        return Ok(Variables::new());
    };
    match environment.error {
        Some(error) => Err(Problem::NotChecked(format!(
            "Lambda did not return the variables of {function} ({}). You need the permission \
             kms:Decrypt on their KMS key.",
            error.error_code().unwrap_or("no error code")
        ))),
        None => Ok(environment.variables.unwrap_or_default()),
    }
}

/// The prefix of the placeholder for a database name that is stored only in a secret.
const SECRET_PLACEHOLDER_PREFIX: &str = "secret:";

/// Returns whether two results of [`configured_database`] could be the same database. A database
/// name that is stored in a secret matches any name, because we cannot tell whether two secrets for
/// one server point to the same database. Returns `false` if either result is `None`.
fn may_be_same_database(left: Option<&[String; 4]>, right: Option<&[String; 4]>) -> bool {
    let (Some(left), Some(right)) = (left, right) else {
        return false;
    };
    let is_unknown = |value: &String| value.starts_with(SECRET_PLACEHOLDER_PREFIX);
    let mut parts = left.iter().zip(right);
    parts.all(|(left, right)| left == right || is_unknown(left) || is_unknown(right))
}

/// Returns the host, port, database name and schema that the variables configure. If the host or
/// the name is only in a secret, the secret's ARN takes its place.
pub(super) fn configured_database(variables: &Variables) -> Option<[String; 4]> {
    let get = |setting: Setting| setting.tidy(variables.get(setting.name)?);
    let schema = get(table::SCHEMA).unwrap_or("lambda_inbox".to_owned());
    if let Some(url) = get(table::DATABASE_URL) {
        let url = read_url(&url).ok()?.options;
        let name = url.get_database().unwrap_or(url.get_username());
        return Some([
            url.get_host().to_owned(),
            url.get_port().to_string(),
            name.to_owned(),
            schema,
        ]);
    }
    let server = get(table::DB_HOST).or(get(table::DB_SECRET_ARN))?;
    let port = get(table::DB_PORT).unwrap_or("5432".to_owned());
    let name_placeholder =
        get(table::DB_SECRET_ARN).map(|secret| format!("{SECRET_PLACEHOLDER_PREFIX}{secret}"));
    let name = get(table::DB_NAME).or(name_placeholder);
    Some([server, port, name.unwrap_or_default(), schema])
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn two_secrets_on_one_host_may_name_the_same_database_unless_the_name_is_set() {
        let database = |secret: &str, name: &str| {
            let pairs = [
                (table::DB_HOST, "db.example"),
                (table::DB_SECRET_ARN, secret),
                (table::DB_NAME, name),
            ];
            let pairs = pairs.map(|(setting, value)| (setting.name.to_owned(), value.to_owned()));
            configured_database(&Variables::from(pairs))
        };
        let (production, staging) = (database("production", ""), database("staging", ""));
        assert_ne!(production, staging);
        assert!(may_be_same_database(production.as_ref(), staging.as_ref()));
        assert!(!may_be_same_database(
            database("a", "shop").as_ref(),
            database("a", "staging").as_ref()
        ));
        assert_eq!(database("owner", "shop"), database("consumer", "shop"));
    }
}
