//! Metrics, traces and logs with each way to start the runtime. Recorders and subscribers are
//! global, so the tests start this program as the function, in
//! `each_setup_writes_the_metrics_once`.

use crate::create_database;
use lambda_inbox::emf::Emf;
use lambda_inbox::metrics::{DUPLICATES, OUTAGES, PROCESS_DURATION, PROCESSED};
use lambda_inbox::outbox::{Outgoing, publish};
use lambda_inbox::sqlx::{self, PgConnection};
use lambda_inbox::{BoxError, Inbox, InboxEvent, InboxService, Message};
use lambda_inbox_testkit::consumer::{Consumer, InProcess, Invocation};
use lambda_inbox_testkit::event::{Record, event};
use lambda_inbox_testkit::runtime::{Lines, LocalRuntime, Sink};
use metrics_util::debugging::DebuggingRecorder;
use opentelemetry::trace::TracerProvider;
use opentelemetry_sdk::error::OTelSdkResult;
use opentelemetry_sdk::trace::{SdkTracerProvider, SpanData, SpanExporter};
use serde_json::{Value, json};
use std::io::Write;
use std::process::Command;
use std::time::Duration;
use std::{env, fs, io};
use tower::{Layer, ServiceExt};
use tracing_subscriber::layer::SubscriberExt;
use tracing_subscriber::util::SubscriberInitExt;
use tracing_subscriber::{EnvFilter, fmt};

const END: &str = "end of the test";
/// The filter in docs/guide/rust.md.
const WITHOUT_SPANS: &str = "info,lambda_inbox::batch::span=off";
/// A field that only the inbox's spans have.
const SPAN_FIELD: &str = "messaging.message.id";

async fn handle(message: &Message<String>, tx: &mut PgConnection) -> Result<(), BoxError> {
    match message.body.as_str() {
        "publish" => {
            let queue = "arn:aws:sqs:eu-central-1:111122223333:receipts";
            publish(tx, Outgoing::text(queue, "receipt")).await?;
        }
        "install a recorder" => DebuggingRecorder::new().install()?,
        "install Emf" => Emf::install()?.write(),
        "log and fail" => {
            tracing::info!("checking the stock");
            return Err("sold out".into());
        }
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
        lambda_inbox::emf::disable()?;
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
        "own subscriber" => {
            recipes::setup::install_subscriber();
            lambda_inbox::run(service).await
        }
        "traces without a span list" => {
            let provider = SdkTracerProvider::builder().with_simple_exporter(SlowExporter);
            let provider = provider.build();
            let log = fmt::layer().json().with_current_span(false);
            tracing_subscriber::registry()
                .with(log.with_span_list(false))
                .with(tracing_opentelemetry::layer().with_tracer(provider.tracer("sales")))
                .with(lambda_inbox::second_pool_layer(
                    EnvFilter::from_default_env(),
                ))
                .init();
            lambda_inbox::run(service).await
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
        Self::start_with(setup, database_url.as_ref(), &[]).await
    }

    async fn start_with(setup: &str, database_url: &str, variables: &[(&str, &str)]) -> Self {
        let log = Lines::default();
        let spans = tempfile::NamedTempFile::new().unwrap();
        let bootstrap = concat!(env!("CARGO_MANIFEST_DIR"), "/tests/recipes/bootstrap");
        let mut runtime = LocalRuntime::builder(bootstrap)
            .function_name("checkout")
            .env("TEST_PROGRAM", env::current_exe().unwrap())
            .env("TEST_NAME", "telemetry::each_setup_writes_the_metrics_once")
            .env("SETUP", setup)
            .env("SPANS", spans.path())
            .env("DATABASE_URL", database_url)
            .stdout(Sink::Lines(log.clone()));
        for (name, value) in variables {
            runtime = runtime.env(name, value);
        }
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

    async fn wait_for(&self, text: &str) -> String {
        let line = tokio::time::timeout(Duration::from_secs(60), self.log.line_with(text));
        line.await.unwrap()
    }

    /// Delivers a message that fails, and checks that the inbox logs its ID. Returns the line that
    /// the handler has logged.
    async fn log_and_fail(&mut self) -> String {
        let response = self.runtime.invoke(&failing_event()).await;
        assert_eq!(response, Invocation::failures(["m-1"]));
        let failure: Value = serde_json::from_str(&self.wait_for("sold out").await).unwrap();
        assert_eq!(failure["fields"]["message_id"], "m-1");
        self.wait_for("checking the stock").await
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

fn failing_event() -> Value {
    let record = Record::new("log and fail").queue("orders");
    event([record.message_id("m-1")])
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

#[tokio::test]
async fn a_filter_omits_the_spans_unless_lambdas_log_level_overrides_it() {
    let database = create_database().await;
    for (setup, lambda_level, filter, has_spans) in [
        ("inbox", "", "", true),
        ("inbox", "", WITHOUT_SPANS, false),
        ("inbox", "INFO", WITHOUT_SPANS, true),
        ("own subscriber", "INFO", "info", true),
        ("own subscriber", "INFO", WITHOUT_SPANS, false),
    ] {
        let variables = [("AWS_LAMBDA_LOG_LEVEL", lambda_level), ("RUST_LOG", filter)];
        let mut function = Function::start_with(setup, &database.url(), &variables).await;
        let line = function.log_and_fail().await;
        let case = format!("{setup}, {variables:?}: {line}");
        assert_eq!(line.contains(SPAN_FIELD), has_spans, "{case}");
        assert!(line.contains("requestId"), "{case}");
    }
}

#[tokio::test]
async fn the_filter_removes_the_spans_from_traces_and_the_log_format_does_not() {
    let database = create_database().await;
    for (filter, exported) in [(WITHOUT_SPANS, 0), ("info", 2)] {
        let setup = "traces without a span list";
        let variables = [("RUST_LOG", filter)];
        let mut function = Function::start_with(setup, &database.url(), &variables).await;
        let line = function.log_and_fail().await;
        assert!(!line.contains(SPAN_FIELD), "{line}");
        assert!(!line.contains("requestId"), "{line}");
        let spans = fs::read_to_string(&function.spans).unwrap();
        assert_eq!(spans.matches("process orders").count(), exported, "{spans}");
    }
}

/// The test runs itself in a second process, whose output it reads.
#[tokio::test]
async fn the_test_kit_omits_the_spans_only_from_its_default_output() {
    const SUBSCRIBER: &str = "TEST_KIT_SUBSCRIBER";
    if let Ok(subscriber) = env::var(SUBSCRIBER) {
        if subscriber == "own" {
            recipes::setup::install_subscriber();
        }
        let database = create_database().await;
        let inbox = Inbox::builder("sales", database.options()).build().unwrap();
        let mut function = InProcess::<_, InboxEvent>::new(inbox.text_handler(handle));
        let response = function.invoke(failing_event(), Duration::from_secs(60));
        return assert_eq!(response.await, Invocation::failures(["m-1"]));
    }
    for (subscriber, filter, has_spans) in [
        ("default", None, false),
        ("default", Some("info"), true),
        ("own", None, true),
    ] {
        let mut child = Command::new(env::current_exe().unwrap());
        child.args(["telemetry::the_test_kit_omits", "--nocapture"]);
        child.env(SUBSCRIBER, subscriber).env_remove("RUST_LOG");
        child.envs(filter.map(|filter| ("RUST_LOG", filter)));
        let output = child.output().unwrap();
        assert!(output.status.success(), "{output:?}");
        let log = String::from_utf8(output.stdout).unwrap();
        let line_with = |text| log.lines().find(|line| line.contains(text)).unwrap();
        let line = line_with("checking the stock");
        assert_eq!(line.contains(SPAN_FIELD), has_spans, "{log}");
        assert!(line_with("sold out").contains("m-1"), "{log}");
    }
}
