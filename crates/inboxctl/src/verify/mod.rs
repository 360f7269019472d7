//! `inboxctl verify`: tests a deployed SQS consumer in the user's own account.
//!
//! Most checks use a *probe*, which is a test message. The inbox commits its key without running
//! the handler. Each check passes, fails, or is reported as not checked.

mod alarm;
mod consumer;
mod dead_letters;
mod inboxes;
mod metrics;
mod name;
mod probe;
mod prune;
mod report;
mod retention;
mod settings;
mod target;
mod wait;

use self::consumer::Consumer;
use self::probe::Probe;
use self::report::{CheckResult, Problem, Report};
use self::target::Target;
use crate::call::{Common, Error};
use crate::doctor::{self, Doctor};
use clap::Args;
use std::process::ExitCode;
use std::time::{Duration, SystemTime};

/// Test a deployed SQS consumer with probe messages
#[derive(Args, Debug)]
#[command(after_help = HELP)]
pub(crate) struct Verify {
    /// Your Lambda function that reads the queue. If its mapping invokes an alias, write NAME:ALIAS
    #[arg(value_name = "CONSUMER_FUNCTION")]
    pub(crate) consumer_function: String,
    /// The Lambda function that prunes the consumer's keys. It is invoked for a dry run
    #[arg(long, value_name = "PRUNE_FUNCTION")]
    pub(crate) prune: Option<String>,
    /// The queue, if the consumer reads several
    #[arg(long, value_name = "QUEUE")]
    pub(crate) queue: Option<String>,
    /// Also simulate an outage, which fails one invocation, and fire a test alarm. This notifies whoever is on call
    #[arg(long)]
    alarm: bool,
    /// Accept a known finding by its code, with a reason, so that it does not fail the verification
    #[arg(long, value_name = "CODE=REASON", value_parser = doctor::parse_accept)]
    accept: Vec<(String, String)>,
    /// How long each check waits for the probe, the metric or the alarm
    #[arg(long, value_name = "TIME", default_value = "3m", value_parser = humantime::parse_duration)]
    wait: Duration,
    /// Do not ask for confirmation
    #[arg(long)]
    yes: bool,
}

const HELP: &str = "A probe is a test message that commits only its key. The inbox never passes it to your handler. The consumer needs the variable LAMBDA_INBOX_PROBES=on.

The command uses up to three Lambda functions, which --stack finds for you:
  CONSUMER_FUNCTION  your function with the inbox, which receives the probes
  --prune            the function that deletes old keys
  --function         the lambda-inbox-operate function, which is used to check the database

It supports SQS with Postgres or DynamoDB, but not Redis or handlers that manage their own transaction. It ignores DATABASE_URL. Each run adds two ignored messages and one duplicate to your metrics. One probe looks like a final delivery, so it triggers any wrapper that alerts on those. Metrics can take ten minutes, so that check fails only with --wait 10m or longer.

No probe is sent if your code returns early or fails on an event without records, the mapping invokes a weighted alias, the queue has several mappings, or a deployment is in progress. None goes through the queue if the mapping is disabled or has filters, the function lacks LAMBDA_INBOX_REPORT_BATCH_ITEM_FAILURES=on, or the queue is in another account. A probe can still reach your code if you roll back while it is in the queue, if another application polls the queue, or if a wrapper reads messages before the inbox does. Its body is `lambda-inbox probe ID`, so a JSON handler rejects it, and you can delete it from the dead-letter queue.

It cannot see:
- your handler, your tables or your choice of key
- a wrapper that treats probes differently, or drops records only from batches above 100
- without --alarm, a wrapper that swallows the inbox's error
- a consumer name that changes with each cold start
- another function with the same name that has been idle for seven days, or whose keys are in DynamoDB
- whether the prune's schedule runs, a retention in its input, or that of the time-ordered table
- a second prune that is configured in code, uses another database address or runs outside Lambda
- alarms that are missing or have no action, except the one that --alarm tests
- metrics, alarms, IAM and networking on an emulator

Warnings do not affect the exit code. To fail a pipeline on them, check that the warnings array of --json is empty. That report leaves out account IDs, but includes resource names and error messages.

Only lambda:GetFunctionConfiguration and lambda:ListEventSourceMappings are required. A check that lacks another permission is skipped and names it, and the exit code can still be 0. With an alias, allow the Lambda actions on both the function and the alias.
  lambda      InvokeFunction, GetAlias, GetFunctionConcurrency, ListFunctions (which reveals every function's variables)
  sqs         GetQueueUrl, GetQueueAttributes (also on the dead-letter queue), SendMessage
  kms         Decrypt and GenerateDataKey, for customer managed keys
  cloudwatch  DescribeAlarms, GetMetricStatistics, and for --alarm SetAlarmState and DescribeAlarmHistory
  sns         GetTopicAttributes
  dynamodb    DescribeTable and DescribeTimeToLive, for a key table
  kinesis     DescribeStreamSummary, if the consumer also reads a stream

ListEventSourceMappings, ListFunctions, DescribeAlarms and GetMetricStatistics need the resource *. Allow the other Lambda actions on the functions that you name, and GetFunctionConfiguration also on any function that the inbox's alarms watch.

Examples:
  inboxctl verify --stack payments
  inboxctl verify payments-function --prune payments-prune
  inboxctl verify payments-function:live --alarm --yes --json >report.json

Exit codes: 0 the probe passed and no check failed, 1 a check failed, 2 invalid arguments, 3 the probe, a queue or a named function could not be checked";

/// The checks that exercise the function's inbox. Those that did not run are reported as skipped.
const PROBE_CHECKS: [&str; 9] = [
    "commit",
    "name",
    "response",
    "outage",
    "inboxes",
    "redelivery",
    "batch",
    "queue",
    "duplicate",
];

/// The checks that later probes depend on, in execution order. If one does not pass, the remaining
/// probes may be skipped.
const PROBE_PREREQUISITES: [&str; 4] = ["function", "commit", "response", "batch"];

impl Verify {
    pub(crate) async fn run(&self, common: &Common) -> Result<ExitCode, Error> {
        let target = Target::find(&self.consumer_function, self.queue.as_deref()).await?;
        let mut report = Report::new(common.json);
        let functions = [&self.consumer_function]
            .into_iter()
            .chain(&self.prune)
            .cloned();
        let doctor = Doctor::for_deployed(functions.collect(), self.accept.clone());
        let notifications = settings::check(&mut report, &doctor, &target, common).await;
        report.add("dlq", dead_letters::check(&target).await);

        let consent = self.ask_consent(&target);
        let consumer = Consumer::detect(&target, &consent).await;
        report.add(
            "function",
            consumer
                .as_ref()
                .map(Consumer::describe)
                .map_err(Clone::clone),
        );
        let consumer = consumer.ok();
        let probed_at = match &consumer {
            Some(consumer) => self.run_probe_checks(&mut report, &target, consumer).await,
            None => None,
        };
        report.skip_remaining(&PROBE_CHECKS, &PROBE_PREREQUISITES);

        if !consumer
            .as_ref()
            .map_or(target.is_on_dynamodb, Consumer::is_on_dynamodb)
        {
            let name = consumer.as_ref().map(|consumer| consumer.name.as_str());
            let has_probe_key = probed_at.is_some();
            self.check_prune(&mut report, &target, name, has_probe_key, consent)
                .await;
            report.skip_remaining(&["retention"], &["function", "prune"]);
        }
        if let Some(time) = probed_at {
            report.add("metrics", metrics::check(&target, time, self.wait).await);
        }
        report.skip_remaining(&["metrics"], &PROBE_PREREQUISITES);
        let alarm = match self.alarm {
            true => alarm::check(&target, self.yes, self.wait).await,
            false => Err(Problem::not_checked("Add --alarm to fire a test alarm.")),
        };
        report.add("alarm", alarm);
        notifications.add_to(&mut report);
        report.finish()
    }

    /// Runs the [`PROBE_CHECKS`]. Returns the creation time of the first probe, if that probe
    /// committed.
    ///
    /// The first probe goes directly to the function. That keeps a failing probe out of the queue,
    /// where it could disrupt a batch or end up in the dead-letter queue.
    async fn run_probe_checks(
        &self,
        report: &mut Report,
        target: &Target,
        consumer: &Consumer,
    ) -> Option<SystemTime> {
        if let Err(problem) = consumer
            .require_probe_support()
            .and(target.require_single_reader().await)
        {
            report.add("commit", Err(problem));
            return None;
        }
        let direct_probe = Probe::new(target, consumer);
        // If the probe does not commit, skip the other checks. Without a working database, the
        // function returns no partial batch response to check.
        let warnings = match direct_probe.commit().await {
            Ok(warnings) => warnings,
            Err(problem) => {
                report.add("commit", Err(problem));
                return None;
            }
        };
        let seen = "A probe sent directly to the function was committed.";
        report.add("commit", Ok(seen.to_owned()));
        let name_result = name::check(consumer, warnings.as_ref());
        let code = name::accept_code(warnings.as_ref());
        report.add("name", self.unless_accepted(code, name_result));
        let queued_probe = Probe::new(target, consumer);
        let mut can_send_to_queue = report.add("response", queued_probe.check_response().await);
        if can_send_to_queue {
            let outage = match self.alarm {
                true => queued_probe.check_outage().await,
                false => Err(Problem::not_checked(
                    "Add --alarm to check that no wrapper swallows the inbox's error in an outage.",
                )),
            };
            report.add("outage", outage);
            inboxes::check(
                report,
                consumer,
                self.acceptance_reason(inboxes::CODE).is_some(),
            )
            .await;
            let redelivery = queued_probe.check_redelivery().await;
            report.is_inconclusive |=
                redelivery.is_err() && self.acceptance_reason(probe::REDELIVERY_CODE).is_none();
            report.add(
                "redelivery",
                self.unless_accepted(probe::REDELIVERY_CODE, redelivery),
            );
            let batch = probe::check_batch(target, consumer).await;
            can_send_to_queue = !matches!(batch, Err(Problem::Failed { .. }));
            report.is_inconclusive |= batch.is_err();
            report.add("batch", batch);
        }
        let has_arrived =
            can_send_to_queue && report.add("queue", queued_probe.check_queue(self.wait).await);
        let original = if has_arrived {
            &queued_probe
        } else {
            &direct_probe
        };
        report.add("duplicate", original.check_duplicate().await);
        Some(direct_probe.created_at)
    }

    /// Adds the `prune` check to the report. If the prune function's dry run finds keys under the
    /// consumer's name (`consumer`), this also adds the `retention` check.
    ///
    /// `has_probe_key` is true if a probe has committed, in which case the dry run should find at
    /// least the probe's key.
    async fn check_prune(
        &self,
        report: &mut Report,
        target: &Target,
        consumer: Option<&str>,
        has_probe_key: bool,
        consent: Result<(), Problem>,
    ) {
        let Some(function) = &self.prune else {
            let reason = "Pass the prune function as --prune.";
            report.add("prune", Err(Problem::not_checked(reason)));
            return;
        };
        let response = match consent {
            Ok(()) => prune::dry_run(function).await,
            Err(problem) => Err(problem),
        };
        let response = match response {
            Ok(response) => response,
            Err(problem) => {
                report.is_inconclusive = true;
                report.add("prune", Err(problem));
                return;
            }
        };
        let prune_result = prune::check(function, target, consumer, has_probe_key, &response).await;
        report.add("prune", prune_result);
        if let Some(consumer) = consumer.filter(|name| prune::lists_consumer(&response, name)) {
            let retention_result = retention::check(function, target, consumer, &response).await;
            report.add(
                "retention",
                self.unless_accepted(retention::CODE, retention_result),
            );
        }
    }

    /// Returns the user's reason for accepting findings with this code.
    fn acceptance_reason(&self, code: &str) -> Option<&str> {
        let accepted = self.accept.iter().find(|(accepted, _)| accepted == code);
        accepted.map(|(_, reason)| reason.as_str())
    }

    /// Turns a failure into "not checked" if the user has accepted its code with `--accept`. The
    /// check then neither fails nor passes.
    fn unless_accepted(&self, code: &str, result: CheckResult) -> CheckResult {
        match (result, self.acceptance_reason(code)) {
            (Err(Problem::Failed { seen, .. }), Some(reason)) => {
                Err(Problem::NotChecked(format!("Accepted: {reason}. {seen}")))
            }
            (result, _) => result,
        }
    }

    /// Explains the risks and asks for the user's consent. Neither the consumer nor the prune
    /// function is invoked before this.
    fn ask_consent(&self, target: &Target) -> Result<(), Problem> {
        let function = &target.name;
        let queue = target.queue_name();
        let probe_risk = target.has_probes_enabled().then(|| {
            format!(
                "This will invoke {function} with an empty event and, if its inbox responds, send it probes, one of them through the queue {queue}.\n\
                 That adds two keys to the inbox table. If the database rejects a probe, the outage alarm fires.\n\
                 Your own code can still receive a probe if you roll back the deployment during the test, if another application reads the queue,\n\
                 or if your code looks at the event before the inbox does. One probe looks like a message that fails on its last receive."
            )
        });
        let outage_risk = (self.alarm && probe_risk.is_some()).then(|| {
            format!("One invocation of {function} will fail on purpose, which can fire an alarm on its errors.")
        });
        let prune = self
            .prune
            .iter()
            .map(|prune| format!("This will invoke {prune} for a dry run."));
        let risks = Vec::from_iter(probe_risk.into_iter().chain(outage_risk).chain(prune));
        match risks.is_empty() {
            true => Ok(()),
            false => report::confirm_risk(&risks.join("\n"), "Continue?", self.yes),
        }
    }
}
