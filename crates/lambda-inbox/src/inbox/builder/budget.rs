//! How many connections a process holds. On Lambda Managed Instances it runs several invocations at once, and they share them.

use lambda_inbox_connect::setting::number;
use lambda_inbox_connect::table::{AWS_LAMBDA_MAX_CONCURRENCY, CONNECTIONS};
use std::num::NonZeroUsize;

/// The most connections that a process holds by default. Three such processes still fit a server with 1 GiB of memory.
const DEFAULT_MAX: usize = 32;

pub(super) struct Budget {
    pub(super) total: NonZeroUsize,
    /// How many of them one invocation may take.
    pub(super) each: NonZeroUsize,
}

impl Budget {
    /// `None` if the user has chosen 0.
    pub(super) fn in_this_process(chosen: Option<usize>) -> Option<Self> {
        let invocations = AWS_LAMBDA_MAX_CONCURRENCY.in_env();
        let invocations = invocations.and_then(|it| number(&it));
        Self::new(chosen, invocations.unwrap_or(NonZeroUsize::MIN))
    }

    fn new(chosen: Option<usize>, invocations: NonZeroUsize) -> Option<Self> {
        let usual: usize = number(CONNECTIONS.default)?;
        let total = chosen.unwrap_or(usual.saturating_mul(invocations.get()).min(DEFAULT_MAX));
        Some(Self {
            total: NonZeroUsize::new(total)?,
            each: NonZeroUsize::new(chosen.unwrap_or(usual))?,
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_default_follows_the_invocations_up_to_its_bound_and_a_chosen_number_is_the_total() {
        for (chosen, invocations, expected) in [
            (None, 1, (2, 2)),
            (None, 8, (16, 2)),
            (None, 16, (32, 2)),
            (None, 512, (32, 2)),
            (Some(1), 1, (1, 1)),
            (Some(10), 1, (10, 10)),
            (Some(64), 16, (64, 64)),
        ] {
            let budget = Budget::new(chosen, NonZeroUsize::new(invocations).unwrap()).unwrap();
            let found = (budget.total.get(), budget.each.get());
            assert_eq!(found, expected, "{chosen:?} for {invocations}");
        }
    }
}
