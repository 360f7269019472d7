//! Runs a real PgBouncer for tests, because a pooler between the function and the database breaks
//! anything that relies on session state.

use std::io::Write;
use std::net::Ipv4Addr;
use std::path::PathBuf;
use std::process::{Child, Command, Stdio};
use std::time::{Duration, Instant};

use sqlx::postgres::{PgConnectOptions, PgSslMode};
use tokio::net::TcpStream;
use tokio::time::sleep;

use super::account::Account;
use super::cluster::free_port;
use super::server;
use super::{PostgresError, TestDatabase};

/// Fallback directories to search, because they are not on every user's PATH.
const INSTALL_DIRECTORIES: [&str; 4] = [
    "/usr/sbin",
    "/usr/bin",
    "/usr/local/bin",
    "/opt/homebrew/bin",
];

const START_TIMEOUT: Duration = Duration::from_secs(10);

/// A shell script that reads the configuration from stdin, up to a line with a single dot, and runs
/// PgBouncer. It kills PgBouncer when stdin closes, which happens even if this process is killed.
const SCRIPT: &str = r#"
trap '' INT TERM HUP PIPE
umask 077
file=$(mktemp) || exit 1
while IFS= read -r line && [ "$line" != . ]; do
    printf '%s\n' "$line"
done >"$file"
exec 3<&0 </dev/null
"$1" -q "$file" 3<&- >/dev/null 2>&1 &
pooler=$!
cat <&3 >/dev/null
kill -s KILL "$pooler"
wait
rm -f "$file"
"#;

/// A PgBouncer in transaction mode for one database. It is stopped when this value is dropped.
///
/// It listens on 127.0.0.1 and asks for no password, so while it runs, any user of this machine can
/// connect to the server as the test's role.
#[derive(Debug)]
pub struct PgBouncer {
    port: u16,
    user: String,
    database: String,
    child: Child,
}

impl PgBouncer {
    /// Starts the installed PgBouncer with a pool of up to `sessions` server connections, and waits
    /// until it is ready.
    ///
    /// # Errors
    /// [`PostgresError::NoPgBouncer`], [`PostgresError::NoAccount`] and
    /// [`PostgresError::Supervisor`].
    pub async fn start(database: &TestDatabase, sessions: u32) -> Result<Self, PostgresError> {
        Self::start_with(&database.options(), sessions, &[]).await
    }

    /// Like [`PgBouncer::start`], but tells PgBouncer to ignore the startup parameters
    /// `extra_float_digits` and `options`. By default, PgBouncer rejects a connection with an
    /// unknown startup parameter, such as one that sqlx sends. Many poolers are configured to
    /// ignore these parameters instead, so the client connects without noticing the pooler.
    ///
    /// # Errors
    /// See [`PgBouncer::start`].
    pub async fn start_unnoticed(
        database: &TestDatabase,
        sessions: u32,
    ) -> Result<Self, PostgresError> {
        let ignored = ("ignore_startup_parameters", "extra_float_digits, options");
        Self::start_with(&database.options(), sessions, &[ignored]).await
    }

    /// Like [`PgBouncer::start`], but for the database in `options` and with additional
    /// `pgbouncer.ini` settings. PgBouncer tracks prepared statements only if you set
    /// `max_prepared_statements`, which requires PgBouncer 1.21.
    ///
    /// # Errors
    /// See [`PgBouncer::start`].
    pub async fn start_with(
        options: &PgConnectOptions,
        sessions: u32,
        extra_settings: &[(&str, &str)],
    ) -> Result<Self, PostgresError> {
        let program = find().ok_or(PostgresError::NoPgBouncer)?;
        let account = Account::find()?;
        let port = free_port().map_err(PostgresError::Supervisor)?;
        let mut ini = base_ini(options, port, sessions);
        // Disable prepared statement tracking, which is enabled by default since version 1.24.
        let disable_tracking =
            can_track_prepared_statements().then_some(&("max_prepared_statements", "0"));
        for (name, value) in disable_tracking.into_iter().chain(extra_settings) {
            ini += &format!("{name} = {value}\n");
        }
        let child = account
            .command("/bin/sh")
            .args(["-c", SCRIPT, "pgbouncer.sh"])
            .arg(&program)
            .stdin(Stdio::piped())
            .spawn()
            .map_err(PostgresError::Supervisor)?;
        let mut pooler = Self {
            port,
            user: options.get_username().to_owned(),
            database: options.get_database().unwrap_or("postgres").to_owned(),
            child,
        };
        if let Some(stdin) = &mut pooler.child.stdin {
            writeln!(stdin, "{ini}.").map_err(PostgresError::Supervisor)?;
        }
        pooler.wait_until_ready().await?;
        Ok(pooler)
    }

    /// Returns the options to connect through this PgBouncer.
    pub fn options(&self) -> PgConnectOptions {
        PgConnectOptions::new_without_pgpass()
            .host("127.0.0.1")
            .port(self.port)
            .username(&self.user)
            .database(&self.database)
            .ssl_mode(PgSslMode::Disable)
    }

    /// Returns [`PgBouncer::options`] as a URL.
    pub fn url(&self) -> String {
        let user = &self.user;
        let port = self.port;
        let database = &self.database;
        format!("postgres://{user}@127.0.0.1:{port}/{database}?sslmode=disable")
    }

    async fn wait_until_ready(&self) -> Result<(), PostgresError> {
        let deadline = Instant::now() + START_TIMEOUT;
        loop {
            match TcpStream::connect((Ipv4Addr::LOCALHOST, self.port)).await {
                Ok(_) => return Ok(()),
                Err(error) if Instant::now() > deadline => {
                    return Err(PostgresError::Supervisor(error));
                }
                Err(_) => sleep(Duration::from_millis(20)).await,
            }
        }
    }
}

impl Drop for PgBouncer {
    fn drop(&mut self) {
        // `wait` closes stdin, which makes the script kill PgBouncer immediately.
        let _ = self.child.wait();
    }
}

/// Returns the path of the installed PgBouncer.
pub(super) fn find() -> Option<PathBuf> {
    let path = std::env::var_os("PATH").unwrap_or_default();
    std::env::split_paths(&path)
        .chain(INSTALL_DIRECTORIES.into_iter().map(PathBuf::from))
        .map(|folder| folder.join("pgbouncer"))
        .find(|program| program.is_file())
}

/// Returns whether the installed PgBouncer can track prepared statements, which requires version
/// 1.21. The output of `--version` looks like "PgBouncer 1.21.0".
pub(super) fn can_track_prepared_statements() -> bool {
    let minor = || {
        let output = Command::new(find()?).arg("--version").output().ok()?;
        let text = String::from_utf8(output.stdout).ok()?;
        text.split('.').nth(1)?.parse::<u32>().ok()
    };
    minor().is_some_and(|minor| minor >= 21)
}

/// Returns the default contents of `pgbouncer.ini`. Authentication is disabled, because the port is
/// on the loopback interface and the database is only for tests.
fn base_ini(options: &PgConnectOptions, port: u16, sessions: u32) -> String {
    let password = match server::password(options).as_str() {
        "" => String::new(),
        password => format!(" password='{}'", password.replace('\'', "''")),
    };
    format!(
        "[databases]\n* = host={} port={} user={}{password}\n\
         [pgbouncer]\nlisten_addr = 127.0.0.1\nlisten_port = {port}\nunix_socket_dir =\n\
         auth_type = any\npool_mode = transaction\nmax_client_conn = 200\n\
         default_pool_size = {sessions}\nserver_tls_sslmode = disable\n",
        options.get_host(),
        options.get_port(),
        options.get_username(),
    )
}
