//! Runs a private PostgreSQL server, so that tests need nothing but an installed PostgreSQL
//! package.

use std::net::{Ipv4Addr, TcpListener, TcpStream};
use std::path::Path;
use std::time::{Duration, Instant};

use sqlx::Connection;
use sqlx::postgres::{PgConnectOptions, PgConnection, PgSslMode};
use tokio::sync::oneshot;

use super::account::Account;
use super::supervisor::Supervisor;
use super::{PostgresError, binaries, server};
use crate::tls::Identity;

/// The time limit for starting a server. It is generous: even a busy machine with cold caches
/// initializes a cluster in a few seconds.
const START_TIMEOUT: Duration = Duration::from_secs(60);
const CONNECT_TIMEOUT: Duration = Duration::from_secs(5);
const POLL_INTERVAL: Duration = Duration::from_millis(20);
/// The number of ports to try, because another process can take a free port before the server
/// listens on it.
const START_ATTEMPTS: u32 = 5;

/// A private PostgreSQL server on 127.0.0.1 that stores its files in the system's temporary
/// directory.
///
/// The server is stopped and its files are deleted when this value is dropped or the process exits,
/// even on SIGKILL. Dropping it blocks the thread until that is done, which usually takes 100 ms.
#[derive(Debug)]
#[must_use = "the server stops when this is dropped"]
pub struct Cluster {
    options: PgConnectOptions,
    supervisor: Supervisor,
}

impl Cluster {
    /// Starts a server with the defaults of [`Cluster::builder`].
    ///
    /// # Errors
    /// See [`ClusterBuilder::start`].
    pub async fn start() -> Result<Self, PostgresError> {
        Self::builder().start().await
    }

    /// Returns a builder for a server with custom settings. The defaults trade durability for
    /// speed.
    pub fn builder() -> ClusterBuilder {
        ClusterBuilder {
            fsync: false,
            settings: Vec::new(),
            variables: Vec::new(),
            tls: None,
            primary: None,
        }
    }

    /// Starts a read-only hot standby that replicates from this server. Use it to simulate a
    /// failover after which clients still connect to the old primary, which is now read-only.
    ///
    /// # Errors
    /// See [`ClusterBuilder::start`].
    pub async fn standby(&self) -> Result<Self, PostgresError> {
        let mut builder = Self::builder();
        builder.primary = Some(self.options());
        builder.start().await
    }

    /// Returns the options to connect to the `postgres` database as the superuser.
    pub fn options(&self) -> PgConnectOptions {
        self.options.clone()
    }

    /// Returns [`Cluster::options`] as a URL for `DATABASE_URL`.
    pub fn url(&self) -> String {
        server::url(&self.options)
    }

    /// Returns the directory that holds the server's files, including its Unix socket and its log
    /// file, `log`.
    pub fn folder(&self) -> &Path {
        self.supervisor.folder()
    }

    /// From now on, restarts the server whenever it exits. This method is for this project's own
    /// tests and is not stable.
    #[doc(hidden)]
    pub fn keep_running(&self) -> std::io::Result<()> {
        std::fs::write(self.folder().join("restart"), "")
    }

    /// Stops the server, and blocks the thread until its files are deleted.
    pub fn stop(self) {
        drop(self);
    }
}

/// Configures a [`Cluster`].
#[derive(Clone, Debug)]
#[must_use = "a builder does nothing until it is started"]
pub struct ClusterBuilder {
    fsync: bool,
    settings: Vec<String>,
    variables: Vec<(String, String)>,
    tls: Option<Identity>,
    primary: Option<PgConnectOptions>,
}

impl ClusterBuilder {
    /// Sets whether commits are flushed to disk. Defaults to `false`. Enable it for benchmarks.
    pub fn fsync(mut self, fsync: bool) -> Self {
        self.fsync = fsync;
        self
    }

    /// Adds a `postgresql.conf` setting, which overrides any default or earlier value.
    pub fn setting(mut self, name: impl Into<String>, value: impl Into<String>) -> Self {
        let name = name.into();
        let value = value.into();
        self.settings.push(format!("{name}={value}"));
        self
    }

    /// Sets an environment variable for the server. This method is for this project's own tests and
    /// is not stable.
    #[doc(hidden)]
    pub fn env(mut self, name: impl Into<String>, value: impl Into<String>) -> Self {
        self.variables.push((name.into(), value.into()));
        self
    }

    /// Enables TLS with this certificate. Clients can still connect without encryption.
    pub fn tls(mut self, identity: &Identity) -> Self {
        self.tls = Some(identity.clone());
        self
    }

    /// Initializes a cluster, starts the server and waits up to a minute for it to accept
    /// connections.
    ///
    /// If this future is dropped early, the server is started and then stopped in the background.
    ///
    /// # Errors
    /// [`PostgresError::NotInstalled`], [`PostgresError::NoAccount`],
    /// [`PostgresError::Supervisor`], or [`PostgresError::NotStarted`] with the end of the server's
    /// log.
    pub async fn start(self) -> Result<Cluster, PostgresError> {
        // Run the blocking startup on its own thread. That thread does not belong to the test's
        // runtime, because a cluster that several tests share outlives that runtime.
        let (sender, receiver) = oneshot::channel();
        std::thread::Builder::new()
            .name("postgres-start".into())
            .spawn(move || drop(sender.send(self.start_blocking())))
            .map_err(PostgresError::Supervisor)?;
        receiver
            .await
            .map_err(|error| PostgresError::Supervisor(std::io::Error::other(error)))?
    }

    fn start_blocking(&self) -> Result<Cluster, PostgresError> {
        let account = Account::find()?;
        let bin_directory = binaries::find(account)?;
        let mut attempt = 1;
        loop {
            let port = free_port().map_err(PostgresError::Supervisor)?;
            let result = self.start_on_port(account, &bin_directory, port);
            let port_was_taken = || TcpListener::bind((Ipv4Addr::LOCALHOST, port)).is_err();
            if result.is_ok() || attempt == START_ATTEMPTS || !port_was_taken() {
                return result;
            }
            attempt += 1;
        }
    }

    fn start_on_port(
        &self,
        account: Account,
        bin_directory: &Path,
        port: u16,
    ) -> Result<Cluster, PostgresError> {
        // The server needs a password, because other users of the machine can reach the port, and a
        // superuser can run programs as the server's user. The password also prevents us from
        // connecting to the wrong server if another one took the port first.
        let password = match &self.primary {
            Some(primary) => server::password(primary),
            None => uuid::Uuid::new_v4().simple().to_string(),
        };
        let supervisor = Supervisor::start(
            account,
            bin_directory,
            &password,
            self.primary.as_ref().map(PgConnectOptions::get_port),
            self.tls.as_ref(),
            &self.server_arguments(port),
            &self.variables,
        )
        .map_err(PostgresError::Supervisor)?;
        let options = PgConnectOptions::new_without_pgpass()
            .host("127.0.0.1")
            .port(port)
            .username("postgres")
            .password(&password)
            .database("postgres")
            .ssl_mode(PgSslMode::Disable);
        wait_until_ready(&supervisor, &options)?;
        Ok(Cluster {
            options,
            supervisor,
        })
    }

    fn server_arguments(&self, port: u16) -> Vec<String> {
        let on_off = |on: bool| if on { "on" } else { "off" };
        let defaults = [
            // These paths are relative to the data directory.
            "ssl_cert_file=../server.crt".to_owned(),
            "ssl_key_file=../server.key".to_owned(),
            format!("ssl={}", on_off(self.tls.is_some())),
            "listen_addresses=127.0.0.1".to_owned(),
            format!("port={port}"),
            "max_connections=200".to_owned(),
            format!("fsync={}", on_off(self.fsync)),
            format!("full_page_writes={}", on_off(self.fsync)),
        ];
        defaults
            .into_iter()
            .chain(self.settings.clone())
            .flat_map(|setting| ["-c".to_owned(), setting])
            .collect()
    }
}

/// Finds a free port, and reserves it by leaving it in the TIME_WAIT state. For the next minute,
/// the kernel does not hand it out as a free port, but the server can still bind it because it sets
/// SO_REUSEADDR.
pub(super) fn free_port() -> std::io::Result<u16> {
    let listener = TcpListener::bind((Ipv4Addr::LOCALHOST, 0))?;
    let address = listener.local_addr()?;
    let client = TcpStream::connect(address)?;
    // The side that closes first enters TIME_WAIT.
    drop(listener.accept()?);
    drop(client);
    Ok(address.port())
}

fn wait_until_ready(
    supervisor: &Supervisor,
    options: &PgConnectOptions,
) -> Result<(), PostgresError> {
    let runtime = tokio::runtime::Builder::new_current_thread()
        .enable_all()
        .build()
        .map_err(PostgresError::Supervisor)?;
    let started_at = Instant::now();
    let not_started = |reason| PostgresError::NotStarted {
        reason,
        log: supervisor.log_tail(),
    };
    loop {
        if runtime.block_on(accepts_connections(options)) {
            return Ok(());
        }
        if supervisor.has_server_exited() {
            return Err(not_started("the server exited"));
        }
        if started_at.elapsed() > START_TIMEOUT {
            return Err(not_started("timed out waiting for a connection"));
        }
        std::thread::sleep(POLL_INTERVAL);
    }
}

async fn accepts_connections(options: &PgConnectOptions) -> bool {
    let connect = async { PgConnection::connect_with(options).await?.close().await };
    matches!(
        tokio::time::timeout(CONNECT_TIMEOUT, connect).await,
        Ok(Ok(()))
    )
}
