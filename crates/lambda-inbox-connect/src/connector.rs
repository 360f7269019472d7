//! Opens connections in bounded time, with the credentials that are valid now. Errors name the fix.

use crate::error::{ConnectError, sqlstate};
use crate::login::Login;
use crate::place::Attempt;
use crate::rotation::retries;
use crate::table::SCHEMA;
use crate::tls::Tls;
use rustls::CertificateError;
use sqlx::postgres::{PgConnectOptions, PgSslMode};
use sqlx::{ConnectOptions, Connection as _, PgConnection};
use std::fmt;
use std::pin::Pin;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;
use tokio::time::{Instant, timeout_at};

/// The most time that one call of [`Connector::connect`] may take.
const CONNECT_MAX: Duration = Duration::from_secs(5);

/// What stands between the function and the server.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Pooler {
    /// Nothing. The session is ours.
    None,
    /// A pooler that gives each client its own prepared statements, in whichever session it runs.
    Tracking,
    /// Any other pooler. sqlx calls each client's first prepared statement `sqlx_s_1`, so one client could run another's.
    Plain,
}

/// A setting that means nothing to the server. We send it at start-up, so a session without it is a pooler's.
pub const DIRECT_MARK: &str = "lambda_inbox.direct";

/// Opens connections to one database.
///
/// For a secret or a token, it takes AWS credentials from the environment or from the container's endpoint. On a laptop, run
/// `eval $(aws configure export-credentials --format env)` first.
pub struct Connector {
    login: Login,
    tls: Tls,
    pooler: Pooler,
    read_only: bool,
    /// We warn at the first connection, because logging may not be set up yet while the settings are read.
    pub(crate) must_warn_of_schema: AtomicBool,
}

impl Connector {
    pub(crate) fn new(login: Login, tls: Tls) -> Self {
        Self {
            login,
            tls,
            pooler: Pooler::None,
            read_only: false,
            must_warn_of_schema: AtomicBool::new(false),
        }
    }

    /// Makes transactions read-only unless they ask for more. Has no effect through a pooler.
    #[must_use]
    pub fn read_only(mut self) -> Self {
        self.read_only = true;
        self
    }

    /// Use this to connect through RDS Proxy, or PgBouncer in transaction mode. It leaves out the start-up settings
    /// that they refuse. An inbox then keeps no prepared statements, so each query of a handler takes two round trips.
    ///
    /// RDS Proxy needs no bundle of certificates. It must know both users of a secret that alternates them, and it keeps
    /// Aurora Serverless from pausing. If its metric `DatabaseConnectionsCurrentlySessionPinned` stays high, size the database as
    /// if there were no proxy. Behind any pooler, a statement as the handler takes four round trips a batch instead of one.
    #[must_use]
    pub fn pooled(mut self) -> Self {
        self.pooler = Pooler::Plain;
        self
    }

    /// Like [`pooled`](Self::pooled), for PgBouncer 1.21 or later with `max_prepared_statements` above 0. Handlers keep their
    /// prepared statements, so a query takes one round trip.
    ///
    /// An inbox checks each new connection. If the pooler does not track statements, it warns and acts as with `pooled`.
    #[must_use]
    pub fn pooled_with_tracking(mut self) -> Self {
        self.pooler = Pooler::Tracking;
        self
    }

    /// Whether the connections go through a pooler.
    pub fn is_pooled(&self) -> bool {
        self.pooler != Pooler::None
    }

    /// The pooler that was declared.
    #[doc(hidden)]
    pub fn pooler(&self) -> Pooler {
        self.pooler
    }

    /// The TLS mode that was asked for, if it lets another server take the database's place. `None` if the server must prove
    /// who it is, or is on this machine.
    pub fn weak_tls(&self) -> Option<&'static str> {
        self.tls.weakness(self.login.fixed())
    }

    /// Forgets passwords and tokens. Call it before a snapshot of the environment is taken: they must not outlive the
    /// environment.
    pub fn forget(&self) {
        self.login.forget();
    }

    /// Whether the user sends options of their own at start-up.
    #[doc(hidden)]
    pub fn has_options(&self) -> bool {
        let of_env = PgConnectOptions::new_without_pgpass();
        let options = self.login.fixed().unwrap_or(&of_env);
        options.get_options().is_some()
    }

    /// Opens a connection, in at most five seconds and not beyond `until`. If the server refuses a secret's password,
    /// it reads the secret again, and then its pending version. On Lambda it also waits 3.5 seconds for the secret to change.
    ///
    /// Cancel safe: a dropped attempt closes its socket.
    ///
    /// # Errors
    /// [`ConnectError`], whose text names the fix.
    pub async fn connect(&self, until: Instant) -> Result<PgConnection, ConnectError> {
        // The caller gets sqlx as it is, with its cache of statements.
        let pooler = match self.is_pooled() {
            true => Pooler::Tracking,
            false => Pooler::None,
        };
        self.connect_through(pooler, until).await
    }

    /// Like [`connect`](Self::connect), whatever pooler was declared.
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
        if self.must_warn_of_schema.swap(false, Ordering::Relaxed) {
            tracing::warn!(
                "the URL's parameter schema sets neither the search_path nor the inbox's schema, which {SCHEMA} names"
            );
        }
        let until = until.min(Instant::now() + CONNECT_MAX);
        let mut attempt = self.login.attempt(until).await?;
        let mut retries = retries();
        loop {
            let options = self.options(&attempt, pooler);
            self.tls.warn_if_weak(&options);
            let refusal = match timeout_at(until, PgConnection::connect_with(&options)).await {
                Ok(Ok(connection)) => return Ok(connection),
                Ok(Err(error)) if is_login_refused(&error) => error,
                Ok(Err(error)) => return Err(explain(error, &options, pooler != Pooler::None)),
                Err(_) => {
                    let address = address(&options);
                    return Err(ConnectError::NoAnswer { address });
                }
            };
            let another = self.login.another(&attempt, &mut retries, until).await?;
            let Some(another) = another else {
                return Err(self.explain_refusal(refusal, &options));
            };
            attempt = another;
        }
    }

    fn options(&self, attempt: &Attempt, pooler: Pooler) -> PgConnectOptions {
        // By default sqlx logs slow statements with their text, and a claim's text has the message's key.
        let options = self
            .tls
            .apply(attempt.options.clone())
            .disable_statement_logging();
        match pooler {
            Pooler::Plain => options.extra_float_digits(None).statement_cache_capacity(0),
            Pooler::Tracking => options.extra_float_digits(None),
            Pooler::None => {
                // Sent at start-up, because RESET does not undo it then. The server stops a statement soon after its connection
                // was closed, so a role's `statement_timeout` is not needed, and a short one would stop our own statements.
                let options = options.options([
                    ("client_connection_check_interval", "100ms"),
                    ("statement_timeout", "0"),
                    (DIRECT_MARK, "on"),
                ]);
                match self.read_only {
                    true => options.options([("default_transaction_read_only", "on")]),
                    false => options,
                }
            }
        }
    }

    #[cfg_attr(not(feature = "iam"), allow(clippy::unused_self, unused_variables))]
    fn explain_refusal(&self, source: sqlx::Error, options: &PgConnectOptions) -> ConnectError {
        #[cfg(feature = "iam")]
        if let Login::Iam(_) = self.login {
            let user = options.get_username().to_owned();
            return ConnectError::TokenRefused { user, source };
        }
        ConnectError::Driver(source)
    }
}

/// Uses the options as they are, with their TLS mode. The exception is `Prefer`: it is sqlx's default, so perhaps
/// nobody chose it. Then a server that is not on this machine must prove who it is.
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

/// The value that sqlx sets when it connects, unless told not to.
const EXTRA_FLOAT_DIGITS: &str = "2";

/// Whether PgBouncer stands between `connection` and the server. The connection must have been opened with
/// sqlx's own `extra_float_digits`: PgBouncer refuses that setting or, if it is configured to, ignores it.
/// On a direct connection it is always in force. Ask this before you rely on the session.
///
/// # Errors
/// [`sqlx::Error`] if the server does not answer.
pub async fn is_behind_pooler(connection: &mut PgConnection) -> Result<bool, sqlx::Error> {
    let row = sqlx::raw_sql("SHOW extra_float_digits")
        .fetch_one(connection)
        .await?;
    let digits: String = sqlx::Row::try_get(&row, 0)?;
    Ok(digits != EXTRA_FLOAT_DIGITS)
}

/// 28P01 is a wrong password. 28000 is RDS's answer to a refused token, and Postgres's answer to an unknown user.
fn is_login_refused(error: &sqlx::Error) -> bool {
    matches!(sqlstate(error).as_deref(), Some("28P01" | "28000"))
}

fn address(options: &PgConnectOptions) -> String {
    format!("{}:{}", options.get_host(), options.get_port())
}

fn explain(source: sqlx::Error, options: &PgConnectOptions, is_pooled: bool) -> ConnectError {
    use CertificateError::{NotValidForName, NotValidForNameContext, UnknownIssuer};
    let (host, address) = (options.get_host().to_owned(), address(options));
    match certificate_error(&source) {
        Some(UnknownIssuer) => return ConnectError::UnknownIssuer { host, source },
        Some(NotValidForName | NotValidForNameContext { .. }) => {
            return ConnectError::OtherName { host, source };
        }
        Some(_) => return ConnectError::Certificate { host, source },
        None => {}
    }
    if matches!(source, sqlx::Error::Tls(_)) {
        return ConnectError::NoTls { host, source };
    }
    // RDS Proxy refuses start-up options with 0A000, PgBouncer with 08P01. Both also use these codes for other
    // errors.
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
