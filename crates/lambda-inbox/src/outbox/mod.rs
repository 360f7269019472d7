//! A transactional outbox, which sends messages to other services if and only if the handler's
//! transaction commits.
//!
//! A handler that calls SQS directly may send a message and then fail, so the receiver is told
//! about something that never happened. To prevent this, [`publish()`] stores the message in the
//! handler's transaction. The message is sent after the COMMIT, and is resent if its delivery
//! cannot be confirmed. Each message has a unique id, which the receiver's inbox uses to detect
//! duplicates.
//!
//! ```
//! use lambda_inbox::{HandlerError, Message, outbox::{self, Outgoing}, sqlx::{self, PgConnection}};
//!
//! #[derive(serde::Deserialize)]
//! struct Order { id: i64 }
//!
//! async fn ship(
//!     order: &Message<Order>,
//!     connection: &mut PgConnection,
//! ) -> Result<(), HandlerError> {
//!     let shipped = sqlx::query("UPDATE orders SET state = 'shipped' WHERE id = $1")
//!         .bind(order.body.id)
//!         .execute(&mut *connection)
//!         .await?;
//!     if shipped.rows_affected() == 0 {
//!         return Err(HandlerError::retry("the order does not exist"));
//!     }
//!     let invoice = serde_json::json!({ "order": order.body.id });
//!     let invoice = Outgoing::json("arn:aws:sqs:eu-central-1:111122223333:invoices", &invoice);
//!     outbox::publish(connection, invoice).await?;
//!     Ok(())
//! }
//! ```
//!
//! A handler that runs again after a database restore publishes with [the same
//! ids](crate::OutboxIds), so the receiver skips those messages too.
//!
//! **Nothing is sent until you set up a relay.** In a generated project, list the destinations in
//! the deployment, and the prune function then runs the relay every minute (see "Who sends?" in
//! `docs/guide/outbox.md`). You can also call `relay` yourself. If `InboxBuilder::send_outbox` is
//! enabled, the consumer sends its messages before it returns, and the relay only sends those that
//! remain. Both need the `sqs` feature. An application that polls its queue outside of Lambda sends
//! all messages itself.

mod dated;
mod error;
mod outgoing;
#[cfg(feature = "sqs")]
mod pages;
mod publish;
#[cfg(feature = "sqs")]
mod relay;
mod scope;
#[cfg(feature = "sqs")]
mod send;

pub use error::PublishError;
pub use outgoing::Outgoing;
pub use publish::publish;
#[cfg(feature = "sqs")]
pub use relay::{RelayError, Relayed, relay, relay_to};

#[cfg(feature = "sqs")]
pub(crate) use relay::send_all;
pub(crate) use scope::{Published, Scope, with_trace};
