//! The settings that control how soon SQS redelivers a failed message.

use crate::sqs::QueueCache;
use lambda_inbox_connect::facts::VISIBILITY_MAX;
use std::ops::RangeInclusive;
use std::time::Duration;

/// The longest retry delay. SQS can keep a message invisible for at most 12 hours after it was
/// received, so this leaves one hour for processing the message.
pub(crate) const RETRY_DELAY_MAX: Duration =
    VISIBILITY_MAX.saturating_sub(Duration::from_secs(3600));

/// From this receive on, a FIFO message gets no backoff. Our FIFO queues allow up to 1,000
/// receives, so longer delays would keep a failing message from reaching the DLQ within a week.
pub const BACKOFF_RECEIVES_FIFO: u32 = 22;

/// The valid range for both [`Redelivery::backoff_max`] and [`Redelivery::poison_delay`].
pub(crate) const VALID_DELAYS: RangeInclusive<Duration> = Duration::from_secs(1)..=RETRY_DELAY_MAX;

/// An inbox's redelivery settings and queue cache.
pub(crate) struct Redelivery {
    /// The longest exponential backoff, or `None` if backoff is disabled.
    pub(crate) backoff_max: Option<Duration>,
    /// The retry delay of a poison or mismatched message, or `None` to use the queue's visibility
    /// timeout.
    pub(crate) poison_delay: Option<Duration>,
    pub(crate) queues: QueueCache,
}
