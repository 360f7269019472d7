//! When a set is claimed by a plain INSERT. That is faster if all keys are new. If one is not, the work is done twice, and the
//! server logs an error.

use crate::sql::sets::Insert;
use std::sync::atomic::{AtomicU32, Ordering::Relaxed};

/// With fewer keys the gain is less than a round trip.
const KEYS_MIN: usize = 100;

/// How many sets without a known key must follow one that had one. So a producer that often sends twice costs nothing.
const CALM_SETS: u32 = 20;

/// How many sets of this process must still be without a known key.
#[derive(Default)]
pub(crate) struct Caution(AtomicU32);

impl Caution {
    /// How to claim this many keys. `are_new` if SQS delivers all of them for the first time.
    pub(crate) fn choose(&self, are_new: bool, keys: usize) -> Insert {
        match are_new && keys >= KEYS_MIN && self.0.load(Relaxed) == 0 {
            true => Insert::Plain,
            false => Insert::OnConflict,
        }
    }

    /// Learns from the result of a claim.
    pub(crate) fn note(&self, are_new: bool, were_all_won: bool) {
        if !are_new {
            return;
        }
        match were_all_won {
            true => self
                .0
                .store(self.0.load(Relaxed).saturating_sub(1), Relaxed),
            false => self.raise(),
        }
    }

    /// A set of first deliveries had a known key.
    pub(crate) fn raise(&self) {
        self.0.store(CALM_SETS, Relaxed);
    }
}
