//! A record: one item of the event, with its key and its verdict.

mod identify;
pub(crate) mod sqs;

pub(crate) use self::identify::assign_keys;

use crate::deadline::Deadline;
use crate::envelope::{Unwrapped, advice};
use crate::handler::body::Decode;
use crate::handler::message::Message;
use crate::key::Keyed;
use crate::outcome::{Outcome, Verdict, VerdictDetail};
use crate::settings::Settings;
use crate::source::decode::DecodeError;
use crate::source::raw::RawRecord;
use lambda_inbox_store::{Entry, RowClaim, Status};
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::sync::{Arc, OnceLock};

/// One record of the event. The batch owns them all; lanes and sets name one by its position.
pub(crate) struct Record {
    /// As it came. If it does not decode, only what we need to report it.
    pub(crate) raw: Arc<RawRecord>,
    /// How often it has been delivered, this time included.
    pub(crate) receive_count: u32,
    /// Records that share it run in order, and wait behind one that failed.
    pub(crate) group: Option<Arc<str>>,
    /// The body without its envelopes.
    pub(crate) content: Arc<Unwrapped>,
    /// If set, this key replaces the key strategy's, and is committed without running the handler.
    pub(crate) key_without_handler: Option<Box<Keyed>>,
    /// Its row for the inbox, with the key. After [`assign_keys`], a record has either this or a refusal.
    pub(crate) entry: Option<Arc<Entry>>,
    /// Why it cannot run. This becomes its verdict when its turn comes.
    pub(crate) rejection: Option<Verdict>,
    /// Its row, if the claim of another record has found that on disk.
    pub(crate) stored: OnceLock<RowClaim>,
    pub(crate) verdict: OnceLock<Verdict>,
}

impl Record {
    pub(crate) fn new(raw: Arc<RawRecord>) -> Self {
        Self {
            receive_count: raw.receive_count.get(),
            raw,
            group: None,
            content: Arc::default(),
            key_without_handler: None,
            entry: None,
            rejection: None,
            stored: OnceLock::new(),
            verdict: OnceLock::new(),
        }
    }

    /// The id for the response. An empty one counts as none, because it would fail the whole batch.
    pub(crate) fn id(&self) -> Option<&str> {
        self.raw
            .message_id
            .as_deref()
            .filter(|id| !id.trim().is_empty())
    }

    /// The innermost body.
    pub(crate) fn body(&self) -> Option<&str> {
        self.content.body(&self.raw)
    }

    /// The entry of a record that runs.
    #[expect(clippy::expect_used, reason = "a refused record never runs")]
    pub(crate) fn entry(&self) -> &Arc<Entry> {
        self.entry.as_ref().expect("a record that runs has a key")
    }

    /// Whether its handler may still have to run.
    pub(crate) fn is_pending(&self) -> bool {
        self.rejection.is_none() && self.stored.get().is_none() && self.verdict.get().is_none()
    }

    /// Returns the outcome, or `None` if the record has no verdict yet.
    pub(crate) fn outcome(&self) -> Option<Outcome> {
        self.verdict.get().map(|verdict| verdict.outcome)
    }

    /// Returns whether the database is proven to hold the record's key and effect.
    pub(crate) fn is_committed(&self) -> bool {
        self.outcome().is_some_and(Outcome::is_committed)
    }

    /// Returns whether SQS must deliver the record again, which is so until a verdict says no.
    pub(crate) fn needs_redelivery(&self) -> bool {
        self.verdict.get().is_none_or(Verdict::needs_redelivery)
    }

    /// The message for the handler; `None` if the handler has nothing to do.
    pub(crate) fn message<T>(
        &self,
        decode: Decode<T>,
        settings: &Settings,
        deadline: &Deadline,
    ) -> Result<Option<Message<T>>, Verdict> {
        if self.entry().status == Status::Ignored {
            return Ok(None);
        }
        // A type's own `Deserialize` is the user's code and may panic.
        let body =
            catch_unwind(AssertUnwindSafe(|| decode(&self.raw, self.body()))).map_err(|_| {
                Verdict::failed("decoding the body panicked").with_detail(VerdictDetail::HandlerBug)
            })?;
        let body = body.map_err(|error| match self.content.offloaded {
            Some(_) => Verdict::poison(DecodeError::Offloaded),
            None => self.unexpected(&error.to_string(), settings),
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

    /// The verdict if the body is not what the key strategy or the handler reads.
    fn unexpected(&self, reason: &str, settings: &Settings) -> Verdict {
        if self.raw.binary_body().is_some() {
            return Verdict::poison(
                "the body is not UTF-8 text; take Inbox::bytes_handler, and a key that is not in the body",
            );
        }
        if self.raw.is_tombstone() {
            return Verdict::poison(format!(
                "the record has no body, as a tombstone has none; let the handler take a Message<Option<T>> ({reason})"
            ));
        }
        match advice(self.body(), &settings.envelopes) {
            Some(advice) => Verdict::poison(format!("{advice} ({reason})")),
            None => Verdict::poison(reason),
        }
    }
}
