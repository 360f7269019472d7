//! Time runs out, and nothing else goes wrong. The storm's outages make dead letters on purpose, so only this run can demand
//! that no good message is one.

mod repeats;
pub(crate) mod trial;
pub(crate) mod waves;

use crate::faults::{Faults, Plant};
use crate::findings::{Findings, Rule};
use crate::ledger::Ledger;
use crate::name::name;
use crate::redis::journal::Journal;
use crate::verdict;
use crate::world::lambda::Function;
use crate::world::language::{Language, Setup};
use crate::world::service::{Handler, Service};
use crate::world::{World, program};
use anyhow::{Result, ensure};
use futures_util::future::try_join_all;
use lambda_inbox_testkit::redis::{self, Redis};
use lambda_inbox_testkit::source::Source;
use std::fs::{self, File};
use std::time::Duration;
use trial::Trial;
use waves::{Wave, is_bad};

/// Each function's name, source and setup. With `.fifo`, its messages come in groups. Rust takes only the number of connections.
const ON_POSTGRES: [(&str, Option<Source>, Setup); 11] = [
    ("one", None, Setup::InboxPoolOfOne),
    ("two", None, Setup::InboxPoolOfTwo),
    ("three", None, Setup::OwnPoolOfOne),
    (BULK, None, Setup::OwnClient),
    ("one.fifo", None, Setup::InboxPoolOfOne),
    ("two.fifo", None, Setup::OwnPoolOfTwo),
    ("kinesis.fifo", Some(Source::Kinesis), Setup::OwnPoolOfTwo),
    ("dynamodb", Some(Source::DynamoDb), Setup::InboxPoolOfTwo),
    ("kafka.fifo", Some(Source::Kafka), Setup::InboxPoolOfOne),
    ("rabbitmq", Some(Source::RabbitMq), Setup::OwnPoolOfTwo),
    ("activemq", Some(Source::ActiveMq), Setup::InboxPoolOfOne),
];

/// In Rust, this function has a bulk handler.
const BULK: &str = "four";

/// Here the number of connections is the concurrency, which Python does not have.
const ON_REDIS: [(&str, Setup); 3] = [
    ("redis", Setup::InboxPoolOfOne),
    ("redis-two", Setup::InboxPoolOfTwo),
    ("redis.fifo", Setup::InboxPoolOfOne),
];

pub(crate) struct Time {
    pub(crate) seed: u64,
    pub(crate) language: Language,
    pub(crate) plant: Option<Plant>,
    pub(crate) timeout: Duration,
    /// How often a bad message runs without a good one, before we skip its other tries.
    pub(crate) alone: u32,
    /// Empty for all.
    pub(crate) functions: Vec<String>,
    pub(crate) waves: Vec<Wave>,
}

impl Time {
    /// Prints only at its end, because it runs beside the storms.
    pub(crate) async fn run(&self) -> Result<Findings> {
        let faults = Faults::new(self.seed, &[]);
        let (world, _tasks) = World::start(faults, self.plant, self.language).await?;
        let parked = sqlx::raw_sql(include_str!("../sources/parked.sql"));
        parked.execute(&world.database).await?;
        let mut trials = Vec::new();
        for (name, source, setup) in ON_POSTGRES.into_iter().filter(|it| self.has(it.0)) {
            trials.push(self.on_postgres(&world, name, source, setup).await?);
        }
        let server = match redis::is_installed() {
            true => Some(Redis::start().await?),
            false => None,
        };
        if let Some(server) = &server {
            for (name, setup) in ON_REDIS.into_iter().filter(|it| self.has(it.0)) {
                trials.push(self.on_redis(&world, name, setup, server).await?);
            }
        }
        ensure!(
            trials.len() >= self.functions.len(),
            "--function has an unknown name: a run without it prints all names"
        );
        try_join_all(trials.iter_mut().map(|it| it.run(&self.waves))).await?;
        let ledger = Ledger::read(&world.database).await?;
        self.print(&trials);
        verdict::close(&world, judge(&world, &ledger, trials)?, true)
    }

    fn has(&self, function: &str) -> bool {
        self.functions.is_empty() || self.functions.iter().any(|it| it == function)
    }

    async fn on_postgres<'a>(
        &self,
        world: &'a World,
        name: &'static str,
        source: Option<Source>,
        setup: Setup,
    ) -> Result<Trial<'a>> {
        let handler = if name == BULK {
            Handler::Many
        } else {
            Handler::One
        };
        let service = Service::new(name, handler, "keyed", setup, None);
        let mut variables = program::without_a_queue(world, service);
        variables.push(("LAMBDA_INBOX_CONNECTIONS", setup.connections().to_string()));
        let function = Function::start(world, &world.consumer(), variables).await?;
        Ok(Trial {
            source,
            ..self.trial(world, service, function)
        })
    }

    async fn on_redis<'a>(
        &self,
        world: &'a World,
        name: &'static str,
        setup: Setup,
        server: &Redis,
    ) -> Result<Trial<'a>> {
        let path = world.log(name);
        let journal = Some(File::options().append(true).create(true).open(&path)?);
        let variables = program::on_redis(name, &path, server.port(), setup.connections() as usize);
        let program = self.language.program(program::REDIS_CONSUMER);
        let function = Function::start(world, &program, variables).await?;
        let service = Service::new(name, Handler::One, "keyed", setup, None);
        Ok(Trial {
            journal,
            ..self.trial(world, service, function)
        })
    }

    fn trial<'a>(&self, world: &'a World, service: Service, mut function: Function) -> Trial<'a> {
        function.timeout = self.timeout;
        Trial {
            world,
            service,
            source: None,
            function,
            journal: None,
            alone: self.alone,
            sent: Vec::new(),
            waves: Vec::new(),
            findings: Findings::default(),
        }
    }

    fn print(&self, trials: &[Trial<'_>]) {
        println!(
            "Time: scripts/dev/torture time --language {} --seed {} --alone {}",
            name(self.language),
            self.seed,
            self.alone
        );
        let messages: usize = trials.iter().map(|it| it.sent.len()).sum();
        println!("  {messages} messages; the invocations for each wave:");
        for trial in trials {
            let waves = trial.waves.iter().filter(|it| it.0 != Wave::Probe);
            let waves: Vec<_> = waves.map(|(it, count)| format!("{it:?} {count}")).collect();
            println!("  {:<14}{}", trial.service.name, waves.join(", "));
            for (rule, (count, example)) in &trial.findings.0 {
                println!("    {rule:?} ({count}): {example}");
            }
        }
    }
}

fn judge(world: &World, ledger: &Ledger, trials: Vec<Trial<'_>>) -> Result<Findings> {
    let (mut findings, mut of_effects, mut good) =
        (Findings::default(), Findings::default(), Vec::new());
    for trial in trials {
        let service = trial.service;
        findings.merge(trial.findings);
        if trial.journal.is_none() {
            let sent = trial.sent.into_iter().filter(|it| !is_bad(it));
            good.extend(sent.map(|it| (service, it)));
            continue;
        }
        let journal = fs::read_to_string(world.log(service.name))?;
        let groups: Vec<_> = trial
            .sent
            .iter()
            .map(|it| Some(it.account as usize))
            .collect();
        of_effects.merge(Journal::read(&journal, &groups)?.findings);
        for number in repeats::unexplained(&journal) {
            let text = format!("{} repeated {number}, and no handler hung", service.name);
            findings.add(Rule::Repeats, text);
        }
    }
    of_effects.merge(ledger.compare(&Ledger::serial(&good)));
    // A dead letter is not lost.
    if findings.0.contains_key(&Rule::GoodLetter) || findings.0.contains_key(&Rule::Broken) {
        of_effects
            .0
            .retain(|rule, _| ![Rule::Lost, Rule::Balance].contains(rule));
    }
    findings.merge(of_effects);
    findings.print_counts();
    Ok(findings)
}
