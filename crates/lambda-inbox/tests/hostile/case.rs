//! One queue full of messages, and the function that is to survive them.

use crate::program::{Expected, Program};

#[derive(Clone, Copy, Debug, PartialEq)]
pub(crate) enum Kind {
    PerMessage {
        fifo: bool,
    },
    Bulk {
        /// Names the message that failed, instead of failing as a whole.
        names: bool,
    },
    Statement,
}

#[derive(Clone, Debug)]
pub(crate) struct Sent {
    pub(crate) group: u8,
    pub(crate) program: Program,
}

#[derive(Clone, Debug)]
pub(crate) struct Case {
    pub(crate) kind: Kind,
    pub(crate) connections: usize,
    pub(crate) batch_size: usize,
    /// Whether SQS delivers some messages again that it had deleted.
    pub(crate) duplicates: bool,
    /// Whether each effect is also told to the next service.
    pub(crate) publishes: bool,
    /// Whether a person takes an effect back in the end, has its key forgotten, and has the message run again.
    pub(crate) forgets: bool,
    /// Whether a connection waits for the disk only once for each batch.
    pub(crate) one_flush: bool,
    /// In the order of sending.
    pub(crate) messages: Vec<Sent>,
    pub(crate) queue_seed: u64,
}

impl Case {
    pub(crate) fn is_fifo(&self) -> bool {
        self.kind == Kind::PerMessage { fifo: true }
    }

    /// Whether a message may become a dead letter because of its own handler or of what SQS does.
    pub(crate) fn may_be_dead(&self, number: usize) -> bool {
        let sent = &self.messages[number];
        let fails = |other: &Sent| other.program.expected() != Expected::Once;
        match self.kind {
            // SQS hands out the messages of a group together, so those behind a failure share its receives.
            Kind::PerMessage { fifo: true } => {
                let in_front = &self.messages[..=number];
                in_front.iter().any(|o| o.group == sent.group && fails(o))
            }
            // The handler may name the wrong message: one whose SQL failed because another had broken the
            // transaction of both. The inbox reports whom it names, whatever the reason was.
            Kind::Bulk { names: true } => {
                let named = |other: &Sent| fails(other) || other.program.meets_conflicts();
                self.messages.iter().any(named)
            }
            Kind::PerMessage { fifo: false } | Kind::Bulk { names: false } | Kind::Statement => {
                fails(sent)
            }
        }
    }
}
