//! The database to connect to, and the options for one connection attempt.

use sqlx::postgres::PgConnectOptions;

#[cfg(any(feature = "iam", feature = "secrets-manager"))]
pub(crate) const PORT_DEFAULT: u16 = match u16::from_str_radix(crate::table::DB_PORT.default, 10) {
    Ok(port) => port,
    Err(_) => panic!("the default port is not a valid port number"),
};

/// The database and user from the environment. A secret may provide the missing values.
#[derive(Clone, Debug)]
#[cfg_attr(not(feature = "secrets-manager"), allow(dead_code))]
pub(crate) struct Target {
    pub(crate) host: Option<String>,
    pub(crate) port: Option<u16>,
    pub(crate) database: Option<String>,
    pub(crate) user: Option<String>,
}

/// The options for one connection attempt, with credentials that are expected to be valid.
pub(crate) struct Attempt {
    pub(crate) options: PgConnectOptions,
    /// The secret that the options were built from. If the login is rejected, it is compared with a
    /// fresh copy to see whether the secret has changed.
    #[cfg(feature = "secrets-manager")]
    pub(crate) secret: Option<std::sync::Arc<crate::secret::Secret>>,
}

impl Attempt {
    pub(crate) fn new(options: PgConnectOptions) -> Self {
        Self {
            options,
            #[cfg(feature = "secrets-manager")]
            secret: None,
        }
    }
}
