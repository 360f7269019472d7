//! Lets tools such as `inboxctl` find the same key for a record as a consumer would.

use crate::envelope::{Envelope, is_s3_test_event};
use crate::error::BoxError;
use crate::key::{Key, KeyStrategy, key_from_message_id};
use crate::source::decode::decode;
use crate::source::raw::RawRecord;
use serde_json::value::RawValue;

impl KeyStrategy {
    /// Like [`key_of`](Self::key_of), but for a raw entry of an event's `Records`. This method
    /// exists for `inboxctl` and is not stable.
    ///
    /// # Errors
    /// Returns an error if the record is not an SQS message or the strategy finds no key in it. The
    /// error message never includes the body.
    #[doc(hidden)]
    pub async fn key_of_record(
        &self,
        record: &RawValue,
        envelopes: &[Envelope],
    ) -> Result<Key, BoxError> {
        self.key_used_by_consumer(&decode(record)?.into(), envelopes)
            .await
    }

    /// Returns the key that a consumer would use. This is the strategy's key, except for an S3 test
    /// event, which is identified by its MessageId. That assumes the default,
    /// `S3TestEvents::Ignore`.
    pub(crate) async fn key_used_by_consumer(
        &self,
        record: &RawRecord,
        envelopes: &[Envelope],
    ) -> Result<Key, BoxError> {
        if record.body.as_deref().is_some_and(is_s3_test_event) {
            return Ok(key_from_message_id(record)?.key);
        }
        self.key_of_raw(record, envelopes).await
    }
}
