//! Defines how to retry a login after the server has rejected the password from a secret.
//!
//! A rotation stores the new password as the secret's `AWSPENDING` version, sets the password in
//! the database, and only then makes that version current. Between the last two steps, the current
//! version can be rejected.
//!
//! Source: AWS Secrets Manager User Guide, "Lambda rotation functions".

use crate::table::AWS_LAMBDA_FUNCTION_NAME;
use std::time::Duration;

/// The version of the secret to read for the next attempt.
#[cfg_attr(not(feature = "secrets-manager"), allow(dead_code))]
pub(crate) enum Retry {
    /// The current version, after this delay.
    CurrentAfter(Duration),
    /// The AWSPENDING version.
    Pending,
}

pub(crate) type Retries = std::vec::IntoIter<Retry>;

/// Returns the retries in order. Their delays add up to 3.5 seconds, which fits into the
/// five-second connect timeout. The delayed retries happen only on Lambda, because a person at a
/// terminal wants to see the error immediately.
pub(crate) fn retries() -> Retries {
    let after = |ms| Retry::CurrentAfter(Duration::from_millis(ms));
    let mut retries = vec![after(0), Retry::Pending];
    if AWS_LAMBDA_FUNCTION_NAME.in_env().is_some() {
        retries.extend([500, 1_000, 1_000, 1_000].map(after));
    }
    retries.into_iter()
}
