//! The error that the builder returns for invalid settings.

use crate::key::{KeyError, StrategyError};
use lambda_inbox_connect::table::*;
use std::time::Duration;

/// Returned if a setting or a combination of settings is invalid.
#[derive(thiserror::Error)]
#[non_exhaustive]
pub enum BuildError {
    /// The consumer's name is not valid.
    #[error(transparent)]
    Consumer(KeyError),
    /// The key strategy is not valid.
    #[error("the key strategy is invalid")]
    Key(#[source] StrategyError),
    /// A `may_differ` entry is not a valid JSON pointer, is empty, or contains a numeric segment,
    /// which is assumed to be an array index.
    #[error(
        "may_differ has {pointer:?}, which names no field; use a JSON pointer such as /sentAt, or \
         /items/checkedAt for a field in each array item"
    )]
    MayDiffer {
        /// The invalid pointer.
        pointer: String,
    },
    /// The time-ordered layout does not support this key strategy. Duplicates of a message could
    /// have different send times, and would then be stored as separate rows.
    #[error(
        "the time-ordered layout supports only MessageId keys, because a message that is resent \
         with the same key would run twice; use the keyed layout for this consumer"
    )]
    Layout,
    /// The number of connections is zero.
    #[error("connections ({CONNECTIONS}) must be at least 1")]
    NoConnections,
    /// The concurrency is zero, so no message could be processed.
    #[cfg(any(feature = "dynamodb", feature = "redis"))]
    #[error("concurrency ({CONCURRENCY}) must be at least 1")]
    NoConcurrency,
    /// The Redis URL is invalid. The error omits it, because it may contain the password.
    #[cfg(feature = "redis")]
    #[error(
        "the Redis URL ({REDIS_URL}) is not like rediss://user:password@host:6379, or \
         redis://host:6379 without TLS; write # / ? @ and % of the password as %23 %2F %3F %40 \
         and %25"
    )]
    RedisUrl,
    /// `claim_wait` is zero, which would disable the timeout. A message could then wait forever for
    /// another delivery with the same key, and block the batch.
    #[error("claim_wait ({CLAIM_WAIT_MS}) must be longer than zero")]
    NoClaimWait,
    /// The time limit is less than a second, which is too short for a handler.
    #[error("time_limit ({TIME_LIMIT_S}) must be at least one second")]
    NoTimeLimit,
    /// The maximum retry delay is less than a second or more than 11 hours. (SQS can keep a message
    /// invisible for at most 12 hours.)
    #[cfg(feature = "sqs")]
    #[error(
        "retry_pause_max ({RETRY_PAUSE_MAX_S}, {max:?}) must be between one second and eleven hours"
    )]
    RetryPause {
        /// The configured delay.
        max: Duration,
    },
    /// `settle_margin` is zero, or it exceeds `reserve` so that a handler could be stopped as soon
    /// as it starts.
    #[error(
        "settle_margin ({SETTLE_MARGIN_MS}, {settle_margin:?}) must be longer than zero and at most \
         reserve ({RESERVE_MS}, {reserve:?})"
    )]
    Margins {
        /// The configured settle margin.
        settle_margin: Duration,
        /// The configured reserve.
        reserve: Duration,
    },
    /// The retry delay for poison messages is less than a second or more than 11 hours.
    #[cfg(feature = "sqs")]
    #[error(
        "poison_retry ({POISON_RETRY_S}, {delay:?}) must be between one second and eleven hours"
    )]
    PoisonRetry {
        /// The configured delay.
        delay: Duration,
    },
}

lambda_inbox_connect::debug_is_text!(BuildError);
