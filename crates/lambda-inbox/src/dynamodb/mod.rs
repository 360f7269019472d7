//! An inbox on DynamoDB. The handler returns its writes, and the inbox commits them together with
//! the message's key in one transaction. **These writes therefore happen exactly once. The handler
//! itself may run twice, and any writes that it sends directly are not protected.**
//!
//! ```no_run
//! use lambda_inbox::dynamodb::aws_sdk_dynamodb::types::{AttributeValue, Update};
//! use lambda_inbox::dynamodb::{Client, DynamoDbInbox, TransactWriteItem};
//! use lambda_inbox::{HandlerError, Message};
//!
//! #[derive(serde::Deserialize)]
//! struct Payment { account: String, amount: u64 }
//!
//! async fn charge(
//!     payment: &Message<Payment>,
//!     _reads: &Client,
//! ) -> Result<Vec<TransactWriteItem>, HandlerError> {
//!     let update = Update::builder()
//!         .table_name("accounts")
//!         .key("id", AttributeValue::S(payment.body.account.clone()))
//!         .update_expression("SET balance = balance - :amount")
//!         .condition_expression("balance >= :amount")
//!         .expression_attribute_values(
//!             ":amount",
//!             AttributeValue::N(payment.body.amount.to_string()),
//!         )
//!         .build()?;
//!     Ok(vec![TransactWriteItem::builder().update(update).build()])
//! }
//!
//! #[tokio::main]
//! async fn main() -> Result<(), lambda_runtime::Error> {
//!     lambda_inbox::run(DynamoDbInbox::from_env("payments")?.handler(charge)).await
//! }
//! ```
//!
//! `docs/guide/other-stores.md` describes the table, the IAM permissions and the limits.
//!
//! # Outcomes
//! - `failed`: one of your conditions failed three times, a write is invalid, or a table is
//!   missing. The log identifies the write by its position, starting at 1.
//! - `busy`: an item was throttled or in another transaction on all eight attempts. Lower the
//!   concurrency.
//! - `unknown`: DynamoDB did not respond, returned a server error, or throttled the whole request.
//!   If this continues, check the tables' capacity.
//! - `not_started`: the key table cannot be read, or a permission is missing.
//!
//! DynamoDB's error messages can quote message data, so the inbox logs only the error code and a
//! fixed phrase. "Is not defined" means that a `:value` or `#name` in an expression is missing.

mod attempt;
mod builder;
mod engine;
mod failure;
mod handler;
#[doc(hidden)]
pub mod item;
mod retries;
mod shared_name;
mod table;

/// The SDK version that this crate uses. Use it instead of adding your own dependency.
pub use aws_sdk_dynamodb;
#[doc(no_inline)]
pub use aws_sdk_dynamodb::{Client, types::TransactWriteItem};
pub use builder::DynamoDbInboxBuilder;
pub use handler::{Handler, handler_fn};

use self::engine::DynamoDbEngine;
use self::table::Table;
use crate::handler::body::{self, Decode};
use crate::router::InboxService;
use crate::settings::Settings;
use crate::streams::StreamSupport;
use aws_lambda_events::sqs::SqsMessage;
use serde::de::DeserializeOwned;
use std::fmt;
use std::sync::Arc;

/// An inbox that stores its keys in DynamoDB. It supports only SQS events. Clones are cheap and
/// share the client.
#[derive(Clone)]
pub struct DynamoDbInbox {
    settings: Arc<Settings>,
    table: Table,
    handler_client: Client,
}

impl DynamoDbInbox {
    /// Creates a service whose handler receives bodies deserialized from JSON.
    pub fn handler<T, H>(self, handler: H) -> InboxService
    where
        T: DeserializeOwned + Send + Sync + 'static,
        H: Handler<T>,
    {
        self.into_service(body::json, handler)
    }

    /// Creates a service whose handler receives each body as an unmodified string.
    pub fn text_handler<H: Handler<String>>(self, handler: H) -> InboxService {
        self.into_service(body::text, handler)
    }

    /// Creates a service whose handler receives whole records, which may have no body.
    pub fn record_handler<H: Handler<SqsMessage>>(self, handler: H) -> InboxService {
        self.into_service(|record, _| Ok(record.sqs_message().clone()), handler)
    }

    fn into_service<T: Send + Sync + 'static>(
        self,
        decode: Decode<T>,
        handler: impl Handler<T>,
    ) -> InboxService {
        let engine = DynamoDbEngine {
            table: self.table,
            handler_client: self.handler_client,
            decode,
            handler,
        };
        let streams = StreamSupport::Refused(engine::stream_error);
        InboxService::new(self.settings, engine, streams)
    }
}

impl fmt::Debug for DynamoDbInbox {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("DynamoDbInbox")
            .field("consumer", &self.settings.consumer)
            .field("table", &self.table.name)
            .field("concurrency", &self.settings.connections)
            .field("key", &self.settings.key_strategy)
            .finish_non_exhaustive()
    }
}
