//! A Redis server or cluster, which all invocations of the process share. This module chooses the
//! connection for each command, and retries commands that fail.
//!
//! A failed command is retried on a newer connection, which replaces the current one only after it
//! has returned a reply. This way, one unresponsive cluster node does not make us drop a connection
//! that still works for the other nodes.

use super::connection::{
    CONNECT_TIMEOUT, Connection, connect, describe_error, describe_eviction, with_deadline,
};
use crate::error::Outage;
use crate::process::connections::Connections;
use futures_util::FutureExt;
use futures_util::future::{BoxFuture, Shared};
use redis::io::tcp::TcpSettings;
use redis::{Cmd, ConnectionInfo, IntoConnectionInfo};
use std::fmt;
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::Duration;
use tokio::time::{Instant, sleep};

/// The timeout for a reply on a reused connection, which may have died while the execution
/// environment was frozen.
const REUSED_CONNECTION_TIMEOUT: Duration = Duration::from_secs(1);
/// How long a command may be retried in total. A failover usually finishes within this time.
const RETRY_TIMEOUT: Duration = Duration::from_secs(30);
/// The delay before the third attempt and before each later one.
const RETRY_DELAY: Duration = Duration::from_millis(200);

pub(super) struct Server {
    pub(super) info: ConnectionInfo,
    /// Whether to use the server even if it says that it can evict keys.
    allow_eviction: bool,
    state: Mutex<State>,
}

#[derive(Default)]
struct State {
    /// The connection for the first attempt of each command.
    current: Option<SharedConnection>,
    /// The connection for retries.
    newest: Option<SharedConnection>,
}

/// A connection that may still be opening. All commands that need it wait for the same future.
#[derive(Clone)]
struct SharedConnection {
    opened_at: Instant,
    connection: Shared<BoxFuture<'static, Result<Connection, Outage>>>,
}

impl Server {
    /// Parses the URL without connecting. Returns `None` if it is not a valid Redis URL.
    pub(super) fn new(url: &str, allow_eviction: bool) -> Option<Self> {
        // An unescaped `#` in the password would cut the URL short. Part of the password would then
        // be parsed as the host, and appear in error messages.
        let url = Some(url.trim()).filter(|url| !url.contains('#'))?;
        let info = url.into_connection_info().ok()?;
        // An unescaped `/` or `?` has the same effect, and leaves the `@` after the host.
        let after_host = url.split_once("://")?.1.split_once(['/', '?']);
        if after_host.is_some_and(|(_, rest)| rest.contains('@')) {
            return None;
        }
        Some(Self {
            info: info.set_tcp_settings(TcpSettings::default().set_nodelay(true)),
            allow_eviction,
            state: Mutex::default(),
        })
    }

    /// Sends a command, which must be idempotent. If it fails, it is retried once, or repeatedly if
    /// `retry_until_deadline` is set. All attempts end at `until` or after `RETRY_TIMEOUT`,
    /// whichever comes first.
    pub(super) async fn send(
        &self,
        command: &Cmd,
        retry_until_deadline: bool,
        until: Instant,
    ) -> Result<String, Outage> {
        let until = until.min(Instant::now() + RETRY_TIMEOUT);
        let mut last_attempt = None;
        loop {
            let shared = self.choose_connection(last_attempt);
            let is_retry = last_attempt.replace(Instant::now()).is_some();
            let is_reused = !is_retry && shared.connection.peek().is_some();
            let timeout = if is_reused {
                REUSED_CONNECTION_TIMEOUT
            } else {
                CONNECT_TIMEOUT
            };
            match self
                .attempt(shared, command, until.min(Instant::now() + timeout))
                .await
            {
                Err(_) if !is_retry && Instant::now() < until => {}
                Err(_) if retry_until_deadline && Instant::now() + RETRY_DELAY < until => {
                    sleep(RETRY_DELAY).await
                }
                result => return result,
            }
        }
    }

    /// Sends a command once. If it succeeds on a newer connection than the current one, that
    /// connection becomes the current one.
    async fn attempt(
        &self,
        shared: SharedConnection,
        command: &Cmd,
        until: Instant,
    ) -> Result<String, Outage> {
        let to_outage = |error| Outage(describe_error(&self.info, &error));
        let connection = with_deadline(until, shared.connection.clone()).await;
        let connection = connection.map_err(to_outage)??;
        let reply = with_deadline(until, connection.query(command)).await;
        let reply = reply.flatten().map_err(to_outage)?;
        let mut state = self.state();
        if state
            .current
            .as_ref()
            .is_some_and(|current| current.opened_at < shared.opened_at)
        {
            state.current = Some(shared);
        }
        Ok(reply)
    }

    /// Returns the connection for an attempt, and opens one if necessary. For a retry,
    /// `last_attempt` is the start time of the command's previous attempt.
    ///
    /// A retry needs a connection that is still opening, or was opened after that time. An older
    /// one may be dead too, or may lead to a server that has become a replica.
    fn choose_connection(&self, last_attempt: Option<Instant>) -> SharedConnection {
        let mut state = self.state();
        let is_usable = |shared: &SharedConnection| match (shared.connection.peek(), last_attempt) {
            (None, _) => shared.opened_at.elapsed() < CONNECT_TIMEOUT,
            (Some(connection), None) => connection.is_ok(),
            (Some(_), Some(attempted_at)) => attempted_at < shared.opened_at,
        };
        let slot = match last_attempt {
            None => &mut state.current,
            Some(_) => &mut state.newest,
        };
        let shared = slot.take().filter(is_usable).unwrap_or_else(|| self.open());
        slot.insert(shared).clone()
    }

    fn open(&self) -> SharedConnection {
        let info = self.info.clone();
        let allow_eviction = self.allow_eviction;
        let opened_at = Instant::now();
        let connection = async move {
            let connection = with_deadline(opened_at + CONNECT_TIMEOUT, connect(&info))
                .await
                .flatten();
            match connection {
                Ok((_, Some(policy))) if !allow_eviction => {
                    Err(Outage(describe_eviction(&info, &policy)))
                }
                Ok((connection, _)) => Ok(connection),
                Err(error) => Err(Outage(describe_error(&info, &error))),
            }
        };
        let connection = connection.boxed().shared();
        SharedConnection {
            opened_at,
            connection,
        }
    }

    fn state(&self) -> MutexGuard<'_, State> {
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl Connections for Server {
    fn close(&self) {
        *self.state() = State::default();
    }

    #[cfg(feature = "poll")]
    fn check(&self, until: Instant) -> BoxFuture<'_, Result<(), String>> {
        Box::pin(async move {
            // Pass an argument so that PING replies with a bulk string, which is the same reply
            // type as the Lua script's.
            let reply = self.send(redis::cmd("PING").arg("ok"), false, until).await;
            reply.map(drop).map_err(|Outage(reason)| reason)
        })
    }
}

impl fmt::Debug for Server {
    // Prints only the address, because the connection info contains the password.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Display::fmt(self.info.addr(), f)
    }
}
