//! The path of an SQS message: claim, handler, commit and response.

mod batch;
mod concurrent_deliveries;
mod connection_misuse;
mod deadline;
mod early_unlock;
mod fifo;
mod handler_api;
mod isolation;
mod isolation_level;
mod late_locks;
mod lost_connections;
mod mismatch;
mod outage;
mod per_message_errors;
mod pipelined_claims;
mod rare_server_responses;
mod round_trips;
mod session_defaults;
mod transaction_boundary;
