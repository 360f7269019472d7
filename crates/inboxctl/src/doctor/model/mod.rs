//! The model of a deployment, which `input/` builds and `rules/` checks.

pub(super) mod application;
pub(super) mod cache;
pub(super) mod declaration;
pub(super) mod deployment;
pub(super) mod fix_target;
pub(super) mod key_table;
pub(crate) mod parts;
pub(super) mod setting;
pub(super) mod stream;
pub(super) mod topic;
