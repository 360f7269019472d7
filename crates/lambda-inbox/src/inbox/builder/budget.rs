//! Decides how many connections a process may hold. On Lambda Managed Instances, a process runs
//! several invocations concurrently, and they share these connections.

use lambda_inbox_connect::setting::number;
use lambda_inbox_connect::table::{AWS_LAMBDA_MAX_CONCURRENCY, CONNECTIONS};
use std::num::NonZeroUsize;

/// The upper bound for the default number of connections. Three processes with this many
/// connections still fit on a database server with 1 GiB of memory.
const DEFAULT_TOTAL_MAX: usize = 32;

/// An inbox's connection limits.
pub(super) struct ConnectionBudget {
    /// The maximum number of connections for all concurrent invocations together.
    pub(super) total: NonZeroUsize,
    /// The maximum number of connections that one invocation may use.
    pub(super) per_invocation: NonZeroUsize,
}

impl ConnectionBudget {
    /// Returns the limits, based on how many invocations this process may run at once. `configured`
    /// is the user's `connections` setting. Returns `None` if that setting is 0.
    pub(super) fn for_this_process(configured: Option<usize>) -> Option<Self> {
        let invocations = AWS_LAMBDA_MAX_CONCURRENCY.in_env();
        let invocations = invocations.and_then(|value| number(&value));
        Self::new(configured, invocations.unwrap_or(NonZeroUsize::MIN))
    }

    fn new(configured: Option<usize>, invocations: NonZeroUsize) -> Option<Self> {
        let default_per_invocation: usize = number(CONNECTIONS.default)?;
        let total = configured.unwrap_or(
            default_per_invocation
                .saturating_mul(invocations.get())
                .min(DEFAULT_TOTAL_MAX),
        );
        Some(Self {
            total: NonZeroUsize::new(total)?,
            per_invocation: NonZeroUsize::new(configured.unwrap_or(default_per_invocation))?,
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_default_follows_the_invocations_up_to_its_bound_and_a_chosen_number_is_the_total() {
        for (chosen, invocations, expected) in [
            (None, 1, (1, 1)),
            (None, 8, (8, 1)),
            (None, 512, (32, 1)),
            (Some(1), 1, (1, 1)),
            (Some(10), 1, (10, 10)),
            (Some(64), 16, (64, 64)),
        ] {
            let budget =
                ConnectionBudget::new(chosen, NonZeroUsize::new(invocations).unwrap()).unwrap();
            let found = (budget.total.get(), budget.per_invocation.get());
            assert_eq!(found, expected, "{chosen:?} for {invocations}");
        }
    }
}
