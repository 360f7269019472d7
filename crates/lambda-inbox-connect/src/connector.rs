//! Opens connections within a time limit and with the current credentials, and turns failures into
//! errors that explain the fix.

use crate::error::{ConnectError, is_rejected_by_openssl, sqlstate};
use crate::login::Login;
use crate::rotation::retries;
use crate::table::SCHEMA;
use crate::target::Attempt;
use crate::tls::Tls;
use rustls::CertificateError;
use sqlx::postgres::{PgConnectOptions, PgSslMode};
use sqlx::{ConnectOptions, Connection as _, PgConnection};
use std::fmt;
use std::pin::Pin;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;
use tokio::time::{Instant, timeout_at};

/// The timeout for one call of [`Connector::connect`].
const CONNECT_TIMEOUT: Duration = Duration::from_secs(5);

/// The kind of connection pooler between the function and the server.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Pooler {
    /// No pooler. The function connects directly.
    None,
    /// A pooler that tracks each client's prepared statements across server sessions.
    Tracking,
    /// A pooler that does not track prepared statements. sqlx names every client's first prepared
    /// statement `sqlx_s_1`, so one client could run another's. The statement cache must therefore
    /// be disabled.
    Plain,
    /// A pooler in session mode, which gives each client its own server session. It does not
    /// forward startup options, so consumers treat it as [`Plain`](Self::Plain). It must reset
    /// sessions between clients, as `PgBouncer` does by default. The database role's
    /// `statement_timeout` then applies to the user's own migrations.
    Session,
}

/// A custom Postgres setting that marks a direct connection, and has no other effect. It is sent as
/// a startup option, which poolers do not forward, so a session that lacks it was opened by a
/// pooler.
pub const DIRECT_MARK: &str = "lambda_inbox.direct";

/// Opens connections to one database.
///
/// To read a secret or sign an IAM token, it loads AWS credentials from the environment or the
/// container credentials endpoint. On a development machine, run
/// `eval $(aws configure export-credentials --format env)` first.
///
/// sqlx's statement log and its slow-query warning are disabled on these connections, and therefore
/// on a handler's `tx`, even if your options enable them. The inbox's own statements contain
/// message keys, which must not be logged. To find slow queries, set `log_min_duration_statement`
/// on the server.
///
/// The inbox leaves rustls's process-wide provider to you, except that it installs `ring` if there
/// is none when it connects with `verify-ca` or to a `rediss://` URL. If another crate enables
/// sqlx's `tls-native-tls` (see `cargo tree -e features -i sqlx`) and you cannot remove it, set
/// `LAMBDA_INBOX_DB_CA` to a file with only your server's CA certificate.
pub struct Connector {
    login: Login,
    tls: Tls,
    pub(crate) pooler: Pooler,
    is_for_handlers: bool,
    /// Whether we still need to warn that the URL's `schema` parameter is ignored. The warning
    /// waits for the first connection, because logging may not be set up yet while the settings are
    /// read.
    pub(crate) is_schema_warning_pending: AtomicBool,
}

impl Connector {
    pub(crate) fn new(login: Login, tls: Tls) -> Self {
        Self {
            login,
            tls,
            pooler: Pooler::None,
            is_for_handlers: false,
            is_schema_warning_pending: AtomicBool::new(false),
        }
    }

    /// Configures the connector for the connections on which handlers run, which keep the user's
    /// `statement_timeout`.
    #[doc(hidden)]
    #[must_use]
    pub fn for_handlers(mut self) -> Self {
        self.is_for_handlers = true;
        self
    }

    /// Configures the connector for RDS Proxy, or PgBouncer in transaction mode, by omitting the
    /// startup settings that they reject. The inbox then does not cache prepared statements, so
    /// each query in a handler takes two round trips.
    ///
    /// RDS Proxy does not require a certificate bundle. If your secret's rotation alternates
    /// between two users, the proxy needs the credentials of both. The proxy also prevents Aurora
    /// Serverless from pausing. If its `DatabaseConnectionsCurrentlySessionPinned` metric stays
    /// high, size the database as if there were no proxy. Behind any pooler, a handler that is a
    /// single SQL statement takes four round trips per batch instead of one.
    ///
    /// Queries on `tx` do not need `.persistent(false)`. A query can fail once with SQLSTATE 26000
    /// if it returns a type that is new to the connection, and the handler is then rerun if it
    /// returns that error or the query is inside `nested`. With your own error type there, the
    /// inbox relies on the server's statistics, so leave `track_counts` on. The first use of a
    /// range type can then rerun the handler too, and binding a type that does not exist fails the
    /// message.
    #[must_use]
    pub fn pooled(mut self) -> Self {
        self.pooler = Pooler::Plain;
        self
    }

    /// Like [`pooled`](Self::pooled), for PgBouncer 1.21 or later with `max_prepared_statements`
    /// above 0. Handlers keep their prepared statements, so a query takes one round trip.
    ///
    /// The inbox checks each new connection. If the pooler does not track statements, it logs a
    /// warning and behaves as with `pooled`.
    ///
    /// It checks direct connections in the same way, and Postgres may log the harmless error "count
    /// must be greater than zero". The check misses a pooler that forwards all startup options, and
    /// an open connection does not notice if you disable tracking. If in doubt, use `pooled`.
    #[must_use]
    pub fn pooled_with_tracking(mut self) -> Self {
        self.pooler = Pooler::Tracking;
        self
    }

    /// Returns whether connections go through a pooler.
    pub fn is_pooled(&self) -> bool {
        self.pooler != Pooler::None
    }

    /// Returns the configured kind of pooler.
    #[doc(hidden)]
    pub fn pooler(&self) -> Pooler {
        self.pooler
    }

    /// Returns the configured TLS mode if it would let another server impersonate the database.
    /// Returns `None` if the server's identity is verified, or if the URL or connection options
    /// name a server on this machine.
    pub fn weak_tls(&self) -> Option<&'static str> {
        self.tls.weak_mode(self.login.fixed_options())
    }

    /// Clears the cached secret or AWS credentials. Call it before the execution environment is
    /// snapshotted, so that the snapshot does not contain them.
    pub fn forget(&self) {
        self.login.clear_cache();
    }

    /// Returns whether the user has configured their own startup options.
    #[doc(hidden)]
    pub fn has_options(&self) -> bool {
        let from_env = PgConnectOptions::new_without_pgpass();
        let options = self.login.fixed_options().unwrap_or(&from_env);
        options.get_options().is_some()
    }

    /// Opens a connection, and times out after five seconds or at `until`, whichever is earlier. If
    /// the server rejects the password from a secret, this method reads the secret again and then
    /// tries the secret's pending version. On Lambda, it then keeps rereading the secret for up to
    /// 3.5 seconds, in case a rotation is in progress.
    ///
    /// This method is cancel safe. Dropping the future closes the socket.
    ///
    /// # Errors
    /// Returns a [`ConnectError`] whose message explains how to fix the problem.
    pub async fn connect(&self, until: Instant) -> Result<PgConnection, ConnectError> {
        // Treat every pooler as `Tracking`, so that the returned connection keeps sqlx's statement
        // cache, which `Plain` would disable.
        let pooler = match self.is_pooled() {
            true => Pooler::Tracking,
            false => Pooler::None,
        };
        self.connect_through(pooler, until).await
    }

    /// Like [`connect`](Self::connect), but uses `pooler` instead of the configured kind of pooler.
    #[doc(hidden)]
    pub async fn connect_through(
        &self,
        pooler: Pooler,
        until: Instant,
    ) -> Result<PgConnection, ConnectError> {
        type Connecting<'a> =
            Pin<Box<dyn Future<Output = Result<PgConnection, ConnectError>> + Send + 'a>>;
        // Boxed, because the SDK's futures are nested too deeply for the compiler.
        let connecting: Connecting<'_> = Box::pin(self.connect_unboxed(pooler, until));
        connecting.await
    }

    async fn connect_unboxed(
        &self,
        pooler: Pooler,
        until: Instant,
    ) -> Result<PgConnection, ConnectError> {
        if self
            .is_schema_warning_pending
            .swap(false, Ordering::Relaxed)
        {
            tracing::warn!(
                "the URL's schema parameter does not set search_path; to set the inbox's schema, \
                 use {SCHEMA}"
            );
        }
        let until = until.min(Instant::now() + CONNECT_TIMEOUT);
        let mut attempt = self.login.first_attempt(until).await?;
        let mut retries = retries();
        loop {
            let options = self.options(&attempt, pooler);
            self.tls.warn_if_weak(&options);
            crate::crypto::prepare_for(&options);
            let login_error = match timeout_at(until, PgConnection::connect_with(&options)).await {
                Ok(Ok(connection)) => return Ok(connection),
                Ok(Err(error)) if is_login_refused(&error) => error,
                Ok(Err(error)) => {
                    return Err(classify_error(error, &options, pooler != Pooler::None));
                }
                Err(_) => {
                    let address = address(&options);
                    return Err(ConnectError::NoAnswer { address });
                }
            };
            let next_attempt = self
                .login
                .next_attempt(&attempt, &mut retries, until)
                .await?;
            let Some(next_attempt) = next_attempt else {
                return Err(self.classify_login_error(login_error, &options));
            };
            attempt = next_attempt;
        }
    }

    /// Builds the final connection options for `attempt`, by adding the TLS settings and the
    /// options that suit `pooler`.
    fn options(&self, attempt: &Attempt, pooler: Pooler) -> PgConnectOptions {
        // Disable statement logging, because sqlx logs slow statements by default, and the SQL that
        // claims a message contains its key.
        let options = self
            .tls
            .apply(attempt.options.clone())
            .disable_statement_logging();
        match pooler {
            Pooler::Plain => options.extra_float_digits(None).statement_cache_capacity(0),
            Pooler::Tracking | Pooler::Session => options.extra_float_digits(None),
            Pooler::None => {
                // Pass these as startup options, so that RESET does not undo them.
                // `client_connection_check_interval` makes the server cancel a statement soon after
                // its client has disconnected.
                let options = options.options([
                    ("client_connection_check_interval", "100ms"),
                    (DIRECT_MARK, "on"),
                ]);
                options.options([match self.is_for_handlers {
                    // A read-only, deferrable query would wait for all serializable writers.
                    true => ("default_transaction_deferrable", "off"),
                    // The role's timeout could cancel a migration or a prune.
                    false => ("statement_timeout", "0"),
                }])
            }
        }
    }

    /// Converts a rejected login into a [`ConnectError`], which includes advice if the login used
    /// an IAM token.
    #[cfg_attr(not(feature = "iam"), allow(clippy::unused_self, unused_variables))]
    fn classify_login_error(
        &self,
        source: sqlx::Error,
        options: &PgConnectOptions,
    ) -> ConnectError {
        #[cfg(feature = "iam")]
        if let Login::Iam(_) = self.login {
            let user = options.get_username().to_owned();
            return ConnectError::TokenRefused { user, source };
        }
        ConnectError::Driver(source)
    }
}

/// Connects with these options, and keeps their TLS mode unless it is `Prefer`. That mode is sqlx's
/// default and may not have been chosen deliberately, so it is upgraded to `VerifyFull` for any
/// server that is not on this machine.
impl From<PgConnectOptions> for Connector {
    fn from(options: PgConnectOptions) -> Self {
        let mode = Some(options.get_ssl_mode()).filter(|mode| !matches!(mode, PgSslMode::Prefer));
        Self::new(Login::Fixed(Box::new(options)), Tls::new(mode, None))
    }
}

impl fmt::Debug for Connector {
    // Written by hand, because the login may contain a password.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Connector")
            .field("pooled", &self.is_pooled())
            .finish_non_exhaustive()
    }
}

/// The value of `extra_float_digits` that sqlx sends at startup by default.
const EXTRA_FLOAT_DIGITS: &str = "2";

/// Returns whether `connection` goes through PgBouncer. Call this before you rely on session state.
/// The connection must have been opened with sqlx's default `extra_float_digits`, because the check
/// tests whether that setting took effect. Postgres applies the setting, whereas PgBouncer either
/// rejects it or is configured to ignore it.
///
/// # Errors
/// Returns an [`sqlx::Error`] if the server does not respond.
pub async fn is_behind_pooler(connection: &mut PgConnection) -> Result<bool, sqlx::Error> {
    let row = sqlx::raw_sql("SHOW extra_float_digits")
        .fetch_one(connection)
        .await?;
    let digits: String = sqlx::Row::try_get(&row, 0)?;
    Ok(digits != EXTRA_FLOAT_DIGITS)
}

/// Returns whether the server rejected the credentials. SQLSTATE 28P01 means a wrong password. RDS
/// returns 28000 for a rejected IAM token, and Postgres returns it for other refusals, such as a
/// missing `pg_hba.conf` entry.
fn is_login_refused(error: &sqlx::Error) -> bool {
    matches!(sqlstate(error).as_deref(), Some("28P01" | "28000"))
}

fn address(options: &PgConnectOptions) -> String {
    format!("{}:{}", options.get_host(), options.get_port())
}

/// Converts the driver's error into the [`ConnectError`] that explains how to fix it.
fn classify_error(
    source: sqlx::Error,
    options: &PgConnectOptions,
    is_pooled: bool,
) -> ConnectError {
    use CertificateError::{NotValidForName, NotValidForNameContext, UnknownIssuer};
    let host = options.get_host().to_owned();
    let address = address(options);
    match certificate_error(&source) {
        Some(UnknownIssuer) => return ConnectError::UnknownIssuer { host, source },
        Some(NotValidForName | NotValidForNameContext { .. }) => {
            return ConnectError::OtherName { host, source };
        }
        Some(_) => return ConnectError::Certificate { host, source },
        None if is_rejected_by_openssl(&source) => {
            return ConnectError::Certificate { host, source };
        }
        None => {}
    }
    if matches!(source, sqlx::Error::Tls(_)) {
        return ConnectError::NoTls { host, source };
    }
    // RDS Proxy rejects startup options with SQLSTATE 0A000, and PgBouncer with 08P01. Both also
    // use these codes for other errors, so check for them only if we sent the startup options of a
    // direct connection.
    let code = sqlstate(&source);
    if !is_pooled && matches!(code.as_deref(), Some("0A000" | "08P01")) {
        return ConnectError::StartUpRefused { source };
    }
    if matches!(source, sqlx::Error::Io(_)) {
        return ConnectError::Unreachable { address, source };
    }
    ConnectError::Driver(source)
}

fn certificate_error(error: &sqlx::Error) -> Option<&CertificateError> {
    let sqlx::Error::Io(error) = error else {
        return None;
    };
    let error: &rustls::Error = error.get_ref()?.downcast_ref()?;
    if let rustls::Error::InvalidCertificate(error) = error {
        Some(error)
    } else {
        None
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_certificate_that_openssl_rejects_is_blamed_on_native_tls() {
        let options = PgConnectOptions::new_without_pgpass();
        let message = |source| classify_error(source, &options, false).to_string();

        let openssl = "error:0A000086:SSL routines:tls_post_process_server_certificate:\
                       certificate verify failed (unable to get local issuer certificate)";
        let rejected = message(sqlx::Error::Tls(openssl.into()));
        assert!(rejected.contains("tls-native-tls"), "{rejected}");
        assert!(!rejected.contains("disable"), "{rejected}");

        let expired = rustls::Error::InvalidCertificate(CertificateError::Expired);
        let expired = message(std::io::Error::other(expired).into());
        assert!(expired.ends_with("is not accepted"), "{expired}");
        let no_tls = message(sqlx::Error::Tls("server does not support TLS".into()));
        assert!(no_tls.starts_with("no TLS with"), "{no_tls}");
    }

    #[test]
    fn what_options_leave_to_the_driver_is_verified_unless_it_is_on_this_machine() {
        use PgSslMode::{Disable, Prefer, Require, VerifyFull};
        for (host, mode, expected) in [
            ("db.example", Prefer, VerifyFull),
            ("db.example", Require, Require),
            ("db.example", Disable, Disable),
            ("127.0.0.1", Prefer, Prefer),
        ] {
            let options = PgConnectOptions::new_without_pgpass().host(host);
            let options = options.ssl_mode(mode);
            let source = Connector::from(options.clone());
            let found = source.tls.apply(options).get_ssl_mode();
            assert_eq!(
                format!("{found:?}"),
                format!("{expected:?}"),
                "{host}, {mode:?}"
            );
        }
    }
}
