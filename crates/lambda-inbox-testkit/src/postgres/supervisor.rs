//! A private server must end with our process, even if that is killed and no destructor runs. So a shell
//! watches over it.

use std::io::{self, BufRead, BufReader, Write};
use std::os::unix::process::CommandExt;
use std::path::{Path, PathBuf};
use std::process::{Child, Stdio};

use base64::Engine;
use base64::prelude::BASE64_STANDARD;
use hmac::{Hmac, KeyInit, Mac};
use sha2::{Digest, Sha256};

use super::account::Account;
use crate::tls::Identity;

const SCRIPT: &str = include_str!("supervisor.sh");
/// How many lines of the server's log an error message shows.
const LOG_TAIL_LINES: usize = 20;

/// The running script; dropping it stops the server and waits until the folder is gone.
#[derive(Debug)]
pub(super) struct Supervisor {
    child: Child,
    folder: PathBuf,
}

impl Supervisor {
    /// Starts a server from `binaries` with `arguments`; blocks until the folder exists, not until
    /// the server is ready.
    pub(super) fn start(
        account: Account,
        binaries: &Path,
        password: &str,
        primary: Option<u16>,
        tls: Option<&Identity>,
        arguments: &[String],
        variables: &[(String, String)],
    ) -> io::Result<Self> {
        let password = match primary {
            // A standby logs in to copy the primary, and gets the verifier with the copy.
            Some(_) => password.to_owned(),
            None => verifier(password)?,
        };
        // Short, because the path of the Unix socket contains it.
        let name = format!(
            "lambda-inbox-{}",
            &uuid::Uuid::new_v4().simple().to_string()[..12]
        );
        let mut child = account
            .command("/bin/sh")
            .args(["-c", SCRIPT, "supervisor.sh"])
            .arg(binaries)
            .arg(name)
            .arg(std::env::temp_dir())
            .arg(primary.map(|port| port.to_string()).unwrap_or_default())
            .args(arguments)
            .envs(variables.iter().cloned())
            .stdin(Stdio::piped())
            .stdout(Stdio::piped())
            .stderr(Stdio::null())
            // A terminal signals whole process groups. The server must outlive our reaction to that signal.
            .process_group(0)
            .spawn()?;
        if let Some(stdin) = &mut child.stdin {
            writeln!(stdin, "{password}")?;
            let (certificate, key) = tls.map_or(("", ""), |tls| (tls.certificate(), tls.key()));
            for pem in [certificate, key] {
                writeln!(stdin, "{}\n.", pem.trim_end())?;
            }
        }
        let mut line = String::new();
        if let Some(stdout) = child.stdout.take() {
            BufReader::new(stdout).read_line(&mut line)?;
        }
        let folder = PathBuf::from(line.trim_end_matches('\n'));
        let supervisor = Self { child, folder };
        if supervisor.folder.as_os_str().is_empty() {
            return Err(io::Error::other("no temporary folder can be written"));
        }
        Ok(supervisor)
    }

    pub(super) fn folder(&self) -> &Path {
        &self.folder
    }

    /// Whether the server has ended, or never came up.
    pub(super) fn server_ended(&self) -> bool {
        self.folder.join("ended").exists()
    }

    pub(super) fn log_tail(&self) -> String {
        let log = std::fs::read(self.folder.join("log")).unwrap_or_default();
        let log = String::from_utf8_lossy(&log);
        let lines: Vec<&str> = log.lines().collect();
        lines[lines.len().saturating_sub(LOG_TAIL_LINES)..].join("\n")
    }
}

impl Drop for Supervisor {
    fn drop(&mut self) {
        // `wait` closes stdin, which tells the script to stop. The script kills a server that does not stop.
        let _ = self.child.wait();
    }
}

/// The SCRAM-SHA-256 verifier of a random password, which `CREATE ROLE` and `initdb` take in its place.
///
/// By default it takes 4,096 rounds to compute, so that guessing is slow, and the server computes it for each connection.
/// Our passwords are random and nobody guesses them, so one round is enough. A connection then costs the server less than
/// half. MD5 would be as fast, but newer servers warn of it.
fn verifier(password: &str) -> io::Result<String> {
    let salt = uuid::Uuid::new_v4().into_bytes();
    let salted = hmac(
        password.as_bytes(),
        &[&salt[..], &1_u32.to_be_bytes()].concat(),
    )?;
    let stored_key = Sha256::digest(hmac(&salted, b"Client Key")?);
    let server_key = hmac(&salted, b"Server Key")?;
    let [salt, stored_key, server_key] =
        [&salt[..], &stored_key, &server_key].map(|bytes| BASE64_STANDARD.encode(bytes));
    Ok(format!("SCRAM-SHA-256$1:{salt}${stored_key}:{server_key}"))
}

fn hmac(key: &[u8], message: &[u8]) -> io::Result<Vec<u8>> {
    let mac = Hmac::<Sha256>::new_from_slice(key).map_err(io::Error::other)?;
    Ok(mac.chain_update(message).finalize().into_bytes().to_vec())
}
