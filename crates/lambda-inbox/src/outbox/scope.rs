//! The task-local context that tells [`publish`](super::publish()) which handler is calling it, and
//! for which message.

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

/// Runs an invocation with the trace header from its Lambda context. The header is kept in a
/// task-local rather than an environment variable, because invocations may run concurrently.
pub(crate) fn with_trace<F: Future>(
    trace: Option<String>,
    invocation: F,
) -> impl Future<Output = F::Output> {
    INVOCATION_TRACE.scope(trace, invocation)
}

/// The row ids of all messages that the handlers of one batch have published. Some of them may have
/// been rolled back, and so are not in the outbox table.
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

    /// Removes and returns all ids.
    pub(crate) fn take(&self) -> Vec<String> {
        std::mem::take(&mut *lock(&self.ids))
    }
}

fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}

/// The context of the code that publishes a message.
#[derive(Clone)]
pub(crate) struct Scope {
    published: Arc<Published>,
    /// The current call of a handler, or `None` outside of a handler.
    call: Option<Arc<HandlerCall>>,
}

/// One call of a handler.
struct HandlerCall {
    /// The memory address of the handler's connection, which is used to recognize it. Only messages
    /// published on this connection get an id that is derived from the incoming message, because
    /// those on other connections are not rolled back if the handler fails.
    connection_address: usize,
    /// Whether that connection goes directly to Postgres, without a pooler.
    is_direct: bool,
    /// The message that is being handled, if the transaction has only one.
    message: Option<(Arc<Entry>, Arc<RawRecord>)>,
    /// The number of records in the invocation's event.
    batch_size: usize,
    id_scheme: OutboxIds,
    is_bulk: bool,
    /// How many messages the handler has published so far in each series.
    counts: Mutex<HashMap<Series, u32>>,
}

/// Identifies a sequence of outgoing messages. Messages with the same origin and destination are
/// numbered consecutively.
#[derive(PartialEq, Eq, Hash)]
struct Series {
    key: Key,
    destination: String,
    /// With `OutboxIds::Dated`, messages whose origin was set with `caused_by` are numbered
    /// separately from the others.
    is_numbered_separately: bool,
}

/// The incoming message that caused an outgoing one. The outgoing message's id is derived from it.
#[derive(Clone, Debug)]
pub(super) struct Origin {
    entry: Arc<Entry>,
    /// The UUID namespace and the timestamp of the outgoing ids, for `OutboxIds::Dated`.
    dated: Cause,
}

impl Origin {
    /// Creates the origin for a message that the handler specifies with `caused_by`.
    pub(super) fn explicit(entry: &Arc<Entry>, record: &RawRecord) -> Self {
        Self {
            entry: Arc::clone(entry),
            dated: Cause::new(entry, record).explicit(),
        }
    }
}

/// The id of an outgoing message, or the values that the database needs to compute it.
pub(super) enum NextId {
    Known(Uuid),
    /// The database derives the id from the handled message and this sequence number.
    Lasting(Arc<Entry>, u32),
}

impl Scope {
    /// Creates the scope of a handler that is about to run in `claim`, the open transaction that
    /// has inserted the keys. `message` is set if that transaction handles only one message.
    pub(crate) fn new(
        published: &Arc<Published>,
        claim: &mut Claim,
        message: Option<(Arc<Entry>, Arc<RawRecord>)>,
        batch_size: usize,
        id_scheme: OutboxIds,
        is_bulk: bool,
    ) -> Self {
        let call = HandlerCall {
            connection_address: memory_address(claim.connection()),
            is_direct: claim.pooler() == Pooler::None,
            message,
            batch_size,
            id_scheme,
            is_bulk,
            counts: Mutex::default(),
        };
        Self {
            published: Arc::clone(published),
            call: Some(Arc::new(call)),
        }
    }

    /// Runs a handler within this scope.
    pub(crate) fn enter<F: Future>(self, handler: F) -> impl Future<Output = F::Output> {
        SCOPE.scope(self, handler)
    }

    /// Returns the scope of the running handler. Outside of a handler, it builds a scope from
    /// environment variables, and assumes that the connection may be behind a pooler.
    pub(super) fn current() -> Self {
        SCOPE.try_with(Clone::clone).unwrap_or_else(|_| {
            let schema = SCHEMA.in_env();
            let schema = schema.and_then(|name| Schema::new(name).ok());
            let published = Published::new(schema.unwrap_or_default());
            Self {
                published,
                call: None,
            }
        })
    }

    /// Returns the id of the handler's next message to `destination`. Returns `None` if the message
    /// has no single origin, or is not published on the handler's connection.
    pub(super) fn next_id(
        &self,
        connection: &PgConnection,
        explicit_origin: Option<Origin>,
        destination: &str,
    ) -> Option<NextId> {
        let call = self.call.as_deref();
        let call = call.filter(|call| call.connection_address == memory_address(connection))?;
        let is_numbered_separately =
            explicit_origin.is_some() && call.id_scheme == OutboxIds::Dated;
        let Origin { entry, dated } = explicit_origin.or_else(|| call.default_origin())?;
        let series = Series {
            key: entry.key.clone(),
            destination: destination.to_owned(),
            is_numbered_separately,
        };
        let mut counts = lock(&call.counts);
        let count = counts.entry(series).or_default();
        *count += 1;
        Some(match call.id_scheme {
            OutboxIds::Dated => NextId::Known(dated.id(destination, *count)),
            OutboxIds::Lasting => NextId::Lasting(entry, *count),
        })
    }

    pub(super) fn schema(&self) -> &Schema {
        &self.published.schema
    }

    /// Returns whether prepared statements may be used, which is the case inside a handler whose
    /// own connection does not go through a pooler.
    pub(super) fn may_prepare(&self) -> bool {
        self.call.as_ref().is_some_and(|call| call.is_direct)
    }

    /// Returns the trace header of the handled message, or else that of the invocation.
    ///
    /// Lambda's recursive loop detection counts invocations in the `Lineage` field, which it raises
    /// only in the invocation's header. So that field is copied, but only for a batch of one. AWS
    /// does not document the count of a batch that mixes several chains of messages, and another
    /// chain's count could stop a workflow that is not a loop.
    pub(super) fn trace(&self) -> Option<String> {
        let invocation = INVOCATION_TRACE.try_with(Clone::clone).ok().flatten();
        let invocation = invocation.or_else(|| TRACE_ID.in_env());
        let call = self.call.as_deref();
        let record = call.and_then(|call| call.message.as_ref()?.1.trace_header.as_deref());
        let Some(record) = record.filter(|header| !header.is_empty()) else {
            return invocation.filter(|header| !header.is_empty());
        };
        let is_batch_of_one = call.is_some_and(|call| call.batch_size == 1);
        Some(match invocation.as_deref().and_then(lineage) {
            Some(raised) if is_batch_of_one => with_lineage(record, raised),
            _ => record.to_owned(),
        })
    }

    /// Records the id of a published message, so that it can be sent after the commit.
    pub(super) fn record_published(&self, id: String) {
        lock(&self.published.ids).push(id);
    }
}

impl HandlerCall {
    /// Returns the origin to use if the handler did not call `caused_by`.
    fn default_origin(&self) -> Option<Origin> {
        // With lasting ids, a bulk handler never gets a default origin. Otherwise a message
        // published without `caused_by` would use up a sequence number only in single-message
        // transactions, so the ids of later messages would depend on the batching.
        if self.is_bulk && self.id_scheme == OutboxIds::Lasting {
            return None;
        }
        let (entry, record) = self.message.as_ref()?;
        Some(Origin {
            entry: Arc::clone(entry),
            dated: Cause::new(entry, record),
        })
    }
}

fn memory_address(connection: &PgConnection) -> usize {
    std::ptr::from_ref(connection).addr()
}

/// Returns the `Lineage` field of a trace header, including its name.
fn lineage(header: &str) -> Option<&str> {
    let mut fields = header.split(';').map(str::trim);
    fields.find(|field| field.starts_with("Lineage="))
}

/// Replaces the `Lineage` field of a trace header, or appends it if there is none.
fn with_lineage(header: &str, field: &str) -> String {
    match lineage(header) {
        Some(old) => header.replacen(old, field, 1),
        None => format!("{};{field}", header.trim_end_matches(';')),
    }
}
