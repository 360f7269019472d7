//! Tracks the state of each message while the inbox processes an event.
//!
//! A [`Record`] is created from the event (see [`sqs`]), gets its key from [`assign_keys`], and
//! ends with a verdict, which is its outcome together with the reason. The verdicts determine the
//! partial batch response.

mod identify;
pub(crate) mod sqs;

pub(crate) use self::identify::assign_keys;

use crate::deadline::Deadline;
use crate::envelope::{Unwrapped, undeclared_envelope_hint};
use crate::handler::body::Decode;
use crate::handler::message::Message;
use crate::key::{FoundKey, MESSAGE_ID_SOURCE};
use crate::outcome::{Outcome, Verdict, VerdictDetail};
use crate::settings::Settings;
use crate::source::decode::DecodeError;
use crate::source::raw::RawRecord;
use lambda_inbox_store::{Entry, RowClaim, Status};
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::sync::{Arc, OnceLock};

/// One message in the event, with its key and its verdict.
///
/// The batch owns all records. Other code refers to a record by its position in the batch.
pub(crate) struct Record {
    /// The message as Lambda delivered it. If it could not be decoded, this holds only its id,
    /// queue and group.
    pub(crate) raw: Arc<RawRecord>,
    /// The number of times that the message has been delivered, including this delivery.
    pub(crate) receive_count: u32,
    /// The FIFO message group, or its equivalent in a stream. The records of a group run in order.
    /// If one needs redelivery, the later ones do not start.
    pub(crate) group: Option<Arc<str>>,
    /// The body without its SNS or EventBridge envelopes. [`assign_keys`] sets it.
    pub(crate) content: Arc<Unwrapped>,
    /// If set, this key overrides the key strategy and is committed without running the handler.
    /// Only the probe messages from `inboxctl verify` have one.
    pub(crate) probe_key: Option<Box<FoundKey>>,
    /// The row to insert into the inbox table, including the key. After [`assign_keys`], a record
    /// has either an entry or a rejection.
    pub(crate) entry: Option<Arc<Entry>>,
    /// The scope that owns the handler's calls of `once`. See [`FoundKey::scope_from_message`].
    pub(crate) call_scope: Option<String>,
    /// See [`FoundKey::detects_resends`].
    pub(crate) detects_resends: bool,
    /// A verdict that is known before the record runs, for example because it has no key. It
    /// becomes the record's verdict when the engine reaches the record, in its normal order.
    pub(crate) rejection: Option<Verdict>,
    /// The inbox row that already exists for this record's key. Claiming (inserting) one record's
    /// key can also look up the keys of upcoming records. If that lookup finds a durably committed
    /// row for this key, the record needs no claim of its own.
    pub(crate) existing_row: OnceLock<RowClaim>,
    /// The record's outcome and the reason for it. It is set once and never changes.
    pub(crate) verdict: OnceLock<Verdict>,
}

impl Record {
    /// Creates a record that has no group, key or verdict yet.
    pub(crate) fn new(raw: Arc<RawRecord>) -> Self {
        Self {
            receive_count: raw.receive_count.get(),
            raw,
            group: None,
            content: Arc::default(),
            probe_key: None,
            entry: None,
            call_scope: None,
            detects_resends: false,
            rejection: None,
            existing_row: OnceLock::new(),
            verdict: OnceLock::new(),
        }
    }

    /// Returns the id that identifies the message in the partial batch response. A blank id counts
    /// as missing, because Lambda fails the whole batch if the response contains one.
    pub(crate) fn id(&self) -> Option<&str> {
        self.raw
            .message_id
            .as_deref()
            .filter(|id| !id.trim().is_empty())
    }

    /// Returns the body without its envelopes, or `None` if it is missing or not UTF-8.
    pub(crate) fn body(&self) -> Option<&str> {
        self.content.body(&self.raw)
    }

    /// Returns the row to insert into the inbox table.
    ///
    /// # Panics
    /// If the record has no entry, because it was rejected or [`assign_keys`] has not run yet.
    #[expect(clippy::expect_used, reason = "a rejected record never runs")]
    pub(crate) fn entry(&self) -> &Arc<Entry> {
        self.entry.as_ref().expect("a record that runs has a key")
    }

    /// Returns whether the handler may still have to run for this record.
    pub(crate) fn is_pending(&self) -> bool {
        self.rejection.is_none()
            && self.existing_row.get().is_none()
            && self.verdict.get().is_none()
    }

    /// Returns whether this is an SQS message whose key can also reach another function through
    /// another queue, which a MessageId cannot. Stream records are excluded, because all functions
    /// see the same record id, so a key's row does not tell which of them wrote it.
    pub(crate) fn may_share_key(&self) -> bool {
        let may_share = |entry: &Arc<Entry>| {
            entry.status == Status::Processed && entry.key.source() != MESSAGE_ID_SOURCE
        };
        self.raw.is_from_sqs() && self.entry.as_ref().is_some_and(may_share)
    }

    /// Returns the outcome, or `None` if the record has no verdict yet.
    pub(crate) fn outcome(&self) -> Option<Outcome> {
        self.verdict.get().map(|verdict| verdict.outcome)
    }

    /// Returns whether the database is proven to hold the record's key and effect.
    pub(crate) fn is_committed(&self) -> bool {
        self.outcome().is_some_and(Outcome::is_committed)
    }

    /// Returns whether SQS must redeliver the message. This is true while there is no verdict.
    pub(crate) fn needs_redelivery(&self) -> bool {
        self.verdict.get().is_none_or(Verdict::needs_redelivery)
    }

    /// Decodes the body and returns the message to pass to the handler. Returns `None` if the key
    /// is to be committed without running the handler, as for S3's test message.
    ///
    /// # Errors
    /// The record's verdict, if the body does not match the handler's type or decoding panics.
    pub(crate) fn decode_message<T>(
        &self,
        decode: Decode<T>,
        settings: &Settings,
        deadline: &Deadline,
    ) -> Result<Option<Message<T>>, Verdict> {
        if self.entry().status == Status::Ignored {
            return Ok(None);
        }
        // Decoding calls the user's `Deserialize` implementation, which may panic.
        let Ok(decoded) = catch_unwind(AssertUnwindSafe(|| decode(&self.raw, self.body()))) else {
            let verdict = Verdict::failed("decoding the body panicked");
            return Err(verdict.with_detail(VerdictDetail::HandlerBug));
        };
        let body = decoded.map_err(|error| match self.content.offloaded {
            Some(_) => Verdict::poison(DecodeError::Offloaded),
            None => self.unexpected_body_verdict(&error.to_string(), settings),
        })?;
        Ok(Some(Message::new(
            body,
            Arc::clone(self.entry()),
            Arc::clone(&self.raw),
            Arc::clone(&self.content),
            self.receive_count,
            Some(deadline.handler_until()),
        )))
    }

    /// Returns the poison verdict for a body that the key strategy or the handler cannot read. If
    /// the likely cause is known, such as an undeclared envelope, the verdict explains the fix.
    fn unexpected_body_verdict(&self, reason: &str, settings: &Settings) -> Verdict {
        if self.raw.binary_body().is_some() {
            return Verdict::poison(
                "the body is not UTF-8 text; use Inbox::bytes_handler, and a key that is not in \
                 the body",
            );
        }
        if self.raw.is_tombstone() {
            return Verdict::poison(format!(
                "the record is a tombstone, which has no body; change the handler to accept a \
                 Message<Option<T>> ({reason})"
            ));
        }
        match undeclared_envelope_hint(self.body(), &settings.envelopes) {
            Some(advice) => Verdict::poison(format!("{advice} ({reason})")),
            None => Verdict::poison(reason),
        }
    }
}
