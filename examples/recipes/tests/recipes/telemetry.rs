//! Metrics and traces with each way to start the runtime. Recorders and subscribers are global, so
//! the tests start this program as the function, in `each_setup_writes_the_metrics_once`.

use crate::create_database;
use lambda_inbox::emf::Emf;
use lambda_inbox::metrics::{DUPLICATES, OUTAGES, PROCESS_DURATION, PROCESSED};
use lambda_inbox::outbox::{Outgoing, publish};
use lambda_inbox::sqlx::{self, PgConnection};
use lambda_inbox::{BoxError, Inbox, InboxService, Message};
use lambda_inbox_testkit::consumer::Invocation;
use lambda_inbox_testkit::event::{Record, event};
use lambda_inbox_testkit::runtime::{Lines, LocalRuntime, Sink};
use metrics_util::debugging::DebuggingRecorder;
use opentelemetry_sdk::error::OTelSdkResult;
use opentelemetry_sdk::trace::{SdkTracerProvider, SpanData, SpanExporter};
use serde_json::{Value, json};
use std::io::Write;
use std::time::Duration;
use std::{env, fs, io};
use tower::{Layer, ServiceExt};

const END: &str = "end of the test";

async fn handle(message: &Message<String>, tx: &mut PgConnection) -> Result<(), BoxError> {
    match message.body.as_str() {
        "publish" => {
            let queue = "arn:aws:sqs:eu-central-1:111122223333:receipts";
            publish(tx, Outgoing::text(queue, "receipt")).await?;
        }
        "install a recorder" => DebuggingRecorder::new().install()?,
        "install Emf" => Emf::install()?.write(),
        END => writeln!(io::stdout(), "{END}")?,
        _ => metrics::gauge!("stock").set(5),
    }
    Ok(())
}

/// If this process is the function, runs it until it is killed.
async fn run_if_function() {
    if let Ok(setup) = env::var("SETUP") {
        // The test harness may not have ended its line, and it captures `println!`.
        io::stdout().write_all(b"\n").unwrap();
        let service = Inbox::from_env("sales").unwrap().text_handler(handle);
        panic!("the runtime has ended: {:?}", run(&setup, service).await);
    }
}

async fn run(setup: &str, service: InboxService) -> Result<(), BoxError> {
    if setup.starts_with("disabled") {
        metrics::set_global_recorder(metrics::NoopRecorder)?;
    }
    match setup {
        "inbox" | "disabled inbox" => lambda_inbox::run(service).await,
        "runtime" | "disabled runtime" => lambda_runtime::run(service).await,
        "layer" => lambda_runtime::run(Emf::install()?.layer(service)).await,
        "write" => {
            let emf = Emf::install()?;
            let service = service.map_result(|result| {
                emf.write();
                result
            });
            lambda_runtime::run(service).await
        }
        "traces" => {
            let provider = SdkTracerProvider::builder().with_batch_exporter(SlowExporter);
            recipes::traces::run(service, provider.build()).await
        }
        _ => Err("unknown setup".into()),
    }
}

/// Appends spans to a file, so late that a response which did not wait for them would come first.
#[derive(Debug)]
struct SlowExporter;

impl SpanExporter for SlowExporter {
    async fn export(&self, spans: Vec<SpanData>) -> OTelSdkResult {
        std::thread::sleep(Duration::from_millis(100));
        let path = env::var("SPANS").unwrap();
        let mut file = fs::File::options().append(true).open(path).unwrap();
        for span in spans {
            let context = span.span_context;
            let ids = format!("00-{}-{}-01", context.trace_id(), context.span_id());
            writeln!(file, "{} {ids}", span.name).unwrap();
        }
        Ok(())
    }
}

struct Function {
    runtime: LocalRuntime,
    log: Lines,
    spans: tempfile::NamedTempFile,
}

impl Function {
    async fn start(setup: &str, database_url: impl AsRef<str>) -> Self {
        let log = Lines::default();
        let spans = tempfile::NamedTempFile::new().unwrap();
        let bootstrap = concat!(env!("CARGO_MANIFEST_DIR"), "/tests/recipes/bootstrap");
        let runtime = LocalRuntime::builder(bootstrap)
            .function_name("checkout")
            .env("TEST_PROGRAM", env::current_exe().unwrap())
            .env("TEST_NAME", "telemetry::each_setup_writes_the_metrics_once")
            .env("SETUP", setup)
            .env("SPANS", spans.path())
            .env("DATABASE_URL", database_url.as_ref())
            .stdout(Sink::Lines(log.clone()));
        let runtime = runtime.start().await.unwrap();
        Self {
            runtime,
            log,
            spans,
        }
    }

    async fn deliver(&mut self, records: impl IntoIterator<Item = Record>) {
        let response = self.runtime.invoke(&event(records)).await;
        assert_eq!(response, Invocation::success(), "{:#?}", self.log.all());
    }

    async fn wait_for(&self, text: &str) {
        let line = tokio::time::timeout(Duration::from_secs(60), self.log.line_with(text));
        line.await.unwrap();
    }

    /// Returns the metric lines of all invocations so far.
    async fn metrics(mut self) -> Vec<Value> {
        self.deliver([Record::new(END)]).await;
        self.wait_for(END).await;
        let lines = self.log.all().into_iter().take_while(|line| line != END);
        lines
            .filter(|line| line.contains("CloudWatchMetrics"))
            .map(|line| serde_json::from_str(&line).unwrap())
            .collect()
    }
}

/// Returns each value of a metric, after checking that CloudWatch would extract it for the alarms.
fn values(lines: &[Value], name: &str) -> Vec<Value> {
    let lines = lines.iter().filter(|line| line.get(name).is_some());
    let values = lines.map(|line| {
        let directive = &line["_aws"]["CloudWatchMetrics"][0];
        let metrics = directive["Metrics"].as_array().unwrap();
        assert!(metrics.contains(&json!({ "Name": name })), "{line}");
        assert_eq!(directive["Namespace"], "lambda-inbox");
        assert_eq!(directive["Dimensions"], json!([["function_name"]]));
        assert_eq!(line["function_name"], "checkout");
        line[name].clone()
    });
    values.collect()
}

#[tokio::test]
async fn each_setup_writes_the_metrics_once() {
    run_if_function().await;
    let database = create_database().await;
    // Only `Emf` publishes the handler's gauge, and repeats it with every write.
    for (setup, gauges) in [
        ("inbox", 2),
        ("layer", 2),
        ("write", 2),
        ("runtime", 0),
        ("traces", 0),
    ] {
        let mut function = Function::start(setup, database.url()).await;
        let [tea, jam, oil] = ["tea", "jam", "oil"].map(Record::new);
        function.deliver([tea.clone(), jam]).await;
        function.deliver([tea, oil]).await;
        let lines = function.metrics().await;
        assert_eq!(values(&lines, PROCESSED), [2, 1], "{setup}");
        assert_eq!(values(&lines, DUPLICATES), [1], "{setup}");
        assert_eq!(values(&lines, "stock").len(), gauges, "{setup}");
        assert_eq!(lines.len(), 2 + gauges, "{setup}");
    }
}

#[tokio::test]
async fn a_noop_recorder_disables_the_metrics() {
    let database = create_database().await;
    for setup in ["disabled inbox", "disabled runtime"] {
        let mut function = Function::start(setup, database.url()).await;
        function.deliver([Record::new("tea")]).await;
        assert_eq!(function.metrics().await, Vec::<Value>::new(), "{setup}");
    }
}

#[tokio::test]
async fn a_recorder_can_take_over_after_the_first_invocation() {
    let database = create_database().await;
    for install in ["install a recorder", "install Emf"] {
        let mut function = Function::start("runtime", database.url()).await;
        for body in ["tea", install, "jam"] {
            function.deliver([Record::new(body)]).await;
        }
        let lines = function.metrics().await;
        assert_eq!(values(&lines, PROCESSED), [1], "{install}");
    }
}

#[tokio::test]
async fn a_large_batch_keeps_all_durations_within_the_limit_of_a_line() {
    let database = create_database().await;
    let mut function = Function::start("runtime", database.url()).await;
    function.deliver(["tea"; 130].map(Record::new)).await;
    let durations = values(&function.metrics().await, PROCESS_DURATION);
    let counts = durations.iter().map(|line| line.as_array().unwrap().len());
    assert!(counts.clone().all(|count| count <= 100));
    assert_eq!(counts.sum::<usize>(), 130);
}

#[tokio::test]
async fn a_failed_invocation_writes_its_metrics() {
    let database = create_database().await;
    let mut connection = database.connect().await.unwrap();
    let drop_tables = sqlx::query("DROP SCHEMA lambda_inbox CASCADE");
    drop_tables.execute(&mut connection).await.unwrap();
    let mut function = Function::start("runtime", database.url()).await;
    let response = function.runtime.invoke(&event([Record::new("tea")])).await;
    assert_ne!(response, Invocation::success());
    function.wait_for(&format!(r#""{OUTAGES}":1"#)).await;
}

#[tokio::test]
async fn spans_are_exported_before_the_response_and_continue_in_the_outbox() {
    let database = create_database().await;
    let mut function = Function::start("traces", database.url()).await;
    function
        .deliver([Record::new("publish").queue("orders")])
        .await;
    let spans = fs::read_to_string(&function.spans).unwrap();
    assert_eq!(spans.matches("process orders").count(), 2, "{spans}");

    let mut connection = database.connect().await.unwrap();
    let query = sqlx::query_scalar("SELECT attributes ->> 'traceparent' FROM lambda_inbox.outbox");
    let traceparent: String = query.fetch_one(&mut connection).await.unwrap();
    // The message's span ends first.
    assert!(
        spans.starts_with(&format!("process orders {traceparent}")),
        "{spans}"
    );

    function.deliver([Record::new("tea")]).await;
    let spans = fs::read_to_string(&function.spans).unwrap();
    let trace_id = traceparent.split('-').nth(1).unwrap();
    assert!(
        spans.contains(&format!("checkout 00-{trace_id}")),
        "{spans}"
    );
}
