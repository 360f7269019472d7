//! Builds the model of a deployment from templates, Terraform plans and live AWS accounts.

pub(super) mod aws;
#[allow(
    clippy::wildcard_enum_match_arm,
    reason = "the set of JSON value types is fixed"
)]
mod cloudformation;
pub(super) mod paths;
mod terraform;

pub(crate) use cloudformation::references::references;
pub(crate) use cloudformation::source::Source;
