//! Where a command runs: in this process, or inside the database's network, in the function that is there for it.

use crate::print::make_harmless;
use aws_config::SdkConfig;
use aws_sdk_lambda::Client;
use aws_sdk_lambda::config::retry::RetryConfig;
use aws_sdk_lambda::config::timeout::TimeoutConfig;
use aws_sdk_lambda::error::ProvideErrorMetadata;
use aws_sdk_lambda::primitives::Blob;
use aws_sdk_lambda::types::LogType;
use aws_sdk_sqs::error::SdkError;
use aws_sdk_sqs::operation::get_queue_url::GetQueueUrlError;
use base64::prelude::{BASE64_STANDARD, Engine};
use clap::Args;
use lambda_inbox::sqs::{self, Queue};
use lambda_inbox_connect::aws;
use lambda_inbox_connect::table;
use lambda_inbox_functions::{self as functions, examine, inspect, overview, parked};
use lambda_runtime::{Context, LambdaEvent};
use serde::Serialize;
use serde::de::DeserializeOwned;
use serde_json::{Value, json};
use std::time::{Duration, Instant, SystemTime};

/// An error whose text is all that anybody needs.
pub(crate) type Error = Box<dyn std::error::Error + Send + Sync>;

/// The longest timeout of our functions. In this process a command may take as long.
pub(crate) const TIME_MAX: Duration = Duration::from_secs(900);

/// A command could not do its work. 1 means that `doctor` has found something.
pub(crate) const FAILED: u8 = 3;

/// Options that all commands accept. The help shows them only where they have an effect.
#[derive(Args, Debug)]
pub(crate) struct Common {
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
}

/// Which of the functions does it. They have different rights in the database.
pub(crate) enum Duty {
    /// This one has several commands, so each goes under its name, and so does its answer.
    Operate(&'static str),
    Migrate,
    Prune,
}

/// A command of one of the functions.
pub(crate) trait Call: Serialize {
    const DUTY: Duty;
    type Answer: DeserializeOwned;
}

macro_rules! calls {
    ($($command:ty, $duty:expr => $answer:ty;)+) => {$(
        impl Call for $command {
            const DUTY: Duty = $duty;
            type Answer = $answer;
        }
    )+};
}

calls! {
    examine::Examine, Duty::Operate("examine") => examine::Facts;
    inspect::Explain, Duty::Operate("explain") => inspect::Explanation;
    inspect::AskStatus, Duty::Operate("status") => inspect::Status;
    inspect::AskFailures, Duty::Operate("failures") => inspect::Failures;
    inspect::Forget, Duty::Operate("forget") => inspect::Forgotten;
    functions::RedriveInput, Duty::Operate("redrive") => functions::Redriven;
    functions::Reopen, Duty::Operate("reopen") => functions::Reopened;
    functions::Relay, Duty::Operate("relay") => functions::RelayAnswer;
    functions::OutboxCommand, Duty::Operate("outbox") => functions::OutboxAnswer;
    parked::ParkedCommand, Duty::Operate("parked") => parked::ParkedAnswer;
    overview::Overview, Duty::Operate("overview") => Value;
    functions::Overrides, Duty::Prune => functions::PruneAnswer;
    functions::Migrate, Duty::Migrate => functions::MigrateReport;
}

impl Common {
    /// Runs a command, in the function if there is one.
    pub(crate) async fn call<C: Call>(&self, command: &C) -> Result<C::Answer, Error> {
        let (input, expected) = match C::DUTY {
            Duty::Operate(name) => (json!({ name: command }), "lambda-inbox-operate"),
            Duty::Migrate => (json!(command), "the migrate function"),
            Duty::Prune => (json!(command), "lambda-inbox-prune"),
        };
        let mut answer = match &self.function {
            Some(name) => {
                let answer = invoke(name, input, None).await?.answer;
                answer.map_err(|text| format!("the function {name}: {text}"))?
            }
            None => here(C::DUTY, input).await?,
        };
        if let Duty::Operate(name) = C::DUTY {
            answer = answer.get_mut(name).map(Value::take).unwrap_or_default();
        }
        if !self.json {
            make_harmless(&mut answer);
        }
        serde_json::from_value(answer).map_err(|error| {
            format!("the function returned an unexpected response: --function must name {expected}, in the version of this program ({error})").into()
        })
    }
}

/// Whether this process has been told where the database is.
pub(crate) fn has_database() -> bool {
    let ways = [table::DATABASE_URL, table::DB_HOST, table::DB_SECRET_ARN];
    ways.iter().any(|way| way.in_env().is_some())
}

/// Whether this process has been told of an inbox on Redis or DynamoDB.
pub(crate) fn has_other_store() -> bool {
    let stores = [table::REDIS_URL, table::DYNAMODB_TABLE];
    stores.iter().any(|store| store.in_env().is_some())
}

/// The database of DATABASE_URL, for a question.
pub(crate) fn database() -> String {
    let url = table::DATABASE_URL.in_env();
    let url = url.and_then(|url| lambda_inbox_connect::read_url(&url).ok());
    // A password that was not escaped can end up in the name.
    url.map(|url| url.options)
        .filter(|options| !options.get_database().is_some_and(|it| it.contains('@')))
        .map_or("the database".to_owned(), |options| {
            let name = options.get_database().unwrap_or(options.get_username());
            format!("{name} on {}", options.get_host())
        })
}

/// Whether this process has been told how long keys are kept. The deployed functions know it.
pub(crate) fn has_retention() -> bool {
    // Those for some consumers alone leave the default to the others.
    table::RETENTION.in_env().is_some()
}

pub(crate) const NO_DATABASE: &str = "no database is configured: set DATABASE_URL, or, if this machine cannot reach the database, pass a \
                           deployed function with --function; for an inbox on DynamoDB, set LAMBDA_INBOX_DYNAMODB_TABLE";

async fn here(duty: Duty, input: Value) -> Result<Value, Error> {
    let needs_no_database = matches!(duty, Duty::Operate("redrive")) && has_other_store();
    if !has_database() && !needs_no_database {
        lambda_inbox_connect::check_environment()?;
        return Err(NO_DATABASE.into());
    }
    let deadline = (SystemTime::now() + TIME_MAX).duration_since(SystemTime::UNIX_EPOCH)?;
    let mut context = Context::default();
    context.deadline = deadline.as_millis().try_into()?;
    let event = LambdaEvent::new(input, context);
    let answer = match duty {
        Duty::Operate(_) => serde_json::to_value(functions::operate(event).await?),
        Duty::Migrate => Ok(functions::migrate(event).await?),
        Duty::Prune => serde_json::to_value(functions::prune(event).await?),
    };
    Ok(answer?)
}

/// How often a throttled request is sent, and the first delay, which then doubles. All tools in an account share Lambda's
/// limit of 15 control plane requests per second.
const ATTEMPTS_MAX: u32 = 7;
const INITIAL_BACKOFF: Duration = Duration::from_millis(200);

/// The configuration of the command line's AWS clients. It retries for longer than a function, which has a deadline.
pub(crate) fn aws_config(region: String, service: &str) -> SdkConfig {
    let retries = RetryConfig::standard()
        .with_max_attempts(ATTEMPTS_MAX)
        .with_initial_backoff(INITIAL_BACKOFF);
    let timeouts = TimeoutConfig::builder()
        .connect_timeout(Duration::from_secs(3))
        .operation_attempt_timeout(Duration::from_secs(10))
        .operation_timeout(Duration::from_secs(30))
        .build();
    let config = aws::config(region, service).into_builder();
    config
        .retry_config(retries)
        .timeout_config(timeouts)
        .build()
}

/// Finds a queue by name, URL or ARN. Its requests use [`aws_config()`].
pub(crate) async fn find_queue(
    queue: &str,
    region: &str,
) -> Result<Queue, SdkError<GetQueueUrlError>> {
    let config = aws_config(region.to_owned(), sqs::SERVICE);
    Queue::find_with(aws_sdk_sqs::Client::new(&config), queue).await
}

/// A function in a private network is inactive after 14 idle days. The next invocation fails and wakes it. With these codes
/// the function has not run, so any command can be sent again.
///
/// Source: AWS Lambda Developer Guide, "Lambda function states", and the errors of `Invoke` whose description says to wait.
const NOT_READY: [&str; 7] = [
    "ResourceNotReadyException",
    "ResourceConflictException",
    "CodeArtifactUserPendingException",
    "CodeArtifactUserDeletedException",
    "ENINotReadyException",
    "SnapStartNotReadyException",
    "SnapStartRegenerationFailureException",
];

/// With these codes the function has not run either.
const THROTTLED: [&str; 2] = ["TooManyRequestsException", "EC2ThrottledException"];

/// How long we wait for such a function, and by how much each pause grows.
const WAKE_MAX: Duration = Duration::from_secs(600);
const PAUSE_STEP: Duration = Duration::from_millis(250);

/// A function has run, with or without success.
pub(crate) struct Invoked {
    /// Its answer, or the text of its error.
    pub(crate) answer: Result<Value, String>,
    /// The last 4 KB of its log, if they were asked for.
    pub(crate) log: String,
}

/// Fails if Lambda has not run the function, or has not answered.
pub(crate) async fn invoke(
    name: &str,
    input: Value,
    log: Option<LogType>,
) -> Result<Invoked, Error> {
    let region = region(name).await?;
    let missing = format!("there is no function {name} in {region}");
    let answered = TIME_MAX + Duration::from_secs(10);
    // Both, or the other is the short one of our clients.
    let timeouts = TimeoutConfig::builder()
        .operation_attempt_timeout(answered)
        .operation_timeout(answered)
        .build();
    let config = aws_sdk_lambda::config::Builder::from(&aws_config(region, "LAMBDA"))
        .timeout_config(timeouts)
        // A command that changes something must not run twice because an answer was late.
        .retry_config(RetryConfig::disabled())
        .build();
    let request = Client::from_conf(config).invoke().function_name(name);
    let request = request
        .payload(Blob::new(input.to_string()))
        .set_log_type(log);
    let (begun, mut pause) = (Instant::now(), Duration::ZERO);
    let mut backoff = (0..ATTEMPTS_MAX - 1).map(|retry| INITIAL_BACKOFF * 2_u32.pow(retry));
    let answer = loop {
        let error = match request.clone().send().await {
            Ok(answer) => break answer,
            Err(error) => error,
        };
        let said = error
            .message()
            .unwrap_or("no reason given")
            .escape_debug()
            .to_string();
        match error.code().unwrap_or_default() {
            "ResourceNotFoundException" => return Err(missing.into()),
            "AccessDeniedException" => {
                return Err(format!("lambda:InvokeFunction was denied for {name}: {said}").into());
            }
            code if THROTTLED.contains(&code) => {
                if let Some(delay) = backoff.next() {
                    tokio::time::sleep(delay).await;
                    continue;
                }
                let fix = "try again, or raise its reserved concurrency";
                return Err(
                    format!("Lambda has no capacity for the function {name}: {fix}").into(),
                );
            }
            code if !NOT_READY.contains(&code) => return Err(error.into()),
            _ if begun.elapsed() > WAKE_MAX => {
                let fix = "`aws lambda get-function-configuration` shows why";
                return Err(
                    format!("the function {name} is still not ready ({said}): {fix}").into(),
                );
            }
            _ if pause.is_zero() => eprintln!(
                "{name} is not ready ({said}). Waiting for Lambda to start it; after idle weeks that can take minutes."
            ),
            _ => {}
        }
        pause += PAUSE_STEP;
        tokio::time::sleep(pause).await;
    };
    let payload = answer.payload.map(Blob::into_inner).unwrap_or_default();
    let payload: Value = serde_json::from_slice(&payload).unwrap_or_default();
    let log = BASE64_STANDARD.decode(answer.log_result.unwrap_or_default());
    let error = answer.function_error.map(|_| {
        let text = payload["errorMessage"].as_str();
        text.unwrap_or("it failed without a message; its log says more")
            .to_owned()
    });
    Ok(Invoked {
        answer: error.map_or(Ok(payload), Err),
        log: String::from_utf8_lossy(&log.unwrap_or_default()).into_owned(),
    })
}

/// An ARN or the URL of a queue names the region; otherwise it is the user's own.
pub(crate) async fn region(name: &str) -> Result<String, Error> {
    match lambda_inbox::address::region_of(name) {
        Some(region) => Ok(region.to_owned()),
        None => aws::region().await.ok_or_else(|| NO_REGION.into()),
    }
}

const NO_REGION: &str =
    "no AWS region is set: set AWS_REGION, or AWS_PROFILE to a profile that names one";
