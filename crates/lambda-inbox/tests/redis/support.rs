//! A server behind a proxy, and a handler that does what its message's body says.

use crate::clock::with_a_still_clock;
use lambda_inbox::lambda_runtime::{Context, Diagnostic, LambdaEvent};
use lambda_inbox::redis::{Handler, RedisInbox, RedisInboxBuilder};
use lambda_inbox::{HandlerError, InboxEvent, InboxService, Message, Outcome, Report};
use lambda_inbox_testkit::event::{Record, event};
use lambda_inbox_testkit::proxy::Proxy;
use lambda_inbox_testkit::redis::Redis;
use serde_json::Value;
use std::hash::{BuildHasher, RandomState};
use std::net::TcpListener;
use std::pin::pin;
use std::sync::{Arc, Mutex};
use std::time::{Duration, SystemTime};
use tokio::sync::Semaphore;
use tokio::task::JoinHandle;
use tokio::time::{advance, sleep};
use tower::ServiceExt;

pub(crate) const MINUTE: Duration = Duration::from_secs(60);

/// The failed ids, or the error's text with its sources.
pub(crate) type Answer = Result<Vec<String>, String>;

pub(crate) struct World {
    pub(crate) redis: Redis,
    pub(crate) proxy: Proxy,
    pub(crate) mailer: Mailer,
    reports: Arc<Mutex<Vec<Report>>>,
}

/// Notes the id of each message that it starts.
#[derive(Clone)]
pub(crate) struct Mailer {
    runs: Arc<Mutex<Vec<String>>>,
    gate: Arc<Semaphore>,
}

impl Handler<String> for Mailer {
    type Error = HandlerError;

    async fn handle(&self, message: &Message<String>) -> Result<(), HandlerError> {
        let id = message.message_id().to_owned();
        self.runs.lock().unwrap().push(id);
        if message.body.starts_with("wait") {
            self.gate.acquire().await?.forget();
        }
        if let Some(time) = message.body.strip_suffix(" ms") {
            sleep(Duration::from_millis(time.parse()?)).await;
        }
        match message.body.trim_start_matches("wait, ") {
            "fail" => Err("the mail server is down".into()),
            "poison" => Err(HandlerError::permanent("there is no such address")),
            "panic" => panic!("a bug"),
            "block" => loop {
                std::thread::park();
            },
            _ => Ok(()),
        }
    }
}

impl World {
    pub(crate) async fn new(arguments: &[&str], variables: &[(&str, &str)]) -> Self {
        let redis = Redis::start_with(arguments, variables).await.unwrap();
        Self {
            proxy: Proxy::start("127.0.0.1", redis.port()).await.unwrap(),
            redis,
            mailer: Mailer {
                runs: Arc::default(),
                gate: Arc::new(Semaphore::new(0)),
            },
            reports: Arc::default(),
        }
    }

    pub(crate) fn inbox(&self) -> RedisInboxBuilder {
        self.inbox_at(&format!("redis://{}", self.proxy.addr()))
    }

    /// An inbox without the proxy, as [`World::with_a_paced_clock`] needs it.
    pub(crate) fn direct_inbox(&self) -> RedisInboxBuilder {
        self.inbox_at(&self.redis.url())
    }

    /// Runs `work` with a clock that moves 10 ms for each round trip to the server. Redis answers its clients in turn, so the
    /// inbox's own requests take a step or two, however busy the machine is.
    pub(crate) async fn with_a_paced_clock<T>(&self, work: impl Future<Output = T>) -> T {
        with_a_still_clock(async {
            let mut work = pin!(work);
            loop {
                tokio::select! {
                    biased;
                    result = &mut work => return result,
                    _ = self.ask(&["PING"]) => advance(Duration::from_millis(10)).await,
                }
            }
        })
        .await
    }

    pub(crate) fn inbox_at(&self, url: &str) -> RedisInboxBuilder {
        let reports = Arc::clone(&self.reports);
        RedisInbox::builder("mail", url)
            .on_outcome(move |report| reports.lock().unwrap().push(report.clone()))
    }

    /// A function with its own connection.
    pub(crate) fn function(&self) -> InboxService {
        self.serve(self.inbox())
    }

    pub(crate) fn serve(&self, inbox: RedisInboxBuilder) -> InboxService {
        inbox.build().unwrap().text_handler(self.mailer.clone())
    }

    /// Begins an invocation, and returns when one more handler has started.
    pub(crate) async fn begin(
        &self,
        function: &InboxService,
        left: Duration,
        event: Value,
    ) -> JoinHandle<Answer> {
        let (function, before) = (function.clone(), self.runs().len());
        let invocation = tokio::spawn(async move { invoke(&function, Some(left), event).await });
        until(async || self.runs().len() > before).await;
        invocation
    }

    /// Lets the handler go on that has waited longest.
    pub(crate) fn open_gate(&self) {
        self.mailer.gate.add_permits(1);
    }

    pub(crate) fn runs(&self) -> Vec<String> {
        self.mailer.runs.lock().unwrap().clone()
    }

    /// The verdicts since the last call, by position in the event.
    pub(crate) fn reports(&self) -> Vec<Report> {
        let mut reports = std::mem::take(&mut *self.reports.lock().unwrap());
        reports.sort_by_key(|report| report.position);
        reports
    }

    pub(crate) fn outcomes(&self) -> Vec<Outcome> {
        self.reports().iter().map(|report| report.outcome).collect()
    }

    pub(crate) async fn ask(&self, command: &[&str]) -> String {
        self.redis.ask(command).await.unwrap().unwrap_or_default()
    }

    /// `claim`, `done`, or nothing.
    pub(crate) async fn state(&self, id: &str) -> String {
        let value = self.ask(&["GET", &key(id)]).await;
        value.split(':').next().unwrap().to_owned()
    }

    /// How long the server keeps a message's key from now on.
    pub(crate) async fn life(&self, id: &str) -> Duration {
        Duration::from_millis(self.ask(&["PTTL", &key(id)]).await.parse().unwrap())
    }
}

/// The port is below those that the system hands out, so no connection of another test takes it before Redis does.
pub(crate) fn free_port() -> String {
    let random = RandomState::new();
    (0..100)
        .map(|attempt| (10_000 + random.hash_one(attempt) % 10_000).to_string())
        .find(|port| TcpListener::bind(format!("127.0.0.1:{port}")).is_ok())
        .unwrap()
}

pub(crate) fn key(id: &str) -> String {
    format!("lambda-inbox|mail|sqs|{id}")
}

pub(crate) fn mail(id: &str, body: &str) -> Record {
    Record::new(body).message_id(id)
}

pub(crate) fn in_group(group: &str, id: &str, body: &str) -> Record {
    mail(id, body).queue("mail.fifo").group(group)
}

pub(crate) fn one(id: &str, body: &str) -> Value {
    event([mail(id, body)])
}

/// So many messages that succeed.
pub(crate) fn many(prefix: &str, count: usize) -> Value {
    event((0..count).map(|it| mail(&format!("{prefix}{it}"), "hello")))
}

pub(crate) fn failed(ids: &[&str]) -> Answer {
    Ok(ids.iter().map(|it| (*it).to_owned()).collect())
}

pub(crate) async fn deliver(function: &InboxService, event: Value) -> Answer {
    invoke(function, Some(MINUTE), event).await
}

/// Calls the function with so much time `left`, or without a deadline.
pub(crate) async fn invoke(
    function: &InboxService,
    left: Option<Duration>,
    event: Value,
) -> Answer {
    let now = SystemTime::UNIX_EPOCH.elapsed().unwrap();
    let mut context = Context::default();
    context.deadline = left.map_or(0, |left| (now + left).as_millis().try_into().unwrap());
    let event = LambdaEvent::new(InboxEvent::from_json(event.to_string()).unwrap(), context);
    let response = function.clone().oneshot(event).await;
    let response = response.map_err(|error| Diagnostic::from(error).error_message)?;
    let failures = response.batch_item_failures.into_iter();
    Ok(failures.map(|it| it.item_identifier).collect())
}

/// Waits until it holds. The test runner ends a test that waits for ever.
pub(crate) async fn until(holds: impl AsyncFn() -> bool) {
    while !holds().await {
        sleep(Duration::from_millis(5)).await;
    }
}
