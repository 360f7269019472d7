//! A private Redis for Powertools' keys. It writes nothing to disk, and is behind the same network as Postgres.

use std::net::TcpListener;
use std::process::Stdio;
use std::time::Duration;

use anyhow::{Context, Result};
use lambda_inbox_testkit::proxy::Proxy;
use tokio::io::{AsyncBufReadExt, AsyncWriteExt, BufReader};
use tokio::net::TcpStream;
use tokio::process::{Child, Command};
use tokio::time::{sleep, timeout};

const HOST: &str = "127.0.0.1";
const START_MAX: Duration = Duration::from_secs(10);

/// The server stops when this is dropped.
pub(super) struct Redis {
    _child: Child,
    admin: BufReader<TcpStream>,
    pub(super) proxy: Proxy,
}

impl Redis {
    pub(super) async fn start() -> Result<Self> {
        let port = TcpListener::bind((HOST, 0))?.local_addr()?.port();
        let child = Command::new("redis-server")
            .args(["--bind", HOST, "--save", "", "--port", &port.to_string()])
            .stdout(Stdio::null())
            .kill_on_drop(true)
            .spawn()
            .context("cannot run redis-server: install it")?;
        let connect = async {
            loop {
                match TcpStream::connect((HOST, port)).await {
                    Ok(stream) => return stream,
                    Err(_) => sleep(Duration::from_millis(20)).await,
                }
            }
        };
        let admin = timeout(START_MAX, connect).await;
        Ok(Self {
            _child: child,
            admin: BufReader::new(admin.context("redis-server does not start")?),
            proxy: Proxy::start(HOST, port).await?,
        })
    }

    pub(super) async fn clear(&mut self) -> Result<()> {
        self.ask("FLUSHALL\r\n").await.map(drop)
    }

    pub(super) async fn keys(&mut self) -> Result<i64> {
        let answer = self.ask("DBSIZE\r\n").await?;
        Ok(answer.trim_start_matches(':').trim_end().parse()?)
    }

    async fn ask(&mut self, command: &str) -> Result<String> {
        self.admin.write_all(command.as_bytes()).await?;
        let mut answer = String::new();
        self.admin.read_line(&mut answer).await?;
        Ok(answer)
    }
}
