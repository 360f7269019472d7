//! Runs a private Redis or Valkey server on 127.0.0.1. The server persists no data and cannot
//! outlive the test process.
//!
//! The executable is the value of `REDIS_SERVER` if that variable is set, and otherwise
//! `redis-server` or `valkey-server`, in that order.

use std::ffi::OsString;
use std::io;
use std::net::TcpListener;
use std::process::{Child, Command, Stdio};
use std::time::Duration;

use tempfile::TempDir;
use tokio::io::{AsyncBufReadExt, AsyncReadExt, AsyncWriteExt, BufReader};
use tokio::net::TcpStream;
use tokio::time::{Instant, sleep};

const HOST: &str = "127.0.0.1";
const START_TIMEOUT: Duration = Duration::from_secs(20);
/// The number of ports to try, because another process may take a free port before the server binds
/// it.
const START_ATTEMPTS: u32 = 3;

/// A shell script that runs the server and kills it when stdin closes, which happens even if this
/// process is killed.
const SUPERVISOR_SCRIPT: &str =
    r#"trap '' INT TERM HUP; "$@" </dev/null & read -r _; kill -s KILL $!; wait"#;

/// A running server. Dropping it kills the server.
#[derive(Debug)]
pub struct Redis {
    supervisor: Child,
    port: u16,
    folder: TempDir,
}

impl Redis {
    /// Starts an empty server on a free port.
    ///
    /// # Errors
    /// Returns an error if no server is installed, or if it fails to start.
    pub async fn start() -> io::Result<Self> {
        Self::start_with(&[], &[]).await
    }

    /// Like [`Redis::start`], with additional `arguments`, such as `["--maxmemory", "2mb"]`, and
    /// environment `variables`.
    ///
    /// # Errors
    /// See [`Redis::start`].
    pub async fn start_with(arguments: &[&str], variables: &[(&str, &str)]) -> io::Result<Self> {
        let missing = "neither redis-server nor valkey-server was found; install one, or set \
            REDIS_SERVER to its path";
        let program = find_program().ok_or_else(|| io::Error::other(missing))?;
        let mut log = String::new();
        for _ in 0..START_ATTEMPTS {
            let port = TcpListener::bind((HOST, 0))?.local_addr()?.port();
            let folder = TempDir::new()?;
            let supervisor = Command::new("/bin/sh")
                .args(["-c", SUPERVISOR_SCRIPT, "redis", "env"])
                .args(
                    variables
                        .iter()
                        .map(|(name, value)| format!("{name}={value}")),
                )
                .arg(&program)
                .args(["--bind", HOST, "--save", "", "--port", &port.to_string()])
                .args(arguments)
                .current_dir(&folder)
                .stdin(Stdio::piped())
                .stdout(std::fs::File::create(folder.path().join("log"))?)
                .stderr(std::fs::File::create(folder.path().join("errors"))?)
                .spawn()?;
            let redis = Self {
                supervisor,
                port,
                folder,
            };
            match redis.wait_until_ready().await {
                Ok(()) => return Ok(redis),
                Err(server_log) => log = server_log,
            }
        }
        Err(io::Error::other(format!("Redis did not start:\n{log}")))
    }

    /// Returns the server's port on 127.0.0.1.
    pub fn port(&self) -> u16 {
        self.port
    }

    /// Returns the URL for `LAMBDA_INBOX_REDIS_URL`.
    pub fn url(&self) -> String {
        format!("redis://{HOST}:{}", self.port)
    }

    /// Runs a command that returns a string or a number. Returns `None` if the reply is nil.
    ///
    /// # Errors
    /// Returns an error if the server replies with an error or an array.
    pub async fn ask(&self, command: &[&str]) -> io::Result<Option<String>> {
        let mut stream = BufReader::new(TcpStream::connect((HOST, self.port)).await?);
        let words = command
            .iter()
            .map(|word| format!("${}\r\n{word}\r\n", word.len()));
        let request = format!("*{}\r\n{}", command.len(), String::from_iter(words));
        stream.write_all(request.as_bytes()).await?;
        let mut line = String::new();
        stream.read_line(&mut line).await?;
        match line.trim_end().split_at_checked(1) {
            Some(("+" | ":", text)) => Ok(Some(text.to_owned())),
            Some(("$", "-1")) => Ok(None),
            Some(("$", length)) => {
                let mut text = vec![0; length.parse().map_err(io::Error::other)?];
                stream.read_exact(&mut text).await?;
                Ok(Some(String::from_utf8_lossy(&text).into_owned()))
            }
            _ => Err(io::Error::other(line)),
        }
    }

    /// Waits until the server logs that it is ready, and returns the log as the error if it fails
    /// to start. It checks the log instead of connecting, because another process may be listening
    /// on the port.
    async fn wait_until_ready(&self) -> Result<(), String> {
        let deadline = Instant::now() + START_TIMEOUT;
        let read = |name| std::fs::read_to_string(self.folder.path().join(name));
        loop {
            let log = read("log").unwrap_or_default() + &read("errors").unwrap_or_default();
            if log.contains("Ready to accept connections") {
                return Ok(());
            }
            let has_failed = ["FATAL", "already in use"]
                .iter()
                .any(|message| log.contains(message));
            if has_failed || Instant::now() > deadline {
                return Err(log);
            }
            sleep(Duration::from_millis(10)).await;
        }
    }
}

impl Drop for Redis {
    fn drop(&mut self) {
        // `wait` closes stdin, which makes the supervisor kill the server.
        let _ = self.supervisor.wait();
    }
}

/// Returns whether a Redis or Valkey server is installed.
pub fn is_installed() -> bool {
    find_program().is_some()
}

fn find_program() -> Option<OsString> {
    let is_runnable = |name: &&str| Command::new(name).arg("--version").output().is_ok();
    let installed = || {
        ["redis-server", "valkey-server"]
            .into_iter()
            .find(is_runnable)
    };
    std::env::var_os("REDIS_SERVER").or_else(|| installed().map(OsString::from))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn the_server_is_stopped_even_after_its_terminal_has_closed() {
        if crate::postgres::is_left_out("redis-server") {
            return;
        }
        let mut redis = Redis::start().await.unwrap();
        let hang_up = format!("kill -HUP {}", redis.supervisor.id());
        Command::new("sh").args(["-c", &hang_up]).status().unwrap();
        // The supervisor succeeds only after it has killed the server.
        assert!(redis.supervisor.wait().unwrap().success());
    }
}
