//! SQS, SNS, Secrets Manager and Lambda, from a MiniStack on 127.0.0.1.

use crate::shop::{Shop, eventually};
use serde_json::{Value, json};
use std::net::{TcpListener, TcpStream};
use std::process::{Child, Command, Stdio};

pub struct Emulator {
    endpoint: String,
    shell: Child,
    _state: tempfile::TempDir,
}

pub struct Queue {
    pub url: String,
    pub arn: String,
}

impl Emulator {
    /// Starts one, and a shop whose programs use it.
    pub async fn start() -> (Self, Shop) {
        let mut shop = Shop::open().await;
        let address = TcpListener::bind("127.0.0.1:0")
            .unwrap()
            .local_addr()
            .unwrap();
        let state = tempfile::tempdir().unwrap();
        // The pipe closes even if the test is killed, and the shell then stops the emulator.
        let shell = Command::new("/bin/sh")
            .args(["-c", r#""$0" ministack & cat; kill $!; wait"#])
            .arg(concat!(
                env!("CARGO_MANIFEST_DIR"),
                "/../../../scripts/tool"
            ))
            .env("BIND_HOST", "127.0.0.1")
            .env("GATEWAY_PORT", address.port().to_string())
            .envs([("HOME", state.path()), ("TMPDIR", state.path())])
            .stdin(Stdio::piped())
            .stdout(Stdio::null())
            .stderr(Stdio::null())
            .spawn()
            .unwrap();
        eventually("the emulator starts", async || {
            TcpStream::connect(address).is_ok()
        })
        .await;
        shop.endpoint = format!("http://{address}");
        (
            Self {
                endpoint: shop.endpoint.clone(),
                shell,
                _state: state,
            },
            shop,
        )
    }

    pub fn post(&self, service: &str, path: &str) -> reqwest::RequestBuilder {
        let signature = format!(
            "AWS4-HMAC-SHA256 Credential=test/20260101/eu-central-1/{service}/aws4_request, SignedHeaders=host, Signature=0"
        );
        let client = reqwest::Client::builder().no_proxy().build().unwrap();
        client
            .post(format!("{}{path}", self.endpoint))
            .header("Authorization", signature)
    }

    pub async fn call(&self, service: &str, target: &str, input: Value) -> Value {
        let request = self
            .post(service, "/")
            .header("X-Amz-Target", target)
            .header("Content-Type", "application/x-amz-json-1.0");
        serde_json::from_str(&answer(request.json(&input)).await).unwrap()
    }

    pub async fn sqs(&self, action: &str, input: Value) -> Value {
        self.call("sqs", &format!("AmazonSQS.{action}"), input)
            .await
    }

    pub async fn queue(&self, name: &str, attributes: Value) -> Queue {
        let made = self
            .sqs(
                "CreateQueue",
                json!({ "QueueName": name, "Attributes": attributes }),
            )
            .await;
        let url = made["QueueUrl"].as_str().unwrap().to_owned();
        let found = self
            .sqs(
                "GetQueueAttributes",
                json!({ "QueueUrl": url, "AttributeNames": ["QueueArn"] }),
            )
            .await;
        Queue {
            url,
            arn: found["Attributes"]["QueueArn"].as_str().unwrap().to_owned(),
        }
    }

    /// Makes a topic that delivers to the queue, and returns its ARN.
    pub async fn topic(&self, queue: &Queue) -> String {
        let (name, arn) = (
            queue.arn.rsplit(':').next().unwrap(),
            queue.arn.replace(":sqs:", ":sns:"),
        );
        for form in [
            format!("Action=CreateTopic&Name={name}"),
            format!(
                "Action=Subscribe&TopicArn={arn}&Protocol=sqs&Endpoint={}",
                queue.arn
            ),
        ] {
            answer(
                self.post("sns", "/")
                    .header("Content-Type", "application/x-www-form-urlencoded")
                    .body(form),
            )
            .await;
        }
        arn
    }

    pub async fn send(&self, queue: &Queue, body: &str) -> String {
        let sent = self
            .sqs(
                "SendMessage",
                json!({ "QueueUrl": queue.url, "MessageBody": body }),
            )
            .await;
        sent["MessageId"].as_str().unwrap().to_owned()
    }

    /// Receives one message and deletes it.
    pub async fn take(&self, queue: &Queue) -> Value {
        let input = json!({ "QueueUrl": queue.url, "WaitTimeSeconds": 20, "AttributeNames": ["All"], "MessageAttributeNames": ["All"] });
        let message = self.sqs("ReceiveMessage", input).await["Messages"][0].clone();
        assert!(message.is_object(), "{} is empty", queue.arn);
        self.sqs(
            "DeleteMessage",
            json!({ "QueueUrl": queue.url, "ReceiptHandle": message["ReceiptHandle"] }),
        )
        .await;
        message
    }
}

pub async fn answer(request: reqwest::RequestBuilder) -> String {
    let response = request.send().await.unwrap();
    let (status, text) = (response.status(), response.text().await.unwrap());
    assert!(status.is_success(), "{text}");
    text
}

impl Drop for Emulator {
    fn drop(&mut self) {
        drop(self.shell.stdin.take());
        let _ = self.shell.wait();
    }
}
