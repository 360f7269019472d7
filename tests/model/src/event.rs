//! What the real programs can be seen to do.

/// What can be seen of a key, at the queues or in the database.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum Event {
    /// The queue took the message from its producer.
    Sent,
    /// A consumer is about to get it.
    Delivered,
    /// A delivery reported it as done.
    Done,
    /// A delivery can no longer report it as done, but may still commit.
    Failed,
    /// It moved to the dead-letter queue. A history may leave this out.
    DeadLettered,
    /// The queue took the redrive's copy.
    SentBack,
    /// The redrive deleted a letter.
    LetterDeleted,
    /// The destination took the message that its handler had published.
    Published,
    /// The key is about to become older than its retention.
    Aged,
    /// The database shows this many effects. A power loss may take back the last, unless somebody has acted on it.
    Effects(u32),
    /// The database no longer shows the key that had committed.
    KeyGone,
    /// The database shows its row of the outbox as sent.
    Marked,
    /// Nothing waits in the queues or in the outbox.
    Drained,
}
