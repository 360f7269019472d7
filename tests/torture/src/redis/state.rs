//! What the producer, the pollers and the functions of one run share.

use super::steps::Kill;
use crate::faults::{Faults, Plant};
use crate::lock::lock;
use crate::world::language::Language;
use anyhow::Result;
use lambda_inbox_testkit::queue::Simulator;
use lambda_inbox_testkit::redis::Redis;
use std::collections::{BTreeMap, VecDeque};
use std::fs::File;
use std::io::Write;
use std::sync::Mutex;
use tempfile::TempDir;

/// Less than a batch, so that a batch takes several rounds.
pub(super) const CONCURRENCY: usize = 4;

pub(super) struct Run {
    /// Only its random numbers are used.
    pub(super) dice: Faults,
    pub(super) plant: Option<Plant>,
    pub(super) language: Language,
    pub(super) redis: Redis,
    /// A standard queue and a FIFO queue.
    pub(super) queues: [Mutex<Simulator>; 2],
    /// The FIFO group of each message so far, by its number.
    pub(super) sent: Mutex<Vec<Option<usize>>>,
    /// The kills that have not struck yet, each with the number of messages to send before it.
    pub(super) kills: Mutex<VecDeque<(usize, Kill)>>,
    pub(super) counts: Mutex<BTreeMap<String, usize>>,
    pub(super) journal: File,
    pub(super) folder: TempDir,
}

impl Run {
    /// Adds a line of our own to the journal.
    pub(super) fn note(&self, what: &str, number: u64, pid: u32) -> Result<()> {
        let line = format!("{what} {number} {pid} 0\n");
        Ok((&self.journal).write_all(line.as_bytes())?)
    }

    pub(super) fn one_in(&self, odds: usize) -> bool {
        self.dice.below(odds) == 0
    }

    pub(super) fn count(&self, what: impl Into<String>, times: usize) {
        *lock(&self.counts).entry(what.into()).or_default() += times;
    }

    pub(super) fn counted(&self, what: &str) -> usize {
        lock(&self.counts).get(what).copied().unwrap_or_default()
    }
}
