//! What the inbox promises, each as a test against a real Postgres.

#![allow(clippy::unwrap_used, reason = "a test fails by panicking")]

mod ahead;
mod batch;
mod boundary;
mod bulk;
mod cases;
mod claim_function;
mod claim_message;
mod claim_text;
mod conformance;
mod connection;
mod crowd;
mod deadline;
#[cfg(feature = "edi")]
mod edi;
#[cfg(all(feature = "dynamodb", feature = "redis"))]
mod engines;
mod envelopes;
mod failure_log;
mod fifo;
mod formats;
mod handlers;
mod isolation;
mod keys;
mod killers;
mod kinds;
mod many_stuck;
mod misbehaviour;
mod mismatch;
mod observation;
mod one_flush;
mod order;
mod other_servers;
mod out_of_time;
mod outage;
mod outbox;
mod outbox_ids;
mod outbox_lasting_ids;
mod outbox_order;
mod overlap;
mod own_errors;
mod padding;
mod parking;
mod parking_due;
mod parking_neighbours;
mod parking_patience;
mod parking_stories;
mod plain_insert;
mod pooled;
mod publish_function;
mod recorded_shapes;
mod retention;
mod round_trips;
mod sets;
mod sources;
mod sqlx_fault;
mod standby;
mod statement;
mod stuck;
mod support;
mod synchronous_standby;
mod time_ordered;
mod unread;
mod verdicts;
mod weak_ids;
