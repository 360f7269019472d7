//! Template databases, so that a long setup script runs once per server instead of once per test.

use std::hash::{DefaultHasher, Hash, Hasher};
use std::time::UNIX_EPOCH;

use sqlx::PgConnection;
use sqlx::postgres::PgConnectOptions;

use super::database::{NAME_PREFIX, close, execute};
use super::error::has_sqlstate;
use super::{PostgresError, TestDatabase, server, shared};

/// The first server version that supports the STRATEGY option of CREATE DATABASE. Earlier versions
/// always copy files.
const STRATEGY_VERSION_MIN: u32 = 150_000;

impl TestDatabase {
    /// Creates a database that is initialized with the SQL in `script`. This method is for this
    /// project's own tests and is not stable.
    ///
    /// The first call runs the script in a template database, which stays on the server. Later
    /// calls from any process copy that template, so values such as `now()` in the script are the
    /// same in all copies.
    #[doc(hidden)]
    pub async fn from_template(script: &str) -> Result<Self, PostgresError> {
        Self::copy_template(script, (), async |_| {}).await
    }

    /// Like [`from_template`](Self::from_template), but also runs `prepare` in the template. All
    /// calls in one test binary must pass the same `prepare`.
    ///
    /// A new template is created every day and for every build of the test binary, because the
    /// result of `prepare` may depend on the date and on the code.
    #[doc(hidden)]
    pub async fn from_prepared_template(
        script: &str,
        prepare: impl AsyncFnOnce(&mut PgConnection),
    ) -> Result<Self, PostgresError> {
        let program = std::env::current_exe().unwrap_or_default();
        let built_at = program.metadata().and_then(|file| file.modified()).ok();
        let day = UNIX_EPOCH.elapsed().unwrap_or_default().as_secs() / (24 * 60 * 60);
        Self::copy_template(script, (program, built_at, day), prepare).await
    }

    /// Copies the template for this `script` and `cache_key`, creating it first if necessary.
    /// `cache_key` stands for everything besides the script that the template depends on.
    async fn copy_template(
        script: &str,
        cache_key: impl Hash,
        prepare: impl AsyncFnOnce(&mut PgConnection),
    ) -> Result<Self, PostgresError> {
        let admin = shared::options().await?;
        let template = template_name(&admin, (script, cache_key));
        let mut connection = server::connect(&admin).await?;
        if !exists(&mut connection, &template).await? {
            create_template(&mut connection, &admin, &template, script, prepare).await?;
        }
        // Prefer FILE_COPY, because the default strategy writes every page to the WAL, which is
        // slower on a server without fsync.
        let source = if connection.server_version_num() >= Some(STRATEGY_VERSION_MIN) {
            format!("{template} STRATEGY FILE_COPY")
        } else {
            template
        };
        let database = Self::copy(&mut connection, &admin, &source).await?;
        close(connection).await;
        Ok(database)
    }
}

/// Derives a template's name from its contents. The name also depends on the role, because only a
/// database's owner or a superuser is allowed to copy it.
fn template_name(admin: &PgConnectOptions, contents: impl Hash) -> String {
    let mut hasher = DefaultHasher::new();
    (admin.get_username(), contents).hash(&mut hasher);
    format!("{NAME_PREFIX}template_{:016x}", hasher.finish())
}

async fn exists(connection: &mut PgConnection, name: &str) -> Result<bool, PostgresError> {
    sqlx::query_scalar("SELECT EXISTS (SELECT FROM pg_database WHERE datname = $1)")
        .bind(name)
        .fetch_one(connection)
        .await
        .map_err(PostgresError::statement("look for the template database"))
}

/// Runs the script in a draft database and then renames it, so that no test can copy an incomplete
/// template.
async fn create_template(
    connection: &mut PgConnection,
    admin: &PgConnectOptions,
    name: &str,
    script: &str,
    prepare: impl AsyncFnOnce(&mut PgConnection),
) -> Result<(), PostgresError> {
    let draft = TestDatabase::copy(connection, admin, "template0").await?;
    let mut setup = draft.connect().await?;
    execute(&mut setup, script.to_owned())
        .await
        .map_err(PostgresError::statement("run the template's script"))?;
    prepare(&mut setup).await;
    close(setup).await;

    // Disallow connections, because Postgres refuses to copy a database while a session is
    // connected to it.
    let rename_sql = format!(
        "ALTER DATABASE {0} ALLOW_CONNECTIONS false; ALTER DATABASE {0} RENAME TO {name}",
        draft.name()
    );
    let renamed = execute(connection, rename_sql).await;
    // Drop the draft, which still exists only if the rename failed. Leaving that to its destructor
    // would block the thread and stall the caller's other tasks.
    draft.drop_now().await?;
    match renamed {
        // Another test has created the same template in the meantime.
        Err(error) if has_sqlstate(&error, "42P04") || has_sqlstate(&error, "23505") => Ok(()),
        result => result.map_err(PostgresError::statement("rename the template database")),
    }
}
