//! Clients of the AWS SDK that find out within seconds if AWS does not answer, with the credentials of the function's role.
//! On Lambda we leave out the other places where the SDK's own chain looks (profiles, STS, instance metadata): they cost a
//! megabyte, and a second's wait if they have no credentials. Programs that run elsewhere have the feature `aws-anywhere`.

#[cfg(feature = "aws-anywhere")]
pub use anywhere::{NO_CREDENTIALS, region};
use aws_config::ecs::EcsCredentialsProvider;
use aws_config::environment::EnvironmentVariableCredentialsProvider;
use aws_config::meta::credentials::CredentialsProviderChain;
use aws_config::provider_config::ProviderConfig;
#[cfg(feature = "aws-sdk")]
use aws_config::{BehaviorVersion, Region, SdkConfig, retry::RetryConfig, timeout::TimeoutConfig};
use aws_credential_types::provider::SharedCredentialsProvider;
#[cfg(feature = "aws-sdk")]
use aws_smithy_http_client::tls::{Provider, rustls_provider::CryptoMode};
use std::time::Duration;

#[cfg(feature = "aws-anywhere")]
mod anywhere;

/// Timeout for the TCP connection. The endpoint is in the same region.
const CONNECT: Duration = Duration::from_secs(1);
/// Timeout for an operation, including its retry and the pause before it. It is shorter than the time for connecting to
/// the database, so that the error is ours.
pub const OPERATION: Duration = Duration::from_secs(4);

/// The same cryptography as the database connection's.
#[cfg(feature = "aws-sdk")]
const TLS: Provider = Provider::Rustls(CryptoMode::Ring);

/// What a client needs to be made. `service` is the service's name in the variable `AWS_ENDPOINT_URL_...`.
#[cfg(feature = "aws-sdk")]
pub fn config(region: String, service: &str) -> SdkConfig {
    /// Timeout for one attempt.
    const ATTEMPT: Duration = Duration::from_millis(1900);
    const TRIES: u32 = 2;
    const PAUSE: Duration = Duration::from_millis(50);
    let http_client = aws_smithy_http_client::Builder::new()
        .tls_provider(TLS)
        .build_https();
    let timeouts = TimeoutConfig::builder()
        .connect_timeout(CONNECT)
        .operation_attempt_timeout(ATTEMPT)
        .operation_timeout(OPERATION)
        .build();
    let retries = RetryConfig::standard()
        .with_max_attempts(TRIES)
        .with_initial_backoff(PAUSE);
    let mut config = SdkConfig::builder()
        .behavior_version(BehaviorVersion::latest())
        .region(Region::new(region))
        .credentials_provider(credentials())
        .http_client(http_client)
        .timeout_config(timeouts)
        .retry_config(retries);
    config.set_endpoint_url(endpoint_from_env(service));
    config.build()
}

/// Timeouts for a request that SQS answers after `wait` at the latest. If we gave up earlier, messages of the lost answer would
/// stay hidden.
#[cfg(feature = "aws-sdk")]
pub fn long_poll(wait: Duration) -> TimeoutConfig {
    const ANSWER: Duration = Duration::from_secs(5);
    TimeoutConfig::builder()
        .operation_attempt_timeout(wait + ANSWER)
        .operation_timeout(wait + ANSWER)
        .build()
}

/// The domain of the endpoints in a region.
///
/// Source: `dnsSuffix` in the AWS SDKs' `partitions.json`.
#[doc(hidden)]
pub fn domain(region: &str) -> &'static str {
    match region.split('-').next() {
        Some("cn") => "amazonaws.com.cn",
        Some("eusc") => "amazonaws.eu",
        _ => "amazonaws.com",
    }
}

/// The endpoint from the variables that every AWS SDK reads.
#[cfg(feature = "aws-sdk")]
pub fn endpoint_from_env(service: &str) -> Option<String> {
    let general = crate::table::AWS_ENDPOINT_URL.name;
    [&format!("{general}_{service}"), general]
        .into_iter()
        .filter_map(|name| std::env::var(name).ok())
        .find(|url| !url.is_empty())
}

/// Reads the variables that Lambda sets. If they are missing, asks the local endpoint that Lambda offers with
/// SnapStart, as ECS does. Outside of Lambda, the feature `aws-anywhere` looks wherever AWS's own tools do.
///
/// <https://docs.aws.amazon.com/lambda/latest/dg/configuration-envvars.html>
pub(crate) fn credentials() -> SharedCredentialsProvider {
    #[cfg(feature = "aws-anywhere")]
    if std::env::var_os(crate::table::AWS_LAMBDA_RUNTIME_API.name).is_none() {
        return SharedCredentialsProvider::new(anywhere::Credentials::default());
    }
    // The endpoint is on this machine and speaks no TLS.
    let http_client = aws_smithy_http_client::Builder::new().build_http();
    let config = ProviderConfig::without_region().with_http_client(http_client);
    let container = EcsCredentialsProvider::builder()
        .configure(&config)
        .connect_timeout(CONNECT)
        .read_timeout(CONNECT)
        .build();
    let environment = EnvironmentVariableCredentialsProvider::new();
    let chain = CredentialsProviderChain::first_try("environment", environment);
    SharedCredentialsProvider::new(chain.or_else("container", container))
}
