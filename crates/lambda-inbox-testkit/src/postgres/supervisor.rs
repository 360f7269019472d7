//! Runs a private server under a supervising shell script. The script stops the server when this
//! process exits, even if the process is killed and no destructor runs.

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

/// The running script. Dropping this value stops the server and waits until its directory is
/// deleted.
#[derive(Debug)]
pub(super) struct Supervisor {
    child: Child,
    folder: PathBuf,
}

impl Supervisor {
    /// Starts a server, using the executables in `bin_directory`. This blocks until the cluster's
    /// directory exists, but does not wait for the server to be ready. If `primary_port` is set,
    /// the server is a standby of the server on that port.
    pub(super) fn start(
        account: Account,
        bin_directory: &Path,
        password: &str,
        primary_port: Option<u16>,
        tls: Option<&Identity>,
        arguments: &[String],
        variables: &[(String, String)],
    ) -> io::Result<Self> {
        let password = match primary_port {
            // A standby needs the plaintext password to take a base backup of the primary. It needs
            // no SCRAM verifier, because the backup already contains one.
            Some(_) => password.to_owned(),
            None => scram_verifier(password)?,
        };
        // Keep the directory name short, because it is part of the Unix socket path, which has a
        // length limit.
        let name = format!(
            "lambda-inbox-{}",
            &uuid::Uuid::new_v4().simple().to_string()[..12]
        );
        let mut child = account
            .command("/bin/sh")
            .args(["-c", SCRIPT, "supervisor.sh"])
            .arg(bin_directory)
            .arg(name)
            .arg(std::env::temp_dir())
            .arg(
                primary_port
                    .map(|port| port.to_string())
                    .unwrap_or_default(),
            )
            .args(arguments)
            .envs(variables.iter().cloned())
            .stdin(Stdio::piped())
            .stdout(Stdio::piped())
            .stderr(Stdio::null())
            // A terminal sends Ctrl-C to a whole process group. The server gets its own group, so
            // that it keeps running while this process handles the signal.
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
            return Err(io::Error::other("cannot create a temporary directory"));
        }
        Ok(supervisor)
    }

    pub(super) fn folder(&self) -> &Path {
        &self.folder
    }

    /// Returns whether the server has exited or has failed to start.
    pub(super) fn has_server_exited(&self) -> bool {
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
        // `wait` closes stdin, which makes the script shut the server down, or kill it if the
        // shutdown fails.
        let _ = self.child.wait();
    }
}

/// Returns the SCRAM-SHA-256 verifier (a salted hash) for `password`, which must be random.
/// `CREATE ROLE` and `initdb` accept the verifier in place of the password.
///
/// By default, a verifier takes 4,096 iterations so that guessing is slow, and the server repeats
/// them for each connection. A random password cannot be guessed, so one iteration is enough. That
/// more than halves the server's cost per connection. MD5 would be as fast, but newer servers warn
/// about it.
fn scram_verifier(password: &str) -> io::Result<String> {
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
