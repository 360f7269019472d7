//! How keys are forgotten: by deleting rows, by dropping partitions, never too early.

mod declared;
mod failures;
mod functions;
mod growth;
mod layout;
mod model;
mod partitions;
mod prune;
mod run;
pub(crate) mod support;
