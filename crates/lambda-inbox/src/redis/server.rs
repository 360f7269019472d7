//! One connection to a server or a cluster, shared by all invocations of the process.

use super::step::Answer;
use crate::error::Outage;
use crate::process::connections::Connections;
use futures_util::future::join_all;
use redis::aio::MultiplexedConnection;
use redis::cluster::ClusterClient;
use redis::cluster_async::ClusterConnection;
use redis::io::tcp::TcpSettings;
use redis::{
    AsyncConnectionConfig, Client, Cmd, ConnectionAddr, ConnectionInfo, ErrorKind,
    IntoConnectionInfo, RedisError, RedisResult,
};
use std::sync::{Mutex, MutexGuard, Once, PoisonError};
use std::time::Duration;
use std::{fmt, io};
use tokio::time::{Instant, sleep, timeout_at};

/// How long we wait for the answers on a kept connection. It may have died while the function was frozen.
const KEPT_MAX: Duration = Duration::from_secs(1);
/// How long we wait for a new connection and its first answers.
pub(super) const NEW_MAX: Duration = Duration::from_secs(5);
/// How long we wait for each node of a cluster. The client connects to all, and a silent one must not use up [`NEW_MAX`].
const NODE_MAX: Duration = Duration::from_secs(1);
/// How long we repeat a command that must not be given up lightly. A failover usually takes less.
const INSIST_MAX: Duration = Duration::from_secs(30);
/// The pause before a third attempt, and before each later one.
const PAUSE: Duration = Duration::from_millis(200);

pub(super) struct Server {
    info: ConnectionInfo,
    kept: Mutex<Option<Connection>>,
}

#[derive(Clone)]
pub(super) enum Connection {
    Single(MultiplexedConnection),
    Cluster(ClusterConnection),
}

/// A command that does no harm if it arrives twice.
pub(super) struct Request {
    pub(super) command: Cmd,
    /// Whether to go on after the second attempt.
    pub(super) insists: bool,
}

impl Server {
    /// Does not connect. `None` if `url` is no URL of Redis.
    pub(super) fn new(url: &str) -> Option<Self> {
        // A `#` in the password would cut the URL short, and make a part of the password the host of our error texts.
        let url = Some(url.trim()).filter(|url| !url.contains('#'))?;
        let info = url.into_connection_info().ok()?;
        let after_host = url.split_once("://")?.1.split_once(['/', '?']);
        if after_host.is_some_and(|(_, rest)| rest.contains('@')) {
            return None;
        }
        Some(Self {
            info: info.set_tcp_settings(TcpSettings::default().set_nodelay(true)),
            kept: Mutex::default(),
        })
    }

    /// Sends all requests in one pipeline, and those that fail again on a new connection. The results are in their order.
    /// There is also an outage if in the end the server could not be reached at all.
    pub(super) async fn send(
        &self,
        requests: &[Request],
        until: Instant,
    ) -> (Vec<Result<Answer, String>>, Option<Outage>) {
        let until = until.min(Instant::now() + INSIST_MAX);
        let mut texts = vec![Err(String::new()); requests.len()];
        let mut open: Vec<_> = (0..requests.len()).collect();
        let mut outage = None;
        for attempt in 1.. {
            let commands: Vec<_> = open.iter().map(|&it| &requests[it].command).collect();
            let sent = self.attempt(&commands, until).await;
            outage = sent.as_ref().err().cloned().map(Outage);
            let sent = sent.unwrap_or_else(|reason| vec![Err(reason); open.len()]);
            for (&index, text) in open.iter().zip(sent) {
                texts[index] = text;
            }
            open.retain(|&it| texts[it].is_err());
            if open.is_empty() {
                break;
            }
            // It may lead to a server that has become a replica.
            self.forget();
            if attempt > 1 {
                if !open.iter().any(|&it| requests[it].insists) || until <= Instant::now() + PAUSE {
                    break;
                }
                sleep(PAUSE).await;
            }
        }
        let answers = texts.into_iter().map(|it| Ok(Answer::read(&it?)));
        (answers.collect(), outage)
    }

    async fn attempt(
        &self,
        commands: &[&Cmd],
        until: Instant,
    ) -> Result<Vec<Result<String, String>>, String> {
        let kept = self.kept().clone();
        let wait = if kept.is_some() { KEPT_MAX } else { NEW_MAX };
        let until = until.min(Instant::now() + wait);
        let answers = async {
            let connection = match kept {
                Some(connection) => connection,
                None => by(until, self.connect()).await?,
            };
            connection.pipeline(commands, until).await
        };
        let answers = answers
            .await
            .map_err(|error| self.explain(&error))?
            .into_iter();
        let explained = answers.map(|answer| match answer {
            Ok(bytes) => Ok(String::from_utf8_lossy(&bytes).into_owned()),
            // The key holds a list or the like. That is no outage.
            Err(error) if error.code() == Some("WRONGTYPE") => Ok(String::new()),
            Err(error) => Err(self.explain(&error)),
        });
        Ok(explained.collect())
    }

    pub(super) async fn connect(&self) -> RedisResult<Connection> {
        if matches!(self.info.addr(), ConnectionAddr::TcpTls { .. }) {
            // The client takes the process's provider, and panics if a program links two and has chosen none.
            let _ = rustls::crypto::ring::default_provider().install_default();
        }
        let config = AsyncConnectionConfig::new()
            .set_connection_timeout(None)
            .set_response_timeout(None);
        let client = Client::open(self.info.clone())?;
        let single = client.get_multiplexed_async_connection_with_config(&config);
        let mut single = single.await?;
        // ElastiCache forbids CONFIG, but not INFO. If the user may not ask, we assume a single server.
        let info = redis::cmd("INFO").query_async::<String>(&mut single).await;
        let info = info.unwrap_or_default();
        let field = |name| info.lines().find_map(|line| line.strip_prefix(name));
        if field("maxmemory:") != Some("0") {
            warn_if_it_evicts(field("maxmemory_policy:"));
        }
        let connection = match field("cluster_enabled:") {
            Some("1") => {
                let client = ClusterClient::builder([self.info.clone()])
                    .tcp_settings(self.info.tcp_settings().clone())
                    .connection_timeout(NODE_MAX)
                    // Enough to follow a slot that moves. After other faults we repeat the command ourselves.
                    .retries(2)
                    .min_retry_wait(10)
                    .max_retry_wait(100);
                Connection::Cluster(client.build()?.get_async_connection().await?)
            }
            _ => Connection::Single(single),
        };
        *self.kept() = Some(connection.clone());
        Ok(connection)
    }

    pub(super) fn explain(&self, error: &RedisError) -> String {
        let fix = match error.code() {
            Some("OOM") => "; give it more memory, or keep keys for a shorter time",
            Some("READONLY") => "; take the primary's endpoint",
            Some("NOPERM" | "MOVED") => {
                "; the user needs EVAL, GET, SET and DEL on `lambda-inbox|*`, INFO, PING and CLUSTER SLOTS, and SELECT if the URL names a database"
            }
            Some("NOAUTH") => "; the URL needs a password",
            _ if error.kind() == ErrorKind::AuthenticationFailed => {
                "; check the URL's user and password"
            }
            _ if error.is_timeout() => {
                "; check the security groups (Serverless has ports 6379 and 6380), and that the URL begins with rediss:// if \
                 the server wants TLS"
            }
            _ if error.is_io_error() => {
                "; check the address, that the URL begins with rediss:// if the server wants TLS, and that the system or \
                 SSL_CERT_FILE has its certificate authority"
            }
            _ => "",
        };
        format!("Redis at {} cannot be used: {error}{fix}", self.info.addr())
    }

    fn kept(&self) -> MutexGuard<'_, Option<Connection>> {
        self.kept.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl Connections for Server {
    fn forget(&self) {
        *self.kept() = None;
    }

    #[cfg(feature = "poll")]
    fn check(&self, until: Instant) -> futures_util::future::BoxFuture<'_, Result<(), String>> {
        Box::pin(async move {
            // With an argument, the answer is a string of bytes, as the script's is.
            let answers = self.attempt(&[redis::cmd("PING").arg("ok")], until).await?;
            answers.into_iter().try_for_each(|answer| answer.map(drop))
        })
    }
}

impl Connection {
    async fn pipeline(
        self,
        commands: &[&Cmd],
        until: Instant,
    ) -> RedisResult<Vec<RedisResult<Vec<u8>>>> {
        match self {
            Self::Single(mut single) => {
                let mut pipeline = redis::pipe();
                for &command in commands {
                    pipeline.add_command(command.clone());
                }
                by(until, pipeline.ignore_errors().query_async(&mut single)).await
            }
            // A cluster's pipeline takes the keys of one slot only. Commands that are sent at once are pipelined for each node.
            Self::Cluster(cluster) => {
                let sent = commands.iter().map(|command| {
                    let mut cluster = cluster.clone();
                    // Each has its own limit, so that a silent node does not cost the answers of the others.
                    async move { by(until, command.query_async(&mut cluster)).await }
                });
                Ok(join_all(sent).await)
            }
        }
    }
}

/// Waits for an answer until then.
pub(super) async fn by<T>(
    until: Instant,
    answer: impl Future<Output = RedisResult<T>>,
) -> RedisResult<T> {
    let late = |_| io::Error::new(io::ErrorKind::TimedOut, "it did not answer in time");
    timeout_at(until, answer).await.map_err(late)?
}

fn warn_if_it_evicts(policy: Option<&str>) {
    static SAID: Once = Once::new();
    if let Some(policy) = policy.filter(|it| *it != "noeviction") {
        SAID.call_once(|| {
            tracing::warn!(
                policy,
                "Redis drops keys if its memory is full, and their messages can run again: set maxmemory-policy to noeviction"
            );
        });
    }
}

impl fmt::Debug for Server {
    // Without the password.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Display::fmt(self.info.addr(), f)
    }
}
