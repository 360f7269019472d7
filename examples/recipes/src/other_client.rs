//! An exactly-once SQS consumer on tokio-postgres. It calls the inbox's SQL functions, and needs
//! neither sqlx nor the `lambda-inbox` crate.
//!
//! Copy this module, replace [`CONSUMER`], [`sell`] and [`tls`] with your own, and call [`run`]
//! from `main`.
//!
//! **[`tls`] disables TLS.** Install a `tracing` subscriber, and create the tables and schedule the
//! prune as usual. The module needs `aws_lambda_events` (feature `sqs`), `lambda_runtime`, `tokio`
//! (`macros`, `rt-multi-thread`, `sync` and `time`), `tokio-postgres`, `tracing` and `uuid`.
//!
//! It stores the crate's default keys, so you can later switch to the crate under the same consumer
//! name, with the default key and layout and no `unwrap`. Outbox IDs that pass through SNS need raw
//! message delivery.
//!
//! # Porting it
//! Keep the loop and its three statements. Bind four text values and one double to `CLAIM`, run
//! `PROVE` before every commit, and run `HAS_COMMITTED` after a duplicate's rollback. **Do not
//! reuse a connection after an error.** These ports are not tested:
//!
//! - With sqlx 0.8, call `begin()` on a `PgConnection`, and use `query_scalar`.
//! - With Diesel, use `sql_query` inside `build_transaction().run(..)`, and return
//!   `Error::RollbackTransaction` for a duplicate. Without diesel-async you need `spawn_blocking`,
//!   which a timeout cannot stop, so a reported message may still commit.
//!
//! # Limits
//! - Messages share one time limit, so a handler that hangs or panics makes the rest of the batch
//!   retry too. If `SqsEvent` cannot deserialize one record, the whole batch fails.
//! - Bodies are not compared, so a different message with the same key counts as a duplicate.
//! - The session is not reset between messages, so use `SET LOCAL`. A write after the handler's own
//!   COMMIT or ROLLBACK is repeated on every retry.
//! - It has no immediate retry after a deadlock, and no backoff, envelopes, metrics, failure log or
//!   detection of a second pool. `inboxctl verify` cannot send it a probe.

use aws_lambda_events::sqs::{SqsBatchResponse, SqsEvent, SqsMessage};
use lambda_runtime::{Context, Error, LambdaEvent, service_fn};
use std::collections::HashSet;
use std::error::Error as _;
use std::time::{Duration, SystemTime};
use tokio::sync::Mutex;
use tokio::time::{Instant, timeout, timeout_at};
use tokio_postgres::types::Type;
use tokio_postgres::{Client, Config, NoTls, Transaction};
use uuid::Uuid;

/// The consumer's name, which must be unique to this function. It is part of every key, so if you
/// change it, every message counts as new.
pub const CONSUMER: &str = "sales";

/// The time before Lambda's deadline that is left to cancel a statement and to respond.
const RESPONSE_TIME: Duration = Duration::from_millis(500);

/// How long the request to cancel a running statement may take.
const CANCEL_MAX: Duration = Duration::from_millis(250);

/// How long opening a connection may take.
const CONNECT_TIMEOUT: Duration = Duration::from_secs(5);

/// How long an idle connection has to prove that it is alive.
const PING_MAX: Duration = Duration::from_secs(1);

/// The time limit of an invocation without a real deadline.
const INVOCATION_MAX: Duration = Duration::from_secs(15 * 60);

/// A time in 2001. Earlier deadlines are not real: `cargo lambda watch` sends one in 1970.
const EARLIEST_DEADLINE_MS: u64 = 1_000_000_000_000;

/// Inserts the key and returns the transaction's id, or NULL for a duplicate.
///
/// - `$1` to `$3` are the key, and `delivery` is the MessageId of this delivery. All are text.
/// - `fingerprint` is a single zero byte, which means that no hash of the body is stored.
/// - `time_left` limits each later statement to `$5` seconds, a float8.
/// - `wait` limits the wait for another delivery of the same message that is still running.
/// - `caller_commits => false` makes COMMIT fail unless [`PROVE`] has run, so that a handler cannot
///   commit half of its work.
/// - `watch_locks` makes COMMIT fail above READ COMMITTED if the handler has taken a lock, which
///   comes too late to protect its reads. Remove it if no read relies on the lock.
const CLAIM: &str = r"SELECT lambda_inbox.claim_message(
    consumer => $1, message_id => $2, source => $3, delivery => $4, fingerprint => '\x00',
    sent_at => NULL, time_left => make_interval(secs => $5), wait => '250 ms',
    status => 'processed', caller_commits => false) AS transaction_id,
    lambda_inbox.watch_locks(false) AS is_watching";

/// Fails if the transaction that [`CLAIM`] returned has ended or is aborted. A successful COMMIT
/// does not prove that anything was stored, because Postgres rolls back an aborted transaction
/// without reporting an error. `looks_for_writes => false` skips the check of whether the handler
/// wrote anything, whose result this recipe does not use.
const PROVE: &str =
    "SELECT lambda_inbox.prove(transaction_id => $1, looks_for_writes => false) AS proof";

/// Returns whether a key has committed, and waits until it is on disk and on synchronous standbys.
const HAS_COMMITTED: &str = "SELECT lambda_inbox.has_committed(
    consumer => $1, message_id => $2, source => $3) AS has_committed";

/// Runs the function. Call it from `main`, after you have installed a `tracing` subscriber.
pub async fn run() -> Result<(), Error> {
    let database = Database::new(std::env::var("DATABASE_URL")?.parse()?);
    lambda_runtime::run(service_fn(|event| process_batch(&database, event, sell))).await
}

/// Handles one message. Only what it writes through `tx` happens exactly once.
pub async fn sell(message: &SqsMessage, tx: &Transaction<'_>) -> Result<(), Error> {
    let item: i64 = message.body.as_deref().unwrap_or_default().parse()?;
    let insert = "INSERT INTO sale (item) VALUES ($1)";
    tx.query_typed(insert, &[(&item, Type::INT8)]).await?;
    Ok(())
}

/// Returns the TLS connector, which is **none**. For a remote server, return your own.
pub fn tls() -> NoTls {
    NoTls
}

/// The database's address, and the connection that is kept between invocations.
#[derive(Debug)]
pub struct Database {
    config: Config,
    idle: Mutex<Option<Client>>,
}

impl Database {
    /// Stores the address without connecting, so that an outage cannot fail Lambda's init phase.
    pub fn new(config: Config) -> Self {
        let idle = Mutex::default();
        Self { config, idle }
    }

    /// Takes the idle connection if it still responds. The server or a firewall may have dropped it
    /// while the execution environment was frozen.
    async fn take_idle(&self) -> Option<Client> {
        let client = self.idle.lock().await.take()?;
        let ping = timeout(PING_MAX, client.batch_execute("SELECT 1")).await;
        matches!(ping, Ok(Ok(()))).then_some(client)
    }

    /// Returns `client`, or opens a connection if there is none.
    async fn reuse_or_connect(&self, client: Option<Client>) -> Result<Client, Error> {
        if let Some(client) = client {
            return Ok(client);
        }
        let connecting = timeout(CONNECT_TIMEOUT, self.config.connect(tls())).await;
        let (client, connection) = connecting.map_err(|_| "connecting to Postgres timed out")??;
        tokio::spawn(connection);
        Ok(client)
    }
}

/// Processes the messages one after the other, and lists those that are not proven to have
/// committed. It fails if a message has no id by which it could be listed, or if it cannot connect
/// at the start, so that an outage shows in the function's `Errors` metric.
pub async fn process_batch(
    database: &Database,
    event: LambdaEvent<SqsEvent>,
    handler: impl AsyncFn(&SqsMessage, &Transaction<'_>) -> Result<(), Error>,
) -> Result<SqsBatchResponse, Error> {
    let until = Instant::now() + time_left(&event.context).saturating_sub(RESPONSE_TIME);
    let first_connection = async { database.reuse_or_connect(database.take_idle().await).await };
    let mut connection = Some(timeout_at(until, first_connection).await??);
    let mut blocked_groups = HashSet::new();
    let mut response = SqsBatchResponse::default();

    for message in &event.payload.records {
        let message_id = message.message_id.as_deref().ok_or("no messageId")?;
        let group = fifo_group(message);
        if Instant::now() >= until || group.is_some_and(|group| blocked_groups.contains(group)) {
            response.add_failure(message_id);
            continue;
        }
        let mut cancel_token = None;
        // The connection is kept only after a success, because its state is otherwise unknown.
        let attempt = async {
            let mut client = database.reuse_or_connect(connection.take()).await?;
            cancel_token = Some(client.cancel_token());
            process_message(&mut client, message, until, &handler).await?;
            Ok(client)
        };
        let result = timeout_at(until, attempt).await;
        // Dropping the client does not stop a running statement, whose transaction keeps its locks.
        if let (Err(_), Some(token)) = (&result, cancel_token) {
            let _ = timeout(CANCEL_MAX, token.cancel_query(tls())).await;
        }
        match result.unwrap_or_else(|elapsed| Err(elapsed.into())) {
            Ok(client) => connection = Some(client),
            Err(error) => {
                log_failure(message_id, &error);
                response.add_failure(message_id);
                blocked_groups.extend(group);
            }
        }
    }
    *database.idle.lock().await = connection;
    Ok(response)
}

/// Returns the time until Lambda's deadline, which is zero if the deadline has passed.
fn time_left(context: &Context) -> Duration {
    if context.deadline < EARLIEST_DEADLINE_MS {
        return INVOCATION_MAX;
    }
    let time_left = context.deadline().duration_since(SystemTime::now());
    time_left.unwrap_or_default()
}

/// Commits the message's key and its effect together. `Ok` means that SQS may delete the message.
async fn process_message(
    client: &mut Client,
    message: &SqsMessage,
    until: Instant,
    handler: &impl AsyncFn(&SqsMessage, &Transaction<'_>) -> Result<(), Error>,
) -> Result<(), Error> {
    let (source, id) = key_of(message)?;
    let key = [
        (&CONSUMER as _, Type::TEXT),
        (&id as _, Type::TEXT),
        (&source as _, Type::TEXT),
    ];
    let seconds_left = (until - Instant::now()).as_secs_f64();
    let delivery = [
        (&message.message_id as _, Type::TEXT),
        (&seconds_left as _, Type::FLOAT8),
    ];

    let tx = client.transaction().await?;
    let arguments = [&key[..], &delivery].concat();
    let claim = tx.query_typed_one(CLAIM, &arguments).await?;
    if let Some(transaction_id) = claim.try_get::<_, Option<&str>>("transaction_id")? {
        handler(message, &tx).await?;
        let arguments = [(&transaction_id as _, Type::TEXT)];
        tx.query_typed(PROVE, &arguments).await?;
        tx.commit().await?;
        return Ok(());
    }
    tx.rollback().await?;
    let duplicate = client.query_typed_one(HAS_COMMITTED, &key).await?;
    if !duplicate.try_get::<_, bool>("has_committed")? {
        return Err("the duplicate's key was deleted after the claim".into());
    }
    Ok(())
}

/// Returns the source and id of the middleware's default key: the id from the sender's outbox, the
/// id that `inboxctl redrive` has preserved, or the MessageId.
fn key_of(message: &SqsMessage) -> Result<(&'static str, &str), Error> {
    let attribute = |name| {
        let attribute = message.message_attributes.get(name)?;
        Some(attribute.string_value.as_deref().unwrap_or_default())
    };
    if let Some(id) = attribute("inbox-id") {
        let timestamp = Uuid::try_parse(id)?.get_timestamp();
        timestamp.ok_or("the attribute inbox-id is not from an outbox")?;
        return Ok(("outbox", id));
    }
    if let Some(stamp) = attribute("inbox-redrive") {
        return match stamp.split(';').collect::<Vec<_>>()[..] {
            ["v1", id, sent_at] if sent_at.parse::<u64>().is_ok() => Ok(("sqs", id)),
            _ => Err("the attribute inbox-redrive is malformed".into()),
        };
    }
    Ok(("sqs", message.message_id.as_deref().unwrap_or_default()))
}

/// Returns the message's group on a FIFO queue. The groups of a standard queue have no order.
fn fifo_group(message: &SqsMessage) -> Option<&str> {
    let is_fifo = message.event_source_arn.as_deref()?.ends_with(".fifo");
    let group = message.attributes.get("MessageGroupId");
    is_fifo.then(|| group.map_or("", String::as_str))
}

/// Logs a server's error by its SQLSTATE, because the server's text may quote the body. Any other
/// error of the client, such as a refused connection, is logged with its cause.
fn log_failure(message_id: &str, error: &Error) {
    let database_error = error.downcast_ref::<tokio_postgres::Error>();
    let sqlstate = database_error.and_then(|error| Some(error.code()?.code()));
    let client_error = database_error.filter(|error| error.as_db_error().is_none());
    let cause = client_error.and_then(|error| error.source());
    tracing::error!(message_id, sqlstate, cause, %error, "the message failed");
}
