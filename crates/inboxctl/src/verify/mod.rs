//! `inboxctl verify`: proves a deployed consumer of SQS in the user's own account.

mod alarm;
mod consumer;
mod metrics;
mod probe;
mod prune;
mod report;
mod settings;
mod target;
mod wait;

use self::consumer::Consumer;
use self::probe::Probe;
use self::report::{Problem, Report};
use self::target::Target;
use crate::call::{Common, Error};
use crate::doctor::{self, Doctor};
use clap::Args;
use std::process::ExitCode;
use std::time::{Duration, SystemTime};

/// Prove a deployed consumer of SQS with a test message
#[derive(Args, Debug)]
#[command(after_help = HELP)]
pub(crate) struct Verify {
    /// The function that reads the queue. If its mapping invokes an alias, write NAME:ALIAS
    #[arg(value_name = "FUNCTION")]
    consumer: String,
    /// The function that prunes its keys. It gets a dry run
    #[arg(long, value_name = "NAME")]
    prune: Option<String>,
    /// The queue, if the function reads several
    #[arg(long, value_name = "QUEUE")]
    queue: Option<String>,
    /// Also fire one alarm. This notifies whoever is on call
    #[arg(long)]
    alarm: bool,
    /// Accept the doctor's findings with this code
    #[arg(long, value_name = "CODE=REASON", value_parser = doctor::accept)]
    accept: Vec<(String, String)>,
    /// The longest wait for the probe, and again for the metric and the alarm
    #[arg(long, value_name = "TIME", default_value = "3m", value_parser = humantime::parse_duration)]
    wait: Duration,
    /// Do not ask
    #[arg(long)]
    yes: bool,
}

const HELP: &str = "A probe is a test message that commits only its key. The inbox never gives it to your handler. The function needs the variable LAMBDA_INBOX_PROBES=on, and must confirm that it knows probes.

If --function names the function operate, the doctor also examines the database. --json leaves out account ids.

Examples:
  inboxctl verify payments-function --prune payments-prune
  inboxctl verify payments-function:live --alarm --yes --json >report.json

Exit codes: 0 the probe passed and no check failed, 1 a check failed, 2 wrong arguments, 3 the probe could not be checked";

impl Verify {
    pub(crate) async fn run(&self, common: &Common) -> Result<ExitCode, Error> {
        let target = Target::find(&self.consumer, self.queue.as_deref()).await?;
        let mut report = Report::new(common.json);
        let functions = [&self.consumer].into_iter().chain(&self.prune).cloned();
        let doctor = Doctor::of_deployed(functions.collect(), self.accept.clone());
        settings::check(&mut report, &doctor, &target, common).await;

        let consent = self.ask(&target);
        let consumer = Consumer::confirm(&target, &consent).await;
        report.add(
            "function",
            consumer
                .as_ref()
                .map(Consumer::describe)
                .map_err(Clone::clone),
        );
        let consumer = consumer.ok();
        let committed_at = match &consumer {
            Some(consumer) => self.probe(&mut report, &target, consumer).await,
            None => None,
        };
        report.skip_the_rest_of(&["commit", "response", "queue", "duplicate"]);

        if !consumer
            .as_ref()
            .map_or(target.is_on_dynamodb, Consumer::is_on_dynamodb)
        {
            let name = consumer.as_ref().map(|it| it.name.as_str());
            let pruned = match (&self.prune, consent) {
                (None, _) => Err(Problem::not_checked("Name its function with --prune.")),
                (_, Err(refused)) => Err(refused),
                (Some(prune), Ok(())) => {
                    prune::check(prune, &target, name, committed_at.is_some()).await
                }
            };
            report.add("prune", pruned);
        }
        if let Some(time) = committed_at {
            report.add("metrics", metrics::check(&target, time, self.wait).await);
        }
        report.skip_the_rest_of(&["metrics"]);
        let alarm = match self.alarm {
            true => alarm::check(&target, self.yes, self.wait).await,
            false => Err(Problem::not_checked("Add --alarm to fire one.")),
        };
        report.add("alarm", alarm);
        report.finish()
    }

    /// Returns when the first probe was made, if it has committed. That one goes straight to the function, so that no probe
    /// that would fail gets into the queue, where it could harm a batch or become a dead letter.
    async fn probe(
        &self,
        report: &mut Report,
        target: &Target,
        consumer: &Consumer,
    ) -> Option<SystemTime> {
        if let Err(problem) = consumer.takes_probes().and(target.has_one_reader().await) {
            report.add("commit", Err(problem));
            return None;
        }
        let direct = Probe::new(target, consumer);
        // Without a working database there is no response to check.
        if !report.add("commit", direct.commits().await) {
            return None;
        }
        let queued = Probe::new(target, consumer);
        let has_arrived = report.add("response", queued.is_reported().await)
            && report.add("queue", queued.commits_through_the_queue(self.wait).await);
        let original = if has_arrived { &queued } else { &direct };
        report.add("duplicate", original.copy_is_a_duplicate().await);
        Some(direct.made_at)
    }

    /// Neither the consumer nor the prune is invoked before this.
    fn ask(&self, target: &Target) -> Result<(), Problem> {
        let (function, queue) = (&target.name, target.queue_name());
        let probes = target.declares_probes.then(|| {
            format!(
                "{function} gets an event without records. If its inbox answers, it gets one probe directly,\n\
                 and one through the queue {queue}. Each leaves only its key. If the database refuses it, the alarm for outages fires.\n\
                 Your own code can still get a probe: if you roll back at this moment, if another program reads the queue,\n\
                 or if your code looks at the event before the inbox does."
            )
        });
        let prune = self
            .prune
            .iter()
            .map(|it| format!("{it} is invoked for a dry run."));
        let risks = Vec::from_iter(probes.into_iter().chain(prune));
        match risks.is_empty() {
            true => Ok(()),
            false => report::agree(&risks.join("\n"), "Go on?", self.yes),
        }
    }
}
