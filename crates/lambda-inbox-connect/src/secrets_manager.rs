//! Logs in with a password from AWS Secrets Manager. The secret is cached, and is read again if the
//! server rejects the password, so that a warm function survives a rotation.

use crate::arn::Arn;
use crate::aws;
use crate::chain::{chain, sources};
use crate::error::ConnectError;
use crate::rotation::{Retries, Retry};
use crate::secret::Secret;
use crate::table::{AWS_LAMBDA_INITIALIZATION_TYPE, DB_HOST, DB_NAME, DB_USER};
use crate::target::{Attempt, PORT_DEFAULT, Target};
use aws_credential_types::provider::error::CredentialsError;
use aws_sdk_secretsmanager::Client;
use aws_sdk_secretsmanager::error::{ProvideErrorMetadata, SdkError};
use aws_sdk_secretsmanager::operation::get_secret_value::GetSecretValueError;
use sqlx::postgres::PgConnectOptions;
use std::error::Error;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;
use tokio::time::{Instant, sleep, timeout_at};

const SERVICE: &str = "SECRETS_MANAGER";

/// The time to allow for reading the secret and logging in. A delayed retry is skipped unless this
/// much time would remain after the delay.
const LOGIN_MARGIN: Duration = Duration::from_millis(500);

pub(crate) struct SecretLogin {
    /// The host, port, database and user, as far as environment variables set them.
    target: Target,
    arn: String,
    region: String,
    state: Mutex<State>,
    /// Held by the task that reads the secret, so that other tasks wait and use its result.
    read_lock: tokio::sync::Mutex<()>,
}

#[derive(Default)]
struct State {
    client: Option<Client>,
    secret: Option<Arc<Secret>>,
}

impl SecretLogin {
    /// Returns `None` if `arn` is not the ARN of a secret.
    pub(crate) fn new(target: Target, arn: &str) -> Option<Self> {
        let Arn {
            service,
            region,
            resource,
            ..
        } = Arn::parse(arn)?;
        let name = resource.strip_prefix("secret:")?;
        (service == "secretsmanager" && !region.is_empty() && !name.is_empty()).then(|| Self {
            target,
            arn: arn.to_owned(),
            region: region.to_owned(),
            state: Mutex::default(),
            read_lock: tokio::sync::Mutex::default(),
        })
    }

    /// Creates the SDK client, which loads the system's certificate authorities, so that the first
    /// invocation doesn't have to. This sends no request and reads no credentials.
    pub(crate) fn prepare_on_lambda(&self) {
        if AWS_LAMBDA_INITIALIZATION_TYPE.in_env().is_some() {
            self.client();
        }
    }

    pub(crate) async fn first_attempt(&self, until: Instant) -> Result<Attempt, ConnectError> {
        let secret = self.get_or_fetch_secret(None, until).await?;
        self.attempt_with(secret)
    }

    /// Looks for a newer secret after the login in `refused` was rejected. Works through `retries`
    /// in order, and returns an attempt with the first secret that differs from the rejected one.
    pub(crate) async fn next_attempt(
        &self,
        refused: &Attempt,
        retries: &mut Retries,
        until: Instant,
    ) -> Result<Option<Attempt>, ConnectError> {
        let Some(refused_secret) = &refused.secret else {
            return Ok(None);
        };
        let mut last_read = Arc::clone(refused_secret);
        for retry in retries {
            let secret = match retry {
                // Ignore errors, because the pending version exists only during a rotation. Do not
                // cache that version, because the rotation may still fail.
                Retry::Pending => {
                    match timeout_at(until, self.fetch_secret(Some("AWSPENDING"))).await {
                        Ok(Ok(secret)) => secret,
                        Ok(Err(_)) | Err(_) => continue,
                    }
                }
                Retry::CurrentAfter(delay) => {
                    if !delay.is_zero() && Instant::now() + delay + LOGIN_MARGIN > until {
                        break;
                    }
                    sleep(delay).await;
                    last_read = self.get_or_fetch_secret(Some(&last_read), until).await?;
                    Arc::clone(&last_read)
                }
            };
            if secret != *refused_secret {
                return self.attempt_with(secret).map(Some);
            }
        }
        Ok(None)
    }

    pub(crate) fn clear_cache(&self) {
        *self.state() = State::default();
    }

    fn attempt_with(&self, secret: Arc<Secret>) -> Result<Attempt, ConnectError> {
        let options = self.options(&secret)?;
        Ok(Attempt {
            options,
            secret: Some(secret),
        })
    }

    /// Combines the environment's values with the secret's. The environment takes precedence for
    /// the host, port and database. The secret takes precedence for the user, but if both specify
    /// one, they must match, ignoring the `_clone` suffix that alternating-users rotation adds.
    fn options(&self, secret: &Secret) -> Result<PgConnectOptions, ConnectError> {
        let missing = |variable| ConnectError::SecretIncomplete {
            variable,
            arn: self.arn.clone(),
        };
        let target = &self.target;
        let host = target.host.as_ref().or(secret.host.as_ref());
        let host = host.ok_or_else(|| missing(DB_HOST.name))?;
        let database = target.database.as_ref().or(secret.database());
        let database = database.ok_or_else(|| missing(DB_NAME.name))?;
        let user = match (&target.user, &secret.username) {
            (Some(expected), Some(found)) if base_user(expected) != base_user(found) => {
                return Err(ConnectError::SecretOfAnotherUser {
                    expected: expected.clone(),
                    found: found.clone(),
                    arn: self.arn.clone(),
                });
            }
            (_, Some(user)) | (Some(user), None) => user,
            (None, None) => return Err(missing(DB_USER.name)),
        };
        let port = target.port.or(secret.port()).unwrap_or(PORT_DEFAULT);
        Ok(PgConnectOptions::new_without_pgpass()
            .host(host)
            .port(port)
            .database(database)
            .username(user)
            .password(&secret.password))
    }

    /// Returns the cached secret. Reads it from Secrets Manager first if nothing is cached, or if
    /// the cache still holds `stale`, a secret that the caller has already read and wants
    /// refreshed.
    async fn get_or_fetch_secret(
        &self,
        stale: Option<&Arc<Secret>>,
        until: Instant,
    ) -> Result<Arc<Secret>, ConnectError> {
        let until = until.min(Instant::now() + aws::OPERATION);
        let reading = async {
            let _guard = self.read_lock.lock().await;
            let cached = self.state().secret.clone();
            match cached {
                Some(secret) if !stale.is_some_and(|stale| Arc::ptr_eq(stale, &secret)) => {
                    Ok(secret)
                }
                _ => {
                    let secret = self.fetch_secret(None).await?;
                    self.state().secret = Some(Arc::clone(&secret));
                    Ok(secret)
                }
            }
        };
        timeout_at(until, reading)
            .await
            .unwrap_or_else(|elapsed| Err(self.unreachable_error(elapsed)))
    }

    /// Calls `GetSecretValue` for the version with this staging label, or for the current version.
    async fn fetch_secret(&self, stage: Option<&str>) -> Result<Arc<Secret>, ConnectError> {
        let request = self.client().get_secret_value().secret_id(&self.arn);
        let request = request.set_version_stage(stage.map(str::to_owned));
        let response = request.send().await;
        let response = response.map_err(|error| self.classify_error(error))?;
        let malformed = || ConnectError::SecretMalformed {
            arn: self.arn.clone(),
        };
        let secret = response
            .secret_string()
            .and_then(Secret::parse)
            .ok_or_else(malformed)?;
        Ok(Arc::new(secret))
    }

    fn client(&self) -> Client {
        self.state()
            .client
            .get_or_insert_with(|| Client::new(&aws::config(self.region.clone(), SERVICE)))
            .clone()
    }

    /// Converts an SDK error. Only its messages are kept, because the error itself may contain the
    /// whole response.
    fn classify_error(&self, error: SdkError<GetSecretValueError>) -> ConnectError {
        if let SdkError::ServiceError(response) = &error {
            let code = response.err().code().unwrap_or("no code");
            let text = response.err().message().unwrap_or("no message");
            let arn = self.arn.clone();
            let source = format!("{code}: {text}").into();
            return if response.raw().status().is_server_error() || code.contains("Throttl") {
                ConnectError::SecretsManagerFailed { arn, source }
            } else {
                ConnectError::SecretRefused { arn, source }
            };
        }
        if matches!(error, SdkError::ResponseError(_)) {
            self.unreachable_error("the response could not be parsed")
        } else if sources(&error).any(|cause| cause.is::<CredentialsError>()) {
            let source = chain(&error).into();
            ConnectError::NoCredentials { source }
        } else {
            self.unreachable_error(chain(&error))
        }
    }

    fn unreachable_error(&self, source: impl Into<Box<dyn Error + Send + Sync>>) -> ConnectError {
        ConnectError::SecretsManagerUnreachable {
            endpoint: self.endpoint(),
            source: source.into(),
        }
    }

    fn endpoint(&self) -> String {
        let domain = aws::domain(&self.region);
        aws::endpoint_from_env(SERVICE)
            .unwrap_or_else(|| format!("https://secretsmanager.{}.{domain}", self.region))
    }

    fn state(&self) -> MutexGuard<'_, State> {
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// Returns the user name without the suffix `_clone`. With alternating-users rotation, a secret
/// switches between `USER` and `USER_clone`.
fn base_user(name: &str) -> &str {
    name.strip_suffix("_clone").unwrap_or(name)
}

#[cfg(test)]
#[path = "secrets_manager_tests.rs"]
mod tests;
