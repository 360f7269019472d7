//! Provides DynamoDB for this repository's own tests, by running the MiniStack emulator behind the
//! fault-injecting proxy in `tests/dynamodb`.

use serde_json::Value;
use std::io::{self, BufRead, BufReader};
use std::process::{Child, Command, Stdio};
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpStream;
use tokio::task::spawn_blocking;

const SERVER_SCRIPT: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/../../tests/dynamodb/serve.py");

/// An emulated DynamoDB that starts empty. Dropping this value stops it.
#[derive(Debug)]
pub struct TestDynamoDb {
    url: String,
    server: Child,
}

impl TestDynamoDb {
    /// Starts the emulator, after installing MiniStack if necessary.
    pub async fn start() -> io::Result<Self> {
        let mut command = Command::new("python3");
        command.args(["-B", SERVER_SCRIPT]).stdin(Stdio::piped());
        let mut server = command.stdout(Stdio::piped()).spawn()?;
        let failed = || io::Error::other("the DynamoDB emulator did not start");
        let mut lines = BufReader::new(server.stdout.take().ok_or_else(failed)?).lines();
        let url = spawn_blocking(move || lines.next()).await?;
        let url = url.ok_or_else(failed)??;
        Ok(Self { url, server })
    }

    /// Returns the URL for `AWS_ENDPOINT_URL`.
    pub fn url(&self) -> &str {
        &self.url
    }

    /// Creates a table whose partition key is the string attribute `id`.
    pub async fn create_table(&self, name: &str) -> io::Result<()> {
        let table = serde_json::json!({
            "TableName": name,
            "BillingMode": "PAY_PER_REQUEST",
            "KeySchema": [{"AttributeName": "id", "KeyType": "HASH"}],
            "AttributeDefinitions": [{"AttributeName": "id", "AttributeType": "S"}],
        });
        self.call("CreateTable", &table).await.map(drop)
    }

    /// Calls a DynamoDB API operation, such as `GetItem`.
    pub async fn call(&self, operation: &str, request: &Value) -> io::Result<Value> {
        self.send("POST /", operation, request.to_string()).await
    }

    /// Sets the faults to inject into requests for `table`, and resets that table's counters. A
    /// request that involves several tables is attributed to the first one.
    pub async fn plan(&self, table: &str, plan: &Value) -> io::Result<()> {
        self.send(&format!("PUT /{table}"), "", plan.to_string())
            .await
            .map(drop)
    }

    /// Returns the table's `requests` and `faults` counters, which are reset by
    /// [`plan`](Self::plan).
    pub async fn seen(&self, table: &str) -> io::Result<Value> {
        self.send(&format!("GET /{table}"), "", String::new()).await
    }

    async fn send(
        &self,
        method_and_path: &str,
        operation: &str,
        body: String,
    ) -> io::Result<Value> {
        let request = format!(
            "{method_and_path} HTTP/1.0\r\nX-Amz-Target: DynamoDB_20120810.{operation}\r\nContent-Length: {}\r\n\r\n{body}",
            body.len()
        );
        let mut stream = TcpStream::connect(self.url.trim_start_matches("http://")).await?;
        stream.write_all(request.as_bytes()).await?;
        let mut response = String::new();
        stream.read_to_string(&mut response).await?;
        match response.split_once("\r\n\r\n") {
            Some((head, body)) if head.starts_with("HTTP/1.1 200") => {
                Ok(serde_json::from_str(body)?)
            }
            _ => Err(io::Error::other(format!(
                "{method_and_path} {operation}: {response}"
            ))),
        }
    }
}

impl Drop for TestDynamoDb {
    fn drop(&mut self) {
        // `wait` first closes the server's stdin, which makes it exit.
        _ = self.server.wait();
    }
}
