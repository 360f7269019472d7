//! Ready-made `main` functions, so that a project's own `migrate`, `prune` and `operate` binaries
//! need only one line each.

use crate::error::FunctionError;
use crate::migrate::migrate_with;
#[cfg(feature = "sqs")]
use crate::operate::{OperateAnswer, operate};
use crate::prune::prune;
#[cfg(feature = "sqs")]
use crate::schedule::send_and_prune;
use crate::time_left::custom_resource_deadline;
use crate::user_script::run_user_script;
use lambda_inbox::emf::Emf;
use lambda_inbox::install_log;
use lambda_runtime::{Error, LambdaEvent, service_fn};
use serde_json::Value;

/// Runs a Lambda function that calls [`migrate`](crate::migrate()), and then runs `sql` in one
/// transaction.
///
/// Use `sql` to create your own tables. It runs on every migration, so write
/// `CREATE TABLE IF NOT EXISTS`. Concurrent runs wait for each other. For numbered migrations, use
/// [`migrate_with`]. If `sql` fails, the error normally includes the line number. SQL in the event
/// is never run.
///
/// ```no_run
/// fn main() -> Result<(), lambda_inbox_functions::Error> {
///     lambda_inbox_functions::run_migrate("CREATE TABLE IF NOT EXISTS payment (id text, amount bigint)")
/// }
/// ```
///
/// # Errors
/// Returns an error if the Lambda runtime API cannot be reached. A failed migration only fails its
/// invocation.
///
/// # Panics
/// Panics if it is called inside a Tokio runtime, because it starts its own.
#[tokio::main(flavor = "current_thread")]
pub async fn run_migrate(sql: &'static str) -> Result<(), Error> {
    install_log();
    let migrate = move |event: LambdaEvent<Value>| {
        let until = custom_resource_deadline(&event.context);
        migrate_with(event, move |connection| {
            Box::pin(run_user_script(connection, sql, until))
        })
    };
    lambda_runtime::run(service_fn(migrate)).await
}

/// Runs a Lambda function that calls [`prune`] and writes its metrics. This is the `main` function
/// of `lambda-inbox-prune`.
///
/// `LAMBDA_INBOX_PRUNE_CONSUMERS` must list the consumers to prune, or be `*` for all of them.
///
/// If it lists names rather than `*`, or `LAMBDA_INBOX_PUBLISH_TO` is set, the function also sends
/// the outbox messages for the destinations in `LAMBDA_INBOX_PUBLISH_TO`, and writes the outbox's
/// metrics. The event `{"relay": {}}` sends without pruning. Sending requires the `sqs` feature.
///
/// ```no_run
/// fn main() -> Result<(), lambda_inbox_functions::Error> {
///     lambda_inbox_functions::run_prune()
/// }
/// ```
///
/// # Errors
/// Returns an error if the Lambda runtime API cannot be reached. A failed prune only fails its
/// invocation.
///
/// # Panics
/// Panics if it is called inside a Tokio runtime, because it starts its own.
#[tokio::main(flavor = "current_thread")]
pub async fn run_prune() -> Result<(), Error> {
    install_log();
    let emf = Emf::install()?;
    let run = move |event| prune_with_metrics(event, emf);
    #[cfg(feature = "sqs")]
    let run = move |event| send_and_prune(event, run);
    lambda_runtime::run(service_fn(run)).await
}

/// Runs a Lambda function that calls [`operate`](crate::operate()) and writes the outbox's metrics.
///
/// This is the `main` function of `lambda-inbox-operate`. Pass the deployed function's name to
/// `inboxctl` as `--function`.
///
/// ```no_run
/// fn main() -> Result<(), lambda_inbox_functions::Error> {
///     lambda_inbox_functions::run_operate()
/// }
/// ```
///
/// # Errors
/// Returns an error if the Lambda runtime API cannot be reached. A failed command only fails its
/// invocation.
///
/// # Panics
/// Panics if it is called inside a Tokio runtime, because it starts its own.
#[cfg(feature = "sqs")]
#[tokio::main(flavor = "current_thread")]
pub async fn run_operate() -> Result<(), Error> {
    install_log();
    let emf = Emf::install()?;
    let run = |event: LambdaEvent<Value>| async move {
        let answer = operate(event).await;
        // Write the metrics only after the `relay` command, which sends the outbox messages. The
        // gauges keep their values between invocations, so writing them after any other command
        // would repeat the last relay's values.
        if let Ok(OperateAnswer::Relay(_)) = answer {
            emf.write();
        }
        answer
    };
    lambda_runtime::run(service_fn(run)).await
}

async fn prune_with_metrics(event: LambdaEvent<Value>, emf: Emf) -> Result<Value, FunctionError> {
    // Write no metrics after a failure, because the gauges still hold the values of the last
    // successful run.
    let answer = prune(event).await?;
    if !answer.report.dry_run {
        emf.write();
    }
    serde_json::to_value(answer).map_err(FunctionError::Input)
}
