//! Renders fixes that users can paste: an AWS CLI command for a deployed resource, or otherwise
//! configuration lines for the tool that they deploy with.

use crate::doctor::model::application::Application;
use crate::doctor::model::fix_target::FixTarget;
use crate::doctor::model::parts::{Function, Mapping};
use crate::doctor::model::setting::Setting;
use lambda_inbox_connect::facts::{INVOCATIONS_PER_POLLER, MAXIMUM_CONCURRENCY, MAXIMUM_POLLERS};

/// A change to one setting, in the syntax of each tool. `{}` is a placeholder for the value.
pub(crate) struct Change {
    /// The arguments to append to the AWS CLI command in [`FixTarget::Account`]. Empty if no
    /// command is suggested.
    cli: &'static str,
    template: &'static str,
    cdk: &'static str,
    terraform: &'static str,
}

pub(crate) const REPORT_BATCH_ITEM_FAILURES: Change = Change {
    cli: "--function-response-types ReportBatchItemFailures",
    template: "FunctionResponseTypes: [ReportBatchItemFailures]",
    cdk: "reportBatchItemFailures: true",
    terraform: r#"function_response_types = ["ReportBatchItemFailures"]"#,
};
pub(crate) const ENABLE: Change = Change {
    cli: "--enabled",
    template: "Enabled: true",
    cdk: "enabled: true",
    terraform: "enabled = true",
};
pub(crate) const BATCH_SIZE: Change = Change {
    cli: "--batch-size {}",
    template: "BatchSize: {}",
    cdk: "batchSize: {}",
    terraform: "batch_size = {}",
};
pub(crate) const BATCHING_WINDOW: Change = Change {
    cli: "--maximum-batching-window-in-seconds {}",
    template: "MaximumBatchingWindowInSeconds: {}",
    cdk: "maxBatchingWindow: cdk.Duration.seconds({})",
    terraform: "maximum_batching_window_in_seconds = {}",
};
const CONCURRENCY_MAX: Change = Change {
    cli: "--scaling-config MaximumConcurrency={}",
    template: "ScalingConfig:\n  MaximumConcurrency: {}",
    cdk: "maxConcurrency: {}",
    terraform: "scaling_config {\n  maximum_concurrency = {}\n}",
};
/// Sets the maximum number of pollers. It also resets the minimum to its lowest value, because the
/// current minimum may exceed the new maximum.
const POLLERS_MAX: Change = Change {
    cli: "--provisioned-poller-config MinimumPollers=2,MaximumPollers={}",
    template: "ProvisionedPollerConfig:\n  MinimumPollers: 2\n  MaximumPollers: {}",
    cdk: "provisionedPollerConfig: { minimumPollers: 2, maximumPollers: {} }",
    terraform: "provisioned_poller_config {\n  minimum_pollers = 2\n  maximum_pollers = {}\n}",
};
pub(crate) const VISIBILITY_TIMEOUT: Change = Change {
    cli: "--attributes VisibilityTimeout={}",
    template: "VisibilityTimeout: {}",
    cdk: "visibilityTimeout: cdk.Duration.seconds({})",
    terraform: "visibility_timeout_seconds = {}",
};
pub(crate) const RETENTION: Change = Change {
    cli: "--attributes MessageRetentionPeriod={}",
    template: "MessageRetentionPeriod: {}",
    cdk: "retentionPeriod: cdk.Duration.seconds({})",
    terraform: "message_retention_seconds = {}",
};
/// Sets `maxReceiveCount`. For the AWS CLI, the value must be the whole [`redrive_policy`].
pub(crate) const REDRIVE: Change = Change {
    cli: "--attributes '{}'",
    template: "RedrivePolicy:\n  maxReceiveCount: {}",
    cdk: "deadLetterQueue: { /* keep its queue */ maxReceiveCount: {} }",
    terraform: "redrive_policy = jsonencode({\n  # keep its deadLetterTargetArn\n  maxReceiveCount = {}\n})",
};
pub(crate) const TRIM_HORIZON: Change = Change {
    // The starting position of an existing mapping cannot be changed.
    cli: "",
    template: "StartingPosition: TRIM_HORIZON",
    cdk: "startingPosition: lambda.StartingPosition.TRIM_HORIZON",
    terraform: r#"starting_position = "TRIM_HORIZON""#,
};
pub(crate) const BISECT: Change = Change {
    cli: "--bisect-batch-on-function-error",
    template: "BisectBatchOnFunctionError: true",
    cdk: "bisectBatchOnError: true",
    terraform: "bisect_batch_on_function_error = true",
};
pub(crate) const RETRIES_MAX: Change = Change {
    cli: "--maximum-retry-attempts {}",
    template: "MaximumRetryAttempts: {}",
    cdk: "retryAttempts: {}",
    terraform: "maximum_retry_attempts = {}",
};
pub(crate) const NO_AGE_MAX: Change = Change {
    cli: "--maximum-record-age-in-seconds -1",
    template: "MaximumRecordAgeInSeconds: -1",
    cdk: "maxRecordAge: undefined",
    terraform: "maximum_record_age_in_seconds = -1",
};
pub(crate) const FAILURE_BUCKET: Change = Change {
    cli: "--destination-config 'OnFailure={Destination=arn:aws:s3:::BUCKET}'",
    template: "DestinationConfig:\n  OnFailure:\n    Destination: arn:aws:s3:::BUCKET   # the function's role needs s3:PutObject and s3:ListBucket",
    cdk: "onFailure: new S3OnFailureDestination(bucket)",
    terraform: "destination_config {\n  on_failure {\n    destination_arn = aws_s3_bucket.BUCKET.arn\n  }\n}",
};
/// The on-failure destination for Kafka's queue mode, which does not support S3.
pub(crate) const FAILURE_TOPIC: Change = Change {
    cli: "--destination-config 'OnFailure={Destination=kafka://FAILED_TOPIC}'",
    template: "DestinationConfig:\n  OnFailure:\n    Destination: kafka://FAILED_TOPIC",
    cdk: "onFailure: new KafkaDlq('FAILED_TOPIC')",
    terraform: "destination_config {\n  on_failure {\n    destination_arn = \"kafka://FAILED_TOPIC\"\n  }\n}",
};
pub(crate) const KAFKA_POLLERS_MAX: Change = Change {
    cli: "--provisioned-poller-config MaximumPollers={}",
    template: "ProvisionedPollerConfig:\n  MaximumPollers: {}",
    cdk: "provisionedPollerConfig: { /* keep its minimum */ maximumPollers: {} }",
    terraform: "provisioned_poller_config {\n  maximum_pollers = {}\n}",
};
pub(crate) const TIMEOUT: Change = Change {
    cli: "",
    template: "Timeout: {}",
    cdk: "timeout: cdk.Duration.seconds({})",
    terraform: "timeout = {}",
};
pub(crate) const NO_TUMBLING: Change = Change {
    cli: "--tumbling-window-in-seconds 0",
    template: "TumblingWindowInSeconds: 0",
    cdk: "tumblingWindow: undefined",
    terraform: "tumbling_window_in_seconds = 0",
};
pub(crate) const NO_EVICTION: Change = Change {
    cli: "",
    template: "Properties:\n  maxmemory-policy: noeviction",
    cdk: "properties: { 'maxmemory-policy': 'noeviction' }",
    terraform: "parameter {\n  name  = \"maxmemory-policy\"\n  value = \"noeviction\"\n}",
};
pub(crate) const PARAMETER_GROUP: Change = Change {
    cli: "",
    template: "CacheParameterGroupName: !Ref KeepKeys",
    cdk: "cacheParameterGroupName: keepKeys.ref",
    terraform: "parameter_group_name = aws_elasticache_parameter_group.keep_keys.name",
};
pub(crate) const KEY_SCHEMA: Change = Change {
    cli: "create-table --table-name {} --billing-mode PAY_PER_REQUEST \\\n  \
              --key-schema AttributeName=id,KeyType=HASH --attribute-definitions AttributeName=id,AttributeType=S",
    template: "KeySchema: [{ AttributeName: id, KeyType: HASH }]\nAttributeDefinitions: [{ AttributeName: id, AttributeType: S }]",
    cdk: "partitionKey: { name: 'id', type: dynamodb.AttributeType.STRING }",
    terraform: "hash_key = \"id\"\nattribute {\n  name = \"id\"\n  type = \"S\"\n}",
};
pub(crate) const TIME_TO_LIVE: Change = Change {
    cli: "update-time-to-live --table-name {} --time-to-live-specification Enabled=true,AttributeName=expires_at",
    template: "TimeToLiveSpecification: { AttributeName: expires_at, Enabled: true }",
    cdk: "timeToLiveAttribute: 'expires_at'",
    terraform: "ttl {\n  attribute_name = \"expires_at\"\n  enabled        = true\n}",
};
pub(crate) const LOG_LEVEL: Change = Change {
    cli: "",
    template: "LoggingConfig:\n  ApplicationLogLevel: {}",
    cdk: "applicationLogLevelV2: lambda.ApplicationLogLevel.{}",
    terraform: "logging_config {\n  application_log_level = \"{}\"\n}",
};
pub(crate) const ENABLE_ACTIONS: Change = Change {
    cli: "",
    template: "ActionsEnabled: true",
    cdk: "actionsEnabled: true",
    terraform: "actions_enabled = true",
};
pub(crate) const EVALUATION_PERIODS: Change = Change {
    cli: "",
    template: "EvaluationPeriods: {}",
    cdk: "evaluationPeriods: {}",
    terraform: "evaluation_periods = {}",
};
pub(crate) const DATAPOINTS_TO_ALARM: Change = Change {
    cli: "",
    template: "DatapointsToAlarm: {}",
    cdk: "datapointsToAlarm: {}",
    terraform: "datapoints_to_alarm = {}",
};
const VARIABLE: Change = Change {
    cli: "",
    template: "Environment:\n  Variables:\n    {}",
    cdk: "environment: { {} }",
    terraform: "environment {\n  variables = { {} }\n}",
};

/// Returns the queue attributes that set a redrive policy. SQS expects the policy as a JSON string
/// inside the JSON object.
pub(crate) fn redrive_policy(dead_letter_queue: &str, receives: u64) -> String {
    let policy = serde_json::json!({
        "deadLetterTargetArn": dead_letter_queue,
        "maxReceiveCount": receives,
    });
    serde_json::json!({"RedrivePolicy": policy.to_string()}).to_string()
}

impl FixTarget {
    /// Returns a snippet that changes one setting to `value`.
    pub(crate) fn snippet(&self, change: &Change, value: impl ToString) -> String {
        self.combined_snippet(&[(change, value.to_string())])
    }

    /// Returns a snippet that changes several settings of the resource.
    pub(crate) fn combined_snippet(&self, changes: &[(&Change, String)]) -> String {
        let lines = changes
            .iter()
            .map(|(change, value)| self.bare_snippet(change, value));
        self.wrap_in_resource(&lines.collect::<Vec<_>>().join("\n"))
    }

    /// Returns only the command or lines for the setting, without the enclosing resource.
    pub(crate) fn bare_snippet(&self, change: &Change, value: &str) -> String {
        let pattern = match self {
            Self::Account(command) => &format!("{command} {}", change.cli),
            Self::Cdk(_) => change.cdk,
            Self::Terraform(_) => change.terraform,
            Self::Template(_) | Self::SqsSubscription | Self::Unknown => change.template,
        };
        pattern.replace("{}", value)
    }

    /// Wraps configuration lines in their resource block, with a comment that tells the user to
    /// merge the block into the existing resource. Otherwise the user might paste it as a second
    /// resource with the same name, which in a template would replace the first.
    pub(crate) fn wrap_in_resource(&self, lines: &str) -> String {
        const MERGE: &str = "Merge into the existing";
        match self {
            Self::Account(_) | Self::Unknown => lines.to_owned(),
            Self::Template(path) => format!("# {MERGE} resource\n{}", nest_in_yaml(path, lines)),
            Self::Cdk(path) => format!("// {MERGE} {path}\n{}", lines.replace('\n', ",\n")),
            Self::Terraform(address) => {
                let mut parts = address.rsplit('.');
                let [name, kind] = [parts.next(), parts.next()].map(Option::unwrap_or_default);
                let lines = indent(lines, 2);
                format!("# {MERGE} {address}\nresource \"{kind}\" \"{name}\" {{\n{lines}\n}}")
            }
            Self::SqsSubscription => format!(
                "# SqsSubscription cannot set this. Declare the queue, its policy and its AWS::SNS::Subscription yourself,\n\
                 # and add an event with Type: SQS to the function. Then set\n{lines}"
            ),
        }
    }
}

impl Mapping {
    /// Returns a snippet that limits the mapping to this many concurrent invocations. The limit is
    /// adjusted to a value that Lambda accepts.
    pub(crate) fn concurrency_snippet(&self, invocations: u64) -> String {
        let (change, range, invocations_per_unit) = match self.pollers_max {
            Setting::Is(_) => (POLLERS_MAX, MAXIMUM_POLLERS, INVOCATIONS_PER_POLLER),
            Setting::Unset | Setting::Unknown => (CONCURRENCY_MAX, MAXIMUM_CONCURRENCY, 1),
        };
        let value = (invocations / invocations_per_unit).clamp(*range.start(), *range.end());
        self.fix_target.snippet(&change, value)
    }
}

impl Application {
    /// Returns a snippet that sets one of the application's parameters.
    pub(crate) fn parameter_snippet(&self, name: &str, value: &str) -> String {
        self.fix_target
            .wrap_in_resource(&format!("Parameters:\n  {name}: \"{value}\""))
    }
}

impl Function {
    /// Returns the nested application and its parameter, if that is what sets this variable.
    pub(crate) fn parameter_of(&self, variable: &str) -> Option<(&Application, &str)> {
        let application = self.application.as_ref()?;
        Some((application, application.parameters.get(variable)?))
    }

    /// Returns a snippet that sets an environment variable. For a deployed function it returns an
    /// instruction instead, because the AWS CLI command would replace all variables.
    pub(crate) fn variable_snippet(&self, name: &str, value: &str) -> String {
        if let Some((application, parameter)) = self.parameter_of(name) {
            return application.parameter_snippet(parameter, value);
        }
        let text = match &self.fix_target {
            FixTarget::Template(_) => format!("{name}: \"{value}\""),
            FixTarget::Cdk(_) => format!("{name}: '{value}'"),
            FixTarget::Terraform(_) => format!("{name} = \"{value}\""),
            FixTarget::Account(_) | FixTarget::SqsSubscription | FixTarget::Unknown => {
                return format!("In the environment of {}, set\n{name}={value}", self.name);
            }
        };
        self.fix_target.snippet(&VARIABLE, text)
    }
}

/// Nests YAML lines under the given keys.
fn nest_in_yaml(path: &[String], lines: &str) -> String {
    let keys = path.iter().enumerate();
    let keys = keys.map(|(depth, key)| format!("{}{key}:\n", "  ".repeat(depth)));
    keys.collect::<String>() + &indent(lines, 2 * path.len())
}

fn indent(lines: &str, spaces: usize) -> String {
    let lines = lines
        .lines()
        .map(|line| format!("{}{line}", " ".repeat(spaces)));
    lines.collect::<Vec<_>>().join("\n")
}
