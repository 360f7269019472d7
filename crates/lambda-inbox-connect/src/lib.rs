//! Opens database connections for lambda-inbox. Only the items that `lambda-inbox` re-exports are
//! stable, and everything else may change in any release.
//!
//! A [`Connector`] opens each connection with the credentials that are valid at that moment, so a
//! function survives an expired token, a rotated password or a failover. Its error messages explain
//! how to fix the problem. [`Connector::from_env`] reads the database's environment variables,
//! which are listed in [`table`] together with all other settings.
//!
//! ```no_run
//! # async fn run() -> Result<(), Box<dyn std::error::Error>> {
//! use lambda_inbox_connect::Connector;
//! use std::time::Duration;
//! use tokio::time::Instant;
//!
//! let connector = Connector::from_env()?;
//! let mut connection = connector.connect(Instant::now() + Duration::from_secs(5)).await?;
//! sqlx::query("SELECT 1").execute(&mut connection).await?;
//! # Ok(())
//! # }
//! ```

// On docs.rs, label each item with the features that it needs.
#![cfg_attr(docsrs, feature(doc_cfg))]

mod arn;
#[cfg(feature = "aws")]
pub mod aws;
mod ca;
mod chain;
mod connector;
#[doc(hidden)]
pub mod crypto;
mod env_error;
mod error;
pub mod facts;
#[cfg(feature = "iam")]
mod iam;
mod login;
mod misspelt;
#[doc(hidden)]
pub mod other_connections;
mod rotation;
#[cfg(feature = "secrets-manager")]
mod secret;
#[cfg(feature = "secrets-manager")]
mod secrets_manager;
pub mod setting;
mod settings;
pub mod table;
mod target;
mod tls;
mod url;

pub use arn::Arn;
pub use chain::{chain, sources};
pub use connector::{Connector, DIRECT_MARK, Pooler, is_behind_pooler};
pub use env_error::DatabaseEnvError;
pub use error::{ConnectError, sqlstate};
pub use misspelt::check_environment;
pub use url::{DatabaseUrl, read_url};
