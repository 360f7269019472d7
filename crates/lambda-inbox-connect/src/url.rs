//! Parses a database URL in the forms that people copy from providers and other tools. The cases in
//! `tests/conformance/urls` ensure that the Rust, Node and Python libraries follow the same rules.

use crate::env_error::DatabaseEnvError;
use sqlx::ConnectOptions;
use sqlx::postgres::{PgConnectOptions, PgSslMode};
use sqlx_core::Url;

/// The parameters that are passed on to sqlx.
const SQLX_PARAMETERS: &str = "sslcert ssl-cert sslkey ssl-key statement-cache-capacity host hostaddr port dbname user \
                               password application_name options";

/// The parameters that are ignored, because they are meant for Prisma, SQLAlchemy or Supabase.
/// libpq's `connect_timeout` is ignored too, because the connector has its own timeout.
const IGNORED_PARAMETERS: &str = "connection_limit pool_timeout socket_timeout statement_cache_size max_connection_lifetime \
                                  max_idle_connection_lifetime prepared_statement_cache_size supa connect_timeout";

const BAD_SCHEME: &str = "does not begin with postgres://; expected only a URL like \
    postgres://user:password@host:5432/database";
const BAD_SERVER: &str =
    "has no valid host and port; use the format postgres://user:password@host:5432/database";
const BAD_MODE: &str = "has an invalid sslmode; use verify-full, verify-ca, require, prefer or \
    disable, and separate parameters with &";

/// A parsed database URL. It does not implement `Debug`, because the options contain the password.
pub struct DatabaseUrl {
    /// The options for sqlx.
    pub options: PgConnectOptions,
    /// The name of the URL parameter that specifies a TLS mode, if there is one.
    pub(crate) ssl_mode_parameter: Option<&'static str>,
    /// The path of the CA certificate file.
    pub(crate) root_cert: Option<String>,
    /// Whether the URL has `pgbouncer=true`.
    pub(crate) is_pooled: bool,
    /// Whether the URL's `schema` parameter names a schema other than `public`. The parameter is
    /// ignored, so the connector logs a warning.
    pub(crate) has_other_schema: bool,
}

/// Parses the value of `DATABASE_URL`.
///
/// # Errors
/// Returns a [`DatabaseEnvError`] that names the invalid part and explains the fix. It never quotes
/// a value from the URL.
pub fn read_url(text: &str) -> Result<DatabaseUrl, DatabaseEnvError> {
    let original = parse(unquoted(text))?;
    let mut url = original.clone();
    url.set_query(None);
    let mut mode = None;
    // The name of a parameter that implies `verify-full`, if the URL has one. Such a parameter
    // overrides `sslmode`.
    let mut verify_full_parameter = None;
    let mut root_cert = None;
    let mut is_pooled = false;
    let mut has_other_schema = false;
    for (name, value) in original.query_pairs() {
        match (name.as_ref(), value.as_ref()) {
            // `no-verify` is node-postgres's name for `require`.
            ("sslmode", "no-verify") => mode = Some(PgSslMode::Require),
            ("sslmode" | "ssl-mode", _) => {
                mode = Some(value.parse().map_err(|_| invalid_part(BAD_MODE))?)
            }
            // sqlx does not support channel binding, so verify the server's certificate instead.
            ("channel_binding", "require") => verify_full_parameter = Some("channel_binding"),
            ("channel_binding", "prefer" | "disable") => {}
            // In libpq, this means `verify-full` with the public certificate authorities.
            ("sslrootcert", "system") => verify_full_parameter = Some("sslrootcert"),
            ("sslrootcert" | "ssl-root-cert" | "ssl-ca", _) => {
                root_cert = root_cert.or(Some(value.into()))
            }
            ("port", _) if value.parse::<u16>().is_err() => return Err(invalid_part(BAD_SERVER)),
            ("pgbouncer", _) => is_pooled = value.eq_ignore_ascii_case("true"),
            ("schema", _) => has_other_schema = !matches!(value.as_ref(), "" | "public"),
            _ if IGNORED_PARAMETERS.split(' ').any(|ignored| ignored == name) => {}
            _ if is_sqlx_parameter(&name) => _ = url.query_pairs_mut().append_pair(&name, &value),
            // Reject an unknown parameter, because sqlx would log it together with its value.
            _ => return Err(DatabaseEnvError::UrlParameter { name: name.into() }),
        }
    }
    let mut options =
        PgConnectOptions::from_url(&url).map_err(|_| DatabaseEnvError::DatabaseUrl)?;
    if let Some(address) = strip_brackets(options.get_host()) {
        options = options.host(&address);
    }
    if let Some(mode) = verify_full_parameter
        .and(Some(PgSslMode::VerifyFull))
        .or(mode)
    {
        options = options.ssl_mode(mode);
    }
    let ssl_mode_parameter = mode.and(Some("sslmode")).or(verify_full_parameter);
    Ok(DatabaseUrl {
        options,
        ssl_mode_parameter,
        root_cert,
        is_pooled,
        has_other_schema,
    })
}

/// Removes surrounding whitespace, control characters, byte order marks (U+FEFF) and quotes. The
/// value may be quoted because `docker run --env-file` keeps the quotes from a `.env` file.
fn unquoted(text: &str) -> &str {
    let text = text.trim_matches(|c: char| c.is_whitespace() || c.is_control() || c == '\u{feff}');
    let strip_quotes = |quote| text.strip_prefix(quote)?.strip_suffix(quote);
    strip_quotes('"')
        .or(strip_quotes('\''))
        .unwrap_or(text)
        .trim()
}

fn parse(text: &str) -> Result<Url, DatabaseEnvError> {
    let (scheme, rest) = text.split_once(':').unwrap_or_default();
    // SQLAlchemy appends its driver's name to the scheme, as in `postgresql+psycopg`.
    let scheme = scheme
        .split_once('+')
        .map_or(scheme, |(name, _)| name)
        .to_ascii_lowercase();
    // The error quotes only these known schemes, because a URL without a scheme may begin with a
    // part of the password.
    let other_schemes = ["mysql", "mariadb", "sqlite", "sqlserver", "mongodb"];
    if let Some(scheme) = other_schemes.into_iter().find(|other| *other == scheme) {
        return Err(DatabaseEnvError::OtherDatabase { scheme });
    }
    if !matches!(scheme.as_str(), "postgres" | "postgresql") {
        return Err(invalid_part(BAD_SCHEME));
    }
    // If the password contains an unescaped `/`, `?` or `#`, the string may still be a valid URL,
    // but for another host. For example, the host of "app:12/hunter2@host" is "app".
    let after_host = rest.strip_prefix("//").map_or(Some(rest), |from_host| {
        from_host.split_once(['/', '?']).map(|(_, tail)| tail)
    });
    if rest.contains('#') || after_host.is_some_and(|tail| tail.contains('@')) {
        return Err(DatabaseEnvError::DatabaseUrl);
    }
    Url::parse(&format!("postgres:{rest}")).map_err(|_| invalid_part(BAD_SERVER))
}

fn is_sqlx_parameter(name: &str) -> bool {
    SQLX_PARAMETERS.split(' ').any(|known| known == name)
        || (name.starts_with("options[") && name.ends_with(']'))
}

/// Returns the IPv6 address in a host such as `[::1]`. The brackets are only URL syntax.
fn strip_brackets(host: &str) -> Option<String> {
    let address = host.strip_prefix('[')?.strip_suffix(']')?;
    Some(address.to_owned())
}

fn invalid_part(problem: &'static str) -> DatabaseEnvError {
    DatabaseEnvError::UrlPart { problem }
}

#[cfg(test)]
#[path = "url_tests.rs"]
mod tests;
