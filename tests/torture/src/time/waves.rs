//! The batches that a function gets. Each comes to an empty queue, so its messages stay together. That is the worst case.

use crate::faults::Plant;
use crate::world::World;
use crate::world::language::Language;
use crate::world::service::Payment;
use clap::ValueEnum;
use std::time::Duration;

pub(super) const HANGS: &str = "always-hangs";
pub(super) const BLOCKS: &str = "always-blocks";

#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub(crate) enum Wave {
    /// Ten honest messages, of which three fit into an invocation.
    Slow,
    /// Six honest messages, each of which needs more than half of an invocation.
    VerySlow,
    /// Nine quick messages, and one whose handler never ends.
    Hangs,
    /// Nine quick messages, and one whose handler blocks the thread until the process is killed.
    Blocks,
    /// The same for functions that run two messages at once. It takes up to ten receives, because a message beside the blocker never finishes.
    BlocksOthers,
    /// Quick messages, which show whether the function still works.
    #[value(skip)]
    Probe,
}

impl Wave {
    /// The payments, with numbers from `first`. Unless they are `grouped`, each has an account of its own.
    pub(super) fn payments(
        self,
        world: &World,
        timeout: Duration,
        first: i64,
        grouped: bool,
    ) -> Vec<Payment> {
        let margin = match world.language {
            Language::Rust => 500,
            Language::Node | Language::Python => 1000,
        };
        let slow = |percent| format!("slow-{}", (timeout.as_millis() - margin) * percent / 100);
        let (count, group_size, trouble) = match self {
            Self::Slow => (10, 4, Some(slow(30))),
            Self::VerySlow => (6, 6, Some(slow(55))),
            Self::Hangs => (10, 3, Some(HANGS.into())),
            Self::Blocks | Self::BlocksOthers => (10, 3, Some(BLOCKS.into())),
            Self::Probe if world.plant == Some(Plant::Repeats) => (3, 3, Some("fails-late".into())),
            Self::Probe => (3, 3, None),
        };
        let group_size = if grouped { group_size } else { 1 };
        // The bad message is the last of its group, because SQS gives up those behind it too.
        let bad = (1 + world.faults.below(count / group_size)) * group_size - 1;
        let is_for_all = !matches!(self, Self::Hangs | Self::Blocks | Self::BlocksOthers);
        let payment = |place: usize| Payment {
            number: first + place as i64,
            account: first + (place / group_size) as i64,
            amount: 1 + world.faults.below(100_000) as i64,
            trouble: trouble.clone().filter(|_| is_for_all || place == bad),
        };
        (0..count).map(payment).collect()
    }
}

/// Whether it can never succeed.
pub(super) fn is_bad(payment: &Payment) -> bool {
    matches!(payment.trouble.as_deref(), Some(HANGS | BLOCKS))
}
