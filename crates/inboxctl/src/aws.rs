//! Configures the AWS clients for a user's machine, where credentials can be slow to load and
//! requests may have to go through a proxy. Also has the helpers that several commands use with them.

use aws_config::retry::RetryConfig;
use aws_config::timeout::TimeoutConfig;
use aws_config::{BehaviorVersion, SdkConfig};
use aws_credential_types::provider::error::CredentialsError;
use aws_credential_types::provider::{self, ProvideCredentials, future};
use aws_sdk_lambda::error::ProvideErrorMetadata;
use aws_sdk_lambda::operation::list_event_source_mappings::builders::ListEventSourceMappingsFluentBuilder;
use aws_sdk_lambda::types::EventSourceMappingConfiguration as Mapping;
use aws_sdk_sqs::config::{
    Credentials, RuntimeComponents, SharedCredentialsProvider, SharedHttpClient,
};
use aws_smithy_http_client::tls::{Provider, rustls_provider::CryptoMode};
use aws_smithy_http_client::{Builder, Connector, proxy::ProxyConfig};
use aws_smithy_runtime_api::client::http::HttpConnectorSettings;
use lambda_inbox::BoxError;
use lambda_inbox_connect::aws::{NO_CREDENTIALS, OVERRIDE};
use lambda_inbox_connect::chain;
use lambda_inbox_connect::table::AWS_ENDPOINT_URL;
use std::env::var;
use std::time::{Duration, SystemTime};
use tokio::sync::Mutex;

/// The maximum number of attempts for an AWS request. It allows for throttling, because all tools
/// in an account share Lambda's limit of 15 control plane requests per second.
pub(crate) const ATTEMPTS_MAX: u32 = 7;
/// The delay before the first retry. It doubles with each further retry.
pub(crate) const INITIAL_BACKOFF: Duration = Duration::from_millis(200);
/// The time limit for one attempt of a request.
pub(crate) const ATTEMPT_TIMEOUT: Duration = Duration::from_secs(10);
/// The time limit for a request, including its retries and the wait for credentials.
const OPERATION_TIMEOUT: Duration = Duration::from_secs(30);
/// Credentials are loaded again this long before they expire.
const EXPIRY_MARGIN: Duration = Duration::from_secs(60);
/// Credentials without an expiry are loaded again after this time, as in the SDK's own cache.
const DEFAULT_LIFETIME: Duration = Duration::from_secs(15 * 60);

/// Configures every client in this process, including those that the libraries create. With no
/// Lambda deadline to meet, they can wait and retry for longer than a function's clients.
pub(crate) fn configure_clients() {
    let retries = RetryConfig::standard()
        .with_max_attempts(ATTEMPTS_MAX)
        .with_initial_backoff(INITIAL_BACKOFF);
    let timeouts = TimeoutConfig::builder()
        .connect_timeout(Duration::from_secs(3))
        .operation_attempt_timeout(ATTEMPT_TIMEOUT)
        .operation_timeout(OPERATION_TIMEOUT);
    let config = SdkConfig::builder()
        .behavior_version(BehaviorVersion::latest())
        .credentials_provider(SharedCredentialsProvider::new(CachedCredentials))
        .http_client(http_client())
        .retry_config(retries)
        .timeout_config(timeouts.build());
    _ = OVERRIDE.set(config.build());
}

/// Loads the credentials ahead of a step that has a short time limit. That step reports any error.
pub(crate) async fn preload_credentials() {
    _ = credentials().await;
}

/// Returns the credentials for a request that is not made with the SDK.
pub(crate) async fn credentials() -> Result<Credentials, BoxError> {
    let loaded = tokio::time::timeout(OPERATION_TIMEOUT, CachedCredentials.provide_credentials());
    Ok(loaded
        .await
        .map_err(|_| "loading the AWS credentials timed out")??)
}

/// Returns a `map_err` closure that prefixes an SDK error with the IAM action, so that users can
/// see which permission they may be missing.
pub(crate) fn request_error<E: ProvideErrorMetadata + std::error::Error + 'static>(
    action: &str,
) -> impl Fn(E) -> BoxError {
    move |error| {
        let message = error.message().map_or_else(|| chain(&error), str::to_owned);
        format!("{action} failed: {message}").into()
    }
}

pub(crate) async fn list_mappings(
    request: ListEventSourceMappingsFluentBuilder,
) -> Result<Vec<Mapping>, BoxError> {
    let mappings = request.into_paginator().items().send().try_collect().await;
    mappings.map_err(request_error("lambda:ListEventSourceMappings"))
}

/// Returns a client that follows the proxy variables, which `Builder::build_https` would ignore.
fn http_client() -> SharedHttpClient {
    Builder::new().build_with_connector_fn(connector)
}

pub(crate) fn connector(
    settings: Option<&HttpConnectorSettings>,
    components: Option<&RuntimeComponents>,
) -> Connector {
    let mut connector = Connector::builder().tls_provider(Provider::Rustls(CryptoMode::Ring));
    connector.set_proxy_config(proxy());
    connector.set_connector_settings(settings.cloned());
    connector.set_sleep_impl(components.and_then(RuntimeComponents::sleep_impl));
    connector.build()
}

/// Reads the proxy variables as the AWS CLI does. `ProxyConfig::from_env` would also follow
/// `ALL_PROXY`, ignore exceptions with a port, and ask the proxy for a container's credentials.
fn proxy() -> Option<ProxyConfig> {
    let read = |name: &str| {
        let value = var(name.to_lowercase()).or_else(|_| var(name));
        value.ok().filter(|value| !value.is_empty())
    };
    let is_http = AWS_ENDPOINT_URL
        .in_env()
        .is_some_and(|url| url.starts_with("http:"));
    let name = if is_http { "HTTP_PROXY" } else { "HTTPS_PROXY" };
    let exceptions = read("NO_PROXY").unwrap_or_default();
    let mut url = read(name).filter(|_| exceptions != "*")?;
    if !url.contains("://") {
        url.insert_str(0, "http://");
    }
    let proxy = if is_http {
        ProxyConfig::http(url)
    } else {
        ProxyConfig::https(url)
    };
    let proxy = proxy.inspect_err(|_| {
        eprintln!("warning: {name} is ignored, because it is not an HTTP or HTTPS URL")
    });
    let hosts = exceptions
        .split(',')
        .map(|entry| match entry.split_once(':') {
            Some((host, port)) if !port.contains(':') => host,
            _ => entry,
        });
    Some(proxy.ok()?.no_proxy(Vec::from_iter(hosts).join(",")))
}

/// The SDK's default credential chain, with one cache for all clients, so that a provider such as a
/// password manager prompts only once.
#[derive(Debug)]
struct CachedCredentials;

impl ProvideCredentials for CachedCredentials {
    fn provide_credentials<'a>(&'a self) -> future::ProvideCredentials<'a>
    where
        Self: 'a,
    {
        // In its own task, a slow provider keeps running when an attempt times out.
        future::ProvideCredentials::new(async {
            let loading = tokio::spawn(load_credentials());
            loading.await.map_err(CredentialsError::unhandled)?
        })
    }
}

async fn load_credentials() -> provider::Result {
    static CACHE: Mutex<Option<(Credentials, SystemTime)>> = Mutex::const_new(None);
    let mut cache = CACHE.lock().await;
    let now = SystemTime::now();
    if let Some((credentials, expiry)) = &*cache
        && now + EXPIRY_MARGIN < *expiry
    {
        return Ok(credentials.clone());
    }
    let missing = || CredentialsError::not_loaded(NO_CREDENTIALS);
    let loader = aws_config::defaults(BehaviorVersion::latest()).http_client(http_client());
    let chain = loader.load().await.credentials_provider();
    let credentials = match chain.ok_or_else(missing)?.provide_credentials().await {
        Err(CredentialsError::CredentialsNotLoaded(_)) => return Err(missing()),
        result => result?,
    };
    let expiry = credentials.expiry().unwrap_or(now + DEFAULT_LIFETIME);
    *cache = Some((credentials.clone(), expiry));
    Ok(credentials)
}
