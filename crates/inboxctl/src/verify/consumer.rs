//! Invokes the consumer, and reads its inbox's answer. `tests/conformance/README.md` has the form of both.

use super::report::Problem;
use super::target::Target;
use crate::call::invoke;
use aws_sdk_lambda::types::LogType;
use serde::Deserialize;
use serde_json::{Value, json};

const UPGRADE: &str = "Let the function give its whole event to an inbox of lambda-inbox 0.1.4 or later, and return the inbox's response.";
pub(super) const SEE_THE_LOG: &str =
    "If this does not name the fix, read the function's log, and \"Connecting\" in the guide.";

/// A function that has confirmed that it knows probes.
pub(super) struct Consumer {
    /// The name that its handler gives to the inbox.
    pub(super) name: String,
    engine: String,
    arn: String,
    /// Set if a wrapper replaces the response, so that the answer is only in the log.
    log: Option<LogType>,
}

#[derive(Deserialize)]
pub(super) struct Answer {
    consumer: String,
    engine: String,
    /// A question without a probe needs none.
    #[serde(default)]
    pub(super) outcome: String,
    pub(super) reason: Option<String>,
    /// The ids that Lambda would leave in the queue.
    #[serde(skip)]
    pub(super) failures: Vec<String>,
}

impl Consumer {
    /// The question has no records, so no release runs a handler for it.
    pub(super) async fn confirm(
        target: &Target,
        consent: &Result<(), Problem>,
    ) -> Result<Self, Problem> {
        if target.is_on_redis {
            return Err(Problem::not_checked(ON_REDIS));
        }
        if !target.declares_probes {
            return Err(Problem::failed(
                "It lacks the variable LAMBDA_INBOX_PROBES=on, so it may have no inbox, or an older release. It was not invoked.",
                "If it gives each whole event to one inbox of lambda-inbox 0.1.4 or later, deploy it with that variable.",
            ));
        }
        consent.clone()?;
        let arn = target.arn.clone();
        let event = json!({ "lambdaInbox": "look-up", "Records": [] });
        // Managed Instances refuse to return the log, so we first ask without it.
        for log in [None, Some(LogType::Tail)] {
            if let Some(Answer {
                consumer: name,
                engine,
                ..
            }) = ask(&arn, event.clone(), log.clone()).await?
            {
                return Ok(Self {
                    name,
                    engine,
                    arn,
                    log,
                });
            }
        }
        Err(Problem::failed(
            "It does not confirm that it knows probes: it has no inbox or an older release, or your code splits the event.",
            UPGRADE,
        ))
    }

    pub(super) fn describe(&self) -> String {
        format!("It has an inbox with the consumer name {}.", self.name)
    }

    pub(super) fn is_on_dynamodb(&self) -> bool {
        self.engine == "dynamodb"
    }

    pub(super) fn takes_probes(&self) -> Result<(), Problem> {
        match self.engine.as_str() {
            "postgres" | "dynamodb" => Ok(()),
            "own-transaction" => Err(Problem::not_checked(
                "With exactlyOnce or exactly_once, only your handler can commit, and no probe may reach it.",
            )),
            _ => Err(Problem::not_checked(ON_REDIS)),
        }
    }

    /// `question` is `look-up` or `probe`.
    pub(super) async fn ask(&self, question: &str, record: Value) -> Result<Answer, Problem> {
        let event = json!({ "lambdaInbox": question, "Records": [record] });
        let answer = ask(&self.arn, event, self.log.clone()).await?;
        answer.ok_or_else(|| {
            let seen = "The inbox has not answered for the probe. Code around it has caught its error, or has kept the probe from it.";
            Problem::failed(seen, "Read the function's log. If that code hides an error from Lambda, messages are lost.")
        })
    }
}

const ON_REDIS: &str = "Only an inbox on Postgres or DynamoDB takes probes.";

/// `None` if the function has succeeded, but no inbox has answered.
async fn ask(
    function: &str,
    event: Value,
    log: Option<LogType>,
) -> Result<Option<Answer>, Problem> {
    let (what, fix) = match event["Records"][0].is_null() {
        true => (
            "an event without records",
            format!("The function must start, and give such an event to an inbox.\n{SEE_THE_LOG}"),
        ),
        false => (
            "the probe",
            format!(
                "{SEE_THE_LOG}\nIf your code reads bodies before the inbox, it must accept one that is no JSON."
            ),
        ),
    };
    let invoked = invoke(function, event, log).await?;
    let failed = |text| Problem::failed(format!("The function has failed on {what}: {text}"), fix);
    let response = invoked.answer.map_err(failed)?;
    let items = response["batchItemFailures"]
        .as_array()
        .into_iter()
        .flatten();
    let failures =
        Vec::from_iter(items.filter_map(|it| it["itemIdentifier"].as_str().map(str::to_owned)));
    let listed =
        answer_in(&response.to_string()).or_else(|| failures.iter().find_map(|it| answer_in(it)));
    let answer = listed.or_else(|| invoked.log.lines().rev().find_map(answer_in));
    Ok(answer.map(|answer| Answer { failures, ..answer }))
}

/// A runtime may put a time in front of a line.
fn answer_in(text: &str) -> Option<Answer> {
    let json: Value = serde_json::from_str(text.get(text.find('{')?..)?).ok()?;
    Answer::deserialize(&json["lambdaInbox"]).ok()
}
