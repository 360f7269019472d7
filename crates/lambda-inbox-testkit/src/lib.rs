//! Tests an SQS consumer locally, including behavior that would otherwise require AWS.
//!
//! | module | what it simulates or provides |
//! |---|---|
//! | [`event`] | the events that Lambda's poller delivers |
//! | [`queue`] | the poller and the queue: receive counts, redelivery, dead-letter queues and ordering |
//! | [`source`] | events and event source mappings for Kinesis, DynamoDB streams, Kafka, RabbitMQ and ActiveMQ |
//! | [`runtime`] | Lambda's runtime, to run your function as a separate process |
//! | [`consumer`] | the function that the poller invokes |
//! | [`postgres`] | a fresh database for each test |
//! | [`redis`] | a fresh Redis or Valkey server for each test |
//! | [`proxy`] | network delays and failures |
//! | [`tls`] | a private certificate authority |
//!
//! Everything listens on 127.0.0.1 only, and nothing needs Docker or an AWS account.
//!
//! ```
//! use lambda_inbox_testkit::postgres::TestDatabase;
//!
//! # #[tokio::main]
//! # async fn main() -> Result<(), Box<dyn std::error::Error + Send + Sync>> {
//! let database = TestDatabase::create().await?; // deleted when it is dropped
//! let mut connection = database.connect().await?;
//! sqlx::query("CREATE TABLE payment (amount int)").execute(&mut connection).await?;
//! # Ok(()) }
//! ```
//!
//! The `lambda-inbox` crate documentation has a complete test that delivers a message twice.
//!
//! # Choosing a kind of test
//!
//! Use the first kind in the table that covers your case. A failing test prints the function's log,
//! and `RUST_LOG=debug` adds more detail.
//!
//! | what runs | what it tests |
//! |---|---|
//! | your service, in [`consumer::InProcess`] | the handler's changes, the stored keys, the batch response |
//! | your service, behind a [`queue::Simulator`] | redelivery, dead-letter queues, FIFO, duplicates |
//! | your binary, in a [`runtime::LocalRuntime`] | crashes, timeouts, the environment |
//! | your zip on LocalStack, deployed with `sam deploy` or as in the repository's `tests/localstack` | the deployment, the wire format |
//!
//! On an emulator or on AWS, do not count deliveries. Instead, check that the handler's changes
//! match the messages that you sent. Keep the visibility timeout longer than an invocation, and
//! wait until a message has left its queue before you check the dead-letter queue.

pub mod consumer;
#[doc(hidden)]
pub mod dynamodb;
pub mod event;
#[doc(hidden)]
pub mod log;
pub mod postgres;
pub mod proxy;
pub mod queue;
pub mod redis;
pub mod runtime;
pub mod source;
pub mod tls;
