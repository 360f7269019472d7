//! A connection that a test reuses for its own queries, because starting a backend costs the server more than most queries do.

use lambda_inbox::sqlx::postgres::PgConnectOptions;
use lambda_inbox::sqlx::{Connection, PgConnection};
use tokio::sync::{MappedMutexGuard, Mutex, MutexGuard};

pub(crate) type Borrowed<'a> = MappedMutexGuard<'a, PgConnection>;

pub(crate) struct KeptConnection {
    options: PgConnectOptions,
    connection: Mutex<Option<PgConnection>>,
}

impl KeptConnection {
    pub(crate) fn new(options: PgConnectOptions) -> Self {
        Self {
            options,
            connection: Mutex::default(),
        }
    }

    /// Connects at the first call, and again after the test has ended the session or crashed the server.
    pub(crate) async fn get(&self) -> Borrowed<'_> {
        let mut slot = self.connection.lock().await;
        let is_alive = match slot.as_mut() {
            Some(connection) => connection.ping().await.is_ok(),
            None => false,
        };
        if !is_alive {
            *slot = Some(PgConnection::connect_with(&self.options).await.unwrap());
        }
        MutexGuard::map(slot, |slot| slot.as_mut().unwrap())
    }
}
