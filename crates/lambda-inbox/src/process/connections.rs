//! A list of the connections of all inboxes. [`run`](crate::run) needs it, because the user's layers may hide the inbox.

#[cfg(feature = "poll")]
use futures_util::future::BoxFuture;
use std::sync::{Arc, Mutex, PoisonError, Weak};

static ALL: Mutex<Vec<Weak<dyn Connections>>> = Mutex::new(Vec::new());

/// What one inbox keeps open from one invocation to the next.
pub(crate) trait Connections: Send + Sync {
    /// Closes what is kept. It is opened again when it is needed.
    fn forget(&self);

    /// Makes sure that there is a connection. The error is the reason why there is none.
    #[cfg(feature = "poll")]
    fn check(&self, until: tokio::time::Instant) -> BoxFuture<'_, Result<(), String>>;

    /// Work that runs beside polling, because no schedule does it outside of Lambda.
    #[cfg(feature = "poll")]
    fn background(&self) -> Option<BoxFuture<'static, ()>> {
        None
    }
}

/// They stay in the list until they are dropped.
pub(crate) fn register(connections: &Arc<impl Connections + 'static>) {
    let mut all = ALL.lock().unwrap_or_else(PoisonError::into_inner);
    all.retain(|it| it.strong_count() > 0);
    all.push(Arc::downgrade(connections) as Weak<dyn Connections>);
}

pub(crate) fn all() -> Vec<Arc<dyn Connections>> {
    let all = ALL.lock().unwrap_or_else(PoisonError::into_inner);
    all.iter().filter_map(Weak::upgrade).collect()
}

pub(crate) fn forget_all() {
    all().iter().for_each(|it| it.forget());
}
