//! Whole programs, so that a project's own `migrate`, `prune` and `operate` are one line each.

use crate::error::FunctionError;
use crate::migrate::migrate_with;
#[cfg(feature = "sqs")]
use crate::operate::{OperateAnswer, operate};
use crate::own_script::run_own_script;
use crate::prune::prune;
#[cfg(feature = "sqs")]
use crate::schedule::send_and_prune;
use crate::time_left::work_until_with_answer;
use lambda_inbox::emf::Emf;
use lambda_inbox::install_log;
use lambda_runtime::{Error, LambdaEvent, service_fn};
use serde_json::Value;

/// Runs a Lambda function that does what [`migrate`](crate::migrate()) does, and then runs `sql` as one transaction.
///
/// `sql` creates your own tables. It runs at every deployment, so write `CREATE TABLE IF NOT EXISTS`. For numbered migrations, or
/// if two deployments may run it at once, use [`migrate_with`]. An error names its line. SQL in the event is never run.
///
/// ```no_run
/// fn main() -> Result<(), lambda_inbox_functions::Error> {
///     lambda_inbox_functions::run_migrate("CREATE TABLE IF NOT EXISTS payment (id text, amount bigint)")
/// }
/// ```
///
/// # Errors
/// If Lambda's runtime cannot be reached. A migration that fails is an error of its invocation.
///
/// # Panics
/// If it is called inside a Tokio runtime, because it starts its own.
#[tokio::main(flavor = "current_thread")]
pub async fn run_migrate(sql: &'static str) -> Result<(), Error> {
    install_log();
    let migrate = move |event: LambdaEvent<Value>| {
        let until = work_until_with_answer(&event.context);
        migrate_with(event, move |owner| {
            Box::pin(run_own_script(owner, sql, until))
        })
    };
    lambda_runtime::run(service_fn(migrate)).await
}

/// Runs a Lambda function that does what [`prune`] does, and writes its metrics. `lambda-inbox-prune` is this program.
///
/// If `LAMBDA_INBOX_PRUNE_CONSUMERS` or `LAMBDA_INBOX_PUBLISH_TO` is set, it also sends what the outbox has for the destinations in the
/// latter, and writes the outbox's metrics. The event `{"relay": {}}` does only that. Sending needs the feature `sqs`.
///
/// ```no_run
/// fn main() -> Result<(), lambda_inbox_functions::Error> {
///     lambda_inbox_functions::run_prune()
/// }
/// ```
///
/// # Errors
/// If Lambda's runtime cannot be reached. A prune that fails is an error of its invocation.
///
/// # Panics
/// If it is called inside a Tokio runtime, because it starts its own.
#[tokio::main(flavor = "current_thread")]
pub async fn run_prune() -> Result<(), Error> {
    install_log();
    let emf = Emf::install()?;
    let run = move |event| prune_with_metrics(event, emf);
    #[cfg(feature = "sqs")]
    let run = move |event| send_and_prune(event, run);
    lambda_runtime::run(service_fn(run)).await
}

/// Runs a Lambda function that does what [`operate`](crate::operate()) does, and writes the outbox's metrics.
///
/// `lambda-inbox-operate` is this program. Pass the deployed function's name to `inboxctl` as `--function`.
///
/// ```no_run
/// fn main() -> Result<(), lambda_inbox_functions::Error> {
///     lambda_inbox_functions::run_operate()
/// }
/// ```
///
/// # Errors
/// If Lambda's runtime cannot be reached. A command that fails is an error of its invocation.
///
/// # Panics
/// If it is called inside a Tokio runtime, because it starts its own.
#[cfg(feature = "sqs")]
#[tokio::main(flavor = "current_thread")]
pub async fn run_operate() -> Result<(), Error> {
    install_log();
    let emf = Emf::install()?;
    let run = |event: LambdaEvent<Value>| async move {
        let answer = operate(event).await;
        // The gauges hold the values of the last run of the outbox, and would be repeated by any other command.
        if let Ok(OperateAnswer::Relay(_)) = answer {
            emf.write();
        }
        answer
    };
    lambda_runtime::run(service_fn(run)).await
}

async fn prune_with_metrics(event: LambdaEvent<Value>, emf: Emf) -> Result<Value, FunctionError> {
    // Write nothing after a failure: the gauges still hold the values of the last run that succeeded.
    let answer = prune(event).await?;
    if !answer.report.dry_run {
        emf.write();
    }
    serde_json::to_value(answer).map_err(FunctionError::Input)
}
