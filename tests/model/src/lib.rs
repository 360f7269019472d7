//! A model of all that can happen to one key: to its copies in the queues, its deliveries, and its rows in inbox and outbox.
//!
//! [`State::after`] has the rules. The tests try every order of the [`STEPS`], and [`check`] asks whether the same rules
//! explain what real programs did.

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
