//! Runs the service: on Lambda, on an event from a file, or by polling a queue.

mod event_file;
#[cfg(feature = "poll")]
mod poll;
mod snapstart;

use self::snapstart::CloseConnections;
#[cfg(feature = "emf")]
use crate::emf::{Emf, EmfService};
use crate::process::log::install_log;
use crate::source::event::InboxEvent;
use aws_lambda_events::sqs::SqsBatchResponse;
use lambda_inbox_connect::table::{AWS_LAMBDA_RUNTIME_API, EVENT_FILE};
use lambda_runtime::layers::TracingLayer;
use lambda_runtime::{Diagnostic, LambdaEvent, Runtime};
use std::fmt::Debug;
use std::sync::Arc;
use tower::Service;

/// Starts the Lambda runtime and processes invocations with an
/// [`InboxService`](crate::InboxService), which you can wrap in your own tower layers. On Lambda,
/// it returns only if the Runtime API becomes unavailable.
///
/// If `LAMBDA_INBOX_EVENT_FILE` is set outside of Lambda, it processes only the event in that file
/// and prints each outcome. You can also run the function locally with `cargo lambda watch`.
///
/// With SnapStart, every inbox's connections are closed before the snapshot, and reopened when they
/// are next needed.
///
/// This function calls [`install_log`]. On Lambda, it logs a warning if the binary was built with
/// `panic = "abort"`. On Lambda with the `emf` feature, it also writes CloudWatch metrics to the
/// log, unless another metrics recorder is already installed.
///
/// If you call `lambda_runtime::run` instead, you still get the metrics, but no SnapStart hook, and
/// no log unless you install a subscriber.
///
/// # Outside of Lambda
/// With the `poll` feature, it polls the queue in `LAMBDA_INBOX_QUEUE_URL`, receives up to ten
/// messages at a time, and deletes those that have committed. To increase throughput, run more
/// processes.
///
/// - The queue can have any visibility timeout, because the timeout is extended while messages are
///   being processed. Handlers are subject to the [time limit](crate::InboxBuilder::time_limit).
/// - The database must be reachable at startup. During a later outage, polling backs off so that
///   messages do not use up their `maxReceiveCount`.
/// - After an outage, some messages stay hidden for a few minutes, and then reappear by themselves.
/// - Backoff and sending from the outbox are enabled by default. To pause, scale to zero.
/// - A poller is identified by its executable and queue, so one application that reads two queues
///   under one consumer name is reported as two functions that share that name.
/// - To collect metrics, install your own recorder for the `metrics` 0.24 crate.
/// - Credentials are loaded from the same sources as in AWS's tools. For an emulator, set dummy
///   credentials. The required permissions are `sqs:ReceiveMessage`, `sqs:DeleteMessage`,
///   `sqs:ChangeMessageVisibility` and `sqs:GetQueueAttributes`.
/// - On SIGTERM or Ctrl-C, it lets running handlers finish, releases the other messages to the
///   queue, and returns `Ok`. This takes at most the time limit plus ten seconds. If you send a
///   second signal or kill the process, no message is lost, but received messages stay invisible
///   until their visibility timeout expires.
///
/// # Errors
/// Returns an error if the application is not running on Lambda and has no queue to poll, or if the
/// Runtime API is unreachable. When polling, it returns an error if the queue or the database is
/// unusable at startup. With an event file, it also returns an error if any message would be
/// redelivered.
pub async fn run<S>(service: S) -> Result<(), lambda_runtime::Error>
where
    S: Service<LambdaEvent<InboxEvent>, Response = SqsBatchResponse> + Clone + Send + 'static,
    S::Error: Into<Diagnostic> + Debug + Send,
    S::Future: Send + 'static,
{
    if std::env::var_os(AWS_LAMBDA_RUNTIME_API.name).is_none() {
        if let Some(path) = EVENT_FILE.in_env() {
            install_log();
            return Ok(event_file::run(&path, service).await?);
        }
        #[cfg(feature = "poll")]
        if let Some(url) = crate::process::queue_url() {
            install_log();
            return Ok(poll::poll(&url, service).await?);
        }
        return Err(NotOnLambda.into());
    }
    install_log();
    if cfg!(panic = "abort") {
        tracing::warn!(
            fix = "[profile.release] panic = \"unwind\" in Cargo.toml; cargo-lambda aborts by default",
            "this binary was built so that panics abort: a panic in one handler fails the whole \
             batch"
        );
    }
    #[cfg(feature = "emf")]
    let service = EmfService::new(Emf::get_or_install(), service);
    Runtime::new(service)
        .layer(TracingLayer::new())
        .register_snapstart_resource(Arc::new(CloseConnections))
        .run_concurrent()
        .await
}

/// Returned if the process is not running on Lambda, and has neither an event file nor a queue to
/// poll.
#[derive(thiserror::Error)]
#[cfg_attr(
    feature = "poll",
    error(
        "this application is not running on Lambda and has no queue to poll; set \
         LAMBDA_INBOX_QUEUE_URL to the queue's URL, and AWS_ENDPOINT_URL too if you use an \
         emulator; or run it as a function, with LAMBDA_INBOX_EVENT_FILE=event.json or \
         `cargo lambda watch`"
    )
)]
#[cfg_attr(
    not(feature = "poll"),
    error(
        "this program is a Lambda function, but it is not running on Lambda. To run it locally, \
         set LAMBDA_INBOX_EVENT_FILE=event.json or use `cargo lambda watch`. To poll a queue, \
         enable the `poll` feature of lambda-inbox and set LAMBDA_INBOX_QUEUE_URL"
    )
)]
struct NotOnLambda;

lambda_inbox_connect::debug_is_text!(NotOnLambda);
