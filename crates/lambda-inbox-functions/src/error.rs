//! The errors that an invocation can return. Each is formatted on a single line together with its
//! sources, both for Lambda's log and for the caller.

use crate::connect::NoConnection;
use crate::custom_resource::AnswerError;
use crate::duration::parse_duration;
use crate::queues::QueueError;
use crate::retention_check::RetentionTooShort;
use crate::settings::FunctionSettingsError;
use crate::streams::{RecordsOutliveKeys, StreamUnknown};
use lambda_inbox_connect::{chain, sqlstate};
use lambda_inbox_store::{
    BatchRowsError, GrantError, KeyError, LayoutError, MigrateError, OutdatedSchema, PruneError,
    ReopenError,
};
use lambda_runtime::Diagnostic;
use std::time::Duration;

/// The error for a failed invocation of one of the functions.
#[derive(thiserror::Error)]
#[non_exhaustive]
pub enum FunctionError {
    /// A setting in the environment is invalid.
    #[error("the function's configuration is invalid")]
    Settings(#[from] FunctionSettingsError),
    /// The input does not have the expected format.
    #[error(
        "the input is invalid; see the API documentation of lambda-inbox-functions for its fields"
    )]
    Input(#[source] serde_json::Error),
    /// A duration in the input is invalid.
    #[error("`{field}` is {value:?}, expected a duration such as 14d or 36h")]
    Duration {
        /// The field.
        field: &'static str,
        /// Its value.
        value: String,
    },
    /// A consumer's name in the input is invalid.
    #[error("the input has an invalid consumer name")]
    Consumer(#[source] KeyError),
    /// Neither the environment nor the input says which consumers to prune.
    #[error(
        "nothing was pruned, because no consumers are listed; set LAMBDA_INBOX_PRUNE_CONSUMERS to \
         their names, or to * if the retention is long enough for every consumer in this schema \
         (`inboxctl prune` also accepts --consumer)"
    )]
    NoConsumerList,
    /// The input names a consumer that this prune function is not configured for.
    #[error(
        "nothing was pruned, because {0} is not in LAMBDA_INBOX_PRUNE_CONSUMERS; use the prune \
         function that is configured for that consumer"
    )]
    OtherConsumer(String),
    /// The layout in the input is unknown.
    #[error("the input asks for layout {0:?}; use keyed or time-ordered")]
    Layout(String),
    /// The batch size is out of range.
    #[error(transparent)]
    BatchRows(#[from] BatchRowsError),
    /// The retention period of a queue could not be read.
    #[error("nothing was pruned, because a queue's retention period could not be read")]
    Queue(#[from] QueueError),
    /// Keys would be pruned while their messages can still be redelivered.
    #[error("nothing was pruned")]
    TooShort(#[source] Box<RetentionTooShort>),
    /// The retention period of a stream could not be read.
    #[error("nothing was pruned, because a stream's retention period could not be read")]
    Stream(#[from] StreamUnknown),
    /// Keys would be pruned while a source other than SQS can still deliver their records.
    #[error("nothing was pruned")]
    RecordsOutliveKeys(#[from] RecordsOutliveKeys),
    /// The function could not connect to the database.
    #[error("cannot use the database")]
    Connect(#[from] NoConnection),
    /// The tables must be migrated before an operator's command can use them.
    #[error(transparent)]
    Outdated(#[from] OutdatedSchema),
    /// The prune itself failed.
    #[error("the prune failed (completed batches stay deleted)")]
    Prune(#[from] PruneError),
    /// The migrations failed.
    #[error("the migration failed (it is safe to retry)")]
    Migrate(#[from] MigrateError),
    /// The time-ordered table could not be created.
    #[error("the time-ordered layout could not be set up")]
    TimeOrdered(#[from] LayoutError),
    /// A daily partition of the time-ordered table could not be recreated.
    #[error("the day was not reopened")]
    Reopen(#[from] ReopenError),
    /// A role could not be created or granted its privileges.
    #[error("the tables were migrated, but the roles could not be set up")]
    Grant(#[from] GrantError),
    /// The migrate function cannot reach this destination in `LAMBDA_INBOX_PUBLISH_TO`.
    #[error(
        "the network has no route to {0}; add a VPC endpoint for its service, or a NAT gateway"
    )]
    NoRoute(String),
    /// The `own_migration` callback of [`migrate_with`](crate::migrate_with) failed.
    #[error("the inbox's tables and roles are ready, but your own SQL failed")]
    Own(#[source] Box<dyn std::error::Error + Send + Sync>),
    /// A redrive to a FIFO queue does not specify which kind of key the consumer uses.
    #[error(
        "a FIFO queue needs the kind of key that the consumer uses: pass `--key message-id`, or \
         `--key other` if the key comes from the body or an attribute"
    )]
    NoKey,
    /// The consumer's key is the deduplication id, which SQS replaces when it moves a message to
    /// the dead-letter queue.
    #[error(
        "SQS has replaced the deduplication ids of these messages, so the consumer would not \
         recognise those it has processed; have the producer send the messages again with their \
         original ids"
    )]
    DeduplicationId,
    /// `to` is the dead-letter queue of `from`, so the two were probably swapped.
    #[error("{to} is the dead-letter queue of {from}: swap --from and --to")]
    Swapped {
        /// The source queue, which was passed as `from`.
        from: String,
        /// The dead-letter queue, which was passed as `to`.
        to: String,
    },
    /// A queue in the input is neither a URL nor an ARN.
    #[error("--{field} is {value:?}, expected the URL or the ARN of an SQS queue")]
    Address {
        /// The field.
        field: &'static str,
        /// Its value.
        value: String,
    },
    /// SQS rejected a request, or did not respond.
    #[error(
        "the SQS request for {queue} failed ({reason}); check the queue's address, your \
         permissions, and that this machine can reach SQS"
    )]
    Sqs {
        /// The queue.
        queue: String,
        /// The error message from SQS or the SDK.
        reason: String,
    },
    /// A query that inspects the inbox failed.
    #[error("the inbox cannot be read; {}", inspect_advice(.0))]
    Inspect(#[source] sqlx::Error),
    /// A statement on the outbox table failed.
    #[error(
        "the outbox cannot be used; if its table is missing, run the migrate function, or `inboxctl migrate`"
    )]
    Outbox(#[source] sqlx::Error),
    /// The relay failed to send the outbox messages.
    #[cfg(feature = "sqs")]
    #[error("the outbox was not sent (the next run will retry)")]
    Relay(#[from] lambda_inbox::outbox::RelayError),
    /// A `parked` command failed.
    #[cfg(feature = "sqs")]
    #[error(transparent)]
    Parked(#[from] ParkedError),
    /// The command did not finish before the function's deadline.
    #[error(
        "the command did not finish within the function's timeout; completed work is kept, and the \
         next run continues from there: raise the function's timeout, or look for a transaction \
         that is blocking the command"
    )]
    OutOfTime,
    /// The response to a custom resource request could not be sent to CloudFormation.
    #[error("the response could not be sent to CloudFormation")]
    Answer(#[from] AnswerError),
    /// An id in a redrive's `skip` list is not a valid MessageId, and matches no message.
    #[error(
        "no message was moved, because an id to skip is not a valid MessageId: {0}; copy the id from a dry run"
    )]
    SkipsNothing(String),
    /// A redrive's `from` and `to` are the same queue.
    #[error(
        "no message was moved, because --from and --to are both {0}: pass the dead-letter queue as --from, and its source queue as --to"
    )]
    SameQueue(String),
    /// A query of the `calls` command failed, or was refused.
    #[error("{}", calls_advice(.0))]
    Calls(#[source] sqlx::Error),
    /// The attempt to resolve belongs to another consumer, or has been resolved or replaced.
    #[error(
        "nothing was changed: no selected call has this attempt; it may have been resolved or replaced, \
         so run `inboxctl calls` again; to change a stored result, use `done --replace --result`, and \
         to undo a finished call, use `not-done --replace`; if you marked it `not-done` by mistake, \
         pause the consumer now, and see \"A call with an unknown outcome\" in lambda-inbox's \
         docs/runbooks/redrive.md"
    )]
    NoSuchAttempt,
    /// `calls accept` was given a call whose outcome is unknown.
    #[error(
        "the attempt has no result: find out whether the service has acted, and run \
         `inboxctl calls done {0} --result VALUE` or `inboxctl calls not-done {0}`"
    )]
    CallWithoutResult(String),
    /// The call for `calls accept` blocks no message.
    #[error(
        "the call blocks no message, so nothing was accepted: redrive its message, and if that \
         fails again, run `inboxctl calls` to see why"
    )]
    CallNotBlocking,
    /// The result for `calls done` was declared as JSON, but is not valid.
    #[error("the result is not valid JSON: correct it, or pass a string with --result")]
    ResultNotJson,
    /// The result for `calls done` was declared as a string, but looks like JSON.
    #[error(
        "the result looks like JSON, but --result would store it as a string: use \
         --result-json instead, with a JSON string if the call really returns this text"
    )]
    ResultLooksLikeJson,
}

lambda_inbox_connect::debug_is_text!(FunctionError);

impl From<RetentionTooShort> for FunctionError {
    fn from(error: RetentionTooShort) -> Self {
        Self::TooShort(Box::new(error))
    }
}

impl From<FunctionError> for Diagnostic {
    fn from(error: FunctionError) -> Self {
        let error_type = match &error {
            FunctionError::Settings(_) | FunctionError::NoConsumerList => "LambdaInbox.Settings",
            FunctionError::Input(_)
            | FunctionError::Duration { .. }
            | FunctionError::Consumer(_)
            | FunctionError::OtherConsumer(_)
            | FunctionError::Layout(_)
            | FunctionError::Address { .. }
            | FunctionError::Swapped { .. }
            | FunctionError::SameQueue(_)
            | FunctionError::NoKey
            | FunctionError::SkipsNothing(_)
            | FunctionError::DeduplicationId
            | FunctionError::BatchRows(_) => "LambdaInbox.Input",
            FunctionError::Queue(_) => "LambdaInbox.QueueUnknown",
            FunctionError::Sqs { .. } => "LambdaInbox.SqsFailed",
            FunctionError::Inspect(_) => "LambdaInbox.LookupFailed",
            FunctionError::Outbox(_) => "LambdaInbox.OutboxFailed",
            #[cfg(feature = "sqs")]
            FunctionError::Relay(_) => "LambdaInbox.OutboxFailed",
            #[cfg(feature = "sqs")]
            FunctionError::Parked(_) => "LambdaInbox.ParkedFailed",
            FunctionError::Calls(_)
            | FunctionError::NoSuchAttempt
            | FunctionError::CallWithoutResult(_)
            | FunctionError::CallNotBlocking
            | FunctionError::ResultNotJson
            | FunctionError::ResultLooksLikeJson => "LambdaInbox.CallsFailed",
            FunctionError::Stream(_) => "LambdaInbox.StreamUnknown",
            FunctionError::TooShort(_) | FunctionError::RecordsOutliveKeys(_) => {
                "LambdaInbox.RetentionTooShort"
            }
            FunctionError::Connect(_) => "LambdaInbox.NoConnection",
            FunctionError::Outdated(_) | FunctionError::Prune(PruneError::Outdated(_)) => {
                "LambdaInbox.OutdatedSchema"
            }
            FunctionError::Prune(_) => "LambdaInbox.PruneFailed",
            FunctionError::Migrate(_)
            | FunctionError::TimeOrdered(_)
            | FunctionError::Grant(_)
            | FunctionError::NoRoute(_)
            | FunctionError::Own(_) => "LambdaInbox.MigrationFailed",
            FunctionError::Reopen(_) => "LambdaInbox.ReopenFailed",
            FunctionError::OutOfTime => "LambdaInbox.OutOfTime",
            FunctionError::Answer(_) => "LambdaInbox.CloudFormationNotAnswered",
        };
        Self {
            error_type: error_type.to_owned(),
            error_message: chain(&error),
        }
    }
}

/// Returns the fix for a failed query. 57014 is a statement timeout, and 55P03 a lock timeout.
fn inspect_advice(error: &sqlx::Error) -> &'static str {
    if matches!(sqlstate(error).as_deref(), Some("57014" | "55P03")) {
        return "the query timed out, so look for a transaction that blocks it, run VACUUM ANALYZE \
                on the inbox's tables, or try again when the database is less busy";
    }
    "if its tables are missing, or the role lacks privileges on them, run the migrate function, or \
     `inboxctl migrate`; if that fails too, run `inboxctl doctor`"
}

/// Introduces the error of a `calls` query. The SQL functions' own refusals already name their fix.
fn calls_advice(error: &sqlx::Error) -> &'static str {
    match sqlstate(error).as_deref() {
        Some("22P02") => "pass the UUID in the ATTEMPT column of `inboxctl calls`",
        Some("22023") => "nothing was changed: the result exceeds 256 KiB",
        Some("55000") => "nothing was changed, and the call may have been resolved earlier",
        Some("55006" | "P0002" | "42501") => "nothing was changed",
        _ => "the query failed; `inboxctl calls` shows which calls are still unresolved",
    }
}

/// Awaits a query that inspects the inbox, and fails if it has not finished by `until`.
pub(crate) async fn query_with_deadline<T>(
    until: tokio::time::Instant,
    query: impl Future<Output = Result<T, sqlx::Error>>,
) -> Result<T, FunctionError> {
    let result = tokio::time::timeout_at(until, query).await;
    let result = result.map_err(|_| FunctionError::OutOfTime)?;
    result.map_err(FunctionError::Inspect)
}

/// Parses a duration from the input. `field` is the name to use in the error.
pub(crate) fn parse_duration_field(
    field: &'static str,
    text: &str,
) -> Result<Duration, FunctionError> {
    parse_duration(text).ok_or_else(|| FunctionError::Duration {
        field,
        value: text.to_owned(),
    })
}

/// The error for a failed `parked` command. A stream or broker record is *parked* (saved in a table
/// for an operator) when it keeps failing.
#[cfg(feature = "sqs")]
#[derive(thiserror::Error)]
#[non_exhaustive]
pub enum ParkedError {
    /// A statement failed.
    #[error(
        "the parked records cannot be used; if the role lacks privileges on their table, run the \
         migrate function, or `inboxctl migrate`"
    )]
    Database(#[from] sqlx::Error),
    /// The selection is invalid. The command needs either `ids`, or `all` together with `consumer`,
    /// but not both.
    #[error("nothing was changed: pass either `ids`, or `consumer` and `all`")]
    NoChoice,
    /// An id matches no record.
    #[error("nothing was changed: there is no parked record {0:?}; see `inboxctl parked list`")]
    Unknown(String),
    /// An id matches several records.
    #[error(
        "nothing was changed: {id:?} matches several records; use the ID of the one you mean: \
         {found}"
    )]
    Unclear {
        /// The id.
        id: String,
        /// The row id and the consumer of each matching record.
        found: String,
    },
    /// The record is not parked yet, and its source is still redelivering it.
    #[error(
        "nothing was changed: {0:?} is not parked yet; its source is still redelivering it, so use \
         `inboxctl parked skip` to park it now"
    )]
    Failing(String),
    /// The record is older than the key retention. If a duplicate of it has been processed, the
    /// prune may have deleted the key, so a retry could process it twice.
    #[error(
        "nothing was changed: a record of {0:?} has waited longer than keys are kept, and its key \
         may have been pruned (the record has no stored key, or predates schema version 16); the \
         record would be processed twice if a duplicate has succeeded since, so check your own \
         tables, then pass --older-than-keys"
    )]
    OlderThanKeys(String),
    /// An invocation is currently processing the record.
    #[error(
        "nothing was changed: {0:?} is running now; try again when the function's timeout has passed"
    )]
    Running(String),
    /// The record cannot be skipped, because it is already parked, or an operator has queued it for
    /// a retry (status `due`).
    #[error(
        "nothing was changed: {0:?} is parked or due, and only a failing or stored record can be skipped; see `inboxctl parked list`"
    )]
    NothingToSkip(String),
}

#[cfg(feature = "sqs")]
lambda_inbox_connect::debug_is_text!(ParkedError);
