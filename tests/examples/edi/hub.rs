//! The function, and what its log and its table say about a delivery.

use lambda_inbox_testkit::event::{Record, event};
use lambda_inbox_testkit::runtime::LocalRuntime;
use lambda_inbox_tests::{World, failures, logged};
use serde_json::Value;
use tempfile::NamedTempFile;

pub(crate) struct Hub {
    pub(crate) function: LocalRuntime,
    log: NamedTempFile,
    log_read: usize,
    // Last, so that it is dropped when nothing uses it any more.
    pub(crate) world: World,
}

/// What became of a record.
#[derive(Debug)]
pub(crate) struct Verdict {
    pub(crate) outcome: String,
    /// Empty where it was processed.
    pub(crate) reason: String,
}

/// Sender, receiver, control reference, document number, amount, currency.
pub(crate) type Row = (String, String, String, String, String, String);

impl Hub {
    /// As it runs in production.
    pub(crate) async fn open() -> Self {
        Self::open_with(&[]).await
    }

    pub(crate) async fn open_with(variables: &[(&str, &str)]) -> Self {
        let world = World::open(include_str!("../../../examples/edi-invoic/schema.sql")).await;
        let (log, builder) = logged(world.local("edi-invoic"));
        // One line for each record, which tells its outcome.
        let mut builder = builder.env("AWS_LAMBDA_LOG_LEVEL", "info,lambda_inbox=debug");
        for (name, value) in variables {
            builder = builder.env(name, value);
        }
        Self {
            function: builder.start().await.unwrap(),
            log,
            log_read: 0,
            world,
        }
    }

    /// Delivers the body once, in a message of its own.
    pub(crate) async fn send(&mut self, body: &str) -> Verdict {
        let mut verdicts = self.deliver([Record::new(body)]).await;
        verdicts.remove(0)
    }

    /// Delivers a batch and returns its verdicts in order, having checked that the response reports
    /// exactly what did not commit.
    pub(crate) async fn deliver(
        &mut self,
        records: impl IntoIterator<Item = Record>,
    ) -> Vec<Verdict> {
        let records: Vec<Record> = records.into_iter().collect();
        let response = self.function.invoke(&event(records.clone())).await;
        let reported = failures(&response);
        let log = self.new_log();
        let mut verdicts = Vec::new();
        for record in &records {
            let verdict = verdict(&log, record.id());
            let committed = ["processed", "duplicate"].contains(&verdict.outcome.as_str());
            assert_eq!(
                reported.contains(&record.id().to_owned()),
                !committed,
                "{verdict:?}"
            );
            verdicts.push(verdict);
        }
        verdicts
    }

    /// Everything that was booked, in order.
    pub(crate) async fn rows(&mut self) -> Vec<Row> {
        let sql = "SELECT sender, receiver, control_reference, document_number, amount::text, currency \
                   FROM accounting_entry ORDER BY number";
        self.world.rows(sql).await
    }

    /// The document numbers of everything that was booked, in order.
    pub(crate) async fn documents(&mut self) -> Vec<String> {
        self.rows().await.into_iter().map(|row| row.3).collect()
    }

    /// Empties the tables, for the next case.
    pub(crate) async fn clear(&mut self) {
        let sql = "TRUNCATE accounting_entry, lambda_inbox.inbox";
        self.world.execute(sql).await;
    }

    pub(crate) fn log(&self) -> String {
        std::fs::read_to_string(self.log.path()).unwrap()
    }

    /// Complete when a response is there: the process writes it itself.
    fn new_log(&mut self) -> String {
        let log = self.log().split_off(self.log_read);
        self.log_read += log.len();
        log
    }
}

fn verdict(log: &str, message_id: &str) -> Verdict {
    let lines = log.lines().map(|line| serde_json::from_str(line).unwrap());
    let fields = lines.map(|line: Value| line["fields"].clone());
    let mut own = fields.filter(|it| it["message_id"] == message_id && it["outcome"].is_string());
    let fields = own.next().unwrap();
    let text = |name: &str| fields[name].as_str().unwrap_or_default().to_owned();
    Verdict {
        outcome: text("outcome"),
        reason: text("reason"),
    }
}
