//! Records the calls that `once` makes to other services. The rules are in the SQL functions
//! `begin_call` and `end_call`, which the Rust, Node and Python libraries share.
//!
//! A record must survive the rollback of its message, so it is written on the store's *spare*
//! connection. That connection is opened on first use, and is held only for one query at a time.

use crate::connection::Store;
use crate::error::StoreError;
use crate::key::{Consumer, Fingerprint, Key};
use crate::sql::literal::Arguments;
use crate::sql::template::Template;
use lambda_inbox_connect::sqlstate;
use serde::Deserialize;
use serde::de::{DeserializeOwned, IgnoredAny};
use sqlx::{AssertSqlSafe, PgConnection, Row};
use std::time::Duration;
use tokio::task::JoinSet;
use tokio::time::{Instant, timeout_at};

/// How long to wait for one response, because an idle connection may have died silently. It is
/// longer than the SQL functions' lock timeout.
const RESPONSE_TIMEOUT: Duration = Duration::from_secs(3);

/// The size of the longest result that `end_call` stores.
const RESULT_BYTES_MAX: usize = 256 * 1024;

/// One run of a handler, which may make calls.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Caller {
    /// The consumer whose handler it is.
    pub consumer: Consumer,
    /// The key of its message.
    pub message: Key,
    /// The id of that message's transaction.
    pub transaction_id: u64,
}

/// One attempt to make a call.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct CallAttempt {
    caller: Caller,
    /// What the call does, such as `charge`.
    pub name: String,
    /// What the call is for, such as a recipient, or `None` if the call belongs to its message.
    pub id: Option<String>,
    /// The hash of the request.
    pub request: Fingerprint,
    /// The scope that owns the call, such as a tenant, or `None` if any message may use it.
    scope: Option<String>,
    may_skip: bool,
    attempt: String,
}

impl CallAttempt {
    /// Creates an attempt of a call. `may_skip` says whether a retry need not reach that call.
    ///
    /// The attempt's ID comes directly from the operating system. Any crate can make `uuid` use a
    /// seeded generator, which repeats its IDs in environments that were restored from one snapshot.
    ///
    /// # Panics
    /// If the operating system provides no random bytes.
    #[expect(clippy::expect_used, reason = "a `HashMap` panics in this case too")]
    pub fn new(
        caller: Caller,
        name: String,
        id: Option<String>,
        scope: Option<String>,
        request: Fingerprint,
        may_skip: bool,
    ) -> Self {
        let mut random = [0; 16];
        getrandom::fill(&mut random).expect("the system provides random bytes");
        let attempt = uuid::Builder::from_random_bytes(random).into_uuid();
        Self {
            caller,
            name,
            id,
            request,
            scope,
            may_skip,
            attempt: attempt.to_string(),
        }
    }

    /// Returns the arguments `?1` to `?7`, which both SQL functions take.
    fn arguments(&self) -> Arguments {
        Arguments::default()
            .text(Some(self.caller.consumer.as_str()))
            .text(Some(&self.name))
            .text(self.id.as_deref())
            .text(self.scope.as_deref())
            .bytes(self.request.as_bytes())
            .text(Some(self.caller.message.source()))
            .text(Some(self.caller.message.id()))
    }
}

/// A call's result, as the table has it.
#[derive(Clone, Debug, PartialEq, Eq, Deserialize)]
pub struct CallResult {
    /// The result's text, which is empty if it is missing.
    #[serde(rename = "result")]
    pub text: String,
    /// How to read `text`. If an earlier release has stored the result, this is `None`, and only
    /// the handler knows whether it is JSON.
    pub kind: Option<ResultKind>,
}

impl CallResult {
    /// The result of a call that is done, but whose value could not be stored.
    pub const MISSING: Self = Self::new(ResultKind::Missing, String::new());

    /// Creates a result of the given kind.
    pub const fn new(kind: ResultKind, text: String) -> Self {
        Self {
            text,
            kind: Some(kind),
        }
    }

    /// Returns this result, or [`MISSING`](Self::MISSING) if it is too long to be stored.
    #[must_use]
    pub fn or_missing(self) -> Self {
        match self.text.len() <= RESULT_BYTES_MAX {
            true => self,
            false => Self::MISSING,
        }
    }

    pub(crate) fn kind_name(&self) -> Option<&'static str> {
        self.kind.map(|kind| match kind {
            ResultKind::Text => "text",
            ResultKind::Json => "json",
            ResultKind::Missing => "missing",
        })
    }
}

/// How to read a [`CallResult`].
#[derive(Clone, Copy, Debug, PartialEq, Eq, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum ResultKind {
    /// The text is the value itself.
    Text,
    /// The text is the value's JSON.
    Json,
    /// The value is not available.
    Missing,
}

/// The answer of [`Store::begin_call`].
#[derive(Debug, Deserialize)]
pub struct CallAnswer {
    /// What may happen to this call.
    #[serde(flatten)]
    pub state: CallState,
    /// Whether the run has now reached all earlier calls of its message.
    #[serde(default)]
    pub has_caught_up: bool,
}

/// What [`Store::begin_call`] has decided.
#[derive(Debug, Deserialize)]
#[serde(tag = "state", rename_all = "snake_case")]
pub enum CallState {
    /// The attempt is on disk and on the synchronous standbys, so the call may be made.
    Call,
    /// The call is new, and the run has not reached all earlier calls of its message.
    Behind,
    /// The service has already acted.
    Done {
        /// The stored result.
        #[serde(flatten)]
        result: CallResult,
        /// The ID of the attempt, which an operator needs in order to replace the result.
        attempt: String,
    },
    /// A message with another scope has recorded the call.
    OtherScope {
        /// The explanation for the log, which names both scopes.
        reason: String,
    },
    /// An earlier attempt had a different request, or has written in its message's transaction.
    Refused {
        /// The explanation for the log, which names the commands that release the call.
        reason: String,
    },
    /// The call must not be made now.
    Retry {
        /// The explanation for the log.
        reason: String,
    },
    /// An earlier attempt has ended without a result.
    Unknown {
        /// The ID of that attempt.
        attempt: String,
        /// The explanation for the log, which names the commands that resolve the call.
        reason: String,
        /// Why a check must not repeat the request, if another message has made the attempt.
        reason_not_to_repeat: Option<String>,
    },
}

impl Store {
    /// Looks up a call, and records the attempt if `has_time` is true and the call may be made.
    /// `replaces` is an earlier attempt on which the service is known not to have acted.
    ///
    /// # Errors
    /// [`CallRecordError`]. After an error or a cancellation, the attempt may have been recorded.
    pub async fn begin_call(
        &self,
        call: &CallAttempt,
        has_time: bool,
        check_after: Duration,
        replaces: Option<&str>,
        until: Instant,
    ) -> Result<CallAnswer, CallRecordError> {
        let arguments = call
            .arguments()
            .text(has_time.then_some(&call.attempt))
            .text(Some(&check_after.as_secs_f64().to_string()))
            .text(replaces)
            .text(Some(&call.caller.transaction_id.to_string()))
            .text(Some(&call.may_skip.to_string()));
        let function = "begin_call(?1, ?2, ?3, ?8, ?9, ?10, ?4, ?5, ?6, ?7, ?11, ?12)";
        self.query_on_spare(function, &arguments, until).await
    }

    /// Marks the earlier calls that a run has not reached, so that an operator sees them. Returns
    /// the reason why its message fails, or `None` if there are no such calls.
    ///
    /// # Errors
    /// [`CallRecordError`]. It is safe to repeat the query.
    pub async fn mark_skipped_calls(
        &self,
        caller: &Caller,
        until: Instant,
    ) -> Result<Option<String>, CallRecordError> {
        #[derive(Deserialize)]
        struct Answer {
            reason: Option<String>,
        }
        let arguments = Arguments::default()
            .text(Some(caller.consumer.as_str()))
            .text(Some(caller.message.source()))
            .text(Some(caller.message.id()))
            .text(Some(&caller.transaction_id.to_string()));
        let query = self.query_on_spare("mark_skipped_calls(?1, ?2, ?3, ?4)", &arguments, until);
        query.await.map(|Answer { reason }| reason)
    }

    /// Stores a call's result, or deletes the attempt if `result` is `None`. Returns the result that
    /// the table has now, which differs if the call already had one or `result` cannot be stored.
    ///
    /// # Errors
    /// [`CallRecordError`]. It is safe to repeat the query.
    pub async fn end_call(
        &self,
        call: &CallAttempt,
        result: Option<&CallResult>,
        until: Instant,
    ) -> Result<Option<CallResult>, CallRecordError> {
        let arguments = call.arguments().text(Some(&call.attempt));
        let Some(result) = result else {
            let function = "end_call(?1, ?2, ?3, ?8, NULL, NULL, ?4, ?5, ?6, ?7)";
            let query = self.query_on_spare(function, &arguments, until);
            return query.await.map(|IgnoredAny| None);
        };
        let arguments = arguments
            .bytes(result.text.as_bytes())
            .text(result.kind_name());
        let function = "end_call(?1, ?2, ?3, ?8, ?9, ?10, ?4, ?5, ?6, ?7)";
        self.query_on_spare(function, &arguments, until).await
    }

    /// Calls an SQL function in its own transaction, and parses its JSON result. The functions are
    /// idempotent, so a failed query is repeated once on a new connection.
    async fn query_on_spare<T: DeserializeOwned + Send + 'static>(
        &self,
        function: &str,
        arguments: &Arguments,
        until: Instant,
    ) -> Result<T, CallRecordError> {
        let schema = self.schema().quoted();
        let sql = Template(format!(
            "BEGIN ISOLATION LEVEL READ COMMITTED READ WRITE; SELECT {schema}.{function}; COMMIT"
        ));
        let sql = sql.render(arguments);
        let store = self.clone();
        let query = async move {
            let mut spare = store.shared.spare.lock().await;
            let half_of_the_time = until.saturating_duration_since(Instant::now()) / 2;
            let first_timeout = half_of_the_time.min(RESPONSE_TIMEOUT);
            match store.query_once(&mut spare, &sql, first_timeout).await {
                Err(first) if first.is_in_doubt() => {
                    let second = store.query_once(&mut spare, &sql, RESPONSE_TIMEOUT).await;
                    // Whatever the second error says, the first query may have committed.
                    second.map_err(|error| if error.is_in_doubt() { error } else { first })
                }
                result => result,
            }
        };
        // A handler may stop polling this future, as a buffered stream does, so a task holds the
        // connection instead. Dropping the set cancels that task.
        let mut task = JoinSet::new();
        task.spawn(timeout_at(until, query));
        match task.join_next().await {
            Some(Ok(Ok(result))) => result,
            _ => Err(CallRecordError::NoResponse),
        }
    }

    /// Runs `sql` on the spare connection, which is closed if the query fails or is cancelled.
    async fn query_once<T: DeserializeOwned>(
        &self,
        spare: &mut Option<PgConnection>,
        sql: &str,
        timeout: Duration,
    ) -> Result<T, CallRecordError> {
        let mut connection = match spare.take() {
            Some(connection) => connection,
            None => self.extra_connection().await?,
        };
        // Unlike `fetch_one`, this also waits for the result of the COMMIT.
        let query = sqlx::raw_sql(AssertSqlSafe(sql)).fetch_all(&mut connection);
        let rows = tokio::time::timeout(timeout, query)
            .await
            .map_err(|_| CallRecordError::NoResponse)??;
        *spare = Some(connection);
        let json = rows.first().ok_or(sqlx::Error::RowNotFound)?.try_get(0)?;
        Ok(serde_json::from_str(json).map_err(|error| sqlx::Error::Decode(error.into()))?)
    }
}

/// The reason why a call's attempt or result was not recorded.
#[derive(thiserror::Error)]
#[non_exhaustive]
pub enum CallRecordError {
    /// The spare connection could not be opened.
    #[error("once needs one connection more than LAMBDA_INBOX_CONNECTIONS, but could not open it")]
    Connect(#[from] StoreError),
    /// An argument is invalid, or the role lacks a privilege.
    #[error("the database refused to record the call")]
    Refused(#[source] sqlx::Error),
    /// The connection broke, or the query failed for a reason that may be temporary.
    #[error("the query that records the call failed")]
    Query(#[source] sqlx::Error),
    /// The server did not respond in time.
    #[error(
        "the database did not respond in time; behind a pooler, once needs a free server \
         connection while the message holds another"
    )]
    NoResponse,
}

impl CallRecordError {
    /// Returns whether the query may have committed, or may succeed if it is repeated.
    pub fn is_in_doubt(&self) -> bool {
        matches!(self, Self::Query(_) | Self::NoResponse)
    }

    /// Returns whether the call's name, ID or delay is invalid, so that no retry can succeed.
    pub fn is_invalid_argument(&self) -> bool {
        // A NUL in a literal is a syntax error.
        let is_invalid = |code: &str| code.starts_with("22") || code == "42601";
        matches!(self, Self::Refused(error) if sqlstate(error).as_deref().is_some_and(is_invalid))
    }

    /// Returns whether another query about the same call holds its lock, usually because that
    /// query's COMMIT is waiting for a synchronous standby.
    pub fn is_lock_timeout(&self) -> bool {
        matches!(self, Self::Query(error) if sqlstate(error).as_deref() == Some("55P03"))
    }
}

impl From<sqlx::Error> for CallRecordError {
    fn from(error: sqlx::Error) -> Self {
        match sqlstate(&error).as_deref() {
            Some(code) if code.starts_with("22") || code.starts_with("42") => Self::Refused(error),
            _ => Self::Query(error),
        }
    }
}

lambda_inbox_connect::debug_is_text!(CallRecordError);
