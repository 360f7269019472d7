//! The builder for a function's settings and environment.

use std::ffi::OsString;
use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use std::time::Duration;

use tokio::process::Command;

use super::sink::Sink;
use crate::event::REGION;

/// The function inherits these environment variables from this process, because programs need them
/// on Linux and macOS.
const INHERITED_VARIABLES: [&str; 5] = ["PATH", "HOME", "TMPDIR", "LANG", "USER"];

const DEFAULT_TIMEOUT: Duration = Duration::from_secs(30);

/// Configures a [`LocalRuntime`](super::LocalRuntime). Create it with
/// [`LocalRuntime::builder`](super::LocalRuntime::builder).
#[derive(Clone, Debug)]
#[must_use = "nothing runs before `start`"]
pub struct LocalRuntimeBuilder {
    pub(super) binary: PathBuf,
    pub(super) function_name: String,
    variables: Vec<(OsString, OsString)>,
    pub(super) timeout: Duration,
    pub(super) stdout: Sink,
    pub(super) stderr: Sink,
}

impl LocalRuntimeBuilder {
    pub(super) fn new(binary: &Path) -> Self {
        Self {
            binary: binary.to_owned(),
            function_name: "local-function".to_owned(),
            variables: Vec::new(),
            timeout: DEFAULT_TIMEOUT,
            stdout: Sink::Inherit,
            stderr: Sink::Inherit,
        }
    }

    /// Sets an environment variable, which overrides any earlier value and the variables that
    /// Lambda sets. `LAMBDA_INBOX_REPORT_BATCH_ITEM_FAILURES` is `on` unless you override it.
    pub fn env(mut self, name: impl Into<OsString>, value: impl Into<OsString>) -> Self {
        self.variables.push((name.into(), value.into()));
        self
    }

    /// Sets the function's name. Defaults to `local-function`.
    pub fn function_name(mut self, name: impl Into<String>) -> Self {
        self.function_name = name.into();
        self
    }

    /// Sets the function's timeout, which starts when the process receives the event. Defaults to
    /// 30 seconds.
    pub fn timeout(mut self, timeout: Duration) -> Self {
        self.timeout = timeout;
        self
    }

    /// Sets the destination of standard output. Defaults to [`Sink::Inherit`].
    pub fn stdout(mut self, sink: Sink) -> Self {
        self.stdout = sink;
        self
    }

    /// Sets the destination of standard error. Defaults to [`Sink::Inherit`].
    pub fn stderr(mut self, sink: Sink) -> Self {
        self.stderr = sink;
        self
    }

    /// Returns the command that runs the binary. Its environment consists of
    /// [`INHERITED_VARIABLES`], the configured variables, and the variables that Lambda sets
    /// (Lambda Developer Guide, `configuration-envvars`). Lambda's credential variables are
    /// omitted.
    ///
    /// Nothing else is inherited, so that a function that depends on a developer's shell fails here
    /// instead of in production.
    pub(super) fn command(&self, api: SocketAddr) -> Command {
        let inherited = INHERITED_VARIABLES
            .iter()
            .filter_map(|name| Some((name, std::env::var_os(name)?)));
        let task_root = self.binary.parent().unwrap_or(Path::new("/"));
        let log_group = format!("/aws/lambda/{}", self.function_name);
        let reserved = [
            ("_HANDLER", "bootstrap"),
            ("AWS_DEFAULT_REGION", REGION),
            ("AWS_LAMBDA_FUNCTION_MEMORY_SIZE", "128"),
            ("AWS_LAMBDA_FUNCTION_NAME", &self.function_name),
            ("AWS_LAMBDA_FUNCTION_VERSION", "$LATEST"),
            ("AWS_LAMBDA_INITIALIZATION_TYPE", "on-demand"),
            ("AWS_LAMBDA_LOG_FORMAT", "JSON"),
            ("AWS_LAMBDA_LOG_GROUP_NAME", &log_group),
            ("AWS_LAMBDA_LOG_LEVEL", "INFO"),
            ("AWS_LAMBDA_LOG_STREAM_NAME", "local/[$LATEST]"),
            ("AWS_LAMBDA_RUNTIME_API", &api.to_string()),
            ("AWS_REGION", REGION),
            ("TZ", ":UTC"),
        ];
        let mut command = Command::new(&self.binary);
        command
            .current_dir(task_root)
            .env_clear()
            .envs(inherited)
            .envs(reserved)
            .env("LAMBDA_TASK_ROOT", task_root)
            // The simulated queue reads partial batch responses by default.
            .env("LAMBDA_INBOX_REPORT_BATCH_ITEM_FAILURES", "on")
            .envs(self.variables.clone());
        command
    }
}
