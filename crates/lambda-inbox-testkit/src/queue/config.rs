//! The settings of a queue and its event source mapping. They are validated against AWS's limits,
//! because a test proves nothing if AWS would reject its configuration.

use std::time::{Duration, SystemTime, UNIX_EPOCH};

use serde_json::Value;

use super::filter;
use lambda_inbox_connect::facts;

/// The default start of the virtual clock: 2026-01-05, 08:00 UTC.
const CLOCK_START: Duration = Duration::from_secs(1_767_600_000);

/// How far an invocation advances the virtual clock.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum InvocationTime {
    /// The clock does not advance.
    Zero,
    /// The clock advances by the real duration, so results depend on the machine's speed.
    Measured,
    /// The clock advances by this duration.
    Fixed(Duration),
}

/// The settings of a queue, its dead-letter queue and its event source mapping. See
/// [`QueueConfig::builder`].
#[derive(Clone, Debug)]
pub struct QueueConfig {
    pub(super) queue_name: String,
    pub(super) fifo: bool,
    pub(super) content_based_deduplication: bool,
    pub(super) deduplication_by_group: bool,
    pub(super) maximum_message_size: usize,
    pub(super) delay: Duration,
    pub(super) visibility_timeout: Duration,
    pub(super) max_receive_count: Option<u32>,
    pub(super) retention: Duration,
    pub(super) dead_letter_retention: Duration,
    pub(super) batch_size: usize,
    batching_window: Option<Duration>,
    pub(super) filters: Vec<Value>,
    pub(super) report_batch_item_failures: bool,
    pub(super) function_timeout: Duration,
    pub(super) invocation_time: InvocationTime,
    pub(super) duplicate_rate: f64,
    pub(super) shuffle: bool,
    pub(super) clock_start: SystemTime,
}

/// The error for a setting that AWS would reject, or that the simulator does not support.
#[derive(thiserror::Error, PartialEq)]
#[non_exhaustive]
pub enum ConfigError {
    /// The batch size must be 1 to 10 for a FIFO queue, or 1 to 10,000 for a standard queue.
    #[error("batch size {batch_size} must be from 1 to {max}")]
    BatchSize {
        /// The configured batch size.
        batch_size: usize,
        /// The maximum for this type of queue.
        max: usize,
    },
    /// The function's timeout must be greater than zero and at most 30 minutes.
    #[error("function timeout {0:?} must be above 0 and at most {max} s", max = facts::TIMEOUT_MAX.as_secs())]
    FunctionTimeout(Duration),
    /// The visibility timeout must be between the function's timeout and 12 hours. Lambda rejects a
    /// mapping if the visibility timeout is shorter than the function's timeout.
    #[error(
        "visibility timeout {visibility_timeout:?} must be from {function_timeout:?} (the \
         function's timeout) to 12 h"
    )]
    VisibilityTimeout {
        /// The configured visibility timeout.
        visibility_timeout: Duration,
        /// The function's timeout, which is the minimum.
        function_timeout: Duration,
    },
    /// The maximum receive count must be 1 to 1,000.
    #[error("maximum receive count {0} must be from 1 to 1000")]
    MaxReceiveCount(u32),
    /// The retention period must be 60 seconds to 14 days.
    #[error("retention {0:?} must be from 60 s to 14 days")]
    Retention(Duration),
    /// The duplicate rate must be between 0 and 1.
    #[error("duplicate rate {0} must be from 0 to 1")]
    DuplicateRate(f64),
    /// The maximum message size must be 1 KiB to 1 MiB.
    #[error("maximum message size {0} must be from 1 KiB to 1 MiB")]
    MaximumMessageSize(usize),
    /// The delay must be at most 15 minutes.
    #[error("delay {0:?} must be at most 900 s")]
    Delay(Duration),
    /// The batching window is too long, is too short for the batch size, or is nonzero for a FIFO
    /// queue.
    #[error(
        "batching window {0:?} must be at most 300 s, at least 1 s for batches of more than 10, and 0 on a FIFO queue"
    )]
    BatchingWindow(Duration),
    /// This filter is not a valid pattern, or uses an operator that the simulator does not support.
    #[error(
        "filter {0} must be an object with lists of exact values; operators such as `prefix` are not simulated"
    )]
    Filter(String),
}

lambda_inbox_connect::debug_is_text!(ConfigError);

impl Default for QueueConfig {
    fn default() -> Self {
        Self {
            queue_name: "orders-in".to_owned(),
            fifo: false,
            content_based_deduplication: true,
            deduplication_by_group: false,
            maximum_message_size: facts::MESSAGE_BYTES_MAX,
            delay: Duration::ZERO,
            visibility_timeout: facts::VISIBILITY_DEFAULT,
            max_receive_count: Some(5),
            retention: facts::RETENTION_DEFAULT,
            dead_letter_retention: facts::RETENTION_MAX,
            batch_size: facts::BATCH_DEFAULT as usize,
            batching_window: None,
            filters: Vec::new(),
            report_batch_item_failures: true,
            function_timeout: Duration::from_secs(5),
            invocation_time: InvocationTime::Zero,
            duplicate_rate: 0.0,
            shuffle: false,
            clock_start: UNIX_EPOCH + CLOCK_START,
        }
    }
}

/// Configures a [`QueueConfig`]. The settings are validated by [`build`](Self::build).
#[derive(Clone, Debug, Default)]
#[must_use = "settings take effect with `build`"]
pub struct QueueConfigBuilder {
    config: QueueConfig,
}

impl QueueConfigBuilder {
    /// Sets the queue's name. Defaults to `orders-in`. A name that ends in `.fifo` makes it a FIFO
    /// queue.
    pub fn queue_name(mut self, name: impl Into<String>) -> Self {
        self.config.queue_name = name.into();
        self
    }

    /// Sets whether it is a FIFO queue, which adds the suffix `.fifo` to its name. Defaults to
    /// `false`.
    pub fn fifo(mut self, fifo: bool) -> Self {
        self.config.fifo = fifo;
        self
    }

    /// Sets whether a FIFO queue derives a missing deduplication id from the body. Defaults to
    /// `true`.
    pub fn content_based_deduplication(mut self, on: bool) -> Self {
        self.config.content_based_deduplication = on;
        self
    }

    /// Sets whether deduplication ids are scoped to their group (`DeduplicationScope` is
    /// `messageGroup`). Defaults to `false`.
    pub fn deduplication_by_group(mut self, on: bool) -> Self {
        self.config.deduplication_by_group = on;
        self
    }

    /// Sets the maximum size of a body and its attributes, in bytes. Defaults to 1 MiB.
    pub fn maximum_message_size(mut self, bytes: usize) -> Self {
        self.config.maximum_message_size = bytes;
        self
    }

    /// Sets how long a new message stays invisible (`DelaySeconds`). Defaults to zero.
    pub fn delay(mut self, delay: Duration) -> Self {
        self.config.delay = delay;
        self
    }

    /// Sets how long a received message stays invisible. Defaults to 30 seconds.
    pub fn visibility_timeout(mut self, timeout: Duration) -> Self {
        self.config.visibility_timeout = timeout;
        self
    }

    /// Sets how many times a message can be received before the next receive moves it to the
    /// dead-letter queue. Defaults to 5. Pass `None` for a queue without a dead-letter queue.
    pub fn max_receive_count(mut self, count: impl Into<Option<u32>>) -> Self {
        self.config.max_receive_count = count.into();
        self
    }

    /// Sets the queue's retention period, measured from a message's SentTimestamp. Defaults to 4
    /// days.
    pub fn retention(mut self, retention: Duration) -> Self {
        self.config.retention = retention;
        self
    }

    /// Sets the dead-letter queue's retention period, measured from a message's SentTimestamp.
    /// Defaults to 14 days.
    pub fn dead_letter_retention(mut self, retention: Duration) -> Self {
        self.config.dead_letter_retention = retention;
        self
    }

    /// Sets the maximum number of messages in a batch. Defaults to 10.
    pub fn batch_size(mut self, size: usize) -> Self {
        self.config.batch_size = size;
        self
    }

    /// Sets the mapping's batching window. Defaults to the shortest that AWS accepts, which is
    /// zero, or one second for batches of more than 10. The simulator does not wait for a batch to
    /// fill, so a nonzero window has only one effect: a record without attributes has
    /// `md5OfMessageAttributes: null`, as it does on AWS.
    pub fn batching_window(mut self, window: Duration) -> Self {
        self.config.batching_window = Some(window);
        self
    }

    /// Adds an event filter that matches exact values, such as
    /// `{"body": {"kind": ["order", "refund"]}}`. If a message matches no filter, the poller
    /// deletes it and the function never receives it.
    pub fn filter(mut self, pattern: Value) -> Self {
        self.config.filters.push(pattern);
        self
    }

    /// Sets whether the mapping's `FunctionResponseTypes` include `ReportBatchItemFailures`.
    /// Defaults to `true`. With `false`, the response is ignored, and the whole batch succeeds
    /// whenever the function returns.
    pub fn report_batch_item_failures(mut self, on: bool) -> Self {
        self.config.report_batch_item_failures = on;
        self
    }

    /// Sets the function's timeout, which is passed to consumers as the remaining time. Defaults to
    /// 5 seconds.
    pub fn function_timeout(mut self, timeout: Duration) -> Self {
        self.config.function_timeout = timeout;
        self
    }

    /// Sets how far an invocation advances the clock. Defaults to [`InvocationTime::Zero`].
    pub fn invocation_time(mut self, time: InvocationTime) -> Self {
        self.config.invocation_time = time;
        self
    }

    /// Sets the probability that a delete has no effect, so that the message is redelivered.
    /// Defaults to 0.
    ///
    /// On a standard queue, this simulates one of SQS's redundant servers missing the delete and
    /// keeping its copy of the message. The copy is delivered within one visibility timeout. Its
    /// receive count does not increase, because that server missed the last receive, so duplicates
    /// alone never send a message to the dead-letter queue.
    ///
    /// On a FIFO queue, this simulates a lost delete request, so the message stays in flight and
    /// blocks its group until its visibility timeout expires.
    pub fn duplicate_rate(mut self, rate: f64) -> Self {
        self.config.duplicate_rate = rate;
        self
    }

    /// Sets whether a standard queue delivers messages in random order instead of the order in
    /// which they were sent. Defaults to `false`.
    pub fn shuffle(mut self, on: bool) -> Self {
        self.config.shuffle = on;
        self
    }

    /// Sets the virtual clock's start time. Defaults to 2026-01-05, 08:00 UTC, so that runs are
    /// reproducible.
    pub fn clock_start(mut self, start: SystemTime) -> Self {
        self.config.clock_start = start;
        self
    }

    /// Validates the settings and creates the configuration.
    ///
    /// # Errors
    /// Returns a [`ConfigError`] for the first invalid or unsupported setting.
    pub fn build(self) -> Result<QueueConfig, ConfigError> {
        let mut config = self.config;
        config.fifo |= config.queue_name.ends_with(facts::FIFO_SUFFIX);
        if config.fifo && !config.queue_name.ends_with(facts::FIFO_SUFFIX) {
            config.queue_name.push_str(facts::FIFO_SUFFIX);
        }
        config.validate()?;
        Ok(config)
    }
}

impl QueueConfig {
    /// Returns a builder for a standard queue. Each of its methods documents its default.
    pub fn builder() -> QueueConfigBuilder {
        QueueConfigBuilder::default()
    }

    pub(super) fn batching_window(&self) -> Duration {
        self.batching_window.unwrap_or(self.min_batching_window())
    }

    fn min_batching_window(&self) -> Duration {
        if self.batch_size > facts::BATCH_WITHOUT_WINDOW_MAX as usize {
            facts::WINDOW_MIN
        } else {
            Duration::ZERO
        }
    }

    fn validate(&self) -> Result<(), ConfigError> {
        let max = if self.fifo {
            facts::BATCH_FIFO_MAX as usize
        } else {
            facts::BATCH_MAX as usize
        };
        let batch_size = self.batch_size;
        if !(1..=max).contains(&batch_size) {
            return Err(ConfigError::BatchSize { batch_size, max });
        }
        let function_timeout = self.function_timeout;
        if function_timeout.is_zero() || function_timeout > facts::TIMEOUT_MAX {
            return Err(ConfigError::FunctionTimeout(function_timeout));
        }
        let visibility_timeout = self.visibility_timeout;
        if !(function_timeout..=facts::VISIBILITY_MAX).contains(&visibility_timeout) {
            return Err(ConfigError::VisibilityTimeout {
                visibility_timeout,
                function_timeout,
            });
        }
        if let Some(count) = self.max_receive_count
            && !(1..=facts::RECEIVES_MAX as u32).contains(&count)
        {
            return Err(ConfigError::MaxReceiveCount(count));
        }
        for retention in [self.retention, self.dead_letter_retention] {
            if !(facts::RETENTION_MIN..=facts::RETENTION_MAX).contains(&retention) {
                return Err(ConfigError::Retention(retention));
            }
        }
        if !(0.0..=1.0).contains(&self.duplicate_rate) {
            return Err(ConfigError::DuplicateRate(self.duplicate_rate));
        }
        let bytes = self.maximum_message_size;
        if !(facts::MESSAGE_BYTES_LIMIT_MIN..=facts::MESSAGE_BYTES_MAX).contains(&bytes) {
            return Err(ConfigError::MaximumMessageSize(bytes));
        }
        if self.delay > facts::DELAY_MAX {
            return Err(ConfigError::Delay(self.delay));
        }
        let window = self.batching_window();
        if !(self.min_batching_window()..=facts::WINDOW_MAX).contains(&window)
            || (self.fifo && !window.is_zero())
        {
            return Err(ConfigError::BatchingWindow(window));
        }
        if let Some(pattern) = self
            .filters
            .iter()
            .find(|pattern| !filter::is_supported_pattern(pattern))
        {
            return Err(ConfigError::Filter(pattern.to_string()));
        }
        Ok(())
    }
}
