//! Starts what every run has.

use super::language::Language;
use super::queues::{Queues, RECEIVES_MAX};
use super::shim::{self, Shim};
use super::{Tasks, World, operator, program, sqs};
use crate::faults::{Fault, Faults, Plant};
use anyhow::Result;
use lambda_inbox_testkit::postgres::Cluster;
use lambda_inbox_testkit::proxy::Proxy;
use sqlx::postgres::PgPoolOptions;
use std::fs::{self, Permissions};
use std::os::unix::fs::PermissionsExt;
use std::sync::{Arc, Mutex};
use tempfile::TempDir;
use tokio::net::TcpListener;

impl World {
    /// Starts the servers, and makes the tables. No consumer runs yet.
    pub(crate) async fn start(
        faults: Faults,
        plant: Option<Plant>,
        language: Language,
    ) -> Result<(Arc<Self>, Tasks)> {
        let folder = TempDir::with_prefix("torture-")?;
        // Postgres may run as another user, who cannot read the target folder.
        let library = folder.path().join(shim::LIBRARY);
        fs::copy(program::path(shim::LIBRARY)?, &library)?;
        fs::set_permissions(library, Permissions::from_mode(0o755))?;
        fs::set_permissions(&folder, Permissions::from_mode(0o711))?;
        let server_shim = Shim::new(folder.path())?;
        // The inbox must override this setting, or a crash loses what SQS has deleted.
        let mut cluster = Cluster::builder().setting("synchronous_commit", "off");
        for (name, value) in server_shim.variables() {
            cluster = cluster.env(name, value);
        }
        let cluster = cluster.setting("max_wal_size", "64MB").start().await?;
        cluster.keep_running()?;
        let options = cluster.options().application_name("observer");
        let listener = TcpListener::bind("127.0.0.1:0").await?;
        let world = Arc::new(Self {
            queues: Mutex::new(Queues::new(faults.seed, RECEIVES_MAX)?),
            faults,
            plant,
            language,
            proxy: Proxy::start(options.get_host(), options.get_port()).await?,
            database: PgPoolOptions::new().connect_lazy_with(options),
            cluster,
            server_shim,
            program_shim: Shim::new(folder.path())?,
            pooler: Default::default(),
            pids: Mutex::default(),
            endpoint: format!("http://{}", listener.local_addr()?),
            folder,
        });
        let migrate = match world.faults.has(Fault::OlderRelease) {
            true => program::OLDER_MIGRATE,
            false => program::MIGRATE,
        };
        operator::migrate(&world, migrate).await?;
        for sql in [include_str!("../../schema.sql"), "CHECKPOINT"] {
            sqlx::raw_sql(sql).execute(&world.database).await?;
        }
        let mut tasks = Tasks::new();
        tasks.spawn(sqs::serve(world.clone(), listener));
        Ok((world, tasks))
    }
}
