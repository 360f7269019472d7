//! A function made of a packaged binary.

use crate::emulator::Emulator;
use crate::queue::Queue;
use crate::wait::eventually;
use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use hyper::Method;
use serde_json::{Map, Value, json};
use std::path::PathBuf;
use std::process::Command;
use std::time::Duration;

/// Nothing checks it.
const ROLE: &str = "arn:aws:iam::000000000000:role/function";

/// A function that is deployed.
#[derive(Debug)]
pub struct Function {
    emulator: Emulator,
    name: String,
}

/// How a function is to be deployed.
#[derive(Debug)]
#[must_use = "a builder does nothing until it deploys"]
pub struct FunctionBuilder {
    emulator: Emulator,
    binary: String,
    variables: Map<String, Value>,
    timeout: Duration,
}

impl FunctionBuilder {
    /// An environment variable.
    pub fn env(mut self, name: &str, value: impl Into<String>) -> Self {
        self.variables
            .insert(name.to_owned(), Value::String(value.into()));
        self
    }

    /// Removes an environment variable.
    pub fn without_env(mut self, name: &str) -> Self {
        self.variables.remove(name);
        self
    }

    /// After which Lambda kills it; whole seconds, 8 by default.
    pub fn timeout(mut self, timeout: Duration) -> Self {
        self.timeout = timeout;
        self
    }

    /// Creates the function and waits until it can be invoked.
    pub async fn deploy(self) -> Function {
        let name = self.emulator.unique(&self.binary);
        let zip = STANDARD.encode(self.emulator.package(&self.binary));
        let input = json!({
            "FunctionName": name, "Runtime": "provided.al2023", "Handler": "bootstrap", "Role": ROLE,
            "Architectures": [Function::ARCHITECTURE], "Timeout": self.timeout.as_secs(),
            "Environment": { "Variables": self.variables }, "Code": { "ZipFile": zip },
        });
        self.emulator
            .lambda(Method::POST, "functions", &input)
            .await;
        let function = Function {
            emulator: self.emulator,
            name,
        };
        let active = Some("Active".to_owned());
        eventually("the function's state", active, async || {
            let path = format!("functions/{}/configuration", function.name);
            let answer = function
                .emulator
                .lambda(Method::GET, &path, &Value::Null)
                .await;
            let configuration: Value = serde_json::from_slice(answer.body()).expect("JSON");
            configuration["State"].as_str().map(str::to_owned)
        })
        .await;
        function
    }
}

impl Function {
    /// This machine's, in Lambda's words.
    pub const ARCHITECTURE: &str = if cfg!(target_arch = "aarch64") {
        "arm64"
    } else {
        "x86_64"
    };

    /// Of a binary that `scripts/package` packs.
    pub fn builder(emulator: &Emulator, binary: &str) -> FunctionBuilder {
        FunctionBuilder {
            emulator: emulator.clone(),
            binary: binary.to_owned(),
            // `map` sets the flag that this variable declares.
            variables: Map::from_iter([(
                "LAMBDA_INBOX_REPORT_BATCH_ITEM_FAILURES".to_owned(),
                "on".into(),
            )]),
            timeout: Duration::from_secs(8),
        }
    }

    /// A function that is deployed already.
    pub fn at(emulator: &Emulator, name: &str) -> Self {
        Self {
            emulator: emulator.clone(),
            name: name.to_owned(),
        }
    }

    /// Its name, as deployed.
    pub fn name(&self) -> &str {
        &self.name
    }

    /// Maps the queue to the function, with `ReportBatchItemFailures`.
    pub async fn map(&self, queue: &Queue, batch_size: u32) {
        let mut input = json!({
            "FunctionName": self.name, "EventSourceArn": queue.arn(), "BatchSize": batch_size,
            "FunctionResponseTypes": ["ReportBatchItemFailures"],
        });
        // Lambda Developer Guide, "Configuring an SQS queue": more than ten messages need a window.
        if batch_size > 10 {
            input["MaximumBatchingWindowInSeconds"] = 1.into();
        }
        self.emulator
            .lambda(Method::POST, "event-source-mappings/", &input)
            .await;
    }

    /// Maps the queue to the function with AWS's defaults, which ignore the function's response.
    pub async fn map_with_defaults(&self, queue: &Queue) {
        let input = json!({ "FunctionName": self.name, "EventSourceArn": queue.arn() });
        self.emulator
            .lambda(Method::POST, "event-source-mappings/", &input)
            .await;
    }

    /// Maps a stream of Kinesis or DynamoDB to the function, from its oldest record on. Returns the mapping's id.
    pub async fn map_stream(&self, arn: &str, batch_size: u32) -> String {
        let input = json!({
            "FunctionName": self.name, "EventSourceArn": arn, "BatchSize": batch_size, "StartingPosition": "TRIM_HORIZON",
        });
        let answer = self
            .emulator
            .lambda(Method::POST, "event-source-mappings/", &input)
            .await;
        let mapping: Value = serde_json::from_slice(answer.body()).expect("JSON");
        mapping["UUID"].as_str().expect("an id").to_owned()
    }

    /// Enables or disables the function's only mapping, and waits until the change has taken effect.
    pub async fn set_mapping_enabled(&self, is_enabled: bool) {
        let list = format!("event-source-mappings/?FunctionName={}", self.name);
        let mapping = async || {
            let answer = self.emulator.lambda(Method::GET, &list, &Value::Null).await;
            let listed: Value = serde_json::from_slice(answer.body()).expect("JSON");
            listed["EventSourceMappings"][0].clone()
        };
        let id = mapping().await["UUID"].as_str().expect("an ID").to_owned();
        let path = format!("event-source-mappings/{id}");
        let input = json!({ "Enabled": is_enabled });
        self.emulator.lambda(Method::PUT, &path, &input).await;
        let state = if is_enabled { "Enabled" } else { "Disabled" };
        eventually("the mapping's state", json!(state), async || {
            mapping().await["State"].clone()
        })
        .await;
    }

    /// What a mapping says about its last batch.
    pub async fn last_result(&self, mapping: &str) -> String {
        let path = format!("event-source-mappings/{mapping}");
        let answer = self.emulator.lambda(Method::GET, &path, &Value::Null).await;
        let mapping: Value = serde_json::from_slice(answer.body()).expect("JSON");
        let result = mapping["LastProcessingResult"].as_str();
        result.unwrap_or_default().to_owned()
    }

    /// Has EventBridge Scheduler invoke the function.
    pub async fn schedule(&self, expression: &str) {
        let path = format!("functions/{}/configuration", self.name);
        let answer = self.emulator.lambda(Method::GET, &path, &Value::Null).await;
        let configuration: Value = serde_json::from_slice(answer.body()).expect("JSON");
        let input = json!({
            "ScheduleExpression": expression,
            "FlexibleTimeWindow": { "Mode": "OFF" },
            "Target": { "Arn": configuration["FunctionArn"], "RoleArn": ROLE },
        });
        self.emulator.create_schedule(&self.name, &input).await;
    }

    /// Invokes the function and waits for its answer: a value, or the error that it reported.
    ///
    /// # Errors
    /// The function's.
    pub async fn invoke(&self, event: &Value) -> Result<Value, Value> {
        let path = format!("functions/{}/invocations", self.name);
        let answer = self.emulator.lambda(Method::POST, &path, event).await;
        let value = serde_json::from_slice(answer.body()).expect("JSON");
        if answer.headers().contains_key("X-Amz-Function-Error") {
            Err(value)
        } else {
            Ok(value)
        }
    }

    /// What the function has written, and the emulator about it.
    pub async fn log_lines(&self) -> Vec<String> {
        let group = format!("/aws/lambda/{}", self.name);
        self.emulator.log_lines(&group).await
    }

    /// Waits until the log says that the consumer has processed so many messages: what CloudWatch would count
    /// under the name and the dimension that the template's alarms and dashboard ask for.
    pub async fn assert_counted(&self, consumer: &str, expected: u64) {
        let metric = "lambda_inbox.inbox.processed";
        eventually("processed, by the log", expected, async || {
            self.counted(consumer, metric).await
        })
        .await;
    }

    /// What CloudWatch would have counted by now.
    pub async fn counted(&self, consumer: &str, metric: &str) -> u64 {
        let lines = self.log_lines().await;
        let counts = lines.iter().map(|line| self.count(line, consumer, metric));
        counts.flatten().sum()
    }

    fn count(&self, line: &str, consumer: &str, metric: &str) -> Option<u64> {
        let line: Value = serde_json::from_str(line).ok()?;
        let directive = &line["_aws"]["CloudWatchMetrics"][0];
        let is_asked_for = directive["Namespace"] == "lambda-inbox"
            && directive["Dimensions"] == json!([["function_name"]])
            && line["function_name"] == *self.name
            && line["consumer"] == consumer;
        let count = line[metric].as_u64();
        count.filter(|_| is_asked_for)
    }

    /// Sends a signal (`KILL`, `STOP`) to every process that runs the function.
    ///
    /// # Panics
    /// Where there is none.
    pub fn signal(&self, signal: &str) {
        assert!(self.try_signal(signal), "no process runs {}", self.name);
    }

    /// Sends a signal to every process that runs the function, and returns whether there was one.
    pub fn try_signal(&self, signal: &str) -> bool {
        let state = std::env::var_os("LOCALSTACK_STATE").map(PathBuf::from);
        let folder = state
            .expect("LOCALSTACK_STATE is not set")
            .join("processes");
        let Ok(processes) = std::fs::read_dir(folder.join(&self.name)) else {
            return false;
        };
        let pids: Vec<_> = processes.map(|entry| entry.unwrap().file_name()).collect();
        // The shell's own kill, because a program of that name is not installed everywhere.
        let status = Command::new("/bin/sh")
            .args(["-c", "kill -s \"$@\"", "sh", signal])
            .args(&pids)
            .status();
        !pids.is_empty() && status.expect("a shell").success()
    }
}
