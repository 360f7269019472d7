//! What we try if the server refuses a secret's password. A rotation stores the new password as the version AWSPENDING, sets
//! it in the database, and only then makes it the current one.
//!
//! Source: AWS Secrets Manager User Guide, "Lambda rotation functions".

use crate::table::AWS_LAMBDA_FUNCTION_NAME;
use std::time::Duration;

/// The version of the secret that we read next.
#[cfg_attr(not(feature = "secrets-manager"), allow(dead_code))]
pub(crate) enum Retry {
    CurrentAfter(Duration),
    Pending,
}

pub(crate) type Retries = std::vec::IntoIter<Retry>;

/// The pauses fit into the five seconds of one connect. Only a function waits: a person wants the error at once.
pub(crate) fn retries() -> Retries {
    let after = |ms| Retry::CurrentAfter(Duration::from_millis(ms));
    let mut retries = vec![after(0), Retry::Pending];
    if AWS_LAMBDA_FUNCTION_NAME.in_env().is_some() {
        retries.extend([500, 1_000, 1_000, 1_000].map(after));
    }
    retries.into_iter()
}
