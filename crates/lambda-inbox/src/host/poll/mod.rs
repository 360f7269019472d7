//! Polls the queue if the application runs outside of Lambda, for example on a laptop or in a
//! container.
//!
//! Like Lambda's own poller, it passes one batch at a time to the service, so one process behaves
//! like one execution environment.

mod source;

use self::source::{Messages, PolledQueue};
use crate::error::BoxError;
use crate::process::stop::is_stopping;
use crate::process::{connections, stop};
use crate::source::event::InboxEvent;
use crate::sqs::heartbeat;
use aws_lambda_events::sqs::SqsBatchResponse;
use futures_util::FutureExt;
use lambda_runtime::{Context, LambdaEvent};
use std::any::Any;
use std::fmt::Debug;
use std::panic::AssertUnwindSafe;
use std::time::Duration;
use tokio::task::JoinSet;
use tokio::time::Instant;
use tower::{Service, ServiceExt};

/// The backoff after the first failure. It doubles with each further failure, up to
/// [`BACKOFF_MAX`].
const BACKOFF_INITIAL: Duration = Duration::from_secs(1);
const BACKOFF_MAX: Duration = Duration::from_secs(60);

/// The timeout for checking one inbox's connection. It is longer than the connection timeout in
/// `lambda-inbox-store`.
const CONNECTION_CHECK_TIMEOUT: Duration = Duration::from_secs(10);

/// Processes messages until the process is asked to stop. Running handlers then finish, and the
/// messages that have not started are released to the queue.
///
/// # Errors
/// If the queue or the database is unusable at startup.
pub(crate) async fn poll<S>(url: &str, mut service: S) -> Result<(), PollError>
where
    S: Service<LambdaEvent<InboxEvent>, Response = SqsBatchResponse>,
    S::Error: Debug,
{
    let source = PolledQueue::open(url).await.map_err(PollError)?;
    check_connections().await.map_err(PollError)?;
    stop::listen().map_err(|error| PollError(error.into()))?;
    tracing::info!(queue = url, "polling");
    let inboxes = connections::all().into_iter();
    let _background: JoinSet<()> = inboxes
        .filter_map(|inbox| inbox.background_task())
        .collect();
    let mut backoff = BACKOFF_INITIAL;
    let mut is_backing_off = false;
    while !is_stopping() {
        let work = async {
            check_connections().await?;
            let messages = source.receive().await?;
            if messages.is_empty() {
                return Ok(false);
            }
            match is_stopping() {
                true => source.release(&messages).await?,
                false => process_batch(&source, &mut service, &messages).await?,
            }
            Ok::<_, BoxError>(true)
        };
        match work.await {
            Ok(has_received) => {
                if has_received {
                    backoff = BACKOFF_INITIAL;
                }
                if std::mem::take(&mut is_backing_off) {
                    tracing::info!("polling again");
                }
            }
            Err(error) => {
                tracing::error!(reason = %error, pause = ?backoff, "polling is backing off");
                is_backing_off = true;
                // Close all connections, because a dead connection could still pass
                // `check_connections`, and we would then receive messages that we cannot process.
                connections::close_all();
                stop::sleep_unless_stopping(backoff).await;
                backoff = (backoff * 2).min(BACKOFF_MAX);
            }
        }
    }
    tracing::info!("stopped");
    Ok(())
}

/// Checks that every inbox has a database connection. Polling pauses while this check fails, so
/// that messages do not use up their `maxReceiveCount` during an outage.
async fn check_connections() -> Result<(), BoxError> {
    for inbox in connections::all() {
        inbox
            .check(Instant::now() + CONNECTION_CHECK_TIMEOUT)
            .await?;
    }
    Ok(())
}

/// Passes a batch to the service, and deletes the messages that its response does not list as
/// failed.
async fn process_batch<S>(
    source: &PolledQueue,
    service: &mut S,
    messages: &Messages,
) -> Result<(), BoxError>
where
    S: Service<LambdaEvent<InboxEvent>, Response = SqsBatchResponse>,
    S::Error: Debug,
{
    let event = LambdaEvent::new(messages.event()?, Context::default());
    let invocation = async { service.ready().await?.call(event).await };
    let invocation = AssertUnwindSafe(invocation).catch_unwind();
    let result = heartbeat::extend_during(&source.queue, messages.receipts(), invocation).await;
    let response = result.map_err(|panic| describe_panic(&*panic))?;
    let response = response.map_err(|error| format!("{error:?}"))?;
    let deletable = messages.deletable(&response)?;
    let failed = response.batch_item_failures.len();
    tracing::info!(done = deletable.len(), failed, "batch finished");
    source.delete(&deletable).await
}

/// The reason why polling could not start.
#[derive(thiserror::Error)]
#[error("{0}")]
pub(crate) struct PollError(BoxError);

lambda_inbox_connect::debug_is_text!(PollError);

fn describe_panic(panic: &(dyn Any + Send)) -> String {
    let message = panic.downcast_ref::<&str>().copied();
    format!("the service panicked: {}", message.unwrap_or("(no text)"))
}
