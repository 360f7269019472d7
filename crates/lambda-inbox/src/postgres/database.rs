//! One inbox's database: its connections, and what the process remembers between invocations.

use crate::process::connections::{Connections, register};
use crate::settings::Settings;
#[cfg(feature = "poll")]
use futures_util::future::BoxFuture;
use lambda_inbox_connect::Connector;
use lambda_inbox_store::{Consumer, Store};
use std::collections::BTreeMap;
use std::num::NonZeroUsize;
use std::sync::{Arc, Mutex, PoisonError};
use std::time::SystemTime;

static OWN_NAMES: Mutex<Vec<Consumer>> = Mutex::new(Vec::new());

/// The consumer names of all inboxes that this process has built.
pub(super) fn own_names() -> Vec<Consumer> {
    OWN_NAMES
        .lock()
        .unwrap_or_else(PoisonError::into_inner)
        .clone()
}

pub(crate) struct Database {
    pub(crate) settings: Arc<Settings>,
    pub(crate) store: Store,
    /// For each queue, when we last asked whether another function uses the consumer's name.
    pub(super) name_checked: Mutex<BTreeMap<String, SystemTime>>,
}

impl Database {
    /// Does not connect.
    pub(crate) fn new(
        connector: Connector,
        settings: Arc<Settings>,
        connections: NonZeroUsize,
    ) -> Arc<Self> {
        let mut names = OWN_NAMES.lock().unwrap_or_else(PoisonError::into_inner);
        if !names.contains(&settings.consumer) {
            names.push(settings.consumer.clone());
        }
        let database = Arc::new(Self {
            store: Store::new(connector, settings.table.clone(), connections),
            settings,
            name_checked: Mutex::default(),
        });
        register(&database);
        database
    }
}

impl Connections for Database {
    fn forget(&self) {
        self.store.forget_connections();
    }

    #[cfg(feature = "poll")]
    fn check(&self, until: tokio::time::Instant) -> BoxFuture<'_, Result<(), String>> {
        Box::pin(async move {
            let connected = self.store.connect(until).await;
            let reason = connected.map_err(|error| lambda_inbox_connect::chain(&error));
            reason.map_err(|reason| format!("the database cannot be used: {reason}"))
        })
    }

    #[cfg(feature = "poll")]
    fn background(&self) -> Option<BoxFuture<'static, ()>> {
        let sweep = super::sweep::sweep(self.store.clone());
        self.settings.sends_outbox.then(|| Box::pin(sweep) as _)
    }
}
