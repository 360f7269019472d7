//! A server or a cluster, shared by all invocations of the process: which connection a command takes, and when it is repeated.
//!
//! A command that fails is sent again on a newer connection. That one replaces the kept connection only when it has answered.
//! So one silent node of a cluster does not cost us the connection to the others.

use super::connection::{Connection, NEW_MAX, by, connect, explain};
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

/// How long we wait for an answer on the kept connection. It may have died while the function was frozen.
const KEPT_MAX: Duration = Duration::from_secs(1);
/// How long we repeat a command that must not be given up lightly. A failover usually takes less.
const INSIST_MAX: Duration = Duration::from_secs(30);
/// The pause before a third attempt, and before each later one.
const PAUSE: Duration = Duration::from_millis(200);

pub(super) struct Server {
    pub(super) info: ConnectionInfo,
    state: Mutex<State>,
}

#[derive(Default)]
struct State {
    /// Takes the first attempt of each command.
    kept: Option<Link>,
    /// Takes the later attempts.
    newest: Option<Link>,
}

/// A connection that may still be opening. All commands that need it wait for the same one.
#[derive(Clone)]
struct Link {
    opened: Instant,
    connection: Shared<BoxFuture<'static, Result<Connection, Outage>>>,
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
            state: Mutex::default(),
        })
    }

    /// Sends a command that does no harm if it arrives twice. It gets two attempts, or more if it `insists`.
    pub(super) async fn send(
        &self,
        command: &Cmd,
        insists: bool,
        until: Instant,
    ) -> Result<String, Outage> {
        let until = until.min(Instant::now() + INSIST_MAX);
        let mut last_attempt = None;
        loop {
            let link = self.link(last_attempt);
            let is_retry = last_attempt.replace(Instant::now()).is_some();
            let is_kept = !is_retry && link.connection.peek().is_some();
            let wait = if is_kept { KEPT_MAX } else { NEW_MAX };
            match self
                .attempt(link, command, until.min(Instant::now() + wait))
                .await
            {
                Err(_) if !is_retry && Instant::now() < until => {}
                Err(_) if insists && Instant::now() + PAUSE < until => sleep(PAUSE).await,
                result => return result,
            }
        }
    }

    async fn attempt(&self, link: Link, command: &Cmd, until: Instant) -> Result<String, Outage> {
        let explained = |error| Outage(explain(&self.info, &error));
        let connection = by(until, link.connection.clone()).await;
        let connection = connection.map_err(explained)??;
        let answer = by(until, connection.ask(command)).await;
        let answer = answer.flatten().map_err(explained)?;
        let mut state = self.state();
        if state
            .kept
            .as_ref()
            .is_some_and(|it| it.opened < link.opened)
        {
            state.kept = Some(link);
        }
        Ok(answer)
    }

    /// The connection for an attempt. A retry needs one that is still opening, or was opened after its last attempt began. An older
    /// one may be dead too, or lead to a server that has become a replica.
    fn link(&self, last_attempt: Option<Instant>) -> Link {
        let mut state = self.state();
        let is_usable = |link: &Link| match (link.connection.peek(), last_attempt) {
            (None, _) => link.opened.elapsed() < NEW_MAX,
            (Some(connection), None) => connection.is_ok(),
            (Some(_), Some(began)) => began < link.opened,
        };
        let slot = match last_attempt {
            None => &mut state.kept,
            Some(_) => &mut state.newest,
        };
        let link = slot.take().filter(is_usable).unwrap_or_else(|| self.open());
        slot.insert(link).clone()
    }

    fn open(&self) -> Link {
        let (info, opened) = (self.info.clone(), Instant::now());
        let connection = async move {
            let connection = by(opened + NEW_MAX, connect(&info)).await.flatten();
            connection.map_err(|error| Outage(explain(&info, &error)))
        };
        let connection = connection.boxed().shared();
        Link { opened, connection }
    }

    fn state(&self) -> MutexGuard<'_, State> {
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl Connections for Server {
    fn forget(&self) {
        *self.state() = State::default();
    }

    #[cfg(feature = "poll")]
    fn check(&self, until: Instant) -> BoxFuture<'_, Result<(), String>> {
        Box::pin(async move {
            // With an argument, the answer is a string of bytes, as the script's is.
            let answer = self.send(redis::cmd("PING").arg("ok"), false, until).await;
            answer.map(drop).map_err(|Outage(reason)| reason)
        })
    }
}

impl fmt::Debug for Server {
    // Without the password.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Display::fmt(self.info.addr(), f)
    }
}
