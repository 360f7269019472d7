//! An account with stacks, for the tests of `--stack`. It returns one resource or mapping per page,
//! and a mapping takes a while to change, which no emulator does. It denies requests to any region but
//! eu-west-1.

use crate::support::{Ended, with_variables};
use percent_encoding::percent_decode_str;
use serde_json::{Value, json};
use std::collections::HashMap;
use std::sync::{Arc, Mutex, MutexGuard};
use wiremock::matchers::any;
use wiremock::{Mock, MockServer, Request, ResponseTemplate};

pub(crate) const FUNCTION: &str = "AWS::Lambda::Function";
pub(crate) const MAPPING: &str = "AWS::Lambda::EventSourceMapping";
pub(crate) const NESTED: &str = "AWS::CloudFormation::Stack";
pub(crate) const TABLES: &str = "Custom::LambdaInboxTables";

type Pairs = &'static [(&'static str, &'static str)];

#[derive(Default)]
pub(crate) struct Stack {
    /// The type, logical ID and physical ID of each resource.
    pub(crate) resources: &'static [(&'static str, &'static str, &'static str)],
    pub(crate) parameters: Pairs,
    pub(crate) outputs: Pairs,
    pub(crate) template: Value,
}

#[derive(Default)]
pub(crate) struct State {
    pub(crate) stacks: HashMap<&'static str, Stack>,
    /// Each function's variables.
    pub(crate) variables: HashMap<&'static str, Value>,
    /// The function, source and state of each mapping. Its position is its UUID.
    pub(crate) mappings: Vec<[&'static str; 3]>,
    /// The consumers that the database has recorded for every queue.
    pub(crate) recorded_readers: &'static [&'static str],
    /// The name of each invoked function, with its event.
    pub(crate) invoked: Vec<(String, Value)>,
    /// The name of each queue from which messages were requested.
    pub(crate) received_from: Vec<String>,
    /// The number of available messages in each queue that has any.
    pub(crate) counts: Pairs,
    pub(crate) throttled_requests: u32,
    /// The text in the path or the SQS action of the requests that are denied.
    pub(crate) denied: Option<&'static str>,
}

pub(crate) struct Account {
    server: MockServer,
    state: Arc<Mutex<State>>,
}

pub(crate) fn arn(service: &str, resource: &str) -> String {
    format!("arn:aws:{service}:eu-west-1:111122223333:{resource}")
}

impl Account {
    pub(crate) async fn new(state: State) -> Self {
        let server = MockServer::start().await;
        let state = Arc::new(Mutex::new(state));
        let (shared, url) = (Arc::clone(&state), server.uri());
        let respond = move |request: &Request| shared.lock().unwrap().respond(request, &url);
        Mock::given(any())
            .respond_with(respond)
            .mount(&server)
            .await;
        Self { server, state }
    }

    pub(crate) fn state(&self) -> MutexGuard<'_, State> {
        self.state.lock().unwrap()
    }

    pub(crate) fn run(&self, line: &str) -> Ended {
        self.run_with(line, &[])
    }

    pub(crate) fn run_with(&self, line: &str, more: &[(&str, &str)]) -> Ended {
        let variables = [
            ("AWS_ENDPOINT_URL", &*self.server.uri()),
            ("AWS_REGION", "eu-west-1"),
            ("AWS_ACCESS_KEY_ID", "test"),
            ("AWS_SECRET_ACCESS_KEY", "test"),
            ("AWS_EC2_METADATA_DISABLED", "true"),
        ];
        with_variables(
            &Vec::from_iter(line.split(' ')),
            &[&variables, more].concat(),
        )
    }
}

impl State {
    fn respond(&mut self, request: &Request, url: &str) -> ResponseTemplate {
        let path = percent_decode_str(request.url.path()).decode_utf8_lossy();
        let body = request.body_json().unwrap_or(Value::Null);
        let header = |name| {
            request
                .headers
                .get(name)
                .map_or("", |it| it.to_str().unwrap())
        };
        let is_denied = |text| path.contains(text) || header("x-amz-target").contains(text);
        if self.denied.is_some_and(is_denied) || !header("authorization").contains("/eu-west-1/") {
            let error = json!({ "__type": "AccessDeniedException", "message": "not allowed" });
            return ResponseTemplate::new(403).set_body_json(error);
        }
        let path = Vec::from_iter(path.trim_matches('/').split('/'));
        let answer = match (request.headers.get("x-amz-target"), &path[..]) {
            (Some(action), _) => self.sqs(action.to_str().unwrap(), &body, url),
            (_, [_, "functions", arn, action]) => self.function(arn, action, body),
            (_, [_, "event-source-mappings", id]) => self.switch(id.parse().unwrap(), &body),
            (_, [_, "event-source-mappings"]) => {
                let marker = request.url.query_pairs().find(|(name, _)| name == "Marker");
                let id = marker.map_or(0, |(_, id)| id.parse().unwrap());
                let next = (id + 1 < self.mappings.len()).then(|| (id + 1).to_string());
                json!({ "EventSourceMappings": [self.mapping(id)], "NextMarker": next })
            }
            _ => return self.cloudformation(str::from_utf8(&request.body).unwrap()),
        };
        ResponseTemplate::new(200).set_body_json(answer)
    }

    fn cloudformation(&mut self, form: &str) -> ResponseTemplate {
        let error = |code: &str, message: &str| {
            ResponseTemplate::new(400).set_body_string(format!(
                "<ErrorResponse><Error><Code>{code}</Code><Message>{message}</Message></Error></ErrorResponse>"
            ))
        };
        if self.throttled_requests > 0 {
            self.throttled_requests -= 1;
            return error("Throttling", "Rate exceeded");
        }
        let form: HashMap<_, _> = form
            .split('&')
            .filter_map(|it| it.split_once('='))
            .collect();
        let name = percent_decode_str(form["StackName"]).decode_utf8_lossy();
        let name = name.split('/').nth(1).unwrap_or(&name);
        let Some(stack) = self.stacks.get(name) else {
            return error("ValidationError", "Stack with that id does not exist");
        };
        let list = |kind: &str, pairs: Pairs| {
            let members = pairs.iter().map(|(key, value)| {
                format!("<member><{kind}Key>{key}</{kind}Key><{kind}Value>{value}</{kind}Value></member>")
            });
            format!("<{kind}s>{}</{kind}s>", String::from_iter(members))
        };
        let position = form.get("NextToken").map_or(0, |it| it.parse().unwrap());
        let result = match (form["Action"], stack.resources.get(position)) {
            ("DescribeStacks", _) => format!(
                "<Stacks><member><StackId>{}</StackId>{}{}</member></Stacks>",
                arn("cloudformation", &format!("stack/{name}/1")),
                list("Parameter", stack.parameters),
                list("Output", stack.outputs),
            ),
            ("GetTemplate", _) => format!("<TemplateBody>{}</TemplateBody>", stack.template),
            (_, Some((kind, logical, physical))) => format!(
                "<StackResourceSummaries><member><ResourceType>{kind}</ResourceType>\
                 <LogicalResourceId>{logical}</LogicalResourceId><PhysicalResourceId>{physical}</PhysicalResourceId>\
                 </member></StackResourceSummaries><NextToken>{}</NextToken>",
                position + 1
            ),
            (_, None) => "<StackResourceSummaries/>".to_owned(),
        };
        let xml = format!("<Response><Result>{result}</Result></Response>");
        ResponseTemplate::new(200).set_body_string(xml)
    }

    fn mapping(&self, id: usize) -> Value {
        let [function, source, state] = self.mappings[id];
        let service = if source.contains('/') {
            "kinesis"
        } else {
            "sqs"
        };
        json!({
            "UUID": id.to_string(), "State": state, "EventSourceArn": arn(service, source),
            "FunctionArn": arn("lambda", &format!("function:{function}")),
            "DestinationConfig": { "OnFailure": { "Destination": (service == "kinesis").then_some("arn:aws:s3:::lost") } },
        })
    }

    /// Starts a change of the mapping's state, or reports the state and completes its change.
    fn switch(&mut self, id: usize, body: &Value) -> Value {
        let mapping = self.mapping(id);
        let state = &mut self.mappings[id][2];
        *state = match (body["Enabled"].as_bool(), *state) {
            (Some(true), "Disabled") => "Enabling",
            (Some(false), "Enabled") => "Disabling",
            (Some(_), _) => "changed at the wrong time",
            (None, "Enabling" | "Updating") => "Enabled",
            (None, "Disabling") => "Disabled",
            (None, unchanged) => unchanged,
        };
        mapping
    }

    fn function(&mut self, arn: &str, action: &str, event: Value) -> Value {
        let name = arn.split(':').nth(6).unwrap_or(arn);
        if action != "invocations" {
            let variables = self.variables.get(name);
            return json!({ "FunctionName": name, "Timeout": 45, "Environment": { "Variables": variables } });
        }
        let consumers = event["lookup"]["consumer"].as_str().into_iter();
        let consumers = consumers.chain(self.recorded_readers.iter().copied());
        let keys = Vec::from_iter(consumers.map(|name| json!([name, {}])));
        self.invoked.push((name.to_owned(), event));
        json!({
            "lookup": { "keys": keys, "is_only_reader": false, "safe_age": null, "failures": [] },
            "explain": { "id": "order-7", "now": "2027-01-01T00:00:00Z", "keys": [], "failures": [], "is_failure_log_used": true },
            "causes": { "processed": 0, "unprocessed": 1, "is_truncated": false, "is_failure_log_used": true, "causes": [{
                "kind": "failed", "count": 1, "scopes": {}, "message_ids": [],
                "reason": "run `inboxctl calls accept 7` or `inboxctl reopen 2026-03-31`",
            }] },
            "relay": { "sent": 0, "failed": 1, "parked": 0, "all_parked": 0, "oldest_seconds": 0 },
        })
    }

    /// No queue returns a message, and each has a DLQ whose name is its own after `dead-`.
    fn sqs(&mut self, action: &str, body: &Value, url: &str) -> Value {
        let queue = body["QueueName"].as_str().or(body["QueueUrl"].as_str());
        let name = queue.unwrap_or_default().rsplit('/').next().unwrap();
        if action.ends_with("ReceiveMessage") {
            self.received_from.push(name.to_owned());
        }
        let mut attributes =
            json!({ "MessageRetentionPeriod": "1209600", "VisibilityTimeout": "300" });
        if let Some((_, count)) = self.counts.iter().find(|(queue, _)| *queue == name) {
            attributes["ApproximateNumberOfMessages"] = (*count).into();
        }
        if !name.starts_with("dead-") {
            let policy = json!({ "deadLetterTargetArn": arn("sqs", &format!("dead-{name}")), "maxReceiveCount": 1000 });
            attributes["RedrivePolicy"] = policy.to_string().into();
        }
        json!({ "QueueUrl": format!("{url}/111122223333/{name}"), "Attributes": attributes })
    }
}
