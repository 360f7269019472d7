//! Which variables describe a database, and which go together. All binaries share these rules.

use crate::ca::Ca;
use crate::connector::{Connector, Pooler};
use crate::env_error::DatabaseEnvError;
use crate::login::Login;
use crate::misspelt::check_environment;
use crate::place::Place;
use crate::setting::{self, Setting, number, one_of};
use crate::table::*;
use crate::tls::Tls;
use sqlx::ConnectOptions;
use sqlx::postgres::{PgConnectOptions, PgSslMode};
use sqlx_core::Url;

type Variables<'a> = setting::Variables<'a, DatabaseEnvError>;

/// The variables that describe a database without `DATABASE_URL`.
const PARTS: [Setting; 7] = [
    DB_HOST,
    DB_PORT,
    DB_NAME,
    DB_USER,
    DB_SECRET_ARN,
    DB_AUTH,
    DB_REGION,
];

/// The parameters of a URL that decide about TLS, as sqlx spells them.
const SSL_MODE: [&str; 2] = ["sslmode", "ssl-mode"];
const SSL_ROOT_CERT: [&str; 3] = ["sslrootcert", "ssl-root-cert", "ssl-ca"];

const MODES: &[(&str, PgSslMode)] = &[
    ("verify-full", PgSslMode::VerifyFull),
    ("verify-ca", PgSslMode::VerifyCa),
    ("require", PgSslMode::Require),
    ("prefer", PgSslMode::Prefer),
    ("disable", PgSslMode::Disable),
];

const POOLERS: &[(&str, Pooler)] = &[
    ("off", Pooler::None),
    ("on", Pooler::Plain),
    ("tracking", Pooler::Tracking),
];

impl Connector {
    /// Reads the settings from the environment; see "Configuration" in the guide. Also reads the file of
    /// certificates, but never connects.
    ///
    /// # Errors
    /// [`DatabaseEnvError`] that names the variable and the fix.
    pub fn from_env() -> Result<Self, DatabaseEnvError> {
        check_environment()?;
        Self::from_variables(|name| std::env::var(name).ok())
    }

    /// Like [`Connector::from_env`], but asks `read` for each variable.
    ///
    /// # Errors
    /// [`DatabaseEnvError`] that names the variable and the fix.
    pub fn from_variables(
        read: impl Fn(&'static str) -> Option<String>,
    ) -> Result<Self, DatabaseEnvError> {
        let read = &read;
        let env = Variables { read, invalid };
        let part = PARTS.into_iter().find(|part| env.text(*part).is_some());
        let connector = match (env.text(DATABASE_URL), part) {
            (Some(_), Some(part)) => return Err(conflict(DATABASE_URL, part)),
            (Some(url), None) => from_url(&url, &env)?,
            (None, Some(_)) => from_parts(&env)?,
            (None, None) => return Err(DatabaseEnvError::NoDatabase),
        };
        match env.get(DB_POOLED, one_of(POOLERS))? {
            Pooler::None => Ok(connector),
            _ if connector.has_options() => Err(DatabaseEnvError::PooledOptions),
            Pooler::Tracking => Ok(connector.pooled_with_tracking()),
            Pooler::Plain => Ok(connector.pooled()),
        }
    }
}

fn from_url(text: &str, env: &Variables) -> Result<Connector, DatabaseEnvError> {
    // We drop the parsers' errors. They do not quote the URL, but they mislead if the password has a "#" or "/" in it.
    let url = Url::parse(text).map_err(|_| DatabaseEnvError::DatabaseUrl)?;
    // Only these names: without a scheme, the URL may begin with a part of the password.
    let others = ["mysql", "mariadb", "sqlite", "sqlserver", "mongodb"];
    if let Some(scheme) = others.into_iter().find(|other| *other == url.scheme()) {
        return Err(DatabaseEnvError::OtherDatabase { scheme });
    }
    if !matches!(url.scheme(), "postgres" | "postgresql") {
        return Err(DatabaseEnvError::DatabaseUrl);
    }
    // If the password has one of these characters in it, the text may still be a URL, but of another host:
    // "app:12/hunter2@host" is the host "app". And the driver would log unknown parameters with their values.
    let is_cut = url.fragment().is_some() || url.path().contains('@');
    if is_cut || url.query().is_some_and(|query| query.contains('@')) {
        return Err(DatabaseEnvError::DatabaseUrl);
    }
    let mut parameters = url.query_pairs().map(|(name, _)| name);
    if let Some(name) = parameters.find(|name| !is_parameter(name)) {
        return Err(DatabaseEnvError::UrlParameter {
            name: name.into_owned(),
        });
    }
    let mut options =
        PgConnectOptions::from_url(&url).map_err(|_| DatabaseEnvError::DatabaseUrl)?;
    if let Some(address) = in_brackets(options.get_host()) {
        options = options.host(&address);
    }
    let parameter = |names: &[&str]| {
        let mut pairs = url.query_pairs();
        let pair = pairs.find(|(name, _)| names.contains(&name.as_ref()))?;
        Some(pair.1.into_owned())
    };
    let in_url = parameter(&SSL_MODE).map(|_| options.get_ssl_mode());
    let mode = match (in_url, env.given(DB_TLS, one_of(MODES))?) {
        (Some(_), Some(_)) => return Err(twice(DB_TLS, "sslmode")),
        (in_url, mode) => in_url.or(mode),
    };
    let ca = match (parameter(&SSL_ROOT_CERT), env.text(DB_CA)) {
        (Some(_), Some(_)) => return Err(twice(DB_CA, "sslrootcert")),
        (in_url, ca) => Ca::load(in_url.or(ca))?,
    };
    Ok(Connector::new(
        Login::Fixed(Box::new(options)),
        Tls::new(mode, ca),
    ))
}

fn from_parts(env: &Variables) -> Result<Connector, DatabaseEnvError> {
    let place = Place {
        host: env.text(DB_HOST),
        port: env.given(DB_PORT, number)?,
        name: env.text(DB_NAME),
        user: env.text(DB_USER),
    };
    let mode = env.given(DB_TLS, one_of(MODES))?;
    let tls = Tls::new(mode, Ca::load(env.text(DB_CA))?);
    match (env.text(DB_AUTH).as_deref(), env.text(DB_SECRET_ARN)) {
        (Some("iam"), Some(_)) => Err(conflict(DB_AUTH, DB_SECRET_ARN)),
        (Some("iam"), None) => iam(place, env.text(DB_REGION).or(env.text(AWS_REGION)), tls),
        (Some(value), _) => Err(invalid(DB_AUTH, value.to_owned())),
        (None, Some(arn)) => secret(place, &arn, tls),
        (None, None) => Err(DatabaseEnvError::NoLogin),
    }
}

#[cfg(feature = "secrets-manager")]
fn secret(place: Place, arn: &str, tls: Tls) -> Result<Connector, DatabaseEnvError> {
    let login = crate::secrets_manager::SecretLogin::new(place, arn)
        .ok_or_else(|| invalid(DB_SECRET_ARN, arn.to_owned()))?;
    Ok(Connector::new(Login::Secret(login), tls))
}

#[cfg(not(feature = "secrets-manager"))]
fn secret(_: Place, _: &str, _: Tls) -> Result<Connector, DatabaseEnvError> {
    Err(DatabaseEnvError::NotBuiltIn {
        variable: DB_SECRET_ARN.name,
        feature: DB_SECRET_ARN.feature,
    })
}

#[cfg(feature = "iam")]
fn iam(place: Place, region: Option<String>, tls: Tls) -> Result<Connector, DatabaseEnvError> {
    let needed = |value: Option<String>, Setting { name, .. }| {
        value.ok_or(DatabaseEnvError::Missing {
            name,
            why: "a token is made for one user, host and region",
        })
    };
    let endpoint = crate::iam::Endpoint {
        host: needed(place.host, DB_HOST)?,
        port: place.port.unwrap_or(crate::place::PORT_DEFAULT),
        user: needed(place.user, DB_USER)?,
        region: needed(region, DB_REGION)?,
    };
    let name = needed(place.name, DB_NAME)?;
    if let Some(PgSslMode::Disable | PgSslMode::Allow | PgSslMode::Prefer) = tls.mode {
        return Err(DatabaseEnvError::TokenInTheOpen);
    }
    let login = crate::iam::IamLogin::new(endpoint, name);
    Ok(Connector::new(Login::Iam(login), tls.verify_local()))
}

#[cfg(not(feature = "iam"))]
fn iam(_: Place, _: Option<String>, _: Tls) -> Result<Connector, DatabaseEnvError> {
    Err(DatabaseEnvError::NotBuiltIn {
        variable: DB_AUTH.name,
        feature: DB_AUTH.feature,
    })
}

/// Whether sqlx knows this parameter of a URL.
fn is_parameter(name: &str) -> bool {
    const OTHERS: &str = "sslcert ssl-cert sslkey ssl-key statement-cache-capacity host hostaddr port dbname user \
                          password application_name";
    let mut known = OTHERS.split(' ').chain(SSL_MODE).chain(SSL_ROOT_CERT);
    let is_option = name == "options" || (name.starts_with("options[") && name.ends_with(']'));
    is_option || known.any(|known| known == name)
}

/// The address in a host like `[::1]`. Only URLs write the brackets.
fn in_brackets(host: &str) -> Option<String> {
    let address = host.strip_prefix('[')?.strip_suffix(']')?;
    Some(address.to_owned())
}

fn conflict(one: Setting, other: Setting) -> DatabaseEnvError {
    let (one, other) = (one.name, other.name);
    DatabaseEnvError::Conflict { one, other }
}

fn twice(setting: Setting, parameter: &'static str) -> DatabaseEnvError {
    DatabaseEnvError::SaidTwice {
        variable: setting.name,
        parameter,
    }
}

fn invalid(setting: Setting, value: String) -> DatabaseEnvError {
    DatabaseEnvError::Invalid {
        name: setting.name,
        value,
        expected: setting.expected(),
    }
}

#[cfg(test)]
#[path = "settings_tests.rs"]
mod tests;
