//! The builder for a Redis inbox. It passes most settings on to [`InboxBuilder`], which validates
//! them.

use super::RedisInbox;
use super::server::Server;
use crate::expiring::{common_builder_methods, key_lifetime, read_retention};
use crate::inbox::{BuildError, EnvError, InboxBuilder, environment};
use crate::process::connections::register;
use lambda_inbox_connect::DatabaseEnvError;
use lambda_inbox_connect::setting::{Variables, number, switch};
use lambda_inbox_connect::table::{CONCURRENCY, REDIS_ALLOW_EVICTION, REDIS_URL};
use std::fmt;
use std::sync::Arc;
use std::time::Duration;

/// Builds a [`RedisInbox`].
#[must_use]
pub struct RedisInboxBuilder {
    common: InboxBuilder,
    url: String,
    retention: Duration,
    allow_eviction: bool,
}

impl RedisInbox {
    /// Creates an inbox for `consumer` from environment variables, without connecting. Only
    /// `LAMBDA_INBOX_REDIS_URL` is required.
    ///
    /// # Errors
    /// Returns an [`EnvError`] that says which variable is missing or invalid, and what is
    /// expected.
    pub fn from_env(consumer: impl Into<String>) -> Result<Self, EnvError> {
        Ok(Self::builder_from_env(consumer)?.build()?)
    }

    /// Like [`RedisInbox::from_env`], but returns a builder for settings that can only be set in
    /// code, such as the key.
    ///
    /// # Errors
    /// Returns an [`EnvError`] that says which variable is missing or invalid, and what is
    /// expected.
    pub fn builder_from_env(consumer: impl Into<String>) -> Result<RedisInboxBuilder, EnvError> {
        lambda_inbox_connect::check_environment()?;
        let url = REDIS_URL.in_env().ok_or(DatabaseEnvError::Missing {
            name: REDIS_URL.name,
            why: "set it to a URL such as rediss://user:password@host:6379, or redis://host:6379 \
                 without TLS",
        })?;
        builder(consumer.into(), url, &|name| std::env::var(name).ok())
    }

    /// Returns a builder for an inbox that stores the keys of `consumer` on the server or cluster
    /// at `url`, such as `rediss://user:password@host:6379`. With `rediss://`, the server's
    /// certificate must be trusted by the system or listed in the `SSL_CERT_FILE` file.
    ///
    /// `consumer` is a stable name for the handler, and part of every key.
    #[expect(clippy::expect_used, reason = "the defaults cannot be rejected")]
    pub fn builder(consumer: impl Into<String>, url: impl Into<String>) -> RedisInboxBuilder {
        builder(consumer.into(), url.into(), &|_| None).expect("the default settings are valid")
    }
}

/// Creates a builder, and calls `read` to look up each environment variable. Unset variables get
/// their defaults.
fn builder(
    consumer: String,
    url: String,
    read: &dyn Fn(&'static str) -> Option<String>,
) -> Result<RedisInboxBuilder, EnvError> {
    let invalid = environment::invalid;
    let env = Variables { read, invalid };
    let common = environment::builder(consumer, None, read)?;
    Ok(RedisInboxBuilder {
        common: common.connections(env.get(CONCURRENCY, number)?),
        retention: read_retention(&env)?,
        allow_eviction: env.get(REDIS_ALLOW_EVICTION, switch)?,
        url,
    })
}

impl RedisInboxBuilder {
    /// Sets how many messages of a batch run concurrently. This is also the maximum number of
    /// messages that can run a second time after a crash.
    pub fn concurrency(mut self, concurrency: usize) -> Self {
        self.common = self.common.connections(concurrency);
        self
    }

    /// Sets how long a key is kept after its message is processed, which must be at least the
    /// queue's retention period plus that of its dead-letter queue. The inbox adds 12 hours, the
    /// maximum visibility timeout in SQS. Redis deletes expired keys automatically.
    pub fn retention(mut self, retention: Duration) -> Self {
        self.retention = retention;
        self
    }

    /// Sets whether to use a server that can evict keys when its memory is full. A message whose
    /// key was evicted runs again if it is redelivered. Defaults to `false`: no message starts if
    /// the server reports a memory limit and a `maxmemory-policy` other than `noeviction`.
    pub fn allow_eviction(mut self, allow_eviction: bool) -> Self {
        self.allow_eviction = allow_eviction;
        self
    }

    common_builder_methods!();

    /// Validates the settings and creates the inbox, without connecting.
    ///
    /// # Errors
    /// Returns a [`BuildError`] that describes the invalid setting.
    pub fn build(self) -> Result<RedisInbox, BuildError> {
        let server = Server::new(&self.url, self.allow_eviction).ok_or(BuildError::RedisUrl)?;
        let server = Arc::new(server);
        let settings = self.common.into_non_postgres_settings()?;
        register(&server);
        Ok(RedisInbox {
            settings,
            retention: key_lifetime(self.retention),
            server,
        })
    }
}

impl fmt::Debug for RedisInboxBuilder {
    // This is not derived, because the URL may contain the password.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("RedisInboxBuilder")
            .field("retention", &self.retention)
            .field("allow_eviction", &self.allow_eviction)
            .finish_non_exhaustive()
    }
}
