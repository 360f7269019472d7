//! Functions on the local runtime, and Lambda's poller. The simulator's own poller runs only one invocation at a time.

use super::program::{self, Variables, signal};
use super::service::Service;
use super::{PATIENCE, World, nap};
use crate::faults::{Fault, Plant};
use crate::lock::lock;
use anyhow::{Context, Result};
use lambda_inbox_model::Event;
use lambda_inbox_testkit::consumer::Invocation;
use lambda_inbox_testkit::event::event;
use lambda_inbox_testkit::runtime::{LocalRuntime, LocalRuntimeBuilder, Sink, StartError};
use serde_json::{Value, json};
use std::sync::Arc;
use std::time::{Duration, Instant};
use tokio::sync::Semaphore;
use tokio::time::sleep;

pub(crate) struct Function {
    runtime: LocalRuntime,
    builder: LocalRuntimeBuilder,
    pub(crate) timeout: Duration,
    /// One of so many invocations is killed. Half as many are frozen.
    pub(crate) odds: u32,
    /// How long the last invocation took. Faults are spread over that time.
    took: Duration,
}

impl Function {
    pub(crate) async fn start(world: &World, binary: &str, variables: Variables) -> Result<Self> {
        let mut builder = LocalRuntime::builder(program::path(binary)?)
            .stdout(Sink::File(world.log("stdout")))
            .stderr(Sink::File(world.log("stderr")));
        for (name, value) in variables {
            builder = builder.env(name, value);
        }
        let runtime = start(builder.clone()).await;
        Ok(Self {
            runtime: runtime
                .with_context(|| format!("{binary}: {}", world.stderr().unwrap_or_default()))?,
            builder,
            timeout: Duration::from_secs(4),
            odds: 40,
            took: Duration::from_millis(50),
        })
    }

    /// Starts a process if the last one has ended, so that a slow start costs the next batch nothing.
    pub(crate) async fn warm_up(&mut self) -> Result<()> {
        if self.runtime.pid().is_none() {
            self.runtime = start(self.builder.clone()).await?;
        }
        Ok(())
    }

    /// Invokes the function, and perhaps kills it, freezes it or gives it too little time.
    pub(crate) async fn invoke(&mut self, world: &World, event: &Value) -> Invocation {
        let faults = &world.faults;
        let moment = faults.up_to(self.took);
        let timeout = match faults.strikes(Fault::ShortDeadline, self.odds) {
            // Handlers are stopped 500 ms before the deadline, and at the deadline the process is.
            true => moment + Duration::from_millis(500) * faults.below(2) as u32,
            false => self.timeout,
        };
        let (killer, pid, odds) = (self.runtime.killer(), self.runtime.pid(), self.odds);
        let (mut is_killed, mut frozen) = (false, None);
        let harm = async {
            sleep(moment).await;
            is_killed = faults.rolls(Fault::Kill, odds) && killer.kill();
            frozen = pid.filter(|&pid| {
                !is_killed && faults.rolls(Fault::Freeze, odds * 2) && signal(pid, "STOP")
            });
            if let Some(pid) = frozen {
                faults.count(Fault::Freeze, 1);
                sleep(faults.up_to(Duration::from_secs(5))).await;
                signal(pid, "CONT");
            }
            std::future::pending().await
        };
        let began = Instant::now();
        let invocation = tokio::select! {
            invocation = self.runtime.invoke_within(event, timeout) => invocation,
            never = harm => never,
        };
        self.took = began.elapsed().min(Duration::from_millis(500));
        // Its answer may have been on the way when it froze.
        if let Some(pid) = frozen.and(self.runtime.pid()) {
            signal(pid, "CONT");
        }
        faults.count(
            Fault::Kill,
            u64::from(is_killed && invocation == Invocation::Crashed),
        );
        invocation
    }

    /// Runs one batch, and returns how many of its messages are done. The others show again within `pause`.
    pub(crate) async fn consume(
        &mut self,
        world: &World,
        service: Service,
        pause: Duration,
    ) -> Result<usize> {
        let mut batch = world.queues().deliver(service)?;
        if batch.is_empty() {
            return Ok(0);
        }
        let event = event(batch.iter_mut().map(|it| planted(world, it.record.take())));
        let failures = match self.invoke(world, &event).await {
            Invocation::Response(_) if world.plant == Some(Plant::Loss) => Some(Vec::new()),
            Invocation::Response(bytes) => {
                let failures = serde_json::from_slice::<Value>(&bytes)?["batchItemFailures"].take();
                Some(serde_json::from_value::<Vec<Value>>(failures)?)
            }
            Invocation::FunctionError(_) | Invocation::TimedOut | Invocation::Crashed => None,
        };
        lock(&world.pids).extend(self.runtime.pid());
        let (mut done, pause) = (Vec::new(), world.faults.up_to(pause));
        for message in &batch {
            let is_it = |it: &Value| it["itemIdentifier"] == message.delivery.message_id;
            let receipt = message.receipt_handle.as_str();
            if failures.as_ref().is_none_or(|all| all.iter().any(is_it)) {
                let mut queues = world.queues();
                queues.answer(receipt, Event::Failed);
                // Here and below, the receipt may have expired. The message then comes back by itself.
                _ = queues.of(service)?.live.change_visibility(receipt, pause);
            } else {
                done.push(receipt);
            }
        }
        world.done(service, done.clone()).await;
        done.iter().for_each(|it| _ = world.delete(service, it));
        if done.is_empty() && !pause.is_zero() {
            sleep(Duration::from_millis(300)).await;
        }
        Ok(done.len())
    }
}

/// On a busy machine, a process may not start within Lambda's ten seconds. So few start at once, and we try again as Lambda does.
pub(crate) async fn start(builder: LocalRuntimeBuilder) -> Result<LocalRuntime, StartError> {
    static PLACES: Semaphore = Semaphore::const_new(2);
    let _place = PLACES.acquire().await;
    let began = Instant::now();
    loop {
        match builder.clone().start().await {
            Err(StartError::TimedOut) if began.elapsed() < PATIENCE => {}
            started => return started,
        }
    }
}

/// One execution environment of a service.
pub(crate) async fn run(world: Arc<World>, service: Service, binary: String) -> Result<()> {
    let is_older = binary == program::OLDER_CONSUMER;
    let writer = if is_older {
        "older functions"
    } else {
        "functions"
    };
    let variables = program::of_consumer(&world, service, writer);
    let mut function = Function::start(&world, &binary, variables).await?;
    loop {
        match function
            .consume(&world, service, Duration::from_secs(6))
            .await?
        {
            0 => nap().await,
            _ => world.faults.count(Fault::OlderRelease, u64::from(is_older)),
        }
    }
}

fn planted(world: &World, mut record: Value) -> Value {
    let id = record["messageId"].clone();
    match (
        world.plant,
        record.pointer_mut("/attributes/MessageGroupId"),
    ) {
        (Some(Plant::Disorder), Some(group)) => *group = id,
        (Some(Plant::Doubling), None) => record["messageAttributes"] = json!({}),
        _ => {}
    }
    record
}
