//! The settings, faults and counters that a test shares with the proxy's connections.

use std::io;
use std::sync::atomic::{AtomicBool, AtomicU16, AtomicU64, Ordering};
use std::time::Duration;

use tokio::sync::watch;

use super::clock::Clock;
use super::rules::Rules;

#[derive(Debug)]
pub(super) struct Shared {
    /// The server's host and port.
    pub(super) upstream: (String, AtomicU16),
    pub(super) round_trips: AtomicU64,
    pub(super) connections: AtomicU64,
    /// Whether new connections are closed immediately.
    pub(super) refuse: AtomicBool,
    pub(super) faults: watch::Sender<Faults>,
    pub(super) rules: Rules,
    pub(super) clock: Clock,
    delay_nanos: AtomicU64,
}

/// The faults that apply to all connections.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Faults {
    /// Whether all traffic is held back while the sockets stay open.
    pub(super) black_hole: bool,
    /// The number of times that all connections have been cut. A connection must close if this
    /// number has changed since it was opened.
    pub(super) cuts: u64,
}

impl Shared {
    pub(super) fn new(host: String, port: u16) -> io::Result<Self> {
        Ok(Self {
            upstream: (host, AtomicU16::new(port)),
            round_trips: AtomicU64::new(0),
            connections: AtomicU64::new(0),
            refuse: AtomicBool::new(false),
            faults: watch::Sender::new(Faults::default()),
            rules: Rules::default(),
            clock: Clock::start()?,
            delay_nanos: AtomicU64::new(0),
        })
    }

    pub(super) fn delay(&self) -> Duration {
        Duration::from_nanos(self.delay_nanos.load(Ordering::Relaxed))
    }

    pub(super) fn set_delay(&self, one_way: Duration) {
        let nanos = u64::try_from(one_way.as_nanos()).unwrap_or(u64::MAX);
        self.delay_nanos.store(nanos, Ordering::Relaxed);
    }
}
