//! The state of a Postgres inbox that outlives an invocation.

use crate::process::connections::{Connections, register};
use crate::settings::Settings;
#[cfg(feature = "poll")]
use futures_util::future::BoxFuture;
use lambda_inbox_connect::Connector;
use lambda_inbox_store::{Consumer, Isolation, Store};
use std::collections::BTreeMap;
use std::num::NonZeroUsize;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::SystemTime;

static CONSUMER_NAMES: Mutex<Vec<Consumer>> = Mutex::new(Vec::new());

/// Returns the consumer names of all Postgres inboxes that this process has built.
pub(super) fn consumer_names() -> Vec<Consumer> {
    CONSUMER_NAMES
        .lock()
        .unwrap_or_else(PoisonError::into_inner)
        .clone()
}

/// The connections and settings of one inbox, which all of its invocations share.
pub(crate) struct Database {
    pub(crate) settings: Arc<Settings>,
    pub(crate) store: Store,
    /// When the periodic check for a misconfigured deployment last ran, and its result, for each
    /// queue or stream (see `checks.rs`).
    last_checks: Mutex<BTreeMap<String, (SystemTime, Standing)>>,
}

/// The result of a deployment check.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Standing {
    /// The check has not run, or has failed.
    Unknown,
    Passed,
    /// No message may run until the check passes.
    Blocked,
}

impl Database {
    /// Creates the state without connecting. It is added to the process-wide registry, so that its
    /// connections can be checked or closed later.
    pub(crate) fn new(
        connector: Connector,
        settings: Arc<Settings>,
        connections: NonZeroUsize,
        isolation: Isolation,
    ) -> Arc<Self> {
        let mut names = CONSUMER_NAMES
            .lock()
            .unwrap_or_else(PoisonError::into_inner);
        if !names.contains(&settings.consumer) {
            names.push(settings.consumer.clone());
        }
        let table = settings.table.clone();
        let database = Arc::new(Self {
            store: Store::with_isolation(connector, table, connections, isolation),
            settings,
            last_checks: Mutex::default(),
        });
        register(&database);
        database
    }

    pub(super) fn last_checks(&self) -> MutexGuard<'_, BTreeMap<String, (SystemTime, Standing)>> {
        self.last_checks
            .lock()
            .unwrap_or_else(PoisonError::into_inner)
    }
}

impl Connections for Database {
    fn close(&self) {
        self.store.forget_connections();
    }

    #[cfg(feature = "poll")]
    fn check(&self, until: tokio::time::Instant) -> BoxFuture<'_, Result<(), String>> {
        Box::pin(async move {
            let connected = self.store.connect(until).await;
            let connected = connected.map_err(|error| lambda_inbox_connect::chain(&error));
            connected.map_err(|reason| format!("the database cannot be used: {reason}"))
        })
    }

    #[cfg(feature = "poll")]
    fn background_task(&self) -> Option<BoxFuture<'static, ()>> {
        let sweep = super::sweep::sweep(self.store.clone());
        self.settings.sends_outbox.then(|| Box::pin(sweep) as _)
    }
}
