//! The builder for a DynamoDB inbox. It passes most settings on to [`InboxBuilder`], which
//! validates them.

use super::DynamoDbInbox;
use super::table::Table;
use crate::expiring::{common_builder_methods, key_lifetime, read_retention};
use crate::inbox::{BuildError, EnvError, InboxBuilder, environment};
use aws_sdk_dynamodb::Client;
use lambda_inbox_connect::setting::{Variables, number};
use lambda_inbox_connect::table::{AWS_DEFAULT_REGION, AWS_REGION, CONCURRENCY, DYNAMODB_TABLE};
use lambda_inbox_connect::{DatabaseEnvError, aws};
use std::fmt;
use std::time::Duration;

/// Builds a [`DynamoDbInbox`].
#[must_use]
pub struct DynamoDbInboxBuilder {
    common: InboxBuilder,
    client: Client,
    table: String,
    retention: Duration,
}

impl DynamoDbInbox {
    /// Creates an inbox for `consumer` from environment variables, without connecting. On Lambda,
    /// only `LAMBDA_INBOX_DYNAMODB_TABLE` is required.
    ///
    /// # Errors
    /// Returns an [`EnvError`] that says which variable is missing or invalid, and what is
    /// expected.
    pub fn from_env(consumer: impl Into<String>) -> Result<Self, EnvError> {
        Ok(Self::builder_from_env(consumer)?.build()?)
    }

    /// Like [`DynamoDbInbox::from_env`], but returns a builder for settings that can only be set in
    /// code, such as the key.
    ///
    /// # Errors
    /// Returns an [`EnvError`] that says which variable is missing or invalid, and what is
    /// expected.
    pub fn builder_from_env(consumer: impl Into<String>) -> Result<DynamoDbInboxBuilder, EnvError> {
        lambda_inbox_connect::check_environment()?;
        let table = DYNAMODB_TABLE.in_env().ok_or(DatabaseEnvError::Missing {
            name: DYNAMODB_TABLE.name,
            why: "set it to the name of the inbox table, whose partition key is the string `id`",
        })?;
        let region = AWS_REGION.in_env().or(AWS_DEFAULT_REGION.in_env());
        let region = region.ok_or(DatabaseEnvError::Missing {
            name: AWS_REGION.name,
            why: "set it to the region of your tables, such as eu-west-1",
        })?;
        let client = Client::new(&aws::config(region, "DYNAMODB"));
        builder(consumer.into(), client, table, &|name| {
            std::env::var(name).ok()
        })
    }

    /// Returns a builder for an inbox that stores the keys of `consumer` in `table`. The handler
    /// receives `client` for its reads.
    ///
    /// `consumer` is a stable name for the handler, and part of every key.
    #[expect(clippy::expect_used, reason = "the defaults cannot be rejected")]
    pub fn builder(
        consumer: impl Into<String>,
        client: Client,
        table: impl Into<String>,
    ) -> DynamoDbInboxBuilder {
        builder(consumer.into(), client, table.into(), &|_| None)
            .expect("the default settings are valid")
    }
}

/// Creates a builder, and calls `read` to look up each environment variable. Unset variables get
/// their defaults.
fn builder(
    consumer: String,
    client: Client,
    table: String,
    read: &dyn Fn(&'static str) -> Option<String>,
) -> Result<DynamoDbInboxBuilder, EnvError> {
    let invalid = environment::invalid;
    let env = Variables { read, invalid };
    let common = environment::builder(consumer, None, read)?;
    Ok(DynamoDbInboxBuilder {
        common: common.connections(env.given(CONCURRENCY, number)?.unwrap_or(1)),
        retention: read_retention(&env)?,
        client,
        table,
    })
}

impl DynamoDbInboxBuilder {
    /// Sets how many messages of a batch run concurrently. Defaults to 1, because two transactions
    /// on the same item cancel each other.
    pub fn concurrency(mut self, concurrency: usize) -> Self {
        self.common = self.common.connections(concurrency);
        self
    }

    /// Sets how long keys are kept, which must be at least the queue's retention period plus that
    /// of its dead-letter queue. The inbox adds 12 hours, the maximum visibility timeout in SQS.
    /// The table's TTL deletes expired keys.
    pub fn retention(mut self, retention: Duration) -> Self {
        self.retention = retention;
        self
    }

    common_builder_methods!();

    /// Validates the settings and creates the inbox, without connecting.
    ///
    /// # Errors
    /// Returns a [`BuildError`] that describes the invalid setting.
    pub fn build(self) -> Result<DynamoDbInbox, BuildError> {
        Ok(DynamoDbInbox {
            settings: self.common.into_non_postgres_settings()?,
            table: Table::new(&self.client, self.table, key_lifetime(self.retention)),
            handler_client: self.client,
        })
    }
}

impl fmt::Debug for DynamoDbInboxBuilder {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("DynamoDbInboxBuilder")
            .field("table", &self.table)
            .field("retention", &self.retention)
            .finish_non_exhaustive()
    }
}
