//! What [`publish`](super::publish) knows about the handler that calls it.

use super::cause::Cause;
use crate::source::raw::Raw;
use lambda_inbox_connect::table::{SCHEMA, TRACE_ID};
use lambda_inbox_store::{Entry, Profile, Schema, Table};
use sqlx::PgConnection;
use std::collections::HashMap;
use std::future::Future;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use tokio::task_local;
use uuid::Uuid;

task_local! {
    static SCOPE: Scope;
}

/// What the handlers of one invocation have published. What was rolled back is in it too, but not in the table.
#[derive(Debug)]
pub(crate) struct Published {
    table: Table,
    ids: Mutex<Vec<String>>,
}

impl Published {
    pub(crate) fn new(table: &Table) -> Arc<Self> {
        Arc::new(Self {
            table: table.clone(),
            ids: Mutex::default(),
        })
    }

    pub(crate) fn take(&self) -> Vec<String> {
        std::mem::take(&mut *lock(&self.ids))
    }
}

fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}

/// The surroundings of a handler, or of other code.
#[derive(Clone)]
pub(crate) struct Scope {
    published: Arc<Published>,
    run: Option<Arc<Run>>,
}

/// One run of a handler.
struct Run {
    /// The address of the connection with its transaction. What it publishes on others is not taken back if it fails.
    connection: usize,
    /// What the handler works on, if it is a single message.
    message: Option<(Arc<Entry>, Arc<Raw>)>,
    counts: Mutex<HashMap<(Cause, String), u32>>,
}

impl Scope {
    /// The scope of a handler that is about to run on this connection.
    pub(crate) fn new(
        published: &Arc<Published>,
        connection: &PgConnection,
        message: Option<(Arc<Entry>, Arc<Raw>)>,
    ) -> Self {
        let run = Run {
            connection: address(connection),
            message,
            counts: Mutex::default(),
        };
        Self {
            published: Arc::clone(published),
            run: Some(Arc::new(run)),
        }
    }

    /// Runs a handler within this scope.
    pub(crate) fn run<F: Future>(self, handler: F) -> impl Future<Output = F::Output> {
        SCOPE.scope(self, handler)
    }

    /// The scope of the handler that runs now. Elsewhere, one of the environment: we do not know the connection there, so it
    /// may be behind a pooler.
    pub(super) fn current() -> Self {
        SCOPE.try_with(Clone::clone).unwrap_or_else(|_| {
            let schema = SCHEMA.in_env();
            let schema = schema.and_then(|name| Schema::new(name).ok());
            let table = Table {
                schema: schema.unwrap_or_default(),
                profile: Profile::Pooled,
                ..Table::default()
            };
            let published = Published::new(&table);
            Self {
                published,
                run: None,
            }
        })
    }

    /// The id of the handler's next message to this destination. `None` if it follows from no single message.
    pub(super) fn next_id(
        &self,
        connection: &PgConnection,
        cause: Option<Cause>,
        destination: &str,
    ) -> Option<Uuid> {
        let run = self.run.as_deref();
        let run = run.filter(|run| run.connection == address(connection))?;
        let message = run.message.as_ref();
        let cause = cause.or_else(|| message.map(|(entry, raw)| Cause::new(entry, raw)))?;
        let mut counts = lock(&run.counts);
        let count = counts.entry((cause, destination.to_owned())).or_default();
        *count += 1;
        Some(cause.id(destination, *count))
    }

    pub(super) fn schema(&self) -> &Schema {
        &self.published.table.schema
    }

    /// Whether the session may keep prepared statements.
    pub(super) fn is_prepared(&self) -> bool {
        self.published.table.profile == Profile::Direct
    }

    /// The trace of the message that is handled, or else of the invocation. It keeps Lambda's count of invocations,
    /// because each round of a loop has a new key: only Lambda can stop a handler that publishes to itself for ever.
    pub(super) fn trace(&self) -> Option<String> {
        let message = self.run.as_ref().and_then(|run| run.message.as_ref());
        let header = message.and_then(|(_, raw)| raw.trace_header.clone());
        let header = header.or_else(|| TRACE_ID.in_env());
        header.filter(|header| !header.is_empty())
    }

    pub(super) fn add(&self, id: String) {
        lock(&self.published.ids).push(id);
    }
}

fn address(connection: &PgConnection) -> usize {
    std::ptr::from_ref(connection).addr()
}
