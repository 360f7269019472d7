//! Runs the commands that `lambda-inbox-functions` implements.
//!
//! A command runs in this process by default. With `--function`, it runs in a deployed Lambda
//! function instead, which can reach a database in a private network.
//!
//! Both run the same code, so they give the same result. A bastion host would expose all tables,
//! and an HTTP API would need its own authentication.

use crate::aws::{ATTEMPTS_MAX, INITIAL_BACKOFF, preload_credentials};
use crate::print::{escape_strings, shell_quote_if_needed};
use crate::store_variables;
use aws_sdk_lambda::Client;
use aws_sdk_lambda::config::retry::RetryConfig;
use aws_sdk_lambda::config::timeout::TimeoutConfig;
use aws_sdk_lambda::error::ProvideErrorMetadata;
use aws_sdk_lambda::primitives::Blob;
use aws_sdk_lambda::types::LogType;
use base64::prelude::{BASE64_STANDARD, Engine};
use clap::Args;
use clap::builder::NonEmptyStringValueParser;
use lambda_inbox_connect::{ConnectError, aws, table};
use lambda_inbox_functions::{
    self as functions, FunctionError, NoConnection, calls, examine, inspect, overview, parked,
    redrive,
};
use lambda_runtime::{Context, LambdaEvent};
use serde::Serialize;
use serde::de::DeserializeOwned;
use serde_json::{Value, json};
use std::sync::OnceLock;
use std::time::{Duration, Instant, SystemTime};

pub(crate) use lambda_inbox_connect::aws::config as aws_config;

/// An error that is only printed, so callers do not need its type.
pub(crate) type Error = Box<dyn std::error::Error + Send + Sync>;

/// The time limit for a command that runs in this process. It matches the longest timeout of the
/// deployed functions.
pub(crate) const COMMAND_TIMEOUT: Duration = Duration::from_secs(900);

/// The exit code of a command that could not do its work. Exit code 1 means that `doctor` or
/// `verify` found a problem.
pub(crate) const EXIT_FAILURE: u8 = 3;

/// The variable that stands in for `--stack`.
pub(crate) const STACK_VARIABLE: &str = "LAMBDA_INBOX_STACK";

/// Options that all commands accept. The help shows them only where they have an effect.
#[derive(Args, Clone, Debug, Default)]
pub(crate) struct Common {
    /// Use the functions and queues of this CloudFormation stack. The default is LAMBDA_INBOX_STACK
    #[arg(
        long,
        global = true,
        hide = true,
        value_name = "NAME",
        display_order = 99
    )]
    #[arg(value_parser = NonEmptyStringValueParser::new())]
    pub(crate) stack: Option<String>,
    /// Run the command in this Lambda function, instead of connecting to DATABASE_URL
    #[arg(
        long,
        global = true,
        hide = true,
        value_name = "NAME",
        display_order = 100
    )]
    pub(crate) function: Option<String>,
    /// Print JSON
    #[arg(long, global = true, hide = true, display_order = 101)]
    pub(crate) json: bool,
    /// The command's own `--consumer` option, which also chooses among the consumers of a stack.
    #[arg(skip)]
    pub(crate) consumer: Option<String>,
    /// The name of the stack that is in use, whether it came from the option or the variable.
    #[arg(skip)]
    pub(crate) resolved_stack: Option<String>,
    /// Whether `function` was taken from the stack, and not passed by the user.
    #[arg(skip)]
    pub(crate) is_function_from_stack: bool,
}

/// The deployed function that runs a command. Migrations have their own function, because they need
/// more database privileges.
pub(crate) enum FunctionKind {
    /// The operate function, which runs `inboxctl` commands inside the user's VPC. It handles
    /// several commands, so both request and response are nested under the command name given here.
    Operate(&'static str),
    Migrate,
    Prune,
}

/// A command, together with the function that runs it and its response type.
pub(crate) trait Call: Serialize {
    const FUNCTION: FunctionKind;
    type Response: DeserializeOwned;
}

macro_rules! calls {
    ($($command:ty, $function:expr => $response:ty;)+) => {$(
        impl Call for $command {
            const FUNCTION: FunctionKind = $function;
            type Response = $response;
        }
    )+};
}

calls! {
    examine::Examine, FunctionKind::Operate("examine") => examine::Facts;
    inspect::Explain, FunctionKind::Operate("explain") => inspect::Explanation;
    inspect::StatusRequest, FunctionKind::Operate("status") => inspect::Status;
    inspect::FailuresRequest, FunctionKind::Operate("failures") => inspect::Failures;
    inspect::Forget, FunctionKind::Operate("forget") => inspect::Forgotten;
    redrive::Lookup, FunctionKind::Operate("lookup") => redrive::LookupAnswer;
    redrive::CausesRequest, FunctionKind::Operate("causes") => redrive::LoggedCauses;
    functions::Reopen, FunctionKind::Operate("reopen") => functions::Reopened;
    functions::Relay, FunctionKind::Operate("relay") => functions::RelayAnswer;
    functions::OutboxCommand, FunctionKind::Operate("outbox") => functions::OutboxAnswer;
    parked::ParkedCommand, FunctionKind::Operate("parked") => parked::ParkedAnswer;
    calls::CallsCommand, FunctionKind::Operate("calls") => calls::CallsAnswer;
    overview::Overview, FunctionKind::Operate("overview") => Value;
    functions::Overrides, FunctionKind::Prune => functions::PruneAnswer;
    functions::Migrate, FunctionKind::Migrate => functions::MigrateAnswer;
}

impl Common {
    /// Runs a command in the Lambda function that `--function` names, or in this process if that
    /// option is not set. Unless `--json` is set, the strings in the response are escaped for the
    /// terminal.
    pub(crate) async fn call<C: Call>(&self, command: &C) -> Result<C::Response, Error> {
        let (input, expected_function) = match C::FUNCTION {
            FunctionKind::Operate(name) => (json!({ name: command }), "lambda-inbox-operate"),
            FunctionKind::Migrate => (json!(command), "the migrate function"),
            FunctionKind::Prune => (json!(command), "lambda-inbox-prune"),
        };
        let mut response = match &self.function {
            Some(name) => {
                let response = invoke(name, input, None).await?.response;
                response.map_err(|message| describe_failure(name, &C::FUNCTION, &message))?
            }
            None => run_locally(C::FUNCTION, input).await?,
        };
        if let FunctionKind::Operate(name) = C::FUNCTION {
            response = response.get_mut(name).map(Value::take).unwrap_or_default();
        }
        if !self.json {
            escape_strings(&mut response);
        }
        serde_json::from_value(response).map_err(|error| {
            format!(
                "the function returned an unexpected response ({error}); check that --function \
                 refers to {expected_function}, and that its version matches inboxctl's"
            )
            .into()
        })
    }
}

/// Describes a deployed function's error, and names the fix if the function lacks the command.
fn describe_failure(name: &str, function: &FunctionKind, message: &str) -> String {
    if let FunctionKind::Operate(command) = function {
        let refusals = [
            &format!("unknown variant `{command}`"),
            "unknown variant `accept`",
            "unknown field `replace`",
            "unknown field `resolve_each`",
        ];
        if let Some(refusal) = refusals.iter().find(|refusal| message.contains(*refusal)) {
            return format!(
                "the function {name} is older than inboxctl, and lacks this command ({refusal}): \
                 rebuild it with lambda-inbox {} and deploy it; see \"The operate function\" in \
                 docs/guide/deploying.md",
                env!("CARGO_PKG_VERSION")
            );
        }
    }
    format!("the function {name}: {message}")
}

/// Returns whether the environment configures a Postgres database.
pub(crate) fn has_database() -> bool {
    let settings = [table::DATABASE_URL, table::DB_HOST, table::DB_SECRET_ARN];
    settings
        .map(store_variables::get)
        .iter()
        .any(Option::is_some)
}

/// Returns whether the environment configures an inbox on Redis or DynamoDB.
pub(crate) fn has_redis_or_dynamodb() -> bool {
    let stores = [table::REDIS_URL, table::DYNAMODB_TABLE];
    stores.map(store_variables::get).iter().any(Option::is_some)
}

/// Describes the database in `DATABASE_URL` for the user, such as `shop on localhost`.
pub(crate) fn describe_database() -> String {
    let url = table::DATABASE_URL.in_env();
    let url = url.and_then(|url| lambda_inbox_connect::read_url(&url).ok());
    // Part of a password that was not percent-encoded can end up in the database name, so a name
    // with `@` is not shown.
    url.map(|url| url.options)
        .filter(|options| {
            !options
                .get_database()
                .is_some_and(|name| name.contains('@'))
        })
        .map_or("the database".to_owned(), |options| {
            let name = options.get_database().unwrap_or(options.get_username());
            format!("{name} on {}", options.get_host())
        })
}

/// Returns whether the key retention is set in the local environment. The deployed functions have
/// their own setting.
pub(crate) fn has_retention() -> bool {
    // `LAMBDA_INBOX_RETENTION_PER_CONSUMER` is not enough, because the consumers that it does not
    // list would get the default retention.
    store_variables::get(table::RETENTION).is_some()
}

pub(crate) const NO_DATABASE: &str = "no database is configured: set DATABASE_URL, or, if this machine cannot reach the database, pass --stack, or a \
                           deployed function with --function; for an inbox on DynamoDB, set LAMBDA_INBOX_DYNAMODB_TABLE";

/// Fails if no database is configured. If the login may need AWS credentials, this loads them
/// first, because a connection has to open within five seconds.
pub(crate) async fn prepare_database_login() -> Result<(), Error> {
    if !has_database() {
        lambda_inbox_connect::check_environment()?;
        return Err(NO_DATABASE.into());
    }
    if table::DATABASE_URL.in_env().is_none() {
        preload_credentials().await;
    }
    Ok(())
}

/// Calls the function's handler in this process.
async fn run_locally(function: FunctionKind, input: Value) -> Result<Value, Error> {
    prepare_database_login().await?;
    let deadline = (SystemTime::now() + COMMAND_TIMEOUT).duration_since(SystemTime::UNIX_EPOCH)?;
    let mut context = Context::default();
    context.deadline = deadline.as_millis().try_into()?;
    let event = LambdaEvent::new(input, context);
    let response = match function {
        FunctionKind::Operate(_) => serde_json::to_value(
            functions::operate(event)
                .await
                .map_err(describe_local_failure)?,
        ),
        FunctionKind::Migrate => Ok(functions::migrate(event).await?),
        FunctionKind::Prune => serde_json::to_value(functions::prune(event).await?),
    };
    Ok(response?)
}

/// Replaces the advice about a function's network, which does not apply to this process.
fn describe_local_failure(error: FunctionError) -> Error {
    let FunctionError::Connect(NoConnection::Connect(cause)) = &error else {
        return error.into();
    };
    let reason = if let ConnectError::NoAnswer { address } = cause {
        format!("{address} did not answer in time")
    } else if let ConnectError::Unreachable { address, source } = cause {
        format!("{address}: {source}")
    } else {
        return error.into();
    };
    let fix = "check its address and that it is running, or pass --function if it is private";
    format!("this machine cannot reach the database ({reason}): {fix}").into()
}

/// The error codes that `Invoke` returns if the function is not ready. For example, a function in a
/// VPC becomes inactive after 14 idle days, and the next invocation fails but reactivates it. These
/// codes mean that the function has not run, so it is safe to retry any command.
///
/// Source: AWS Lambda Developer Guide, "Lambda function states", and each `Invoke` error that is
/// documented with advice to wait.
const NOT_READY_CODES: [&str; 7] = [
    "ResourceNotReadyException",
    "ResourceConflictException",
    "CodeArtifactUserPendingException",
    "CodeArtifactUserDeletedException",
    "ENINotReadyException",
    "SnapStartNotReadyException",
    "SnapStartRegenerationFailureException",
];

/// The error codes that `Invoke` returns if it is throttled. The function has not run in this case
/// either.
const THROTTLED_CODES: [&str; 2] = ["TooManyRequestsException", "EC2ThrottledException"];

/// The maximum time to wait for a function that is not ready.
const READY_TIMEOUT: Duration = Duration::from_secs(600);
/// How much the retry delay grows after each "not ready" response.
const READY_DELAY_STEP: Duration = Duration::from_millis(250);

/// The result of an invocation in which the function ran, whether or not it succeeded.
pub(crate) struct Invocation {
    /// The function's response, or its error message.
    pub(crate) response: Result<Value, String>,
    /// The last 4 KB of the invocation's log. Empty unless the log was requested.
    pub(crate) log: String,
}

/// Invokes a function synchronously, and retries if it is throttled or not ready.
///
/// Fails if Lambda did not run the function or did not respond. If the function itself fails, its
/// error is returned in [`Invocation::response`].
pub(crate) async fn invoke(
    name: &str,
    input: Value,
    log_type: Option<LogType>,
) -> Result<Invocation, Error> {
    let region = region(name).await?;
    let not_found_message = format!("there is no function {name} in {region}");
    let timeout = COMMAND_TIMEOUT + Duration::from_secs(10);
    // `aws_config` sets short timeouts for each attempt and for the whole operation. Override both,
    // because a command can run for minutes.
    let timeouts = TimeoutConfig::builder()
        .operation_attempt_timeout(timeout)
        .operation_timeout(timeout)
        .build();
    let config = aws_sdk_lambda::config::Builder::from(&aws_config(region, "LAMBDA"))
        .timeout_config(timeouts)
        // Disable the SDK's retries. Otherwise a late response could make a write command run
        // twice.
        .retry_config(RetryConfig::disabled())
        .build();
    let request = Client::from_conf(config).invoke().function_name(name);
    let request = request
        .payload(Blob::new(input.to_string()))
        .set_log_type(log_type);
    let started_at = Instant::now();
    let mut ready_delay = Duration::ZERO;
    let mut backoff = (0..ATTEMPTS_MAX - 1).map(|retry| INITIAL_BACKOFF * 2_u32.pow(retry));
    let response = loop {
        let error = match request.clone().send().await {
            Ok(response) => break response,
            Err(error) => error,
        };
        let reason = error
            .message()
            .unwrap_or("no reason given")
            .escape_debug()
            .to_string();
        match error.code().unwrap_or_default() {
            "ResourceNotFoundException" => return Err(not_found_message.into()),
            "AccessDeniedException" => {
                return Err(
                    format!("lambda:InvokeFunction was denied for {name}: {reason}").into(),
                );
            }
            code if THROTTLED_CODES.contains(&code) => {
                if let Some(delay) = backoff.next() {
                    tokio::time::sleep(delay).await;
                    continue;
                }
                let fix = "try again, or raise its reserved concurrency";
                return Err(format!("Lambda throttled the function {name}: {fix}").into());
            }
            code if !NOT_READY_CODES.contains(&code) => return Err(error.into()),
            _ if started_at.elapsed() > READY_TIMEOUT => {
                let fix = format!(
                    "`aws lambda get-function-configuration --function-name {}` shows why",
                    shell_quote_if_needed(name)
                );
                return Err(
                    format!("the function {name} is still not ready ({reason}): {fix}").into(),
                );
            }
            _ if ready_delay.is_zero() => eprintln!(
                "{name} is not ready ({reason}). Waiting for Lambda to start it; this can take \
                 minutes if the function has been idle for weeks."
            ),
            _ => {}
        }
        ready_delay += READY_DELAY_STEP;
        tokio::time::sleep(ready_delay).await;
    };
    let payload = response.payload.map(Blob::into_inner).unwrap_or_default();
    let payload: Value = serde_json::from_slice(&payload).unwrap_or_default();
    let log = BASE64_STANDARD.decode(response.log_result.unwrap_or_default());
    let error = response.function_error.map(|_| {
        let message = payload["errorMessage"].as_str();
        message
            .unwrap_or("the invocation failed without an error message; check the function's log")
            .to_owned()
    });
    Ok(Invocation {
        response: error.map_or(Ok(payload), Err),
        log: String::from_utf8_lossy(&log.unwrap_or_default()).into_owned(),
    })
}

/// The region of the stack that is in use.
pub(crate) static STACK_REGION: OnceLock<String> = OnceLock::new();

/// Returns the region in an ARN or a queue URL. For a plain name, returns the stack's region, or
/// else the user's default region.
pub(crate) async fn region(name: &str) -> Result<String, Error> {
    match lambda_inbox::address::region_of(name).or(STACK_REGION.get().map(String::as_str)) {
        Some(region) => Ok(region.to_owned()),
        None => aws::region().await.ok_or_else(|| NO_REGION.into()),
    }
}

const NO_REGION: &str =
    "no AWS region is set: set AWS_REGION, or AWS_PROFILE to a profile that has a region";
