//! Reads a stack's SQS mappings, functions, queues, alarms and databases.

use super::properties::Properties;
use super::stacks::Template;
use super::unknown::{TAG_DELIMITER, find_unknown_origin, for_display, unknown_origin};
use crate::doctor::file::{entries, text};
use crate::doctor::model::fix_target::FixTarget;
use crate::doctor::model::parts::{
    Alarm, AlarmWindow, Database, Function, Mapping, Queue, Redrive, UnknownEvent, account_id,
    function_name, pollers_max,
};
use crate::doctor::model::setting::Setting;
use crate::doctor::rules::may_never_fire;
use lambda_inbox_connect::facts::{
    BATCH_DEFAULT, RECEIVES_DEFAULT, RETENTION_DEFAULT, TIMEOUT_DEFAULT, VISIBILITY_DEFAULT,
};
use serde_json::{Value, json};
use std::path::Path;
use std::time::Duration;

const FUNCTIONS: &[&str] = &["AWS::Lambda::Function", "AWS::Serverless::Function"];
const QUEUES: &[&str] = &["AWS::SQS::Queue"];
/// Identifiers which suggest that inline code returns a partial batch response: the response's
/// field name, and the batch utilities of Powertools for AWS Lambda.
const PARTIAL_RESPONSE_MARKERS: &str =
    "batchItemFailures BatchProcessor process_partial_response processPartialResponse";
/// The event types that SAM supports.
///
/// Source: AWS SAM Developer Guide, "EventSource".
const EVENT_TYPES: &str = "AlexaSkill Api CloudWatchEvent CloudWatchLogs Cognito DocumentDB DynamoDB EventBridgeRule HttpApi IoTRule \
                           Kinesis MQ MSK S3 Schedule ScheduleV2 SelfManagedKafka SNS SQS";

impl<'a> Template<'a> {
    /// Returns the stack's SQS mappings, including those that SAM generates from events.
    pub(super) fn sqs_mappings(self) -> Vec<Mapping> {
        let mut mappings = Vec::new();
        for id in self.ids_of_type(&["AWS::Lambda::EventSourceMapping"]) {
            let resource = self.properties(id);
            if resource.reads_sqs() {
                let function =
                    self.function_by_name(&resource.text("FunctionName").unwrap_or_default());
                mappings.push(resource.mapping(function, resource.source_queue("EventSourceArn")));
            }
        }
        for id in self.ids_of_type(&["AWS::Serverless::Function"]) {
            let function = self.properties(id);
            let events = function.read_silently(&["Events"]);
            if events.is_string()
                || entries(&events).any(|(_, event)| {
                    event["Type"]
                        .as_str()
                        .is_none_or(|kind| unknown_origin(kind).is_some())
                })
            {
                function.note_unknown("Events", &events);
            }
            for (name, event) in entries(&events) {
                let properties = function.event(name);
                match event["Type"].as_str() {
                    Some("SQS") => mappings.push(
                        properties.mapping(self.function(id), properties.source_queue("Queue")),
                    ),
                    Some("SNS") => mappings.extend(self.subscription_mapping(id, name, properties)),
                    _ => {}
                }
            }
        }
        mappings
    }

    /// Returns the events whose type SAM does not support.
    pub(super) fn unknown_events(self) -> Vec<UnknownEvent> {
        let is_unknown = |kind: &&str| {
            unknown_origin(kind).is_none()
                && EVENT_TYPES.split(' ').all(|supported| supported != *kind)
        };
        let mut events = Vec::new();
        for id in self.ids_of_type(&["AWS::Serverless::Function"]) {
            let function = self.properties(id);
            for (name, event) in entries(&function.read_silently(&["Events"])) {
                events.extend(
                    event["Type"]
                        .as_str()
                        .filter(is_unknown)
                        .map(|kind| UnknownEvent {
                            declaration: function.declaration.clone(),
                            function: id.to_owned(),
                            name: name.clone(),
                            kind: kind.to_owned(),
                        }),
                );
            }
        }
        events
    }

    /// Returns the mapping that SAM generates for an SNS event with `SqsSubscription`. Of the
    /// mapping's settings, the template can set only `BatchSize` and `Enabled`. For
    /// `SqsSubscription: true`, SAM also generates a queue with default settings.
    fn subscription_mapping(
        self,
        id: &str,
        event: &str,
        mut properties: Properties<'_>,
    ) -> Option<Mapping> {
        let is_known = |value: &Value| value.is_boolean() || value.is_object();
        let subscription = properties.read(&["SqsSubscription"], |value| {
            Some(value.clone()).filter(is_known)
        });
        let subscription = subscription.value().filter(|value| **value != false)?;
        let topic = properties.values["Topic"]["Ref"]
            .as_str()
            .unwrap_or_default();
        properties.values = json!({
            "FifoQueue": self.properties(topic).flag("FifoTopic", false),
            "BatchSize": subscription.get("BatchSize").unwrap_or(&json!(BATCH_DEFAULT)),
            "Enabled": subscription.get("Enabled").unwrap_or(&json!(true)),
            "QueueArn": properties.raw(&["SqsSubscription", "QueueArn"]),
        });
        properties.fix_target = FixTarget::SqsSubscription;
        properties.declaration.pointer += "/SqsSubscription";
        let queue = match subscription.is_object() {
            true => properties.source_queue("QueueArn"),
            false => properties.queue(&format!("{id}{event}Queue"), true),
        };
        Some(properties.mapping(self.function(id), queue))
    }

    /// Searches all stacks for the queue or function with this name, and returns its stack and
    /// logical ID. A name from [`Self::tagged_name`] carries the stack's index and the logical ID
    /// in a hidden tag. Any other name is compared with `QueueName` or `FunctionName`.
    ///
    /// `reference` is the string that the name was taken from. If it is an ARN and the name has no
    /// tag, the ARN's region and account must also match the stack's.
    fn find_by_name(
        self,
        kinds: &'static [&str],
        name: &str,
        reference: &str,
    ) -> Option<(Self, &'a str)> {
        let name_property = &format!("{}Name", kinds.first()?.rsplit("::").next()?);
        let by_tag = || {
            let (index, id) = name.rsplit(TAG_DELIMITER).nth(1)?.split_once(' ')?;
            let stack = self.stacks.templates().nth(index.parse().ok()?)?;
            let id = stack
                .ids_of_type(kinds)
                .find(|candidate| *candidate == id)?;
            (stack.tagged_name(id, name_property) == name)
                .then(|| (self.other_stack(stack.index), id))
        };
        let by_name = self.stacks.templates().flat_map(|stack| {
            let has_name =
                move |id: &&str| stack.explicit_name(id, name_property).as_deref() == Some(name);
            stack
                .ids_of_type(kinds)
                .filter(has_name)
                .map(move |id| (stack.index, id))
        });
        by_tag().or_else(|| {
            let found = self.nearest(by_name)?;
            if reference.starts_with("arn:") && !found.0.may_match_arn(found.1, reference) {
                self.note_not_checked(for_display(&format!("whether {reference} is {}: --parameter AWS::Region and AWS::AccountId must match it", found.1)));
                return None;
            }
            Some(found)
        })
    }

    /// Returns the function with this name or ARN. If no stack has it, the result has only a name,
    /// and the function is listed as not checked.
    pub(super) fn function_by_name(self, reference: &str) -> Function {
        let name = function_name(reference);
        if let Some((template, id)) = self.find_by_name(FUNCTIONS, name, reference) {
            return template.function(id);
        }
        let name = for_display(name);
        self.note_not_checked(format!("timeout and environment of {name}: the function is not in this template; run the doctor on the deployed function"));
        Function {
            name,
            ..Function::default()
        }
    }

    pub(super) fn functions(self) -> Vec<Function> {
        self.ids_of_type(FUNCTIONS)
            .map(|id| self.function(id))
            .collect()
    }

    pub(super) fn function(self, id: &str) -> Function {
        let properties = self.properties(id);
        let code = properties.values["Code"].get("ZipFile");
        let code = code
            .or(properties.values.get("InlineCode"))
            .map(Value::to_string);
        let contains_any = |words: &str| {
            words
                .split(' ')
                .any(|word| code.iter().any(|code| code.contains(word)))
        };
        // If the inline code defines no function, its handler comes from a layer, which the doctor
        // cannot see.
        let has_inline_handler =
            contains_any("def function =>") || contains_any(PARTIAL_RESPONSE_MARKERS);
        let known_text =
            |value: &Value| text(value).filter(|level| unknown_origin(level).is_none());
        let log_level = properties.read(&["LoggingConfig", "ApplicationLogLevel"], known_text);
        Function {
            id: Some(format!("{} {id}", self.index)),
            name: for_display(&self.tagged_name(id, "FunctionName")),
            timeout: properties.seconds("Timeout", TIMEOUT_DEFAULT),
            reserved_concurrency: properties.number(&["ReservedConcurrentExecutions"]),
            environment: properties.environment(),
            log_level: log_level.value().cloned(),
            binary: text(&self.root["Resources"][id]["Metadata"]["BuildProperties"]["Binary"]),
            returns_batch_item_failures: has_inline_handler
                .then(|| contains_any(PARTIAL_RESPONSE_MARKERS)),
            cache: properties.cache(),
            key_table: properties.key_table(),
            runtime: known_text(&properties.read_silently(&["Runtime"])),
            is_in_vpc: properties.is_in_vpc(),
            destinations: properties.destinations(),
            name_in_alarms: properties.name_in_alarms(),
            application: properties.application(),
            may_precede_migration: self.may_precede_migration(id),
            fix_target: properties.fix_target,
            declaration: properties.declaration,
        }
    }

    pub(super) fn queues(self) -> Vec<Queue> {
        let queue = |id| {
            self.properties(id)
                .queue(&self.tagged_name(id, "QueueName"), true)
        };
        self.ids_of_type(QUEUES).map(queue).collect()
    }

    pub(super) fn alarms(self) -> Vec<Alarm> {
        let dimension =
            |pair: &Value| Some((text(&pair["Name"])?, for_display(&text(&pair["Value"])?)));
        let alarms = self.ids_of_type(&["AWS::CloudWatch::Alarm"]).map(|id| {
            let alarm = self.properties(id);
            let dimensions = alarm.list(&["Dimensions"]).unwrap_or_default();
            let queue = dimensions.iter().find(|pair| pair["Name"] == "QueueName");
            let queue =
                queue.and_then(|pair| self.find_by_name(QUEUES, pair["Value"].as_str()?, ""));
            let [namespace, metric] =
                ["Namespace", "MetricName"].map(|name| alarm.text(name).unwrap_or_default());
            let [known_namespace, known_metric] = [&namespace, &metric]
                .map(|text| unknown_origin(text).is_none().then_some(text.as_str()));
            if may_never_fire(known_namespace, known_metric)
                && known_namespace.and(known_metric).is_none()
            {
                alarm.note_unknown("the metric", &json!([namespace, metric]));
            }
            // Few alarms need their window checked, so an unknown one is not listed.
            let silent = self.silent().properties(id);
            let window = ["Period", "EvaluationPeriods", "DatapointsToAlarm"];
            Alarm {
                window: AlarmWindow::new(window.map(|name| silent.number(&[name]))),
                queue_id: queue.map(|(stack, id)| format!("{} {id}", stack.index)),
                name: for_display(&self.tagged_name(id, "AlarmName")),
                namespace,
                metric,
                dimensions: dimensions.iter().filter_map(dimension).collect(),
                actions: Vec::new(),
                is_muted: alarm.flag("ActionsEnabled", true) == Some(false),
                fix_target: alarm.fix_target,
                declaration: alarm.declaration,
            }
        });
        alarms.collect()
    }

    pub(super) fn databases(self) -> Vec<Database> {
        let ids = self
            .silent()
            .ids_of_type(&["AWS::RDS::DBInstance", "AWS::RDS::DBCluster"]);
        let databases = ids.filter_map(|id| {
            let database = self.silent().properties(id);
            let engine = database.text("Engine")?;
            let version = database.text("EngineVersion")?;
            if engine.contains("postgres") && unknown_origin(&version).is_some() {
                self.properties(id)
                    .note_unknown("EngineVersion", &json!(version));
            }
            Some(Database {
                engine,
                version,
                name: database.subject,
                declaration: database.declaration,
            })
        });
        databases.collect()
    }
}

impl Properties<'_> {
    /// Returns whether this event source mapping reads an SQS queue. If the service in its ARN is
    /// unknown, this is inferred from the other properties.
    pub(super) fn reads_sqs(&self) -> bool {
        let source = self.text("EventSourceArn").unwrap_or_default();
        // Other sources require a starting position, or the names of a broker's queues or topics.
        let is_other_source = self.text("StartingPosition").is_some()
            || self.values.get("Queues").is_some()
            || self.read_silently(&["Topics"]).is_array();
        let service = source.split(':').nth(2);
        let service = service
            .filter(|service| source.starts_with("arn:") && unknown_origin(service).is_none());
        service.map_or(!is_other_source && !source.is_empty(), |service| {
            service == "sqs"
        })
    }

    fn mapping(&self, function: Function, queue: Queue) -> Mapping {
        let has_partial_responses = |types: &Value| {
            let wanted = json!("ReportBatchItemFailures");
            Some(types.as_array()?.contains(&wanted))
                .filter(|is_listed| *is_listed || find_unknown_origin(types).is_none())
        };
        let common = self.common_mapping(function, queue);
        Mapping {
            reports_batch_item_failures: self
                .read(&["FunctionResponseTypes"], has_partial_responses)
                .or(false),
            batch_size: self.number(&["BatchSize"]).or(BATCH_DEFAULT),
            batching_window: self.seconds("MaximumBatchingWindowInSeconds", Duration::ZERO),
            concurrency_max: self.number(&["ScalingConfig", "MaximumConcurrency"]),
            ..common
        }
    }

    /// Reads the mapping settings that are common to all sources.
    pub(super) fn common_mapping(&self, function: Function, queue: Queue) -> Mapping {
        if let Some(condition) = &self.unknown_condition {
            self.note_unknown("Condition", condition);
        }
        let pattern = |filter: &Value| {
            for_display(&text(&filter["Pattern"]).unwrap_or_else(|| filter.to_string()))
        };
        let filters = self.list(&["FilterCriteria", "Filters"]);
        let pollers = |name| self.number(&["ProvisionedPollerConfig", name]);
        Mapping {
            fix_target: self.fix_target.clone(),
            declaration: self.declaration.clone(),
            function,
            queue,
            is_enabled: self
                .flag("Enabled", true)
                .filter(|is_enabled| !is_enabled || self.unknown_condition.is_none()),
            pollers_max: pollers_max(pollers("MinimumPollers"), pollers("MaximumPollers")),
            filters: filters.map(|filters| filters.iter().map(pattern).collect()),
            ..Mapping::default()
        }
    }

    /// Returns the source queue whose ARN is in this property of a mapping.
    fn source_queue(&self, property: &str) -> Queue {
        self.queue_by_arn(&self.text(property).unwrap_or_default(), true)
    }

    /// Returns the template's folder if it appears to be one of several deployment stages. That is
    /// the case if it is a CDK `assembly-*` folder, or if another folder has a resource with the
    /// same logical ID.
    fn stage_folder(&self) -> Option<&Path> {
        let folder = self.template.stack().file.path.parent()?;
        let id = self.subject.split('.').next()?;
        let stacks = &self.template.stacks.all;
        let mut others = stacks
            .iter()
            .filter(|stack| stack.file.path.parent() != Some(folder));
        let is_in_other_folder = others.any(|stack| stack.root["Resources"].get(id).is_some());
        (is_in_other_folder || folder.to_string_lossy().contains("assembly-")).then_some(folder)
    }

    /// Returns an ID for the source with this ARN. The ID normally depends only on the ARN. If the
    /// ARN contains unknown values, the ID also includes the deployment stage's folder, because
    /// those values can differ between stages.
    pub(super) fn source_id(&self, arn: &str) -> Option<String> {
        let folder = unknown_origin(arn).and_then(|_| self.stage_folder());
        (!arn.is_empty()).then(|| format!("{folder:?} {arn}"))
    }

    /// Returns the source queue or dead-letter queue with this ARN. If no stack has it, the result
    /// has only what the ARN reveals, and the queue is listed as not checked.
    fn queue_by_arn(&self, arn: &str, is_source: bool) -> Queue {
        let kind = if is_source { "" } else { "dead-letter " };
        let id = self.source_id(arn);
        let is_arn = arn.contains(":sqs:");
        if !is_arn && (arn.starts_with("https:") || id.is_some() && unknown_origin(arn).is_none()) {
            let line = "AWS requires an ARN there; write !GetAtt QUEUE.Arn";
            let line = format!("the {kind}queue of {}: {line}", self.subject);
            self.template.note_not_checked(line);
        } else if !is_arn {
            self.note_unknown(&format!("the {kind}queue"), &json!(arn));
            return Queue {
                id,
                name: "a queue".to_owned(),
                ..Queue::default()
            };
        }
        let name = arn.rsplit([':', '/']).next().unwrap_or_default();
        let own_account = self.template.stacks.cli_parameters.get("AWS::AccountId");
        let is_cross_account = account_id(arn)
            .zip(own_account)
            .is_some_and(|(queue_account, own_account)| queue_account != own_account);
        if !is_cross_account
            && let Some((template, id)) = self.template.find_by_name(QUEUES, name, arn)
        {
            return template.properties(id).queue(name, is_source);
        }
        let name = for_display(name);
        self.template.note_not_checked(format!("settings of the queue {name}: it is not in this template; run the doctor on the deployed function"));
        Queue {
            id,
            is_fifo: (!name.ends_with('}')).then(|| name.ends_with(".fifo")),
            is_cross_account,
            name,
            ..Queue::default()
        }
    }

    /// Reads this queue's settings. The redrive policy is followed only for a source queue, because
    /// two queues may be each other's dead-letter queue.
    fn queue(&self, name: &str, is_source: bool) -> Queue {
        let redrive = match self.read(&["RedrivePolicy", "deadLetterTargetArn"], text) {
            Setting::Is(arn) if is_source => Setting::Is(Redrive {
                receives_max: self
                    .number(&["RedrivePolicy", "maxReceiveCount"])
                    .or(RECEIVES_DEFAULT),
                dlq: Box::new(self.queue_by_arn(&arn, false)),
            }),
            Setting::Unset => Setting::Unset,
            _ => Setting::Unknown,
        };
        Queue {
            fix_target: self.fix_target.clone(),
            declaration: self.declaration.clone(),
            id: Some(format!("{} {}", self.template.index, self.subject)),
            name: for_display(name),
            is_fifo: self.flag("FifoQueue", false),
            visibility_timeout: self.seconds("VisibilityTimeout", VISIBILITY_DEFAULT),
            retention: self.seconds("MessageRetentionPeriod", RETENTION_DEFAULT),
            has_content_deduplication: self.flag("ContentBasedDeduplication", false),
            redrive,
            ..Queue::default()
        }
    }
}
