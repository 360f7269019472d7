//! Runs a function in one process at a time. It starts the process, sends it events, waits for the
//! results, and restarts the process if it has exited.

use std::io;
use std::path::{Path, PathBuf};
use std::process::{ExitStatus, Stdio};
use std::time::Duration;

use serde_json::Value;
use tokio::sync::oneshot;

use super::api::{Api, Init, PendingInvocation};
use super::builder::LocalRuntimeBuilder;
use super::process::{Killer, Slot};
use crate::consumer::{Consumer, Invocation};
use crate::event::function_arn;

/// How long a process may take to request an event (Lambda Developer Guide,
/// `lambda-runtime-environment`).
const INIT_TIMEOUT: Duration = Duration::from_secs(10);

/// The error for a function process that failed to start.
#[derive(thiserror::Error)]
#[non_exhaustive]
pub enum StartError {
    /// The binary does not exist or is not executable.
    #[error("cannot run {}", path.display())]
    Binary {
        /// The path of the binary.
        path: PathBuf,
        /// The underlying I/O error.
        source: io::Error,
    },
    /// An output file cannot be opened.
    #[error("cannot open an output file")]
    Sink(#[source] io::Error),
    /// The Runtime API could not listen on a loopback port.
    #[error("cannot listen on the loopback interface")]
    Listen(#[source] io::Error),
    /// The process reported an initialisation error.
    #[error("initialisation failed: {0}")]
    Failed(String),
    /// The process exited before it requested an event.
    #[error("process exited during initialisation ({})", status.map_or_else(|| "status unknown".to_owned(), |s| s.to_string()))]
    Ended {
        /// The exit status, if it is available.
        status: Option<ExitStatus>,
    },
    /// The process did not request an event within ten seconds.
    #[error("initialisation took more than {} s", INIT_TIMEOUT.as_secs())]
    TimedOut,
}

lambda_inbox_connect::debug_is_text!(StartError);

/// Runs a bootstrap binary against a local Runtime API on 127.0.0.1. See the [module docs](super).
///
/// The same process handles all invocations until it exits or is stopped, and the next invocation
/// then starts a new one. Dropping this value kills the process and shuts down the server. It
/// requires a Tokio runtime with time and I/O enabled for its whole lifetime.
#[derive(Debug)]
pub struct LocalRuntime {
    settings: LocalRuntimeBuilder,
    slot: Slot,
    api: Option<Api>,
    starts: u64,
    /// Whether an invocation is in progress. The flag stays set if the invocation's future is
    /// dropped, which tells the next invocation to replace the process.
    busy: bool,
}

impl LocalRuntimeBuilder {
    /// Starts the process and waits up to ten seconds for it to request its first event.
    ///
    /// # Errors
    /// Returns a [`StartError`] if the process fails to start. No process is left running after an
    /// error, or if this future is dropped.
    pub async fn start(mut self) -> Result<LocalRuntime, StartError> {
        let path = self.binary;
        self.binary =
            std::fs::canonicalize(&path).map_err(|source| StartError::Binary { path, source })?;
        let mut runtime = LocalRuntime {
            settings: self,
            slot: Slot::default(),
            api: None,
            starts: 0,
            busy: false,
        };
        let api = runtime.spawn().await?;
        runtime.wait_for_init(&api).await?;
        runtime.api = Some(api);
        Ok(runtime)
    }
}

impl LocalRuntime {
    /// Returns a builder for a function. `binary` is an executable that uses the Lambda Runtime
    /// API.
    pub fn builder(binary: impl AsRef<Path>) -> LocalRuntimeBuilder {
        LocalRuntimeBuilder::new(binary.as_ref())
    }

    /// Invokes the function with its configured timeout. See
    /// [`invoke_within`](Self::invoke_within).
    pub async fn invoke(&mut self, event: &Value) -> Invocation {
        self.invoke_within(event, self.settings.timeout).await
    }

    /// Sends the event to the process and waits for the result. It starts a process if none is
    /// running.
    ///
    /// The timeout starts when the process receives the event. If it expires, or if the process
    /// does not request the event within ten seconds, the process is killed and the result is
    /// [`Invocation::TimedOut`]. If the binary cannot be executed, the result is an
    /// [`Invocation::FunctionError`], like Lambda's `Runtime.InvalidEntrypoint`. If the process
    /// exits during initialization without reporting an error, the result is `Invocation::Crashed`.
    ///
    /// If this future is dropped, the process continues with the event until the next invocation
    /// replaces it with a new process.
    pub async fn invoke_within(&mut self, event: &Value, time_left: Duration) -> Invocation {
        if self.busy {
            self.stop().await;
        }
        self.busy = true;
        let (invocation, reusable) = match self.take_api_or_spawn().await {
            Ok(api) => {
                let outcome = self.run(&api, event, time_left).await;
                self.api = Some(api);
                outcome
            }
            Err(error) => (start_error_to_invocation(&error), false),
        };
        if !reusable {
            self.stop().await;
        }
        self.busy = false;
        invocation
    }

    /// Returns a handle that can kill the current process from another task.
    pub fn killer(&self) -> Killer {
        let slot = self.slot.clone();
        Killer { slot }
    }

    /// Returns how many processes have been started, including the first one.
    pub fn starts(&self) -> u64 {
        self.starts
    }

    /// Returns the id of the current process, or `None` if it was stopped or killed, or is known to
    /// have exited.
    pub fn pid(&self) -> Option<u32> {
        self.slot.pid()
    }

    /// Returns the running process's Runtime API, or starts a new process if none is running.
    async fn take_api_or_spawn(&mut self) -> Result<Api, StartError> {
        match self.api.take().filter(|_| self.slot.is_running()) {
            Some(api) => Ok(api),
            None => self.spawn().await,
        }
    }

    async fn spawn(&mut self) -> Result<Api, StartError> {
        let api = Api::open().await.map_err(StartError::Listen)?;
        let settings = &self.settings;
        let mut child = settings
            .command(api.address)
            .stdin(Stdio::null())
            .stdout(settings.stdout.stdio().map_err(StartError::Sink)?)
            .stderr(settings.stderr.stdio().map_err(StartError::Sink)?)
            .kill_on_drop(true)
            .spawn()
            .map_err(|source| StartError::Binary {
                path: settings.binary.clone(),
                source,
            })?;
        settings.stdout.collect(child.stdout.take());
        settings.stderr.collect(child.stderr.take());
        self.slot.set(child);
        self.starts += 1;
        Ok(api)
    }

    /// Waits until the process has initialized, which it signals with its first request for an
    /// event.
    async fn wait_for_init(&self, api: &Api) -> Result<(), StartError> {
        let mut init = api.init.clone();
        let init_result = async {
            // The value is cloned, because the guard must not be held across an await.
            let init = init.wait_for(|init| *init != Init::Running).await;
            init.map_or(Init::Running, |init| init.clone())
        };
        let init_result = tokio::select! {
            biased;
            init_result = init_result => init_result,
            status = self.slot.wait_for_exit() => return Err(StartError::Ended { status }),
            () = tokio::time::sleep(INIT_TIMEOUT) => return Err(StartError::TimedOut),
        };
        match init_result {
            Init::Done => Ok(()),
            Init::Failed(error) => Err(StartError::Failed(error)),
            Init::Running => Err(StartError::Ended { status: None }),
        }
    }

    /// Runs one invocation. If the process exits without responding, even before it receives the
    /// event, that is reported as a crash. Returns the result, and whether the process can be
    /// reused for another invocation.
    async fn run(&self, api: &Api, event: &Value, time_left: Duration) -> (Invocation, bool) {
        if let Err(error) = self.wait_for_init(api).await {
            return (start_error_to_invocation(&error), false);
        }
        let (requested, requested_receiver) = oneshot::channel();
        let (result, mut result_receiver) = oneshot::channel();
        api.enqueue(PendingInvocation {
            event: event.to_string().into_bytes(),
            time_left,
            function_arn: function_arn(&self.settings.function_name),
            requested,
            result,
        });
        let result_in_time = async {
            match tokio::time::timeout(INIT_TIMEOUT, requested_receiver).await {
                Ok(_) => tokio::time::timeout(time_left, &mut result_receiver)
                    .await
                    .ok(),
                Err(_elapsed) => None,
            }
        };
        let result = tokio::select! {
            biased;
            result = result_in_time => match result {
                Some(result) => result.ok(),
                None => return (Invocation::TimedOut, false),
            },
            // A process may respond and then exit, in which case its response has already arrived.
            _ = self.slot.wait_for_exit() => result_receiver.try_recv().ok(),
        };
        match result {
            Some(invocation) => (invocation, true),
            None => (Invocation::Crashed, false),
        }
    }

    async fn stop(&mut self) {
        self.api = None;
        self.slot.kill();
        self.slot.wait_for_exit().await;
    }
}

impl Consumer for LocalRuntime {
    async fn invoke(&mut self, event: Value, time_left: Duration) -> Invocation {
        self.invoke_within(&event, time_left).await
    }
}

impl Drop for LocalRuntime {
    fn drop(&mut self) {
        // Kill the process explicitly, because a `Killer` shares the child's handle, so
        // `kill_on_drop` would not take effect until the last `Killer` is dropped.
        self.slot.clear();
    }
}

/// Converts a failure to start the process into the result of an invocation.
fn start_error_to_invocation(error: &StartError) -> Invocation {
    let source =
        std::error::Error::source(error).map_or_else(String::new, |source| format!(": {source}"));
    match error {
        StartError::Ended { .. } => Invocation::Crashed,
        StartError::TimedOut => Invocation::TimedOut,
        StartError::Failed(text) => Invocation::FunctionError(text.clone()),
        StartError::Binary { .. } | StartError::Sink(_) | StartError::Listen(_) => {
            Invocation::FunctionError(format!("Runtime.InvalidEntrypoint: {error}{source}"))
        }
    }
}
