//! Where all variants compete: one server that waits for its disk, one network, one set of tables.

use std::time::{Duration, Instant};

use anyhow::Result;
use lambda_inbox_testkit::proxy::Proxy;
use sqlx::Connection;
use sqlx::postgres::{PgConnectOptions, PgConnection};

use super::delivery::Traffic;
use super::redis::Redis;
use crate::figures::median;
use crate::server::Server;
use crate::slow_disk::SlowDisk;

/// The fill factor leaves room for new versions of a row on its page, as in any table that is updated a lot.
pub(crate) const CREATE_ACCOUNTS: &str = "
    CREATE TABLE account (id bigint PRIMARY KEY, balance bigint NOT NULL) WITH (fillfactor = 50);
    INSERT INTO account SELECT id, 0 FROM generate_series(1, 100000) AS id;";

/// The server must do nothing of its own during a measurement: no checkpoint, no vacuum. All variants keep their connections open.
const SETTINGS: [(&str, &str); 6] = [
    ("max_connections", "250"),
    ("shared_buffers", "512MB"),
    ("max_wal_size", "8GB"),
    ("min_wal_size", "1GB"),
    ("checkpoint_timeout", "1d"),
    ("autovacuum", "off"),
];

/// Log segments made beforehand, of 16 MB each. A server that has run for a while reuses old ones; a new one
/// would write each twice.
const LOG_SEGMENTS: u32 = 32;

const PINGS: usize = 50;

pub(crate) const BALANCE: &str = "SELECT sum(balance)::bigint FROM account";

pub(super) struct Arena {
    pub(super) traffic: Traffic,
    proxy: Proxy,
    redis: Option<Redis>,
    pub(super) server: Server,
    /// The sum of all accounts when the inboxes were last emptied.
    balance: i64,
}

impl Arena {
    pub(super) async fn open(disk: Option<&SlowDisk>) -> Result<Self> {
        let mut server = Server::durable(&SETTINGS, disk).await?;
        for _ in 0..LOG_SEGMENTS {
            // The server does not leave a segment without content, so write something first.
            let sql = "SELECT pg_logical_emit_message(false, 'bench', ''); SELECT pg_switch_wal()";
            server.run(sql).await?;
        }
        // The tables come after the checkpoint, so that no later change of their pages logs the whole page.
        for sql in ["CHECKPOINT", CREATE_ACCOUNTS, "VACUUM ANALYZE account"] {
            server.run(sql).await?;
        }
        server.create_inboxes().await?;
        Ok(Self {
            traffic: Traffic::new(),
            proxy: server.start_proxy().await?,
            redis: None,
            server,
            balance: 0,
        })
    }

    /// How every variant reaches the server: through the proxy.
    pub(super) fn options(&self) -> PgConnectOptions {
        self.proxy.options(&self.server.cluster.options())
    }

    /// The same for other programs.
    pub(super) fn url(&self) -> String {
        self.server.url_through(&self.proxy)
    }

    /// The port of the proxy in front of Redis. All variants share one server, which the first starts.
    pub(super) async fn redis_port(&mut self) -> Result<u16> {
        let redis = match self.redis.take() {
            Some(redis) => redis,
            None => Redis::start().await?,
        };
        Ok(self.redis.insert(redis).proxy.addr().port())
    }

    /// Gives each round trip this delay, half of it each way.
    pub(super) fn set_network(&self, delay: Duration) {
        self.proxies().for_each(|proxy| proxy.set_delay(delay / 2));
    }

    /// The round trips since the last call.
    pub(super) fn take_round_trips(&self) -> u64 {
        let count = self.proxies().map(Proxy::round_trips).sum();
        self.proxies().for_each(Proxy::reset_round_trips);
        count
    }

    fn proxies(&self) -> impl Iterator<Item = &Proxy> {
        let redis = self.redis.iter().map(|redis| &redis.proxy);
        redis.chain([&self.proxy])
    }

    /// The median time of a round trip that does nothing.
    pub(super) async fn empty_round_trip_ms(&self) -> Result<f64> {
        let mut connection = PgConnection::connect_with(&self.options()).await?;
        let mut times = Vec::new();
        for _ in 0..PINGS {
            let start = Instant::now();
            connection.ping().await?;
            times.push(start.elapsed().as_secs_f64());
        }
        connection.close().await?;
        Ok(median(&times) * 1e3)
    }

    /// Empties the inboxes and starts to count effects from 0.
    pub(super) async fn clear(&mut self) -> Result<()> {
        let sql = "TRUNCATE inbox, bare_inbox, lambda_inbox.inbox, lambda_inbox.inbox_call";
        self.server.run(sql).await?;
        // All variants share a consumer name, so after one with `once`, the others would search for calls.
        let forget_callers = "SELECT setval('lambda_inbox.inbox_callers', 0)";
        self.server.run(forget_callers).await?;
        if let Some(redis) = &self.redis {
            redis.clear().await?;
        }
        self.balance = self.server.value(BALANCE).await?;
        Ok(())
    }

    pub(super) async fn expect_once(&mut self, sent: usize) -> Result<()> {
        let balance: i64 = self.server.value(BALANCE).await?;
        let elsewhere = match &self.redis {
            Some(redis) => redis.keys().await?,
            None => 0,
        };
        self.server
            .expect_once(sent, elsewhere, balance - self.balance)
            .await
    }
}
