//! The steps of the protocol, and the function that does each.

use Actor::{Code, World};
use Copies::{Last, More};

/// Something that happens at once or not at all.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum Step {
    /// The producer sends the message, or sends it again.
    Send,
    /// A delivery begins, and SQS hides its copy.
    Receive(Copies),
    /// A visibility timeout ends, even if the delivery still runs.
    Show(Copies),
    /// The poller deletes what was reported as done. This may never happen.
    Delete(Copies),
    /// SQS moves a copy to the dead-letter queue.
    DeadLetter(Copies),
    /// A FIFO queue drops a second copy of a message that has been dealt with.
    DropCopy,
    /// A delivery writes the key in an open transaction.
    Claim,
    /// So does one that SQS has given up on: it was frozen, or its query was on the wire.
    ClaimAsStray,
    /// A claim finds the committed key, which may not be on disk.
    FindKey,
    /// The handler writes its effect.
    Handle,
    /// The handler also writes a row into the outbox.
    Publish,
    /// The handler aborts or ends the transaction, and still returns `Ok`.
    Break,
    /// The server confirms that the transaction is still the claim's.
    Prove,
    /// COMMIT waits for the disk, and its reply arrives.
    Commit,
    /// COMMIT waits for the disk, but its reply is lost. The delivery may claim again.
    CommitWithoutReply,
    /// COMMIT does not wait for the disk, and the next transaction begins behind it. Never if the handler has published.
    CommitWithoutFlush,
    /// The open transaction of a waiting delivery commits, and waits for the disk.
    Flush,
    /// That transaction ends in another way, for example with its connection. The delivery must read the key again.
    MissFlush,
    /// A delivery finds the key and flushes, in one transaction on any connection. So does `has_committed()` in SQL.
    Confirm,
    /// The server writes its log to the disk, by itself or for somebody else's COMMIT.
    WriteLog,
    /// The server loses its power. All open transactions end, and a commit that is not on disk is taken back.
    PowerLoss,
    /// The transaction ends after an error, at a deadline, or with its connection.
    RollBack,
    /// The response does not list the record.
    ReportDone,
    /// The response lists the record, or never comes.
    ReportFailed,
    /// The process dies or freezes while its transaction is open.
    CrashInClaim,
    /// The process dies before its response, or the response is lost.
    CrashAfterSuccess,
    /// The deliveries that SQS has given up on have all ended.
    StraysEnd,
    /// The key becomes older than its retention.
    RetentionEnds,
    /// The grace ends too. No delivery takes as long as the grace.
    GraceEnds,
    /// The prune deletes the key.
    Prune,
    /// A redrive finds a letter's key in the inbox and flushes, in one transaction.
    LookUp,
    /// It deletes that letter without sending it.
    DeleteBooked(Copies),
    /// The queue takes a letter's copy, which has the same key.
    SendBack(Copies),
    /// The copy arrives after the redrive has lost the letter to another one.
    SendBackLate,
    /// The redrive deletes the letter that it has sent back.
    DeleteLetter,
    /// The redrive dies between its two calls, or gets no reply to the first.
    RedriveDies,
    /// A relay locks the row of the outbox.
    Lock,
    /// The destination takes the row's message, and says so.
    Relay,
    /// The destination takes it, but no relay that holds the lock hears of it.
    RelayWithoutReply,
    /// The relay marks the row as sent, and commits.
    Mark,
    /// The relay notes a failure, or its connection ends.
    Unlock,
    /// The message was refused too often.
    Park,
    /// A person has it tried again.
    Unpark,
}

/// What a step leaves in the place from which it takes a copy. This is how the model makes duplicates.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum Copies {
    /// It takes the last copy.
    Last,
    /// Other copies stay.
    More,
}

/// Who does a step.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Actor {
    /// A file below `crates/`, and a function in it.
    Code(&'static str, &'static str),
    /// SQS, the user's code, time, or a fault.
    World,
}

/// Every step. On Lambda, AWS's poller receives and deletes instead of ours.
#[rustfmt::skip]
pub const STEPS: &[(Step, Actor)] = &[
    (Step::Send, World),
    (Step::Receive(Last), Code("lambda-inbox/src/host/poll/source.rs", "receive")),
    (Step::Receive(More), Code("lambda-inbox/src/host/poll/source.rs", "receive")),
    (Step::Show(Last), World),
    (Step::Show(More), World),
    (Step::Delete(Last), Code("lambda-inbox/src/host/poll/source.rs", "delete")),
    (Step::Delete(More), Code("lambda-inbox/src/host/poll/source.rs", "delete")),
    (Step::DeadLetter(Last), World),
    (Step::DeadLetter(More), World),
    (Step::DropCopy, World),
    (Step::Claim, Code("lambda-inbox-store/src/claim/mod.rs", "claim")),
    (Step::ClaimAsStray, Code("lambda-inbox-store/src/claim/mod.rs", "claim")),
    (Step::FindKey, Code("lambda-inbox-store/src/claim/mod.rs", "read_claim")),
    (Step::Handle, Code("lambda-inbox/src/postgres/rust_handler.rs", "handle")),
    (Step::Publish, Code("lambda-inbox-store/src/outbox/publish.rs", "publish")),
    (Step::Break, World),
    (Step::Prove, Code("lambda-inbox-store/src/claim/settle.rs", "proof")),
    (Step::Commit, Code("lambda-inbox-store/src/claim/settle.rs", "settle")),
    (Step::CommitWithoutReply, Code("lambda-inbox/src/postgres/retry.rs", "retry_attempt")),
    (Step::CommitWithoutFlush, Code("lambda-inbox-store/src/claim/settle.rs", "carry_over")),
    (Step::Flush, Code("lambda-inbox/src/postgres/flush.rs", "mark_flushed")),
    (Step::MissFlush, World),
    (Step::Confirm, Code("lambda-inbox-store/src/claim/stored.rs", "confirm")),
    (Step::WriteLog, World),
    (Step::PowerLoss, World),
    (Step::RollBack, Code("lambda-inbox-store/src/claim/roll_back.rs", "roll_back")),
    (Step::ReportDone, Code("lambda-inbox/src/batch/response.rs", "partial_batch_response")),
    (Step::ReportFailed, Code("lambda-inbox/src/batch/response.rs", "partial_batch_response")),
    (Step::CrashInClaim, World),
    (Step::CrashAfterSuccess, World),
    (Step::StraysEnd, World),
    (Step::RetentionEnds, World),
    (Step::GraceEnds, Code("lambda-inbox-store/src/prune/retention.rs", "kept_seconds")),
    (Step::Prune, Code("lambda-inbox-store/src/prune/run.rs", "prune")),
    (Step::LookUp, Code("lambda-inbox-store/src/inspect/by_id.rs", "find_processed")),
    (Step::DeleteBooked(Last), Code("lambda-inbox-functions/src/redrive/message.rs", "choose_action")),
    (Step::DeleteBooked(More), Code("lambda-inbox-functions/src/redrive/message.rs", "choose_action")),
    (Step::SendBack(Last), Code("lambda-inbox-functions/src/redrive/message.rs", "send_back")),
    (Step::SendBack(More), Code("lambda-inbox-functions/src/redrive/message.rs", "send_back")),
    (Step::SendBackLate, Code("lambda-inbox-functions/src/redrive/message.rs", "send_back")),
    (Step::DeleteLetter, Code("lambda-inbox-functions/src/redrive/run.rs", "redrive_message")),
    (Step::RedriveDies, World),
    (Step::Lock, Code("lambda-inbox-store/src/outbox/due.rs", "due")),
    (Step::Relay, Code("lambda-inbox/src/outbox/send.rs", "send")),
    (Step::RelayWithoutReply, Code("lambda-inbox/src/outbox/send.rs", "send")),
    (Step::Mark, Code("lambda-inbox-store/src/outbox/note.rs", "note")),
    (Step::Unlock, Code("lambda-inbox-store/src/outbox/note.rs", "note")),
    (Step::Park, Code("lambda-inbox-store/src/outbox/note.rs", "note")),
    (Step::Unpark, Code("lambda-inbox-store/src/outbox/decide.rs", "decide")),
];
