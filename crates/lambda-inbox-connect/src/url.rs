//! Reads a database's URL as people paste it. `tests/conformance/urls` holds the three languages to the same rules.

use crate::env_error::DatabaseEnvError;
use sqlx::ConnectOptions;
use sqlx::postgres::{PgConnectOptions, PgSslMode};
use sqlx_core::Url;

/// The parameters that we leave to sqlx.
const OF_SQLX: &str = "sslcert ssl-cert sslkey ssl-key statement-cache-capacity host hostaddr port dbname user \
                       password application_name options";

/// Prisma, SQLAlchemy and Supabase read these themselves. We have our own limit in place of libpq's `connect_timeout`.
const OF_OTHER_TOOLS: &str = "connection_limit pool_timeout socket_timeout statement_cache_size max_connection_lifetime \
                              max_idle_connection_lifetime prepared_statement_cache_size supa connect_timeout";

const BAD_SCHEME: &str = "does not begin with postgres://; write only the URL, like postgres://user:password@host:5432/database";
const BAD_SERVER: &str =
    "has no valid host and port; write them as in postgres://user:password@host:5432/database";
const BAD_MODE: &str = "has a wrong sslmode; write verify-full, verify-ca, require, prefer or disable, and & between parameters";

/// What a URL says. It has no `Debug`, because the options hold the password.
pub struct DatabaseUrl {
    /// The options for sqlx.
    pub options: PgConnectOptions,
    /// The parameter that has chosen the TLS mode of the options.
    pub(crate) mode_by: Option<&'static str>,
    pub(crate) root_cert: Option<String>,
    pub(crate) is_pooled: bool,
    pub(crate) has_other_schema: bool,
}

/// Reads the value of `DATABASE_URL`.
///
/// # Errors
/// [`DatabaseEnvError`] that names the wrong part and the fix. It quotes no value.
pub fn read_url(text: &str) -> Result<DatabaseUrl, DatabaseEnvError> {
    let given = parse(unquoted(text))?;
    let mut url = given.clone();
    url.set_query(None);
    let (mut mode, mut proof_by, mut root_cert) = (None, None, None);
    let (mut is_pooled, mut has_other_schema) = (false, false);
    for (name, value) in given.query_pairs() {
        match (name.as_ref(), value.as_ref()) {
            // no-verify is node-postgres's word for require.
            ("sslmode", "no-verify") => mode = Some(PgSslMode::Require),
            ("sslmode" | "ssl-mode", _) => mode = Some(value.parse().map_err(|_| wrong(BAD_MODE))?),
            // sqlx has no channel binding, so the server must prove who it is by its certificate.
            ("channel_binding", "require") => proof_by = Some("channel_binding"),
            ("channel_binding", "prefer" | "disable") => {}
            // This is libpq's word for verify-full with the public authorities.
            ("sslrootcert", "system") => proof_by = Some("sslrootcert"),
            ("sslrootcert" | "ssl-root-cert" | "ssl-ca", _) => {
                root_cert = root_cert.or(Some(value.into()))
            }
            ("port", _) if value.parse::<u16>().is_err() => return Err(wrong(BAD_SERVER)),
            ("pgbouncer", _) => is_pooled = value.eq_ignore_ascii_case("true"),
            ("schema", _) => has_other_schema = !matches!(value.as_ref(), "" | "public"),
            _ if OF_OTHER_TOOLS.split(' ').any(|it| it == name) => {}
            _ if is_of_sqlx(&name) => _ = url.query_pairs_mut().append_pair(&name, &value),
            // sqlx would log it with its value.
            _ => return Err(DatabaseEnvError::UrlParameter { name: name.into() }),
        }
    }
    let mut options =
        PgConnectOptions::from_url(&url).map_err(|_| DatabaseEnvError::DatabaseUrl)?;
    if let Some(address) = in_brackets(options.get_host()) {
        options = options.host(&address);
    }
    if let Some(mode) = proof_by.and(Some(PgSslMode::VerifyFull)).or(mode) {
        options = options.ssl_mode(mode);
    }
    let mode_by = mode.and(Some("sslmode")).or(proof_by);
    Ok(DatabaseUrl {
        options,
        mode_by,
        root_cert,
        is_pooled,
        has_other_schema,
    })
}

/// `docker run --env-file` keeps the quotes of a `.env` file. U+FEFF is the byte order mark.
fn unquoted(text: &str) -> &str {
    let text =
        text.trim_matches(|it: char| it.is_whitespace() || it.is_control() || it == '\u{feff}');
    let within = |quote| text.strip_prefix(quote)?.strip_suffix(quote);
    within('"').or(within('\'')).unwrap_or(text).trim()
}

fn parse(text: &str) -> Result<Url, DatabaseEnvError> {
    let (scheme, rest) = text.split_once(':').unwrap_or_default();
    // SQLAlchemy names its driver after a "+".
    let scheme = scheme
        .split_once('+')
        .map_or(scheme, |it| it.0)
        .to_ascii_lowercase();
    // Only these names: without a scheme, the URL may begin with a part of the password.
    let others = ["mysql", "mariadb", "sqlite", "sqlserver", "mongodb"];
    if let Some(scheme) = others.into_iter().find(|other| *other == scheme) {
        return Err(DatabaseEnvError::OtherDatabase { scheme });
    }
    if !matches!(scheme.as_str(), "postgres" | "postgresql") {
        return Err(wrong(BAD_SCHEME));
    }
    // If the password has one of these characters in it, the text may still be a URL, but of another host:
    // "app:12/hunter2@host" is the host "app".
    let after_host = rest
        .strip_prefix("//")
        .map_or(Some(rest), |it| it.split_once(['/', '?']).map(|it| it.1));
    if rest.contains('#') || after_host.is_some_and(|it| it.contains('@')) {
        return Err(DatabaseEnvError::DatabaseUrl);
    }
    Url::parse(&format!("postgres:{rest}")).map_err(|_| wrong(BAD_SERVER))
}

fn is_of_sqlx(name: &str) -> bool {
    OF_SQLX.split(' ').any(|it| it == name) || (name.starts_with("options[") && name.ends_with(']'))
}

/// The address in a host like `[::1]`. Only URLs write the brackets.
fn in_brackets(host: &str) -> Option<String> {
    let address = host.strip_prefix('[')?.strip_suffix(']')?;
    Some(address.to_owned())
}

fn wrong(problem: &'static str) -> DatabaseEnvError {
    DatabaseEnvError::UrlPart { problem }
}

#[cfg(test)]
#[path = "url_tests.rs"]
mod tests;
