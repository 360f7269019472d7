//! Configures AWS SDK clients that use the credentials of the function's role, and fail within
//! seconds if AWS does not respond.
//!
//! On Lambda, credentials come only from environment variables or the container credentials
//! endpoint. The SDK's other default providers (profiles, STS, instance metadata) are omitted,
//! because they add a megabyte to the binary, and take a second to report that they have no
//! credentials. Programs that run elsewhere enable the `aws-anywhere` feature.

use aws_config::ecs::EcsCredentialsProvider;
use aws_config::environment::EnvironmentVariableCredentialsProvider;
use aws_config::meta::credentials::CredentialsProviderChain;
use aws_config::provider_config::ProviderConfig;
#[cfg(feature = "aws-sdk")]
use aws_config::{BehaviorVersion, Region, SdkConfig, retry::RetryConfig, timeout::TimeoutConfig};
use aws_credential_types::provider::SharedCredentialsProvider;
#[cfg(feature = "aws-sdk")]
use aws_smithy_http_client::tls::{Provider, rustls_provider::CryptoMode};
#[cfg(feature = "aws-anywhere")]
pub use default_chain::{NO_CREDENTIALS, region};
use std::time::Duration;

#[cfg(feature = "aws-anywhere")]
mod default_chain;

/// The timeout for the TCP connection. It can be short, because the endpoint is in the same region.
const CONNECT_TIMEOUT: Duration = Duration::from_secs(1);
/// The timeout for an operation, including its retry and backoff. It is shorter than the five
/// seconds allowed for opening a database connection, so that a slow AWS call times out first and
/// is reported as the cause.
pub const OPERATION: Duration = Duration::from_secs(4);

/// The TLS provider, which uses the same cryptography library as the database connection.
#[cfg(feature = "aws-sdk")]
const TLS: Provider = Provider::Rustls(CryptoMode::Ring);

/// If set, this replaces the credentials, HTTP client, timeouts and retries of every client in the
/// process. It exists for `inboxctl`, and is not stable.
#[cfg(feature = "aws-override")]
#[doc(hidden)]
pub static OVERRIDE: std::sync::OnceLock<SdkConfig> = std::sync::OnceLock::new();

/// Returns the configuration for an SDK client. `service` is the service's suffix in the variable
/// `AWS_ENDPOINT_URL_...`, such as `SQS`.
#[cfg(feature = "aws-sdk")]
pub fn config(region: String, service: &str) -> SdkConfig {
    const ATTEMPT_TIMEOUT: Duration = Duration::from_millis(1900);
    const ATTEMPTS_MAX: u32 = 2;
    const INITIAL_BACKOFF: Duration = Duration::from_millis(50);
    #[cfg(feature = "aws-override")]
    if let Some(config) = OVERRIDE.get() {
        let mut config = config.to_builder().region(Region::new(region));
        config.set_endpoint_url(endpoint_from_env(service));
        return config.build();
    }
    let http_client = aws_smithy_http_client::Builder::new()
        .tls_provider(TLS)
        .build_https();
    let timeouts = TimeoutConfig::builder()
        .connect_timeout(CONNECT_TIMEOUT)
        .operation_attempt_timeout(ATTEMPT_TIMEOUT)
        .operation_timeout(OPERATION)
        .build();
    let retries = RetryConfig::standard()
        .with_max_attempts(ATTEMPTS_MAX)
        .with_initial_backoff(INITIAL_BACKOFF);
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

/// Returns the timeouts for an SQS long poll that lasts up to `wait`. They must be longer than the
/// poll, because if the client gave up first, the messages in the lost response would stay
/// invisible.
#[cfg(feature = "aws-sdk")]
pub fn long_poll(wait: Duration) -> TimeoutConfig {
    const RESPONSE_MARGIN: Duration = Duration::from_secs(5);
    TimeoutConfig::builder()
        .operation_attempt_timeout(wait + RESPONSE_MARGIN)
        .operation_timeout(wait + RESPONSE_MARGIN)
        .build()
}

/// Returns the DNS suffix of the endpoints in a region.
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

/// Returns the endpoint override from `AWS_ENDPOINT_URL_<service>` or else `AWS_ENDPOINT_URL`.
/// These are the standard variables that every AWS SDK reads.
#[cfg(feature = "aws-sdk")]
pub fn endpoint_from_env(service: &str) -> Option<String> {
    let general = crate::table::AWS_ENDPOINT_URL.name;
    [&format!("{general}_{service}"), general]
        .into_iter()
        .filter_map(|name| std::env::var(name).ok())
        .find(|url| !url.is_empty())
}

/// Returns a provider that reads credentials from the variables that Lambda sets. If those are
/// missing, it uses the container credentials endpoint, which is available with Lambda SnapStart
/// and on ECS. Outside of Lambda, the `aws-anywhere` feature uses the SDK's default chain instead.
///
/// <https://docs.aws.amazon.com/lambda/latest/dg/configuration-envvars.html>
pub(crate) fn credentials() -> SharedCredentialsProvider {
    #[cfg(feature = "aws-override")]
    if let Some(provider) = OVERRIDE.get().and_then(SdkConfig::credentials_provider) {
        return provider;
    }
    #[cfg(feature = "aws-anywhere")]
    if std::env::var_os(crate::table::AWS_LAMBDA_RUNTIME_API.name).is_none() {
        return SharedCredentialsProvider::new(default_chain::Credentials::default());
    }
    // The container credentials endpoint is on this machine, and does not use TLS.
    let http_client = aws_smithy_http_client::Builder::new().build_http();
    let config = ProviderConfig::without_region().with_http_client(http_client);
    let container = EcsCredentialsProvider::builder()
        .configure(&config)
        .connect_timeout(CONNECT_TIMEOUT)
        .read_timeout(CONNECT_TIMEOUT)
        .build();
    let environment = EnvironmentVariableCredentialsProvider::new();
    let chain = CredentialsProviderChain::first_try("environment", environment);
    SharedCredentialsProvider::new(chain.or_else("container", container))
}
