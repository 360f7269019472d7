//! Code shared by the DynamoDB and Redis inboxes. Both store a key as a single string, which the
//! server deletes when it expires.

use crate::inbox::EnvError;
use lambda_inbox_connect::setting::Variables;
use lambda_inbox_connect::table::{RETENTION, RETENTION_PER_CONSUMER};
use lambda_inbox_store::{Consumer, GRACE, Key};
use std::time::Duration;

/// The longest retention period. Longer values are capped to this, so that time calculations cannot
/// overflow.
const RETENTION_MAX: Duration = Duration::from_secs(100 * 365 * 24 * 60 * 60);

/// Encodes a consumer and a key as one string, with `|` as the separator. Only the key's source
/// needs escaping, because a consumer's name cannot contain `|` and the id comes last.
pub(crate) fn key_name(consumer: &Consumer, key: &Key) -> String {
    let source = key.source().replace('%', "%25").replace('|', "%7C");
    format!("lambda-inbox|{consumer}|{source}|{}", key.id())
}

/// Reads the key retention period from the environment.
pub(crate) fn read_retention(env: &Variables<EnvError>) -> Result<Duration, EnvError> {
    // Per-consumer retention is not supported here. Ignoring the variable could delete keys sooner
    // than the user intended, so it is an error.
    if let Some(value) = env.text(RETENTION_PER_CONSUMER) {
        return Err(EnvError::Invalid {
            name: RETENTION_PER_CONSUMER.name,
            value,
            expected: "no value, because on DynamoDB and Redis each function has its own \
                 LAMBDA_INBOX_RETENTION",
        });
    }
    env.get(RETENTION, |text| humantime::parse_duration(text).ok())
}

/// Returns how long the server keeps a key, which is the retention period plus a grace period of 12
/// hours, the longest visibility timeout in SQS.
pub(crate) fn key_lifetime(retention: Duration) -> Duration {
    retention.min(RETENTION_MAX) + GRACE
}

/// Generates forwarding methods for the `InboxBuilder` settings that do not depend on Postgres. The
/// calling builder must hold an `InboxBuilder` in a field named `common`.
macro_rules! common_builder_methods {
    () => {
        common_builder_methods! {
            key(key: impl Into<$crate::key::KeyStrategy>);
            may_differ<P>(pointers: impl IntoIterator<Item = P>);
            unwrap(envelopes: impl IntoIterator<Item = $crate::envelope::Envelope>);
            payload_resolver<B>(buckets: impl IntoIterator<Item = B>, resolver: impl $crate::envelope::PayloadResolver);
            s3_test_events(s3_test_events: $crate::settings::S3TestEvents);
            settle_margin(settle_margin: Duration);
            reserve(reserve: Duration);
            time_limit(time_limit: Duration);
            outage_policy(policy: $crate::settings::OutagePolicy);
            mismatch_policy(policy: $crate::settings::MismatchPolicy);
            clock(clock: impl $crate::deadline::Clock);
            on_outcome(hook: impl Fn(&$crate::outcome::Report) + Send + Sync + 'static);
            #[cfg(feature = "sqs")]
            retry_pause_max(pause: Duration);
            #[cfg(feature = "sqs")]
            poison_retry(delay: Duration);
        }
    };
    ($($(#[$cfg:meta])* $name:ident$(<$item:ident>)?($($value:ident: $type:ty),+);)+) => {$(
        #[doc = concat!("See [`InboxBuilder::", stringify!($name), "`].")]
        $(#[$cfg])*
        pub fn $name$(<$item: Into<String>>)?(mut self, $($value: $type),+) -> Self {
            self.common = self.common.$name($($value),+);
            self
        }
    )+};
}
pub(crate) use common_builder_methods;
