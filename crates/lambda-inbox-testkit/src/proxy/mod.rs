//! A TCP proxy that can delay, count, hold back or interrupt the traffic between a client and a
//! server, so that you can test network failures at any point.
//!
//! It listens on 127.0.0.1 and forwards to one Postgres or Redis server. It runs on its own
//! threads, so it works with any runtime, even if the test blocks that runtime. It matches byte
//! patterns in the client's traffic without parsing statements, so the connection must not be
//! encrypted.
//!
//! ```no_run
//! # async fn test() -> Result<(), Box<dyn std::error::Error>> {
//! use lambda_inbox_testkit::postgres::TestDatabase;
//! use lambda_inbox_testkit::proxy::Proxy;
//! use sqlx::Connection;
//!
//! let database = TestDatabase::create().await?;
//! let options = database.options();
//! let proxy = Proxy::start(options.get_host(), options.get_port()).await?;
//! let mut connection = sqlx::PgConnection::connect_with(&proxy.options(&options)).await?;
//! let lost = proxy.lose_reply_to(b"COMMIT");
//! assert!(sqlx::raw_sql("BEGIN; COMMIT").execute(&mut connection).await.is_err());
//! assert!(lost.fired());
//! # Ok(())
//! # }
//! ```

mod clock;
mod link;
mod rules;
mod shared;

use std::io;
use std::net::{Ipv4Addr, SocketAddr, TcpListener};
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::thread::JoinHandle;
use std::time::Duration;

use sqlx::postgres::{PgConnectOptions, PgSslMode};
use tokio::sync::oneshot;

use rules::Action;
pub use rules::{Hold, Trigger};
use shared::Shared;

/// The delay after a failed accept, for example if the process has run out of file descriptors.
const ACCEPT_RETRY_INTERVAL: Duration = Duration::from_millis(10);

/// A TCP proxy in front of one server; see the [module docs](self).
///
/// Dropping it stops the proxy and closes all of its connections.
#[derive(Debug)]
#[must_use = "the proxy stops when this is dropped"]
pub struct Proxy {
    addr: SocketAddr,
    shared: Arc<Shared>,
    stop: Option<oneshot::Sender<()>>,
    thread: Option<JoinHandle<()>>,
}

impl Proxy {
    /// Starts listening on a free port of 127.0.0.1. It does not contact the server until a client
    /// connects.
    ///
    /// # Errors
    /// Returns an error if it cannot bind a port or start a thread, or if `upstream_host` is a Unix
    /// socket directory.
    pub async fn start(upstream_host: &str, port: u16) -> io::Result<Self> {
        if upstream_host.starts_with('/') {
            let message = "the proxy cannot forward to a Unix socket; use a TCP host";
            return Err(io::Error::new(io::ErrorKind::InvalidInput, message));
        }
        let listener = TcpListener::bind((Ipv4Addr::LOCALHOST, 0))?;
        listener.set_nonblocking(true)?;
        let addr = listener.local_addr()?;
        let shared = Arc::new(Shared::new(upstream_host.to_owned(), port)?);
        let runtime = tokio::runtime::Builder::new_current_thread()
            .enable_all()
            .build()?;
        let (stop, stopped) = oneshot::channel();
        let thread_shared = Arc::clone(&shared);
        let thread = std::thread::Builder::new()
            .name("proxy".into())
            .spawn(move || {
                runtime.block_on(async {
                    tokio::select! {
                        _ = stopped => {}
                        () = accept(listener, thread_shared) => {}
                    }
                });
            })?;
        Ok(Self {
            addr,
            shared,
            stop: Some(stop),
            thread: Some(thread),
        })
    }

    /// Returns the address that clients connect to.
    pub fn addr(&self) -> SocketAddr {
        self.addr
    }

    /// Returns a copy of `options` that connects through the proxy. TLS is disabled if it is
    /// optional, because patterns cannot match encrypted traffic. If `options` require TLS, it
    /// stays enabled and no pattern ever matches. Options with a Unix socket directory
    /// (`PgConnectOptions::socket`) bypass the proxy.
    pub fn options(&self, options: &PgConnectOptions) -> PgConnectOptions {
        let options = options
            .clone()
            .host(&self.addr.ip().to_string())
            .port(self.addr.port());
        match options.get_ssl_mode() {
            PgSslMode::Disable | PgSslMode::Allow | PgSslMode::Prefer => {
                options.ssl_mode(PgSslMode::Disable)
            }
            PgSslMode::Require | PgSslMode::VerifyCa | PgSslMode::VerifyFull => options,
        }
    }

    /// Forwards new connections to this port, as after a DNS change. Open connections are not
    /// affected. This method is for this project's own tests and is not stable.
    #[doc(hidden)]
    pub fn lead_to(&self, port: u16) {
        self.shared.upstream.1.store(port, Ordering::Relaxed);
    }

    /// Delays traffic by `one_way` in each direction, which adds twice that to a round trip. Data
    /// stays in order, and the delays of consecutive chunks do not add up. The delay is accurate to
    /// tens of microseconds, unless the CPU is overloaded.
    pub fn set_delay(&self, one_way: Duration) {
        self.shared.set_delay(one_way);
    }

    /// Returns the number of round trips across all connections, including those for connecting. A
    /// round trip is counted whenever a client sends data for the first time or after receiving
    /// data.
    pub fn round_trips(&self) -> u64 {
        self.shared.round_trips.load(Ordering::Relaxed)
    }

    /// Resets the round trip count to 0.
    pub fn reset_round_trips(&self) {
        self.shared.round_trips.store(0, Ordering::Relaxed);
    }

    /// Returns the number of connections so far, including refused ones.
    pub fn connections(&self) -> u64 {
        self.shared.connections.load(Ordering::Relaxed)
    }

    /// Closes both sides of every live connection. Nothing passes through them once this has
    /// returned.
    pub fn cut(&self) {
        self.shared.faults.send_modify(|faults| faults.cuts += 1);
    }

    /// While enabled, new connections are closed immediately. Existing connections are not
    /// affected.
    pub fn refuse(&self, on: bool) {
        self.shared.refuse.store(on, Ordering::Relaxed);
    }

    /// While enabled, nothing is forwarded in either direction, not even a disconnect, and all
    /// sockets stay open. New connections are accepted but get no response. When you disable it,
    /// the buffered data is forwarded, as after a network partition.
    pub fn black_hole(&self, on: bool) {
        self.shared
            .faults
            .send_modify(|faults| faults.black_hole = on);
    }

    /// Closes both sides of the next connection whose client sends `pattern`, without delivering
    /// that data, so the server never executes the statement. The fault triggers only once.
    ///
    /// The following rules also apply to [`lose_reply_to`](Self::lose_reply_to) and
    /// [`hold_before`](Self::hold_before). An empty pattern matches any data. If a pattern is split
    /// across several chunks of data, the fault applies to the last chunk. If several faults match
    /// the same data, the one that was set first triggers, and the others wait for the next match.
    pub fn cut_before(&self, pattern: &[u8]) -> Trigger {
        self.shared.rules.arm(pattern, Action::Cut)
    }

    /// Delivers the next client data that contains `pattern`, discards the server's response until
    /// the server is ready for the next query, and then closes both sides of that connection. The
    /// fault triggers only once.
    ///
    /// Afterwards, the server has executed the request, but the client cannot know that.
    pub fn lose_reply_to(&self, pattern: &[u8]) -> Trigger {
        self.shared.rules.arm(pattern, Action::LoseReply)
    }

    /// Holds back a client's data, starting with the next chunk that contains `pattern`, until
    /// [`Hold::release`]. The fault triggers only once. If the client disconnects in the meantime,
    /// for example because it is killed, the held data is discarded and the server's side is
    /// closed.
    pub fn hold_before(&self, pattern: &[u8]) -> Hold {
        let trigger = self.shared.rules.arm(pattern, Action::Hold);
        Hold { trigger }
    }
}

impl Drop for Proxy {
    fn drop(&mut self) {
        drop(self.stop.take());
        if let Some(thread) = self.thread.take() {
            let _ = thread.join();
        }
    }
}

async fn accept(listener: TcpListener, shared: Arc<Shared>) {
    let Ok(listener) = tokio::net::TcpListener::from_std(listener) else {
        return;
    };
    loop {
        match listener.accept().await {
            Ok((client, _)) => {
                shared.connections.fetch_add(1, Ordering::Relaxed);
                if !shared.refuse.load(Ordering::Relaxed) {
                    tokio::spawn(link::serve(client, Arc::clone(&shared)));
                }
            }
            Err(_) => tokio::time::sleep(ACCEPT_RETRY_INTERVAL).await,
        }
    }
}
