//! The setting that lets failed messages come back later and later.

use crate::sqs::Queues;
use lambda_inbox_connect::facts::VISIBILITY_MAX;
use std::time::Duration;

/// SQS counts its limit from when the message was received, so we keep an hour for that.
pub(crate) const PAUSE_MAX: Duration = VISIBILITY_MAX.saturating_sub(Duration::from_secs(3600));

/// The settings, and what is known about the queues.
pub(crate) struct Redelivery {
    pub(crate) pause_max: Duration,
    pub(crate) queues: Queues,
}

impl Redelivery {
    /// `None` if SQS cannot hide a message for so long, or for less than a second.
    pub(crate) fn new(pause_max: Duration) -> Option<Self> {
        let possible = Duration::from_secs(1)..=PAUSE_MAX;
        possible.contains(&pause_max).then(|| Self {
            pause_max,
            queues: Queues::default(),
        })
    }
}
