//! Simulates SQS, its dead-letter queue and Lambda's poller. Use it to test redeliveries, which are
//! rare and slow on a real queue.
//!
//! A [`Simulator`] delivers messages to any [`Consumer`](crate::consumer::Consumer). It uses a
//! virtual clock, so visibility timeouts expire without waiting. Runs are reproducible, given the
//! same seed and the same responses from the consumer. An emulator would not do, because emulators
//! keep MessageIds on a redrive, never mix FIFO groups in a batch, and run in real time.
//!
//! ```
//! use lambda_inbox_testkit::consumer::{from_fn, Invocation};
//! use lambda_inbox_testkit::queue::{QueueConfig, Simulator};
//! # #[tokio::main(flavor = "current_thread")]
//! # async fn main() -> Result<(), Box<dyn std::error::Error>> {
//! let config = QueueConfig::builder().max_receive_count(3).build()?;
//! let mut queue = Simulator::new(config, 7);
//! queue.send(r#"{"order": 1}"#)?;
//! let mut broken = from_fn(|_event, _time_left| async { Invocation::Crashed });
//! let summary = queue.run_until_drained(&mut broken, 100).await;
//! assert_eq!(summary.stats.crashes, 3);
//! assert_eq!(queue.dead_letters().len(), 1);
//! # Ok(()) }
//! ```
//!
//! The database's clock does not advance with the virtual one, so the `check` of a `once` call does
//! not become due, and the message reaches the dead-letter queue instead. Make the first delivery
//! with [`Simulator::poll_once`], move the call's start back as "Testing a call" in
//! `docs/guide/testing.md` shows, and finish with [`Simulator::run_until_drained`].
//!
//! # Simulated behavior
//!
//! Each rule cites its page in the Lambda Developer Guide (LDG) or the SQS Developer Guide (SDG).
//! "Recorded" means that LocalStack's tests observed the behavior on AWS.
//!
//! | subject | rule | page |
//! |---|---|---|
//! | response | see the tables in [`Verdict`] | LDG `services-sqs-errorhandling` |
//! | redelivery | a message that is not deleted is redelivered when its visibility timeout expires | LDG `with-sqs`, SDG `sqs-visibility-timeout` |
//! | receive count | increases with each receive, even if the function does not run because Lambda is throttled | LDG `with-sqs` |
//! | dead-letter queue | after `max_receive_count` receives, the *next* receive moves the message there, so the function gets it at most that many times | SDG `sqs-dead-letter-queues` |
//! | move to the dead-letter queue | same MessageId; standard queues keep SentTimestamp, FIFO queues reset it; on FIFO queues, the deduplication id is replaced with the MessageId | SDG `setting-up-dead-letter-queue-retention`, `sqs-configure-dead-letter-queue-redrive` |
//! | redrive | the message gets a new MessageId and SentTimestamp, its receive count restarts at zero, and its body and attributes are kept | SDG `sqs-configure-dead-letter-queue-redrive` |
//! | delivery | at least once, even after success | LDG `invocation-eventsourcemapping`, SDG `standard-queues-at-least-once-delivery` |
//! | FIFO order | an invisible message blocks the later messages of its group; a batch lists its messages group by group | recorded; SDG `FIFO-queues-understanding-logic`, LDG `services-sqs-scaling` |
//! | FIFO deduplication | lasts five minutes from the send, even if the message is deleted; its scope is the queue or a group | SDG `FIFO-queues-exactly-once-processing` |
//! | message group on a standard queue | affects only fairness, so it neither orders nor blocks messages | SDG `using-messagegroupid-property` |
//! | batch | at most 10 messages on FIFO queues or 10,000 on standard queues, and at most 6 MB | LDG `services-sqs-configure`, `with-sqs` |
//! | batching window | required for batches of more than 10; with a window, a record without attributes has `md5OfMessageAttributes: null` | recorded |
//! | filter | a message that matches no filter is deleted | recorded; LDG `with-sqs-filtering` |
//! | failed invocation | the simulator never slows its polling, whereas AWS does unless `ReportBatchItemFailures` is enabled | LDG `services-sqs-errorhandling` |
//!
//! The simulator does not wait for a batch to fill, so a batch contains the messages that are
//! currently visible. It also does not model concurrent invocations, provisioned mode, filter
//! operators or quotas for in-flight messages.

mod config;
mod filter;
mod message;
mod poller;
mod receive;
mod report;
mod response;
mod simulator;
mod store;
mod validation;

pub use config::{ConfigError, InvocationTime, QueueConfig, QueueConfigBuilder};
pub use message::{Outgoing, StoredMessage};
pub use receive::{ReceiveError, Received};
pub use report::{Delivery, PollReport, Redriven, Stats, Summary};
pub use response::{BatchFailure, Verdict};
pub use simulator::Simulator;
pub use validation::SendError;
