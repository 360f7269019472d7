//! Decides whether a set is claimed with a plain INSERT or with ON CONFLICT.
//!
//! A plain INSERT is faster if all keys are new. If one key exists, the work is done twice and the
//! server logs an error.

use crate::sql::sets::Insert;
use std::sync::atomic::{AtomicU32, Ordering::Relaxed};

/// The smallest set that uses a plain INSERT. With fewer keys, the gain is less than a round trip.
const PLAIN_INSERT_KEYS_MIN: usize = 100;

/// How many sets must have only new keys before a plain INSERT is tried again, so that a producer
/// that often sends duplicates causes no repeated work.
const COOLDOWN_SETS: u32 = 20;

/// The number of sets that remain in the cooldown of this process.
#[derive(Default)]
pub(crate) struct InsertStrategy(AtomicU32);

impl InsertStrategy {
    /// Returns how to insert `key_count` keys. `are_new` means that all are on their first
    /// delivery.
    pub(crate) fn choose(&self, are_new: bool, key_count: usize) -> Insert {
        if are_new && key_count >= PLAIN_INSERT_KEYS_MIN && self.0.load(Relaxed) == 0 {
            Insert::Plain
        } else {
            Insert::OnConflict
        }
    }

    /// Updates the cooldown after a claim. Sets with redeliveries do not count.
    pub(crate) fn record_result(&self, are_new: bool, were_all_won: bool) {
        if !are_new {
            return;
        }
        if were_all_won {
            let remaining = self.0.load(Relaxed).saturating_sub(1);
            self.0.store(remaining, Relaxed);
        } else {
            self.record_known_key();
        }
    }

    /// Restarts the cooldown, because a set of first deliveries contained an existing key.
    pub(crate) fn record_known_key(&self) {
        self.0.store(COOLDOWN_SETS, Relaxed);
    }
}
