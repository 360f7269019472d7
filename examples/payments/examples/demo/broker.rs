//! A private broker with one topic or queue. `scripts/dev/broker` runs it and its usual client, so that no client is compiled here.
//!
//! The tests in `tests/brokers` include this file.

use std::io::{self, BufRead, BufReader, Write};
use std::path::Path;
use std::process::{Child, ChildStdout, Command, Stdio};
use std::time::{Duration, UNIX_EPOCH};

use lambda_inbox_testkit::source::{Item, Source};
use serde_json::{Value, from_value, json};

const SCRIPT: &str = "scripts/dev/broker";

/// The broker ends with this value, or with this process. Each method blocks until the broker has answered.
#[derive(Debug)]
pub(crate) struct Broker {
    bridge: Child,
    answers: BufReader<ChildStdout>,
}

impl Broker {
    /// Installs what is missing, and starts Kafka, RabbitMQ or ActiveMQ.
    pub(crate) fn start(source: Source) -> io::Result<Self> {
        let folders = Path::new(env!("CARGO_MANIFEST_DIR")).ancestors();
        let script = folders.map(|it| it.join(SCRIPT)).find(|it| it.is_file());
        let script = script.ok_or_else(|| io::Error::other(format!("{SCRIPT} was not found")))?;
        let mut bridge = Command::new(script)
            .arg(source.name())
            .stdin(Stdio::piped())
            .stdout(Stdio::piped())
            .spawn()?;
        let answers = BufReader::new(bridge.stdout.take().ok_or_else(ended)?);
        Ok(Self { bridge, answers })
    }

    /// The broker chooses partition, offset and time. ActiveMQ also chooses the id.
    pub(crate) fn send(&mut self, items: &[Item]) -> io::Result<()> {
        let item =
            |it: &Item| json!({"key": it.key, "id": it.id, "body": it.body, "headers": it.headers});
        let items: Value = items.iter().map(item).collect();
        self.ask(&json!(["send", items])).map(drop)
    }

    /// Waits for the next batch. Returns `None` if everything is acknowledged.
    pub(crate) fn receive(&mut self, most: usize) -> io::Result<Option<Vec<Item>>> {
        let batch = self.ask(&json!(["receive", most]))?;
        let batch = batch
            .into_iter()
            .map(item)
            .collect::<io::Result<Vec<_>>>()?;
        Ok(Some(batch).filter(|it| !it.is_empty()))
    }

    /// Acknowledges the last batch; on Kafka, commits its offsets.
    pub(crate) fn acknowledge(&mut self) -> io::Result<()> {
        self.ask(&json!(["acknowledge"])).map(drop)
    }

    /// Does what a restart of the poller does: all that is not acknowledged comes again.
    pub(crate) fn rewind(&mut self) -> io::Result<()> {
        self.ask(&json!(["rewind"])).map(drop)
    }

    /// Has one more poller join Kafka's group. The pollers then take turns, and start at the committed offsets.
    pub(crate) fn rebalance(&mut self) -> io::Result<()> {
        self.ask(&json!(["rebalance"])).map(drop)
    }

    fn ask(&mut self, command: &Value) -> io::Result<Vec<Value>> {
        let commands = self.bridge.stdin.as_mut().ok_or_else(ended)?;
        let line = format!("{command}\n");
        commands.write_all(line.as_bytes()).map_err(|_| ended())?;
        let mut answer = String::new();
        if self.answers.read_line(&mut answer)? == 0 {
            return Err(ended());
        }
        Ok(serde_json::from_str(&answer)?)
    }
}

impl Drop for Broker {
    fn drop(&mut self) {
        // This closes the bridge's input first, which tells it to stop the broker.
        _ = self.bridge.wait();
    }
}

fn item(mut json: Value) -> io::Result<Item> {
    let mut item = Item::new(from_value(json["offset"].take())?, []);
    item.partition = from_value(json["partition"].take())?;
    item.key = from_value(json["key"].take())?;
    item.id = from_value(json["id"].take())?;
    item.body = from_value(json["body"].take())?;
    item.headers = from_value(json["headers"].take())?;
    item.sent_at = UNIX_EPOCH + Duration::from_millis(from_value(json["sent_at"].take())?);
    Ok(item)
}

fn ended() -> io::Error {
    io::Error::other(format!("{SCRIPT} has ended; its own output says why"))
}
