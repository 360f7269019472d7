//! The queries that `inboxctl` sends to a Redis server.

use super::connection::{CONNECT_TIMEOUT, Connection, connect, describe_error, with_deadline};
use super::server::Server;
use super::step::Reply;
use crate::inbox::BuildError;
use crate::{BoxError, expiring};
use lambda_inbox_store::{Consumer, Key};
use std::collections::BTreeMap;
use tokio::time::Instant;

/// Returns the `INFO` output of the server, or of each primary in a cluster, keyed by address. This
/// function exists for `inboxctl` and is not stable.
///
/// # Errors
/// Returns a message that explains the failure and, if possible, how to fix it. The message never
/// includes the password.
#[doc(hidden)]
pub async fn inspect(url: &str) -> Result<BTreeMap<String, String>, String> {
    let server = Server::new(url, true).ok_or_else(|| BuildError::RedisUrl.to_string())?;
    let address = format!("{server:?}");
    let info = redis::cmd("INFO");
    let query = async {
        let (connection, _) = connect(&server.info).await?;
        match connection {
            Connection::Single(mut single) => {
                let text = info.query_async(&mut single).await?;
                Ok(BTreeMap::from([(address.clone(), text)]))
            }
            Connection::Cluster(mut cluster) => info.query_async(&mut cluster).await,
        }
    };
    let result = with_deadline(Instant::now() + CONNECT_TIMEOUT, query)
        .await
        .flatten();
    result.map_err(|error| describe_error(&server.info, &error))
}

/// Reads keys for `inboxctl redrive`. This type exists for `inboxctl` and is not stable.
#[doc(hidden)]
#[derive(Debug)]
pub struct KeyReader(Option<Server>);

impl KeyReader {
    /// Creates a reader without connecting. An invalid URL is reported by
    /// [`is_done`](Self::is_done).
    pub fn new(url: &str) -> Self {
        // The keys that are left on a server that evicts are still worth reading.
        Self(Server::new(url, true))
    }

    /// Returns whether the consumer has marked this key as done.
    pub async fn is_done(&self, consumer: &Consumer, key: &Key) -> Result<bool, BoxError> {
        let server = self.0.as_ref().ok_or(BuildError::RedisUrl)?;
        let get = redis::Cmd::get(expiring::key_name(consumer, key));
        let value = server
            .send(&get, false, Instant::now() + CONNECT_TIMEOUT)
            .await;
        let value = value.map_err(|outage| outage.0)?;
        Ok(matches!(Reply::parse(&value), Reply::Done(_)))
    }
}
