//! What [`publish`](super::publish) knows about the handler that calls it.

use super::dated::Cause;
use crate::settings::OutboxIds;
use crate::source::raw::RawRecord;
use lambda_inbox_connect::Pooler;
use lambda_inbox_connect::table::{SCHEMA, TRACE_ID};
use lambda_inbox_store::{Claim, Entry, Key, Schema};
use sqlx::PgConnection;
use std::collections::HashMap;
use std::future::Future;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use tokio::task_local;
use uuid::Uuid;

task_local! {
    static SCOPE: Scope;
    static INVOCATION_TRACE: Option<String>;
}

/// Runs an invocation with the trace of its context. If invocations run at once, no variable of the process can hold that.
pub(crate) fn with_trace<F: Future>(
    trace: Option<String>,
    invocation: F,
) -> impl Future<Output = F::Output> {
    INVOCATION_TRACE.scope(trace, invocation)
}

/// What the handlers of one invocation have published. What was rolled back is in it too, but not in the table.
#[derive(Debug)]
pub(crate) struct Published {
    schema: Schema,
    ids: Mutex<Vec<String>>,
}

impl Published {
    pub(crate) fn new(schema: Schema) -> Arc<Self> {
        Arc::new(Self {
            schema,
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
    /// Whether that connection has no pooler.
    is_direct: bool,
    /// What the handler works on, if it is a single message.
    message: Option<(Arc<Entry>, Arc<RawRecord>)>,
    rule: OutboxIds,
    takes_many: bool,
    counts: Mutex<HashMap<Series, u32>>,
}

/// Publications that are numbered together.
#[derive(PartialEq, Eq, Hash)]
struct Series {
    key: Key,
    destination: String,
    /// Dated ids have other numbers if the handler names their cause.
    is_apart: bool,
}

/// The message that a publication follows from.
#[derive(Clone, Debug)]
pub(super) struct Origin {
    entry: Arc<Entry>,
    dated: Cause,
}

impl Origin {
    /// A message that the handler names.
    pub(super) fn named(entry: &Arc<Entry>, record: &RawRecord) -> Self {
        Self {
            entry: Arc::clone(entry),
            dated: Cause::new(entry, record).named(),
        }
    }
}

/// The id of a publication, or how to get it.
pub(super) enum NextId {
    Known(Uuid),
    /// The database makes it from the handled message and the number of the publication.
    Lasting(Arc<Entry>, u32),
}

impl Scope {
    /// The scope of a handler that is about to run in this claim's transaction.
    pub(crate) fn new(
        published: &Arc<Published>,
        claim: &mut Claim,
        message: Option<(Arc<Entry>, Arc<RawRecord>)>,
        rule: OutboxIds,
        takes_many: bool,
    ) -> Self {
        let run = Run {
            connection: address(claim.connection()),
            is_direct: claim.pooler() == Pooler::None,
            message,
            rule,
            takes_many,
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
            let published = Published::new(schema.unwrap_or_default());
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
        named: Option<Origin>,
        destination: &str,
    ) -> Option<NextId> {
        let run = self.run.as_deref();
        let run = run.filter(|run| run.connection == address(connection))?;
        let is_apart = named.is_some() && run.rule == OutboxIds::Dated;
        let Origin { entry, dated } = named.or_else(|| run.origin())?;
        let series = Series {
            key: entry.key.clone(),
            destination: destination.to_owned(),
            is_apart,
        };
        let mut counts = lock(&run.counts);
        let count = counts.entry(series).or_default();
        *count += 1;
        Some(match run.rule {
            OutboxIds::Dated => NextId::Known(dated.id(destination, *count)),
            OutboxIds::Lasting => NextId::Lasting(entry, *count),
        })
    }

    pub(super) fn schema(&self) -> &Schema {
        &self.published.schema
    }

    /// Whether the session may keep prepared statements.
    pub(super) fn is_prepared(&self) -> bool {
        self.run.as_ref().is_some_and(|run| run.is_direct)
    }

    /// The trace of the message that is handled, or else of the invocation. It keeps Lambda's count of invocations,
    /// because each round of a loop has a new key: only Lambda can stop a handler that publishes to itself for ever.
    pub(super) fn trace(&self) -> Option<String> {
        let message = self.run.as_ref().and_then(|run| run.message.as_ref());
        let header = message.and_then(|(_, raw)| raw.trace_header.clone());
        let header = header.or_else(|| INVOCATION_TRACE.try_with(Clone::clone).ok()?);
        let header = header.or_else(|| TRACE_ID.in_env());
        header.filter(|header| !header.is_empty())
    }

    pub(super) fn add(&self, id: String) {
        lock(&self.published.ids).push(id);
    }
}

impl Run {
    /// What a publication follows from if the handler names nothing.
    fn origin(&self) -> Option<Origin> {
        // It would take a number only if the message is alone in its batch, and so change the ids of the named ones.
        if self.takes_many && self.rule == OutboxIds::Lasting {
            return None;
        }
        let (entry, record) = self.message.as_ref()?;
        Some(Origin {
            entry: Arc::clone(entry),
            dated: Cause::new(entry, record),
        })
    }
}

fn address(connection: &PgConnection) -> usize {
    std::ptr::from_ref(connection).addr()
}
