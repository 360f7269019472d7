//! Invokes the consumer function directly, and parses the inbox's answer.
//!
//! The *answer* is a `lambdaInbox` object that the inbox adds to the function's response or log.
//! `tests/conformance/README.md` specifies both the event and the answer.

use super::report::Problem;
use super::target::Target;
use crate::call::invoke;
use aws_sdk_lambda::types::LogType;
use regex_lite::Regex;
use serde::Deserialize;
use serde_json::{Value, json};
use std::collections::BTreeMap;

const NO_INBOX_ANSWERED: &str = "No probe was sent, because no inbox responded to a test event \
    without records. Check that the function uses a current release of lambda-inbox, and passes \
    every event to the inbox unchanged. A common cause is code that returns early if Records is \
    empty.";

/// Matches the errors that JavaScript, Python and Rust code, or a common validation library, raises
/// if it expects a record and gets none. It also matches an empty message, as from Python's
/// `StopIteration`.
const MISSING_RECORD_PATTERN: &str = r"(?i)^$|index|undefined|not iterable|unpack|\bNone\b|record|empty|too.small|too.short|at least";

pub(super) const SEE_LOG_HINT: &str =
    "For more details, see the function's log and docs/guide/connecting.md.";

/// A function whose inbox has answered a direct invocation, and therefore recognizes probes. A
/// *probe* is a test message whose key the inbox commits without running the handler.
pub(super) struct Consumer {
    /// The consumer name that the function passes to its inbox.
    pub(super) name: String,
    engine: String,
    arn: String,
    /// Whether to request the log with each invocation. If the user's wrapper code replaces the
    /// response, the answer appears only in the log.
    log_type: Option<LogType>,
}

/// The warnings from the `check_consumer` SQL function, keyed by the kind of problem.
pub(super) type Warnings = BTreeMap<String, Option<String>>;

/// The `lambdaInbox` object that an inbox returns for a direct invocation.
#[derive(Deserialize)]
pub(super) struct InboxAnswer {
    consumer: String,
    engine: String,
    /// The number of records that the inbox received.
    records: usize,
    /// The probe's outcome, such as `ignored` or `duplicate`. Empty if the event had no probe.
    #[serde(default)]
    pub(super) outcome: String,
    pub(super) reason: Option<String>,
    /// The database's warnings. `None` if the function could not query its database.
    pub(super) warnings: Option<Warnings>,
}

/// The function's response to a direct invocation.
pub(super) struct Response {
    /// The inbox's answer, or `None` if the function succeeded without an answer from an inbox.
    answer: Option<InboxAnswer>,
    /// The message ids in `batchItemFailures`. Lambda would leave these messages in the queue.
    pub(super) failed_ids: Vec<String>,
}

impl Response {
    /// Returns the number of records that the inbox received, if it answered.
    pub(super) fn records_received(&self) -> Option<usize> {
        Some(self.answer.as_ref()?.records)
    }

    pub(super) fn into_answer(self) -> Result<InboxAnswer, Problem> {
        self.answer.ok_or_else(|| {
            let seen = "The inbox did not respond to the probe. A wrapper either caught the inbox's error or did not pass the probe on.";
            Problem::failed(seen, "Check the function's log. If the wrapper hides an error from Lambda, messages are lost.")
        })
    }
}

impl Consumer {
    /// Invokes the function to find out whether it has an inbox that recognizes probes. Fails
    /// without invoking it unless the user has given `consent`. The invocation is safe with every
    /// inbox release, because the event has no records to pass to a handler.
    pub(super) async fn detect(
        target: &Target,
        consent: &Result<(), Problem>,
    ) -> Result<Self, Problem> {
        if target.is_on_redis {
            return Err(Problem::not_checked(UNSUPPORTED_ENGINE));
        }
        if !target.probes_enabled.clone()? {
            return Err(Problem::failed(
                "The function was not invoked because it lacks the variable LAMBDA_INBOX_PROBES=on. It may have no inbox.",
                "Set that variable and redeploy, unless your code splits or routes events before the inbox gets them.",
            ));
        }
        consent.clone()?;
        let arn = target.arn.clone();
        // The first attempt does not request the log, because Lambda Managed Instances reject that.
        for log_type in [None, Some(LogType::Tail)] {
            if let Some(InboxAnswer {
                consumer: name,
                engine,
                ..
            }) = invoke_inbox(&arn, empty_event(), log_type.clone())
                .await?
                .answer
            {
                return Ok(Self {
                    name,
                    engine,
                    arn,
                    log_type,
                });
            }
        }
        Err(Problem::not_checked(NO_INBOX_ANSWERED))
    }

    /// Sends an empty event, and returns the consumer names from all answers in the log. The second
    /// value is whether the log is complete. Fails on Lambda Managed Instances, which do not return
    /// the log.
    pub(super) async fn logged_consumer_names(&self) -> Result<(Vec<String>, bool), Problem> {
        let log = invoke(&self.arn, empty_event(), Some(LogType::Tail))
            .await?
            .log;
        let names = log.lines().filter_map(parse_answer);
        let names = names.map(|answer| answer.consumer).collect();
        Ok((names, log.len() < LOG_TAIL_BYTES))
    }

    pub(super) fn describe(&self) -> String {
        format!(
            "The function has an inbox with the consumer name {}.",
            self.name
        )
    }

    pub(super) fn is_on_dynamodb(&self) -> bool {
        self.engine == "dynamodb"
    }

    /// Fails if the inbox's engine does not support probes.
    pub(super) fn require_probe_support(&self) -> Result<(), Problem> {
        match self.engine.as_str() {
            "postgres" | "dynamodb" => Ok(()),
            "own-transaction" => Err(Problem::not_checked(
                "With exactlyOnce or exactly_once, your handler commits the transaction, and a probe must not reach your handler.",
            )),
            _ => Err(Problem::not_checked(UNSUPPORTED_ENGINE)),
        }
    }

    /// Sends probes in `look-up` mode. In this mode the inbox commits nothing, so it lists each new
    /// probe in `batchItemFailures`.
    ///
    /// If the function returns an error instead, the result is "not checked" rather than a failure,
    /// because SQS would redeliver the messages in that case too.
    pub(super) async fn look_up(&self, records: &[Value]) -> Result<Response, Problem> {
        let response = self.send("look-up", records).await;
        response.map_err(
            |(Problem::Failed { seen, .. } | Problem::NotChecked(seen))| {
                Problem::NotChecked(format!(
                    "There is no partial batch response to check. {seen}"
                ))
            },
        )
    }

    /// Asks the inbox to fail as in an outage. Returns `None` if the function failed. The event is
    /// a look-up with an extra field, so a release that does not know that field just answers.
    pub(super) async fn simulate_outage(&self, record: Value) -> Result<Option<Response>, Problem> {
        let event = json!({ "lambdaInbox": "look-up", "simulate": "outage", "Records": [record] });
        match invoke_inbox(&self.arn, event, self.log_type.clone()).await {
            Err(Problem::Failed { .. }) => Ok(None),
            result => result.map(Some),
        }
    }

    /// Invokes the function with these records. `command` is `probe` to commit a probe's key, or
    /// `look-up` to only check whether it has committed.
    pub(super) async fn send(&self, command: &str, records: &[Value]) -> Result<Response, Problem> {
        let event = json!({ "lambdaInbox": command, "Records": records });
        invoke_inbox(&self.arn, event, self.log_type.clone()).await
    }
}

/// Lambda returns only the last 4 KB of an invocation's log, so a log of at least this length may
/// have been truncated.
const LOG_TAIL_BYTES: usize = 4000;

const UNSUPPORTED_ENGINE: &str = "Probes are only supported on Postgres and DynamoDB.";

fn empty_event() -> Value {
    json!({ "lambdaInbox": "look-up", "Records": [] })
}

/// Invokes a function, and searches for the inbox's answer in the response, in the ids of its
/// `batchItemFailures`, and finally in the log. A Rust inbox returns its answer as an extra
/// `itemIdentifier`, because its response type is fixed.
async fn invoke_inbox(
    function: &str,
    event: Value,
    log_type: Option<LogType>,
) -> Result<Response, Problem> {
    let has_records = !event["Records"][0].is_null();
    let invocation = invoke(function, event, log_type).await?;
    let response = invocation.response.map_err(|error| match has_records {
        true => failed_on_probe(&error),
        false => failed_without_records(&error),
    })?;
    let items = response["batchItemFailures"]
        .as_array()
        .into_iter()
        .flatten();
    let failed_ids =
        Vec::from_iter(items.filter_map(|item| item["itemIdentifier"].as_str().map(str::to_owned)));
    let in_response = parse_answer(&response.to_string())
        .or_else(|| failed_ids.iter().find_map(|id| parse_answer(id)));
    let answer = in_response.or_else(|| invocation.log.lines().rev().find_map(parse_answer));
    Ok(Response { answer, failed_ids })
}

fn failed_on_probe(error: &str) -> Problem {
    Problem::failed(
        format!("The function failed on the probe: {error}"),
        format!(
            "{SEE_LOG_HINT}\nIf your code parses message bodies before the inbox does, it must tolerate a body that is not JSON."
        ),
    )
}

/// Classifies the function's error for an event without records. SQS never sends such an event, so
/// a correct function may fail on it.
fn failed_without_records(error: &str) -> Problem {
    let seen = format!("The function failed on an event without records: {error}");
    if Regex::new(MISSING_RECORD_PATTERN).is_ok_and(|pattern| pattern.is_match(error))
        && !is_startup_error(error)
    {
        return Problem::NotChecked(format!(
            "{seen}. It probably reads Records[0], which is safe with SQS. To receive probes, it must pass such an event to the inbox."
        ));
    }
    let fix = format!(
        "Make sure that the function starts and passes such an event to the inbox.\n{SEE_LOG_HINT}"
    );
    Problem::failed(seen, fix)
}

/// Returns whether this is a Lambda runtime's error for a handler that cannot be loaded. Such
/// errors often mention the module `index`, so [`MISSING_RECORD_PATTERN`] would match them by
/// mistake.
fn is_startup_error(error: &str) -> bool {
    let patterns = ["module", "not exported", "Runtime exited"];
    patterns.iter().any(|pattern| error.contains(pattern))
}

/// Parses the inbox's answer from a log line or a response. Anything before the first `{` is
/// skipped, because a runtime may prefix a log line with a timestamp.
fn parse_answer(text: &str) -> Option<InboxAnswer> {
    let json: Value = serde_json::from_str(text.get(text.find('{')?..)?).ok()?;
    InboxAnswer::deserialize(&json["lambdaInbox"]).ok()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_an_error_about_the_missing_record_is_no_failure() {
        for (error, is_failure) in [
            ("list index out of range", false),
            ("not enough values to unpack (expected 1, got 0)", false),
            (
                "Cannot read properties of undefined (reading 'body')",
                false,
            ),
            ("called `Option::unwrap()` on a `None` value", false),
            ("Array must contain at least 1 element(s)", false),
            ("", false),
            (
                "Unable to import module 'index': No module named 'psycopg'",
                true,
            ),
            ("Error: Cannot find module 'index'", true),
            ("index.handler is undefined or not exported", true),
            ("connect ECONNREFUSED 10.0.0.7:5432", true),
        ] {
            let problem = failed_without_records(error);
            assert_eq!(
                matches!(problem, Problem::Failed { .. }),
                is_failure,
                "{error}"
            );
        }
    }
}
