//! A function that keeps its own pool, migrations, TLS clients and `tracing` subscriber.

use lambda_inbox::BoxError;
use lambda_inbox::tables::{self, Schema};
use sqlx::PgPool;
use tracing_subscriber::{EnvFilter, fmt, prelude::*};

/// Migrates the inbox's tables, and then the application's.
pub async fn migrate(pool: &PgPool) -> Result<(), BoxError> {
    let mut connection = pool.acquire().await?.detach();
    tables::migrate(&mut connection, &Schema::default()).await?;
    sqlx::migrate!().run(pool).await?;
    Ok(())
}

/// Selects rustls's provider for the whole process, unless one is already selected.
pub fn select_tls_provider() {
    #[allow(deprecated)] // Since rustls 0.23.48.
    let _ = rustls::crypto::ring::default_provider().install_default();
}

/// Installs the application's subscriber, with the detection of writes through a pool.
pub fn install_subscriber() {
    let filter = EnvFilter::try_from_default_env().unwrap_or_else(|_| "info".into());
    tracing_subscriber::registry()
        .with(fmt::layer().json().with_current_span(false))
        .with(lambda_inbox::second_pool_layer(filter)) // instead of .with(filter)
        .init();
}
