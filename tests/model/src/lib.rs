//! A model of all that can happen to one key: to its copies in the queues, its deliveries, and its rows in inbox and outbox.
//!
//! [`State::after`] has the rules. The tests try every order of the [`STEPS`], and [`check`] asks whether the same rules
//! explain what real programs did.
//!
//! `stateright` visits every reachable state and checks that a key has at most one effect while it
//! is retained, that anything acknowledged or sent has committed, and that no message is lost. To
//! test the model itself, we inject ten faults into its rules, and each must violate a property.
//!
//! The model also validates real runs. `make torture` records the events that it observes for each
//! key, and `check` searches for a sequence of steps that explains them. A power loss is allowed at
//! any time, so an effect may disappear, but not after its message was acknowledged, its outbox
//! messages were sent, or the redrive deleted it from the DLQ as processed. `check` must also
//! reject the history that each of the ten faults produces.
//!
//! The model has these limits:
//!
//! - It covers only SQS and Postgres, so it has no parked records, and it doesn't cover calls of
//!   `once`.
//! - With only one key, it doesn't cover ordering within a group, bulk handlers, or two bodies with
//!   the same key.
//! - The search allows three concurrent deliveries (not counting those that SQS has given up on),
//!   one redrive at a time, and one more effect after the retention period. `check` has no such
//!   bounds.
//! - It assumes that Postgres keeps flushed data, that no message expires in its queue, and that no
//!   delivery takes twelve hours.
//! - A power loss only undoes unflushed claims. The prune's deletes and the relay's updates count
//!   as immediately durable.
//! - `check` detects a missing flush only if a power loss undoes the commit, and no other delivery
//!   commits the message before the test next reads the database.
//! - It proves safety, but not that every message is eventually processed.

mod event;
mod history;
mod rules;
mod runs;
mod state;
mod step;

pub use event::Event;
pub use history::{Checked, Rejected, check};
pub use rules::Mutant;
pub use state::State;
pub use step::{Actor, Copies, STEPS, Step};
