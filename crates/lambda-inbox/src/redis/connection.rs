//! A connection to a Redis server or cluster. It is multiplexed, so concurrent commands share it
//! without waiting for each other's replies.

use lambda_inbox_connect::table::REDIS_ALLOW_EVICTION;
use redis::aio::MultiplexedConnection;
use redis::cluster::ClusterClient;
use redis::cluster_async::ClusterConnection;
use redis::{
    AsyncConnectionConfig, Client, Cmd, ConnectionAddr, ConnectionInfo, ErrorKind, RedisError,
    RedisResult,
};
use std::io;
use std::time::Duration;
use tokio::task::yield_now;
use tokio::time::{Instant, sleep_until};

/// The timeout for opening a connection and receiving its first replies.
pub(super) const CONNECT_TIMEOUT: Duration = Duration::from_secs(5);
/// The timeout for connecting to each node of a cluster. The client connects to all nodes, and one
/// that does not respond must not use up [`CONNECT_TIMEOUT`].
const NODE_CONNECT_TIMEOUT: Duration = Duration::from_secs(1);

#[derive(Clone)]
pub(super) enum Connection {
    Single(MultiplexedConnection),
    Cluster(ClusterConnection),
}

impl Connection {
    /// Sends a command and returns its reply as a string. The string is empty if the reply is nil,
    /// as for a GET of a missing key, or if the key does not hold a string.
    pub(super) async fn query(self, command: &Cmd) -> RedisResult<String> {
        let reply: RedisResult<Option<Vec<u8>>> = match self {
            Self::Single(mut single) => command.query_async(&mut single).await,
            Self::Cluster(mut cluster) => command.query_async(&mut cluster).await,
        };
        match reply {
            // The key holds another type, such as a list, which is not an outage.
            Err(error) if error.code() == Some("WRONGTYPE") => Ok(String::new()),
            reply => Ok(String::from_utf8_lossy(&reply?.unwrap_or_default()).into_owned()),
        }
    }
}

/// Connects to a server, and reconnects with the cluster client if the server is part of a cluster.
/// Also returns the server's `maxmemory-policy`, if the server says that it can evict keys.
pub(super) async fn connect(server: &ConnectionInfo) -> RedisResult<(Connection, Option<String>)> {
    if matches!(server.addr(), ConnectionAddr::TcpTls { .. }) {
        // The Redis client always uses rustls's default provider.
        lambda_inbox_connect::crypto::install_default();
    }
    let config = AsyncConnectionConfig::new()
        .set_connection_timeout(None)
        .set_response_timeout(None);
    let client = Client::open(server.clone())?;
    let single = client.get_multiplexed_async_connection_with_config(&config);
    let mut single = single.await?;
    // ElastiCache forbids CONFIG but allows INFO. If the Redis user lacks permission to run INFO,
    // the server is assumed not to be a cluster.
    let info = redis::cmd("INFO").query_async::<String>(&mut single).await;
    let info = info.unwrap_or_default();
    let field = |name| info.lines().find_map(|line| line.strip_prefix(name));
    // A server without a memory limit never evicts keys.
    let eviction_policy = field("maxmemory_policy:")
        .filter(|policy| *policy != "noeviction" && field("maxmemory:") != Some("0"));
    let connection = match field("cluster_enabled:") {
        Some("1") => {
            let client = ClusterClient::builder([server.clone()])
                .tcp_settings(server.tcp_settings().clone())
                .connection_timeout(NODE_CONNECT_TIMEOUT)
                // Two retries are enough to follow a hash slot that moves to another node. After
                // other errors, `Server::send` repeats the command.
                .retries(2)
                .min_retry_wait(10)
                .max_retry_wait(100);
            Connection::Cluster(client.build()?.get_async_connection().await?)
        }
        _ => Connection::Single(single),
    };
    Ok((connection, eviction_policy.map(str::to_owned)))
}

/// Formats the error message for a server that can evict keys.
pub(super) fn describe_eviction(server: &ConnectionInfo, policy: &str) -> String {
    format!(
        "Redis at {} cannot be used: its maxmemory-policy is {policy}, so it evicts keys when its \
         memory is full, and messages could be processed twice; set maxmemory-policy to \
         noeviction, or accept that risk with {REDIS_ALLOW_EVICTION}=on or allow_eviction(true)",
        server.addr()
    )
}

/// Formats an error message, with advice on how to fix it if the cause is known.
pub(super) fn describe_error(server: &ConnectionInfo, error: &RedisError) -> String {
    let fix = match error.code() {
        Some("OOM") => "; give it more memory, or keep keys for a shorter time",
        Some("READONLY") => "; use the primary's endpoint",
        Some("NOPERM" | "MOVED") => {
            "; the user needs EVAL, GET, SET and DEL on `lambda-inbox|*`, INFO, PING and CLUSTER SLOTS, and SELECT if the URL names a database"
        }
        Some("NOAUTH") => "; the URL needs a password",
        _ if error.kind() == ErrorKind::AuthenticationFailed => {
            "; check the URL's user and password"
        }
        _ if error.is_timeout() => {
            "; check the security groups (Serverless uses ports 6379 and 6380), and that the URL \
             begins with rediss:// if the server requires TLS"
        }
        _ if error.is_io_error() => {
            "; check the address, that the URL begins with rediss:// if the server requires TLS, \
             and that the server's CA is in the system's trust store or in SSL_CERT_FILE"
        }
        _ => "",
    };
    format!("Redis at {} cannot be used: {error}{fix}", server.addr())
}

/// Waits for a future, and returns a timeout error if it has not completed by `until`.
pub(super) async fn with_deadline<T>(
    until: Instant,
    future: impl Future<Output = T>,
) -> RedisResult<T> {
    let timeout = async {
        sleep_until(until).await;
        // If a handler has blocked the thread, the reply may already have arrived. Yield, so that
        // the client's task can read it first.
        yield_now().await;
    };
    tokio::select! {
        biased;
        output = future => Ok(output),
        () = timeout => Err(io::Error::new(io::ErrorKind::TimedOut, "the server did not answer in time").into()),
    }
}
