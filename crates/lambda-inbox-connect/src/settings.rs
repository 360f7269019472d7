//! Builds a [`Connector`] from environment variables, and rejects invalid combinations of them. All
//! binaries share these rules.

use crate::ca::Ca;
use crate::connector::{Connector, Pooler};
use crate::env_error::DatabaseEnvError;
use crate::login::Login;
use crate::misspelt::check_environment;
use crate::setting::{self, Setting, number, one_of};
use crate::table::*;
use crate::target::Target;
use crate::tls::Tls;
use crate::url::read_url;
use sqlx::postgres::PgSslMode;

type Variables<'a> = setting::Variables<'a, DatabaseEnvError>;

/// The individual connection variables, which are an alternative to `DATABASE_URL`.
const PARTS: [Setting; 7] = [
    DB_HOST,
    DB_PORT,
    DB_NAME,
    DB_USER,
    DB_SECRET_ARN,
    DB_AUTH,
    DB_REGION,
];

const TLS_MODES: &[(&str, PgSslMode)] = &[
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
    ("session", Pooler::Session),
];

impl Connector {
    /// Reads the settings from the environment, as described in `docs/reference/configuration.md`.
    /// This also reads the CA certificate file, but does not connect.
    ///
    /// `LAMBDA_INBOX_DB_CA` replaces the RDS certificate authorities, but not the public ones.
    /// Prefer your Region's bundle to the global one, because every connection parses it.
    ///
    /// # URL parameters
    /// An unknown parameter is rejected, as is Prisma's `sslaccept`. These may surprise you:
    ///
    /// - Prisma's `schema` is ignored, with a warning unless it is `public`. It does not set
    ///   `search_path`, and only `LAMBDA_INBOX_SCHEMA` selects the inbox's schema.
    /// - `connect_timeout` and Prisma's pool settings are ignored.
    /// - `pgbouncer=true` is the same as `LAMBDA_INBOX_DB_POOLED=on`. `inboxctl` and the migrate,
    ///   prune and operate functions refuse it, even in session mode.
    /// - `sslmode=require` accepts any certificate, except one of X.509 version 1.
    /// - With a CA file, `sslmode=verify-ca` is replaced by `verify-full`, because sqlx cannot trust
    ///   only that file. Without one, it accepts any certificate from a public authority.
    /// - `sslrootcert=system` verifies the server with the usual authorities.
    /// - `channel_binding=require` is replaced by `sslmode=verify-full`.
    ///
    /// # Errors
    /// Returns a [`DatabaseEnvError`] that names the variable and explains the fix.
    pub fn from_env() -> Result<Self, DatabaseEnvError> {
        check_environment()?;
        Self::from_variables(|name| std::env::var(name).ok())
    }

    /// Like [`Connector::from_env`], but calls `read` for each variable.
    ///
    /// # Errors
    /// Returns a [`DatabaseEnvError`] that names the variable and explains the fix.
    pub fn from_variables(
        read: impl Fn(&'static str) -> Option<String>,
    ) -> Result<Self, DatabaseEnvError> {
        let read = &read;
        let env = Variables { read, invalid };
        let part = PARTS.into_iter().find(|part| env.text(*part).is_some());
        let mut connector = match (env.text(DATABASE_URL), part) {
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
            // The URL has `pgbouncer=true`, which means transaction mode. That contradicts
            // `LAMBDA_INBOX_DB_POOLED=session`, so follow the URL, because transaction mode is the
            // safer assumption.
            Pooler::Session if connector.is_pooled() => Ok(connector),
            Pooler::Session => {
                connector.pooler = Pooler::Session;
                Ok(connector)
            }
        }
    }
}

fn from_url(text: &str, env: &Variables) -> Result<Connector, DatabaseEnvError> {
    let url = read_url(text)?;
    let mode = match (
        url.ssl_mode_parameter,
        env.given(DB_TLS, one_of(TLS_MODES))?,
    ) {
        (Some(parameter), Some(_)) => return Err(set_twice(DB_TLS, parameter)),
        (Some(_), None) => Some(url.options.get_ssl_mode()),
        (None, mode) => mode,
    };
    let ca = match (url.root_cert, env.text(DB_CA)) {
        (Some(_), Some(_)) => return Err(set_twice(DB_CA, "sslrootcert")),
        (in_url, ca) => Ca::load(in_url.or(ca))?,
    };
    let mut connector = Connector::new(Login::Fixed(Box::new(url.options)), Tls::new(mode, ca));
    connector.is_schema_warning_pending = url.has_other_schema.into();
    match url.is_pooled {
        false => Ok(connector),
        true if connector.has_options() => Err(DatabaseEnvError::PooledOptions),
        true => Ok(connector.pooled()),
    }
}

fn from_parts(env: &Variables) -> Result<Connector, DatabaseEnvError> {
    let target = Target {
        host: env.text(DB_HOST),
        port: env.given(DB_PORT, number)?,
        database: env.text(DB_NAME),
        user: env.text(DB_USER),
    };
    let mode = env.given(DB_TLS, one_of(TLS_MODES))?;
    let tls = Tls::new(mode, Ca::load(env.text(DB_CA))?);
    match (env.text(DB_AUTH).as_deref(), env.text(DB_SECRET_ARN)) {
        (Some("iam"), Some(_)) => Err(conflict(DB_AUTH, DB_SECRET_ARN)),
        (Some("iam"), None) => with_iam(target, env.text(DB_REGION).or(env.text(AWS_REGION)), tls),
        (Some(value), _) => Err(invalid(DB_AUTH, value.to_owned())),
        (None, Some(arn)) => with_secret(target, &arn, tls),
        (None, None) => Err(DatabaseEnvError::NoLogin),
    }
}

#[cfg(feature = "secrets-manager")]
fn with_secret(target: Target, arn: &str, tls: Tls) -> Result<Connector, DatabaseEnvError> {
    let login = crate::secrets_manager::SecretLogin::new(target, arn)
        .ok_or_else(|| invalid(DB_SECRET_ARN, arn.to_owned()))?;
    login.prepare_on_lambda();
    Ok(Connector::new(Login::Secret(login), tls))
}

#[cfg(not(feature = "secrets-manager"))]
fn with_secret(_: Target, _: &str, _: Tls) -> Result<Connector, DatabaseEnvError> {
    Err(DatabaseEnvError::NotBuiltIn {
        variable: DB_SECRET_ARN.name,
        feature: DB_SECRET_ARN.feature,
    })
}

#[cfg(feature = "iam")]
fn with_iam(
    target: Target,
    region: Option<String>,
    tls: Tls,
) -> Result<Connector, DatabaseEnvError> {
    let required = |value: Option<String>, Setting { name, .. }| {
        value.ok_or(DatabaseEnvError::Missing {
            name,
            why: "a token is made for one user, host and region, so set those and the database name",
        })
    };
    let endpoint = crate::iam::Endpoint {
        host: required(target.host, DB_HOST)?,
        port: target.port.unwrap_or(crate::target::PORT_DEFAULT),
        user: required(target.user, DB_USER)?,
        region: required(region, DB_REGION)?,
    };
    let database = required(target.database, DB_NAME)?;
    if let Some(PgSslMode::Disable | PgSslMode::Allow | PgSslMode::Prefer) = tls.mode {
        return Err(DatabaseEnvError::TokenInTheOpen);
    }
    let login = crate::iam::IamLogin::new(endpoint, database);
    Ok(Connector::new(Login::Iam(login), tls.verify_local()))
}

#[cfg(not(feature = "iam"))]
fn with_iam(_: Target, _: Option<String>, _: Tls) -> Result<Connector, DatabaseEnvError> {
    Err(DatabaseEnvError::NotBuiltIn {
        variable: DB_AUTH.name,
        feature: DB_AUTH.feature,
    })
}

fn conflict(one: Setting, other: Setting) -> DatabaseEnvError {
    DatabaseEnvError::Conflict {
        one: one.name,
        other: other.name,
    }
}

fn set_twice(setting: Setting, parameter: &'static str) -> DatabaseEnvError {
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
