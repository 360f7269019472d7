//! An example's binary on the test kit's local runtime.

use lambda_inbox_testkit::consumer::Invocation;
use lambda_inbox_testkit::runtime::{LocalRuntime, LocalRuntimeBuilder, Sink};
use serde_json::Value;
use sqlx::ConnectOptions;
use sqlx::postgres::PgConnectOptions;
use std::future::pending;
use std::path::PathBuf;
use std::time::Duration;
use tempfile::NamedTempFile;

/// No [`failures`].
pub const NONE: [&str; 0] = [];
/// A delay that is longer than any test.
pub const NEVER: Duration = Duration::from_secs(600);

/// The path of a program of this workspace, such as `fifo` or `examples/demo`.
pub fn binary(name: &str) -> PathBuf {
    // A test program is target/<profile>/deps/<name>.
    let test = std::env::current_exe().unwrap();
    let path = test.ancestors().nth(2).unwrap().join(name);
    assert!(
        path.is_file(),
        "{} is not built; run `make test-all`, or first `cargo build --workspace --all-targets --all-features`",
        path.display()
    );
    path
}

/// A function that connects with these options. Its output is dropped.
pub fn local_function(name: &str, options: &PgConnectOptions) -> LocalRuntimeBuilder {
    LocalRuntime::builder(binary(name))
        .function_name(name)
        .env("DATABASE_URL", options.to_url_lossy().as_str())
        .stdout(Sink::Null)
        .stderr(Sink::Null)
}

/// Sends the output to a file. The process writes it itself, so it is complete when a response is there.
pub fn logged(builder: LocalRuntimeBuilder) -> (NamedTempFile, LocalRuntimeBuilder) {
    let file = NamedTempFile::new().unwrap();
    let sink = || Sink::File(file.path().to_owned());
    let builder = builder.stdout(sink()).stderr(sink());
    (file, builder)
}

/// The ids that a response reports.
pub fn failures(invocation: &Invocation) -> Vec<String> {
    let Invocation::Response(response) = invocation else {
        panic!("a response was expected, not {invocation:?}");
    };
    let response: Value = serde_json::from_slice(response).unwrap();
    let failures = response["batchItemFailures"].as_array().unwrap();
    failures
        .iter()
        .map(|failure| failure["itemIdentifier"].as_str().unwrap().to_owned())
        .collect()
}

/// Invokes the function and kills it as soon as `point` is reached.
pub async fn killed_at(
    function: &mut LocalRuntime,
    event: &Value,
    point: impl Future<Output = ()>,
) -> Invocation {
    let killer = function.killer();
    let kill = async {
        point.await;
        killer.kill();
        pending().await
    };
    tokio::select! {
        () = kill => unreachable!("it is pending"),
        invocation = function.invoke(event) => invocation,
    }
}

/// Asserts that the process has stayed within Lambda's smallest memory. Only Linux tells.
pub fn assert_small(function: &LocalRuntime, context: &str) {
    const MEMORY_MAX_KIB: usize = 128 * 1024;
    if !cfg!(target_os = "linux") {
        return;
    }
    let status = format!("/proc/{}/status", function.pid().unwrap());
    let status = std::fs::read_to_string(status).unwrap();
    let peak = status
        .lines()
        .find_map(|line| line.strip_prefix("VmHWM:")?.strip_suffix("kB"))
        .unwrap();
    let peak: usize = peak.trim().parse().unwrap();
    assert!(peak < MEMORY_MAX_KIB, "{context}: {peak} KiB at the peak");
}
