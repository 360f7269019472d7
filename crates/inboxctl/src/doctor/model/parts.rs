//! The parts of a deployment: event source mappings, functions, queues, alarms and databases.

use super::application::Application;
use super::cache::Cache;
use super::declaration::Declaration;
use super::fix_target::FixTarget;
use super::key_table::KeyTable;
use super::setting::Setting;
use lambda_inbox_connect::facts::{INVOCATIONS_PER_POLLER, MAXIMUM_POLLERS_DEFAULT};
use lambda_inbox_connect::table::{
    DYNAMODB_TABLE, REDIS_URL, REPORT_BATCH_ITEM_FAILURES, RETENTION,
};
use std::collections::BTreeMap;
use std::time::Duration;

/// An event source mapping, which polls a queue and invokes a function.
#[derive(Clone, Debug, Default)]
pub(crate) struct Mapping {
    pub(crate) fix_target: FixTarget,
    pub(crate) declaration: Declaration,
    pub(crate) function: Function,
    pub(crate) queue: Queue,
    pub(crate) is_enabled: Option<bool>,
    /// Whether `ReportBatchItemFailures` is set, so that Lambda honours partial batch responses.
    pub(crate) reports_batch_item_failures: Option<bool>,
    pub(crate) batch_size: Option<u64>,
    pub(crate) batching_window: Option<Duration>,
    /// The mapping's `MaximumConcurrency`.
    pub(crate) concurrency_max: Setting<u64>,
    /// The maximum number of pollers, which is set only in provisioned mode.
    pub(crate) pollers_max: Setting<u64>,
    /// The filter patterns, as JSON. If there are any, Lambda discards the messages that match
    /// none.
    pub(crate) filters: Option<Vec<String>>,
    /// Lambda's description of a problem with the mapping. Only available for a deployed mapping.
    pub(crate) problem: Option<String>,
}

impl Mapping {
    /// Returns the mapping's own limit on concurrent invocations.
    pub(crate) fn invocations_max(&self) -> Setting<u64> {
        match self.pollers_max {
            Setting::Is(pollers) => Setting::Is(pollers * INVOCATIONS_PER_POLLER),
            Setting::Unset => self.concurrency_max,
            Setting::Unknown => Setting::Unknown,
        }
    }
}

/// Returns the effective maximum number of pollers. Setting either the minimum or the maximum
/// enables provisioned mode, so a minimum alone implies the default maximum.
pub(crate) fn pollers_max(minimum: Setting<u64>, maximum: Setting<u64>) -> Setting<u64> {
    match (minimum, maximum) {
        (Setting::Is(_), Setting::Unset) => Setting::Is(MAXIMUM_POLLERS_DEFAULT),
        (Setting::Unknown, Setting::Unset) => Setting::Unknown,
        _ => maximum,
    }
}

/// A Lambda function.
#[derive(Clone, Debug, Default)]
pub(crate) struct Function {
    pub(crate) fix_target: FixTarget,
    pub(crate) declaration: Declaration,
    pub(crate) name: String,
    /// Identifies the function across stacks. Set only for a function that is declared in a SAM or
    /// CloudFormation template.
    pub(crate) id: Option<String>,
    pub(crate) timeout: Option<Duration>,
    pub(crate) reserved_concurrency: Setting<u64>,
    pub(crate) environment: Environment,
    /// The `ApplicationLogLevel`, if it is set and known.
    pub(crate) log_level: Option<String>,
    /// The name of the function's binary, if the template's build metadata specifies it.
    pub(crate) binary: Option<String>,
    /// Whether the function's inline code appears to return `batchItemFailures`, or `None` if the
    /// handler is not in the template. `false` is not conclusive, because imported code may build
    /// that response.
    pub(crate) returns_batch_item_failures: Option<bool>,
    /// The cache that `LAMBDA_INBOX_REDIS_URL` refers to, if it was found.
    pub(crate) cache: Option<Cache>,
    /// The table that `LAMBDA_INBOX_DYNAMODB_TABLE` refers to, if it was found.
    pub(crate) key_table: Option<KeyTable>,
    /// The runtime's identifier, or `None` if it is unknown or the function is a container image.
    pub(crate) runtime: Option<String>,
    pub(crate) is_in_vpc: Option<bool>,
    /// The names of the queues and topics in the function's variables. Only read from templates.
    pub(crate) destinations: Option<Vec<String>>,
    /// The consumer's name according to its `alarms.yaml`, or `Unset` if it has no such application.
    pub(crate) name_in_alarms: Setting<String>,
    /// The nested application that declares the function.
    pub(crate) application: Option<Application>,
    /// Whether the function's stack nests an `inbox.yaml` that the function doesn't depend on.
    pub(crate) may_precede_migration: bool,
}

impl Function {
    /// Returns whether the function appears to use lambda-inbox, because it has a `LAMBDA_INBOX_`
    /// variable or its binary's name starts with `lambda-inbox-`. Advice about keys and the
    /// database is meant only for such functions.
    pub(crate) fn has_inbox(&self) -> bool {
        let binary = self.binary.as_deref().unwrap_or_default();
        !self.environment.variables.is_empty() || binary.starts_with("lambda-inbox-")
    }

    pub(crate) fn is_on_redis(&self) -> bool {
        self.environment.has_redis_url()
    }

    pub(crate) fn is_on_dynamodb(&self) -> bool {
        self.environment.has_dynamodb_table()
    }

    /// Returns whether the function stores its keys in Redis or DynamoDB. Such a function needs
    /// neither Postgres connections nor a prune function to delete old keys.
    pub(crate) fn is_on_redis_or_dynamodb(&self) -> bool {
        self.is_on_redis() || self.is_on_dynamodb()
    }

    /// Returns how long the function keeps its keys in Redis or DynamoDB, or `None` if the setting
    /// is unknown or invalid.
    pub(crate) fn key_retention(&self) -> Option<Duration> {
        let retention = self.environment.get(RETENTION.name);
        humantime::parse_duration(retention.or(RETENTION.default)?).ok()
    }

    pub(crate) fn is_on_postgres(&self) -> bool {
        self.has_inbox() && !self.is_on_redis_or_dynamodb()
    }
}

/// Extracts the plain function name from a name or ARN, either of which may include an alias.
pub(crate) fn function_name(name: &str) -> &str {
    let name = name.rsplit(":function:").next().unwrap_or(name);
    name.split(':').next().unwrap_or(name)
}

/// Returns the account ID in an ARN, unless it is missing or not a number.
pub(crate) fn account_id(arn: &str) -> Option<&str> {
    arn.split(':').nth(4).filter(|id| id.parse::<u64>().is_ok())
}

/// Returns whether two ARNs are known to belong to different accounts.
pub(crate) fn are_in_different_accounts(first: Option<&str>, second: Option<&str>) -> bool {
    let accounts = first.and_then(account_id).zip(second.and_then(account_id));
    accounts.is_some_and(|(first, second)| first != second)
}

/// An SQS queue. Stream and broker mappings reuse this type for their source, and set only the name
/// and ID.
#[derive(Clone, Debug, Default)]
pub(crate) struct Queue {
    pub(crate) fix_target: FixTarget,
    pub(crate) declaration: Declaration,
    pub(crate) name: String,
    /// The queue's ARN. Only available for a deployed queue.
    pub(crate) arn: Option<String>,
    /// Identifies the queue in templates and plans, where two stacks may use the same queue name. A
    /// deployed stream or broker queue has an ID too, which is based on its ARN.
    pub(crate) id: Option<String>,
    /// Whether the queue is known to be in a different account from its function.
    pub(crate) is_cross_account: bool,
    pub(crate) is_fifo: Option<bool>,
    pub(crate) visibility_timeout: Option<Duration>,
    pub(crate) retention: Option<Duration>,
    /// Whether content-based deduplication is enabled on this FIFO queue.
    pub(crate) has_content_deduplication: Option<bool>,
    pub(crate) redrive: Setting<Redrive>,
    /// The number of visible messages. Only available for a deployed queue.
    pub(crate) visible_messages: Option<u64>,
    pub(crate) oldest_message_age: Option<Duration>,
}

impl Queue {
    /// Creates a queue or other source for which only the name and ID are known.
    pub(crate) fn named(name: Option<String>, id: Option<String>) -> Self {
        Self {
            name: name.unwrap_or_else(|| "a source".to_owned()),
            id,
            ..Self::default()
        }
    }

    /// Returns the queue's ID or ARN, which tells whether two mappings read the same source.
    pub(crate) fn identity(&self) -> Option<&str> {
        self.id.as_deref().or(self.arn.as_deref())
    }

    pub(crate) fn dead_letter_queue(&self) -> Option<&Self> {
        Some(&self.redrive.value()?.dlq)
    }
}

/// An RDS instance or cluster.
#[derive(Clone, Debug, Default)]
pub(crate) struct Database {
    pub(crate) declaration: Declaration,
    pub(crate) name: String,
    pub(crate) engine: String,
    pub(crate) version: String,
}

/// A function's event whose `Type` is not one that SAM supports.
#[derive(Clone, Debug)]
pub(crate) struct UnknownEvent {
    pub(crate) declaration: Declaration,
    pub(crate) function: String,
    pub(crate) name: String,
    pub(crate) kind: String,
}

/// A queue's redrive policy: its `maxReceiveCount` and its dead-letter queue.
#[derive(Clone, Debug)]
pub(crate) struct Redrive {
    pub(crate) receives_max: Option<u64>,
    pub(crate) dlq: Box<Queue>,
}

/// A CloudWatch metric alarm.
#[derive(Clone, Debug, Default)]
pub(crate) struct Alarm {
    pub(crate) fix_target: FixTarget,
    pub(crate) declaration: Declaration,
    pub(crate) name: String,
    pub(crate) namespace: String,
    pub(crate) metric: String,
    pub(crate) dimensions: BTreeMap<String, String>,
    /// The [`Queue::id`] of the queue that the alarm watches, if that queue is in a template.
    pub(crate) queue_id: Option<String>,
    /// The ARNs of the alarm's actions. Only available for a deployed alarm.
    pub(crate) actions: Vec<String>,
    /// Whether the alarm's actions are disabled. Always `false` for a deployed alarm that watches
    /// neither the functions being checked nor their queues.
    pub(crate) is_muted: bool,
    /// `None` if it is unknown.
    pub(crate) window: Option<AlarmWindow>,
}

/// An alarm fires if `datapoints` of its last `periods` are breaching.
#[derive(Clone, Copy, Debug)]
pub(crate) struct AlarmWindow {
    pub(crate) period_seconds: u64,
    pub(crate) periods: u64,
    pub(crate) datapoints: u64,
}

impl AlarmWindow {
    /// Takes `Period`, `EvaluationPeriods` and `DatapointsToAlarm`, which defaults to all periods.
    pub(crate) fn new([period, periods, datapoints]: [Setting<u64>; 3]) -> Option<Self> {
        let periods = *periods.value()?;
        Some(Self {
            period_seconds: *period.value()?,
            periods,
            datapoints: datapoints.or(periods)?,
        })
    }
}

/// A function's environment variables that start with `LAMBDA_INBOX_`. Of all others, only the
/// names are kept, because their values may contain passwords.
#[derive(Clone, Debug, Default)]
pub(crate) struct Environment {
    /// Whether `variables` is complete, so that a missing variable is known to be unset.
    is_known: bool,
    variables: BTreeMap<String, Option<String>>,
    /// The names of all variables that may be set, each with whether it certainly has a value.
    pub(crate) names: BTreeMap<String, bool>,
}

impl Environment {
    /// Creates an environment from names and values, where `None` stands for an unknown value.
    pub(crate) fn new(variables: impl IntoIterator<Item = (String, Option<String>)>) -> Self {
        let is_inbox_variable = |(name, _): &(String, _)| name.starts_with("LAMBDA_INBOX_");
        // Normalize each value the way the deployed function does, so that the rules see what it
        // sees.
        let normalize = |(name, value): (String, Option<String>)| {
            let definition =
                lambda_inbox_connect::table::all().find(|definition| definition.name == name);
            match (definition, value) {
                // The URL may contain a password, so record only that it is set.
                (Some(definition), Some(raw)) if name == REDIS_URL.name => {
                    definition.tidy(&raw).map(|_| (name, None))
                }
                (Some(definition), Some(raw)) => Some((name, Some(definition.tidy(&raw)?))),
                (_, value) => Some((name, value)),
            }
        };
        let variables = Vec::from_iter(variables);
        let names = variables.iter().map(|(name, value)| {
            let has_value = value.as_ref().is_some_and(|value| !value.trim().is_empty());
            (name.clone(), has_value)
        });
        Self {
            is_known: true,
            names: names.collect(),
            variables: variables
                .into_iter()
                .filter(is_inbox_variable)
                .filter_map(normalize)
                .collect(),
        }
    }

    /// Returns whether a variable has a value, if that is known. An empty variable counts as
    /// unknown, because it is usually a parameter's default that the deployment overrides.
    pub(crate) fn is_set(&self, name: &str) -> Option<bool> {
        match self.names.get(name) {
            Some(has_value) => has_value.then_some(true),
            None => self.is_known.then_some(false),
        }
    }

    /// Returns whether any variable is not one of the inbox's `LAMBDA_INBOX_` settings.
    pub(crate) fn has_other_variables(&self) -> bool {
        self.names
            .keys()
            .any(|name| !name.starts_with("LAMBDA_INBOX_"))
    }

    /// Returns whether `LAMBDA_INBOX_REDIS_URL` is set.
    pub(crate) fn has_redis_url(&self) -> bool {
        self.variables.contains_key(REDIS_URL.name)
    }

    /// Returns whether `LAMBDA_INBOX_DYNAMODB_TABLE` is set.
    pub(crate) fn has_dynamodb_table(&self) -> bool {
        self.variables.contains_key(DYNAMODB_TABLE.name)
    }

    /// Returns whether `LAMBDA_INBOX_REPORT_BATCH_ITEM_FAILURES` is on, if that is known.
    pub(crate) fn declares_partial_responses(&self) -> Option<bool> {
        // The Node and Python packages also accept `yes` and `1`.
        let value = self.get(REPORT_BATCH_ITEM_FAILURES.name).or("off")?;
        Some(["on", "yes", "1"].contains(&value))
    }

    pub(crate) fn get(&self, name: &str) -> Setting<&str> {
        match self.variables.get(name) {
            Some(Some(value)) => Setting::Is(value),
            None if self.is_known => Setting::Unset,
            Some(None) | None => Setting::Unknown,
        }
    }
}
