//! SQS and Lambda from a MiniStack on 127.0.0.1. It runs functions as local processes.

use crate::shop::{Shop, eventually, program};
use base64::prelude::{BASE64_STANDARD, Engine};
use reqwest::Method;
use serde_json::{Value, json};
use std::io::{Cursor, Write};
use std::net::{SocketAddr, TcpListener, TcpStream};
use std::process::{Child, Command, Stdio};
use zip::ZipWriter;
use zip::write::SimpleFileOptions;

pub struct Emulator {
    endpoint: String,
    shell: Child,
    _state: tempfile::TempDir,
}

impl Emulator {
    /// Starts the emulator, and points the shop's programs to it.
    pub async fn start(shop: &mut Shop) -> Self {
        let address = reserve_address();
        shop.endpoint = format!("http://{address}");
        let state = tempfile::tempdir().unwrap();
        // The pipe closes even if the test is killed, and the shell then stops the emulator.
        let shell = Command::new("/bin/sh")
            .args(["-c", r#""$0" ministack & cat; kill $!; wait"#])
            .arg(concat!(
                env!("CARGO_MANIFEST_DIR"),
                "/../../../scripts/tool"
            ))
            .envs(shop.variables())
            .env("BIND_HOST", "127.0.0.1")
            .env("GATEWAY_PORT", address.port().to_string())
            .env("LAMBDA_EXECUTOR", "local")
            // This socket does not exist, so MiniStack leaves the machine's containers alone.
            .env(
                "DOCKER_HOST",
                format!("unix://{}/none", state.path().display()),
            )
            .envs([("HOME", state.path()), ("TMPDIR", state.path())])
            .stdin(Stdio::piped())
            .stdout(Stdio::null())
            .stderr(Stdio::null())
            .spawn()
            .unwrap();
        let emulator = Self {
            endpoint: shop.endpoint.clone(),
            shell,
            _state: state,
        };
        eventually("the emulator starts", async || {
            TcpStream::connect(address).is_ok()
        })
        .await;
        emulator
    }

    pub async fn sqs(&self, action: &str, input: Value) -> Value {
        let request = self
            .request("sqs", Method::POST, "/")
            .header("x-amz-target", format!("AmazonSQS.{action}"))
            .header("content-type", "application/x-amz-json-1.0");
        send(request, input).await
    }

    pub async fn lambda(&self, method: Method, path: &str, input: Value) -> Value {
        let request = self.request("lambda", method, &format!("/2015-03-31/{path}"));
        send(request.header("content-type", "application/json"), input).await
    }

    /// Deploys a program of the target folder, and waits until the function is active.
    pub async fn deploy(&self, name: &str, binary: &str, variables: Value) {
        let mut zip = ZipWriter::new(Cursor::new(Vec::new()));
        let executable = SimpleFileOptions::default().unix_permissions(0o755);
        zip.start_file("bootstrap", executable).unwrap();
        write!(zip, "#!/bin/sh\nexec '{}'", program(binary).display()).unwrap();
        let function = json!({
            "FunctionName": name,
            "Runtime": "provided.al2023",
            "Handler": "bootstrap",
            "Role": "arn:aws:iam::000000000000:role/any",
            "Timeout": 60,
            "Code": {"ZipFile": BASE64_STANDARD.encode(zip.finish().unwrap().into_inner())},
            "Environment": {"Variables": variables},
        });
        self.lambda(Method::POST, "functions", function).await;
        let path = format!("functions/{name}/configuration");
        eventually("the function is active", async || {
            self.lambda(Method::GET, &path, json!({})).await["State"] == "Active"
        })
        .await;
    }

    fn request(&self, service: &str, method: Method, path: &str) -> reqwest::RequestBuilder {
        // The emulator takes the region and the service from this header, and checks no signature.
        let login = format!(
            "AWS4-HMAC-SHA256 Credential=test/20260101/eu-central-1/{service}/aws4_request"
        );
        let client = reqwest::Client::builder().no_proxy().build().unwrap();
        client
            .request(method, format!("{}{path}", self.endpoint))
            .header("authorization", login)
    }
}

async fn send(request: reqwest::RequestBuilder, input: Value) -> Value {
    let response = request.body(input.to_string()).send().await.unwrap();
    let status = response.status();
    let text = response.text().await.unwrap();
    assert!(status.is_success(), "{text}");
    serde_json::from_str(&text).unwrap()
}

impl Drop for Emulator {
    fn drop(&mut self) {
        drop(self.shell.stdin.take());
        let _ = self.shell.wait();
    }
}

/// Leaves a free port in the state TIME_WAIT, so that the system gives it to no other test while MiniStack starts.
fn reserve_address() -> SocketAddr {
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    let address = listener.local_addr().unwrap();
    let _client = TcpStream::connect(address).unwrap();
    drop(listener.accept().unwrap());
    address
}
