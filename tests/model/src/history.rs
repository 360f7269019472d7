//! Asks whether the model can do what real programs did.

use crate::event::Event;
use crate::runs::{Guess, Runs};
use crate::state::{Row, State};
use crate::step::Step;
use std::collections::HashMap;
use std::fmt::{self, Debug, Display};
use std::hash::Hash;

/// The size of a history that the model explains.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Checked {
    /// How many keys it has.
    pub keys: usize,
    /// How many events it has.
    pub events: usize,
}

/// A history that the model cannot explain.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Rejected<K> {
    /// The first key to which something impossible happened.
    pub key: K,
    /// That key's events. The last is the impossible one.
    pub events: Vec<Event>,
}

/// Checks that the events of each key are those of some run of the model. Only the order within a key matters.
/// A power loss is no event: the model allows one at any time.
///
/// # Errors
/// [`Rejected`] at the first event that no run explains.
pub fn check<K: Eq + Hash + Debug>(
    history: impl IntoIterator<Item = (K, Event)>,
) -> Result<Checked, Rejected<K>> {
    let mut runs = Runs::default();
    let start = runs.start();
    let mut keys: HashMap<K, (Guess, Vec<Event>)> = HashMap::new();
    for (key, event) in history {
        let (guess, mut events) = keys.remove(&key).unwrap_or((start, Vec::new()));
        events.push(event);
        match runs.after(guess, event) {
            Some(guess) => keys.insert(key, (guess, events)),
            None => return Err(Rejected { key, events }),
        };
    }
    let events = keys.values().map(|(_, events)| events.len()).sum();
    Ok(Checked {
        keys: keys.len(),
        events,
    })
}

impl Step {
    /// What is seen of this step from outside.
    pub fn event(self) -> Option<Event> {
        match self {
            Self::Send => Some(Event::Sent),
            Self::Receive(_) => Some(Event::Delivered),
            Self::ReportDone => Some(Event::Done),
            Self::ReportFailed | Self::CrashInClaim | Self::CrashAfterSuccess => {
                Some(Event::Failed)
            }
            Self::DeadLetter(_) => Some(Event::DeadLettered),
            Self::SendBack(_) | Self::SendBackLate => Some(Event::SentBack),
            Self::DeleteLetter | Self::DeleteBooked(_) => Some(Event::LetterDeleted),
            Self::Relay | Self::RelayWithoutReply => Some(Event::Published),
            Self::RetentionEnds => Some(Event::Aged),
            Self::Show(_)
            | Self::Delete(_)
            | Self::DropCopy
            | Self::Claim
            | Self::ClaimAsStray
            | Self::FindKey
            | Self::Handle
            | Self::Publish
            | Self::Break
            | Self::Prove
            | Self::Commit
            | Self::CommitWithoutReply
            | Self::CommitWithoutFlush
            | Self::Flush
            | Self::MissFlush
            | Self::Confirm
            | Self::WriteLog
            | Self::PowerLoss
            | Self::RollBack
            | Self::StraysEnd
            | Self::GraceEnds
            | Self::Prune
            | Self::LookUp
            | Self::RedriveDies
            | Self::Lock
            | Self::Mark
            | Self::Unlock
            | Self::Park
            | Self::Unpark => None,
        }
    }
}

impl State {
    /// What a look into the database and the queues shows now.
    pub fn shows(&self) -> impl Iterator<Item = Event> + use<> {
        let events = [
            Some(Event::Effects(self.effects)),
            (self.effects > 0 && self.key.is_none()).then_some(Event::KeyGone),
            (self.outbox == Some(Row::Marked)).then_some(Event::Marked),
            self.is_drained().then_some(Event::Drained),
        ];
        events.into_iter().flatten()
    }
}

impl<K: Debug> Display for Rejected<K> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { key, events } = self;
        write!(
            f,
            "no run of the model explains the last event of {key:?}: {events:?}"
        )
    }
}

impl<K: Debug> std::error::Error for Rejected<K> {}
