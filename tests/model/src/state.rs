//! What the model knows about one key, and the three sentences that must always hold.

/// One key at one moment. By default, its message has not been sent.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash)]
pub struct State {
    // SQS may copy a message at any time. So we only know whether a place has any copies.
    pub(crate) is_visible: bool,
    pub(crate) is_hidden: bool,
    pub(crate) is_dead: bool,

    /// Deliveries that have neither a transaction nor a success. Some have lost their connection before a flush.
    pub(crate) running: u32,
    /// Deliveries that wait for a flush. Each has an open transaction that began behind its COMMIT, or that found the key.
    pub(crate) waiting: u32,
    /// Deliveries that will report the message as done.
    pub(crate) succeeded: u32,
    /// Whether deliveries may still be at work although SQS has given up on them.
    pub(crate) has_strays: bool,

    /// The unique index lets one transaction at a time hold the key.
    pub(crate) claim: Option<Claim>,
    pub(crate) key: Option<Age>,
    pub(crate) effects: u32,
    /// The work of the last commit, while that is not on disk. Everybody can see it already.
    pub(crate) unflushed: Option<Work>,

    /// Letters for which a redrive has made the first of its two calls.
    pub(crate) half_redriven: u32,
    /// Whether a redrive has found the key in the inbox, and has flushed.
    pub(crate) was_found: bool,

    pub(crate) outbox: Option<Row>,
    /// Whether a relay has read the row. Its request may arrive long after it has lost the lock.
    pub(crate) was_read: bool,

    pub(crate) was_sent: bool,
    pub(crate) was_dead: bool,
    pub(crate) was_reported: bool,
    pub(crate) was_published: bool,
    /// The message has had its effect, and each delivery since then began within the key's retention.
    pub(crate) is_protected: bool,
    pub(crate) was_doubled: bool,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub(crate) struct Claim {
    pub(crate) work: Work,
    pub(crate) is_proven: bool,
    pub(crate) is_stray: bool,
}

/// What the handler has done in the claim's transaction.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub(crate) enum Work {
    Nothing,
    Effect,
    EffectAndOutbox,
    Broken,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub(crate) enum Age {
    Young,
    InGrace,
    Old,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub(crate) enum Row {
    Waiting,
    Locked,
    /// Still locked, and the destination has said that it has the message.
    Accepted,
    Parked,
    /// Marked as sent. The prune may delete it.
    Marked,
}

impl State {
    /// At most one effect for each key while it is kept: no delivery that begins within the retention has a second one.
    pub fn has_one_effect_at_most(&self) -> bool {
        !self.was_doubled
    }

    /// What is reported as done, or sent through the outbox, has committed. No power loss takes it back.
    pub fn has_committed_if_reported(&self) -> bool {
        !(self.was_reported || self.was_published) || self.effects > 0
    }

    /// No message is lost: it has had its effect or is still on its way, and so is the message that its handler published.
    pub fn has_lost_nothing(&self) -> bool {
        (!self.was_sent || self.effects > 0 || self.has_copies())
            && (self.outbox != Some(Row::Marked) || self.was_published)
    }

    /// Whether the message was sent, and nothing of it waits in a queue or in the outbox.
    pub fn is_drained(&self) -> bool {
        self.was_sent && !self.has_copies() && matches!(self.outbox, None | Some(Row::Marked))
    }

    /// How many deliveries SQS waits for.
    pub fn deliveries(&self) -> u32 {
        let in_claim = u32::from(self.claim.is_some_and(|it| !it.is_stray));
        self.running + self.waiting + self.succeeded + in_claim
    }

    /// How many letters are in the middle of a redrive.
    pub fn redrives(&self) -> u32 {
        self.half_redriven
    }

    /// How many effects the database shows. The last may not be on disk.
    pub fn effects(&self) -> u32 {
        self.effects
    }

    fn has_copies(&self) -> bool {
        self.is_visible || self.is_hidden || self.is_dead || self.half_redriven > 0
    }
}
